// Workloads that open a store after a killed process, after a clean close, and as a secondary.
#include "workload.hpp"
#include <csignal>
#include <stdexcept>
#include <sys/wait.h>
#include <unistd.h>

void bench::crash_after(const std::function<void()>& work) {
    const pid_t child = ::fork();
    if (child == 0) {
        try {
            work();
            ::kill(::getpid(), SIGKILL);
        } catch (const std::exception& error) {
            std::fprintf(stderr, "%s\n", error.what());
        }
        ::_exit(1);
    }
    int ended = 0;
    if (child < 0 || ::waitpid(child, &ended, 0) != child || !WIFSIGNALED(ended) || WTERMSIG(ended) != SIGKILL)
        throw std::runtime_error("the process that fills the store did not end as it should");
}

namespace bench::work {

namespace {

// The number of entries that stay in the log of every engine: less than half of its write buffer, with its overhead for
// each entry.
std::uint64_t entries_in_log(const MeasuredStore& store) {
    constexpr std::size_t bytes = 24 << 20;
    return std::min<std::uint64_t>(store.options.entries, bytes / static_cast<std::uint64_t>(store.entry_bytes()));
}

} // namespace

std::vector<Measurements> recovery(MeasuredStore& store) {
    const std::uint64_t count = entries_in_log(store);
    std::unique_ptr<Session> filling; // still open when the child is killed
    crash_after([&] {
        store.open();
        filling = store.engine().session();
        const Permutation order(count, 1);
        for (std::uint64_t n = 0; n < count; ++n) filling->put(Key(order(n)).bytes(), store.values.of(order(n), 0));
    });

    std::string value;
    const Measurements figures = measured_once(static_cast<double>(count), [&] {
        store.open();
        store.expect(store.engine().session()->get(Key(0).bytes(), value), "a key written before the kill", 0);
    });
    const auto session = store.engine().session();
    for (std::uint64_t number = 0; number < count; ++number)
        store.expect(session->get(Key(number).bytes(), value) && store.values.is(value, number, 0),
                     "a key written before the kill", number);
    store.keys = count;
    return {figures};
}

// The files stay in the page cache.
std::vector<Measurements> reopen(MeasuredStore& store) {
    constexpr std::uint64_t times = 20;
    std::string value;
    Histogram latencies;
    Measurements figures{.operations = times};
    for (std::uint64_t time = 0; time < times; ++time) {
        store.close();
        const Stopwatch watch;
        store.open();
        store.expect(store.engine().session()->get(Key(time).bytes(), value), "a key written before the close", time);
        const double seconds = watch.seconds();
        figures.seconds += seconds;
        latencies.add(static_cast<std::uint64_t>(seconds * 1e9));
    }
    figures.take(latencies, 1);
    return {figures};
}

std::vector<Measurements> open_get_close(MeasuredStore& store) {
    std::string value;
    store.close();
    const Measurements figures = measured(200, 1, [&](std::uint64_t n) {
        store.open();
        store.expect(store.engine().get_once(Key(n).bytes(), value), "a key written before the close", n);
        store.close();
    });
    store.open();
    return {figures};
}

// The entries are not flushed, so the WAL is as long as it typically is in a running service.
std::vector<Measurements> refresh_secondary(MeasuredStore& store) {
    const auto session = store.engine().session();
    const auto put = [&](std::uint64_t number) { session->put(Key(number).bytes(), store.values.of(number, 0)); };
    const std::uint64_t filled = store.options.entries / 5;
    for (std::uint64_t number = 0; number < filled; ++number) put(number);
    const auto secondary = store.engine().secondary();
    std::string value;
    return {measured_after(
        store.options, 200, [&](std::uint64_t n) { put(filled + n); },
        [&](std::uint64_t n) {
            secondary->refresh();
            store.expect(secondary->get(Key(filled + n).bytes(), value) && store.values.is(value, filled + n, 0),
                         "a key written before the refresh", filled + n);
        })};
}

} // namespace bench::work
