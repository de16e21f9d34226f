// Workloads of time series, which grow at one end and are trimmed at the other.
#include "collections.hpp"
#include "workload.hpp"

namespace bench::work {

namespace {

constexpr std::uint64_t devices = 100;
constexpr std::uint64_t lines_in_snapshot = 100;

void append(const MeasuredStore& store, SeriesSession& session, std::uint64_t device, std::uint64_t begin,
            std::uint64_t end) {
    session.append(device, begin, end, [&](std::uint64_t number) { return store.values.of(number, device); });
}

RowTotals totals(const MeasuredStore& store, std::uint64_t begin, std::uint64_t end) {
    RowTotals sum;
    for (std::uint64_t number = begin; number < end; ++number) sum.add(number, store.values.bytes());
    return sum;
}

Measurements read_latest(MeasuredStore& store, SeriesSession& session, std::uint64_t count) {
    const RowTotals expected = totals(store, lines_in_snapshot - 1, lines_in_snapshot);
    return measured_within_seconds(store.options, count, [&](std::uint64_t n) {
        store.expect(session.latest_in_snapshot() == expected, "the latest line of a snapshot", n);
    });
}

} // namespace

std::vector<Measurements> series_fill(MeasuredStore& store) {
    const auto session = store.engine().series();
    const std::uint64_t kept = 2 * store.options.entries / devices;
    store.keys = kept * devices;
    Measurements figures = measured_once(static_cast<double>(store.keys), [&] {
        for (std::uint64_t device = 0; device < devices; ++device) append(store, *session, device, 0, kept);
    });
    figures.user_bytes = figures.operations * store.entry_bytes();
    return {figures};
}

// An operation replaces one line. Replacing all of them charges a store for the reclamation that it defers. The job is
// periodic, so background work finishes between its rounds, and only the processor time includes that work.
std::vector<Measurements> series_trim(MeasuredStore& store) {
    const auto session = store.engine().series();
    const std::uint64_t kept = store.keys / devices;
    const std::uint64_t step = std::max<std::uint64_t>(kept / 100, 10);
    std::uint64_t first = 0;
    Measurements figures;
    const double cpu_before = cpu_seconds();
    for (const Stopwatch total; first < kept && total.seconds() < 10 * static_cast<double>(store.options.seconds);) {
        const Stopwatch watch;
        for (std::uint64_t device = 0; device < devices; ++device)
            append(store, *session, device, first + kept, first + kept + step);
        first += step;
        for (std::uint64_t device = 0; device < devices; ++device) session->trim(device, first);
        figures.seconds += watch.seconds();
        store.engine().wait_for_background_work();
    }
    figures.cpu_seconds = cpu_seconds() - cpu_before;
    figures.operations = static_cast<double>(first * devices);
    figures.user_bytes = figures.operations * store.entry_bytes();
    figures = with_delayed_work(store, figures);
    for (std::uint64_t device = 0; device < devices; ++device)
        store.expect(session->read(device) == totals(store, first, first + kept), "a trimmed series", device);
    return {figures};
}

std::vector<Measurements> series_latest(MeasuredStore& store) {
    const auto session = store.engine().series();
    append(store, *session, 0, 0, lines_in_snapshot);
    session->take_snapshot();
    return {read_latest(store, *session, store.options.reads() / 10 + 1)};
}

std::vector<Measurements> series_latest_after_appends(MeasuredStore& store) {
    const auto session = store.engine().series();
    session->take_snapshot();
    read_latest(store, *session, 1);
    append(store, *session, 0, lines_in_snapshot, lines_in_snapshot + store.options.entries * 3 / 10);
    store.engine().wait_for_background_work();
    return {read_latest(store, *session, store.options.reads() / 10 + 1)};
}

} // namespace bench::work
