// Benchmarks of the conflict policies: joining two versions of a cell, comparing them, and writing a new one.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/conflict/version.hpp>

#include "fixture.hpp"

namespace {

using namespace bench;
using namespace kvilt;

struct OwnedCell {
    explicit OwnedCell(const Cell& cell) : stamp(cell.stamp), value(cell.value) {}
    Cell cell() const { return {RecordKind::put, stamp, value}; }
    std::string stamp;
    std::string value;
};

template <class C>
OwnedCell written(const Cell* present, std::uint32_t node, std::uint64_t time) {
    std::string room;
    const std::string context = present == nullptr ? std::string() : C::context(*present);
    const std::string value(value_bytes, static_cast<char>('a' + node % 26));
    return OwnedCell(C::write(present, context, {.node = {node}, .time = time}, RecordKind::put, value, room).value());
}

// A cell that each of `nodes` has written once, each after reading the write before it.
template <class C>
OwnedCell history(std::uint32_t nodes) {
    OwnedCell cell = written<C>(nullptr, 0, 1);
    for (std::uint32_t node = 1; node < nodes; ++node) {
        const Cell present = cell.cell();
        cell = written<C>(&present, node, node + 1);
    }
    return cell;
}

enum class Case { equal, older, newer, concurrent };

template <class C>
struct Cells {
    explicit Cells(Case which, std::uint32_t nodes) : a(history<C>(nodes)), b(a) {
        const Cell before = a.cell();
        const OwnedCell one = written<C>(&before, 0, nodes + 1);
        const OwnedCell other = written<C>(&before, nodes, nodes + 2);
        if (which == Case::older || which == Case::concurrent) a = one;
        if (which == Case::newer || which == Case::concurrent) b = other;
    }
    OwnedCell a;
    OwnedCell b; // the version that `a` is joined with
};

template <class C>
void join(benchmark::State& state, Case which, std::uint32_t nodes) {
    const Cells<C> cells(which, nodes);
    const Cell a = cells.a.cell(), b = cells.b.cell();
    std::string room;
    for ([[maybe_unused]] auto _ : state) {
        const Cell joined = C::join(a, b, room);
        benchmark::DoNotOptimize(joined.stamp.data());
        benchmark::DoNotOptimize(joined.value.data());
    }
    state.counters["stamp_bytes"] = static_cast<double>(C::join(a, b, room).stamp.size());
}

template <class C>
void covers(benchmark::State& state, Case which, std::uint32_t nodes) {
    const Cells<C> cells(which, nodes);
    Cell a = cells.a.cell(), b = cells.b.cell();
    for ([[maybe_unused]] auto _ : state) {
        benchmark::DoNotOptimize(a.stamp);
        benchmark::DoNotOptimize(C::covers(a, b));
    }
}

// Writes with the context of a read of the present cell.
template <class C>
void write(benchmark::State& state, std::uint32_t nodes) {
    const OwnedCell there = history<C>(nodes);
    const Cell present = there.cell();
    const std::string context = C::context(present);
    const std::string value(value_bytes, 'v');
    std::string room;
    std::uint64_t time = nodes + 1;
    for ([[maybe_unused]] auto _ : state) {
        const Cell cell =
            C::write(&present, context, {.node = {0}, .time = ++time}, RecordKind::put, value, room).value();
        benchmark::DoNotOptimize(cell.stamp.data());
    }
}

template <class C>
void add(const std::string& name, std::uint32_t nodes) {
    const auto each = [&](const std::string& what, auto run, auto... arguments) {
        benchmark::RegisterBenchmark(("join/" + name + what).c_str(), run, arguments..., nodes);
    };
    each("/join_equal", join<C>, Case::equal);
    each("/join_older", join<C>, Case::older);
    each("/join_newer", join<C>, Case::newer);
    each("/join_concurrent", join<C>, Case::concurrent);
    each("/covers_older", covers<C>, Case::older);
    each("/covers_concurrent", covers<C>, Case::concurrent);
    each("/write", write<C>);
}

[[maybe_unused]] const bool registered = [] {
    add<conflict::LastWriteWins<>>("LastWriteWins", 1);
    add<conflict::Version>("Version", 1);
    add<conflict::VectorClock<>>("VectorClock/1_entry", 1);
    add<conflict::VectorClock<>>("VectorClock/3_entries", 3);
    add<conflict::VectorClock<>>("VectorClock/16_entries", 16);
    return true;
}();

} // namespace
