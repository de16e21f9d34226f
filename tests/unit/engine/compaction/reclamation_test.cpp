// Checks that every kind of garbage gives its space back without a manual call, and what that costs.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../stores.hpp"
#include "../../seed.hpp"
#include <deque>
#include <map>
#include <random>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

// A store with a model of its contents. The worker runs, and time passes, only in wait().
template <class S = test_stores::SharedTree>
struct Aging {
    using Contents = std::map<std::string, std::string>;

    explicit Aging(std::size_t file_bytes = 256_KiB)
        : options{.memtable = {.bytes_max = 1_MiB}, .table = {.file_bytes_max = file_bytes}} {
        world.on_call([this](const Call& call) {
            if (call.kind == CallKind::write && call.done && call.path.contains("table-")) written += call.bytes;
        });
    }

    static std::string key(int number) { return std::to_string(1'000'000 + number); }

    void put(int number, std::size_t bytes) {
        store.put(key(number), model[key(number)] = std::to_string(++puts) + std::string(bytes, 'v')).value();
    }
    void erase(int number) {
        store.erase(key(number)).value();
        model.erase(key(number));
    }
    void erase_range(int from, int to) {
        store.erase_range(range(key(from), key(to))).value();
        model.erase(model.lower_bound(key(from)), model.lower_bound(key(to)));
    }
    void load(int rows, std::size_t bytes) {
        for (int number = 0; number < rows; ++number) put(number, bytes);
        store.compact().value();
        wait(40);
        written = 0;
    }

    void wait(int seconds, bool with_trickle = false) {
        for (world.run_pending(); seconds > 0; --seconds) {
            world.clock().advance(1s);
            if (with_trickle) put(-1, 1'000);
            world.run_pending();
        }
    }
    void reopen() {
        store.close().value();
        store = S::open("store", options, world.environment()).value();
    }

    double space_amplification() const {
        std::size_t bytes = 16_KiB;
        for (const auto& [name, value] : model) bytes += name.size() + value.size() + 24;
        return static_cast<double>(store.stats().sstable_bytes) / static_cast<double>(bytes);
    }
    static bool holds(const auto& source, const Contents& expected) {
        Contents forwards, backwards;
        for (const auto& [name, value] : source.scan()) forwards.emplace(name, value);
        for (const auto& [name, value] : source.scan().reverse()) backwards.emplace(name, value);
        return forwards == expected && backwards == expected;
    }

    std::uint64_t written = 0; // to SSTables
    MemoryWorld world{{.file_bytes_max = 64_MiB}};
    typename S::Options options;
    S store = S::open("store", options, world.environment()).value();
    Contents model{};
    int puts = 0;
};

enum class Removal { scattered, clustered, shrunk, ranges };
constexpr Removal removals[] = {Removal::scattered, Removal::clustered, Removal::shrunk, Removal::ranges};

// Turns 95 % of 400 rows into garbage, with writes that fill no memtable.
void remove_most(auto& aging, Removal removal) {
    for (int row = 0; row < 400; ++row) {
        if (removal == Removal::clustered ? row >= 380 : row % 20 == 0) continue;
        if (removal == Removal::shrunk)
            aging.put(row, 10);
        else if (removal != Removal::ranges)
            aging.erase(row);
        else if (row % 20 == 1)
            aging.erase_range(row, row + 19);
    }
}

#ifdef KVILT_ENABLE_ASSERTS
std::uint64_t merge_steps_of(auto call) {
    const std::uint64_t before = detail::merge_steps.load();
    call();
    return detail::merge_steps.load() - before;
}
#endif

} // namespace

TEST_CASE_TEMPLATE("space comes back within seconds under a trickle of writes", S, test_stores::SharedTree,
                   test_stores::Tree) {
    for (const Removal removal : removals) {
        CAPTURE(removal);
        Aging<S> aging;
        aging.load(400, 8'000);
        remove_most(aging, removal);
        aging.wait(8, true);
        CHECK(aging.space_amplification() < 1.5);
        CHECK(aging.written < 400_KiB);
        CHECK(aging.holds(aging.store, aging.model));
    }
}

TEST_CASE("space comes back although every process is short-lived") {
    for (const Removal removal : removals) {
        CAPTURE(removal);
        Aging aging;
        aging.load(400, 8'000);
        remove_most(aging, removal);
        for (int run = 0; run < 3; ++run) {
            aging.reopen();
            aging.put(-1, 1);
        }
        CHECK(aging.space_amplification() < 1.5);
        CHECK(aging.holds(aging.store, aging.model));
    }
}

TEST_CASE("space comes back when a snapshot ends long after the last write") {
    for (const bool compacts : {false, true}) {
        Aging aging;
        aging.load(400, 8'000);
        {
            const auto snapshot = aging.store.snapshot();
            const auto seen = aging.model;
            remove_most(aging, Removal::scattered);
            if (compacts) aging.store.compact().value();
            aging.written = 0;
            aging.wait(100);
            CHECK(aging.written < 64_KiB);
            CHECK(aging.holds(snapshot, seen));
        }
        aging.wait(3);
        CHECK(aging.space_amplification() < 1.5);
    }
}

TEST_CASE("space comes back in a store with more files than samples") {
    Aging aging(4_KiB);
    {
        for (int row = 0; row < 600; ++row) aging.put(row, 4'200);
        const auto snapshot = aging.store.snapshot();
        for (int row = 0; row < 600; ++row) aging.put(row, 1'100);
        aging.store.compact().value();
        REQUIRE(aging.store.stats().sstables == 600);
    }
    aging.wait(40);
    CHECK(aging.space_amplification() < 1.6);
}

TEST_CASE("erasing a part of a large store rewrites only that part") {
    Aging aging;
    aging.load(2'000, 4'000);
    aging.put(0, 1); // the flushed file overlaps all others
    aging.put(1'999, 1);
    for (int row = 500; row < 1'300; ++row) aging.erase(row);
    aging.wait(3);
    CHECK(aging.space_amplification() < 1.1);
    CHECK(aging.written < 600_KiB);
}

TEST_CASE("trimming many series writes in proportion to the rows that come and go") {
    constexpr int series = 40, kept = 1'000, step = 100, rounds = 6;
    Aging aging(1_MiB);
    const auto append = [&](int first, int count, std::size_t bytes) {
        for (int row = 0; row < series * count; ++row) aging.put(row / count * 10'000 + first + row % count, bytes);
    };
    append(0, rounds * step, 1);
    append(kept, 20, 16'000);
    aging.load(0, 0);
    for (int round = 1; round <= rounds; ++round) {
        for (int one = 0; one < series; ++one) aging.erase_range(one * 10'000, one * 10'000 + round * step);
        if (round % 3 == 0) aging.store.flush().value();
        aging.wait(2);
    }
    CHECK(aging.written < 64_KiB);
    CHECK(detail::BackendAccess::backend(aging.store).state().current_view().range_tombstones->elements().size() ==
          series);
    aging.reopen();
    CHECK(aging.holds(aging.store, aging.model));
}

TEST_CASE("pauses between small trims do not multiply what a store writes") {
    for (const int pause : {1, 40}) {
        CAPTURE(pause);
        Aging aging(1_MiB);
        aging.load(400, 30'000);
        for (int row = 0; row < 120; ++row) {
            aging.put(400 + row, 30'000);
            aging.erase(row);
            if (pause == 1 || row % 10 == 9) aging.wait(pause);
        }
        CHECK(aging.written < 120 * 30'000 * 8);
    }
}

TEST_CASE("a range tombstone that a lost one had replaced still applies after a power loss") {
    Aging aging(16_MiB);
    aging.load(4'000, 10);
    aging.erase_range(0, 100);
    auto& engine = detail::BackendAccess::backend(aging.store);
    {
        const detail::MutexLock writing(engine.state().writer);
        engine.writer().freeze().value();
    }
    for (const int end : {200, 300, 400}) aging.erase_range(0, end);
    aging.world.run_pending();
    const auto next = aging.world.crash(CrashChoice::seeded(1, 0));
    const auto store = test_stores::SharedTree::open("store", aging.options, next->environment()).value();
    REQUIRE(store.get(aging.key(150)).value().has_value());
    CHECK(!store.get(aging.key(50)).value().has_value());
}

TEST_CASE("a scan seeks past no row that its range tombstones leave visible") {
    Aging aging;
    aging.load(600, 1);
    const auto first = aging.store.snapshot(); // keeps all records
    for (int row = 100; row < 200; ++row) aging.erase(row);
    aging.store.compact().value();
    const auto before = aging.store.snapshot();
    const auto seen = aging.model;
    aging.erase_range(50, 550);
    CHECK(aging.holds(before, seen));
    aging.put(400, 1);
    aging.store.compact().value(); // puts the new row into the file of the erased ones
    detail::BackendAccess::backend(aging.store).state().empty_ranges.forget();
    CHECK(aging.holds(aging.store, aging.model));
}

TEST_CASE("small files are merged while the store runs") {
    Aging aging;
    for (int row = 0; row < 300; ++row) {
        aging.put(row, 10);
        aging.store.flush().value();
        aging.world.run_pending();
        REQUIRE(aging.store.stats().sstables <= 8);
    }
}

TEST_CASE("a store at rest has a short WAL, and then does nothing until the next write") {
    Aging aging;
    for (int round = 0; round < 2; ++round) {
        for (int row = 0; row < 150; ++row) aging.put(round * 150 + row, 4'000);
        aging.wait(20);
        CHECK(aging.store.stats().memtable_keys == 150);
        aging.wait(20);
        CHECK(aging.store.stats().memtable_keys == 0);
        aging.world.clock().advance(1h);
        CHECK(aging.world.run_pending() == 0);
    }
    aging.put(0, 1);
    aging.wait(40);
    CHECK(aging.store.stats().memtable_keys == 1);
}

TEST_CASE("a queue that has filled its disk does not rewrite a file for each message") {
    Aging aging;
    aging.world.set_capacity(8_MiB);
    int tail = 0;
    const auto push = [&] { return aging.store.put(aging.key(tail), std::string(500, 'm')) && ++tail; };
    while (push()) aging.world.run_pending();
    aging.written = 0;
    const int filled = tail;
    const std::uint64_t flushes = aging.store.stats().flushes;
    for (int head = 0; head < 1'000; ++head) {
        aging.erase(head);
        push();
        aging.world.run_pending();
    }
    CHECK(aging.written < 1'000 * 500 * 24);
    CHECK(aging.store.stats().flushes - flushes < 80);
    CHECK(tail - filled > 500);
}

TEST_CASE("a store that lives on a full disk keeps its runs and its writes bounded") {
    Aging aging;
    aging.world.set_capacity(6_MiB);
    const auto scatter = [](int number) { return number * 7'919 % 100'003; };
    int head = 0, tail = 0;
    const auto refill = [&] {
        for (;; ++tail, aging.world.run_pending()) {
            const std::string value = std::to_string(tail) + std::string(8'000, 'v');
            if (!aging.store.put(aging.key(scatter(tail)), value)) return;
            aging.model[aging.key(scatter(tail))] = value;
        }
    };
    refill();
    aging.written = 0;
    for (int round = 0; round < 20; ++round) {
        for (int row = 0; row < 10; ++row) aging.erase(scatter(head++));
        refill();
    }
    CHECK(aging.store.stats().runs <= 36);
    CHECK(aging.written < 200 * 8'000 * 16);
    CHECK(tail - head > 600);
    CHECK(aging.holds(aging.store, aging.model));
}

TEST_CASE("the reserve shrinks with the data, without another write") {
    Aging aging;
    aging.world.set_capacity(1_GiB);
    aging.load(200, 100'000);
    const auto reserve_bytes = [&] {
        return aging.world.files().open("store/ballast", OpenMode::read).value()->size().value();
    };
    REQUIRE(reserve_bytes() == 512_KiB);
    aging.erase_range(0, 200);
    aging.wait(40);
    CHECK(reserve_bytes() == 128_KiB);
}

TEST_CASE("a heartbeat does not keep the WAL of a burst") {
    Aging aging;
    aging.wait(5);
    for (int row = 0; row < 150; ++row) aging.put(0, 4'000);
    aging.wait(40, true);
    CHECK(aging.store.stats().log_bytes < 256_KiB);
    CHECK(aging.store.stats().flushes == 1);
}

TEST_CASE("writes that arrive during an early flush do not cause another one") {
    Aging aging;
    aging.load(3'000, 4'000);
    for (int row = 0; row < 80; ++row) aging.erase(row);
    const std::uint64_t before = aging.store.stats().flushes;
    aging.world.on_call([&, left = 20](const Call& call) mutable {
        if (call.kind == CallKind::write && call.path.contains("table-") && left-- > 0) aging.put(-1, 1);
    });
    aging.wait(1);
    CHECK(aging.store.stats().flushes - before <= 1);
}

TEST_CASE("reclamation that fails is retried without another write") {
    for (const Removal removal : {Removal::scattered, Removal::clustered}) {
        Aging aging;
        aging.load(400, 8'000);
        remove_most(aging, removal);
        aging.store.flush().value();
        for (int second = 0; second < 100; ++second) {
            aging.world.inject({.kind = CallKind::create});
            aging.wait(1);
            aging.world.clear_faults();
        }
        aging.wait(150);
        CHECK(aging.space_amplification() < 1.2);
        CHECK(aging.store.stats().last_error == "");
    }
}

#ifdef KVILT_ENABLE_ASSERTS
TEST_CASE("the first scan after a restart does not walk an erased range") {
    Aging aging(16_MiB);
    for (int row = 3'000; row < 3'100; ++row) aging.put(row, 40'000);
    aging.load(2'000, 1);
    aging.erase_range(5, 1'995);
    aging.put(1'000, 1);
    aging.reopen();
    REQUIRE(aging.store.stats().sstable_entries >= 2'100);
    CHECK(merge_steps_of([&] { CHECK(aging.holds(aging.store, aging.model)); }) < 400);
}

TEST_CASE("erased keys that take little space are dropped once scans have spent enough on them") {
    Aging aging(16_MiB);
    aging.options.table.merge_after_reads = 0; // in a large store, merging all runs would not pay
    aging.reopen();
    for (int row = 1'000; row < 1'200; ++row) aging.put(row, 16'000);
    aging.load(1'000, 1);
    for (int row = 0; row < 1'000; ++row)
        if (row % 10 != 0) aging.erase(row);
    const auto scan = [&] {
        for (const auto& entry : aging.store.scan(range(aging.key(0), aging.key(1'000)))) static_cast<void>(entry);
    };
    aging.wait(40);
    CHECK(aging.written < 64_KiB);
    for (int scans = 0; scans < 200 && merge_steps_of(scan) > 110; ++scans) aging.world.run_pending();
    CHECK(merge_steps_of(scan) <= 110);
}

TEST_CASE("the cost of reading the ends of a snapshot does not grow with newer rows") {
    Aging aging;
    for (int row = 50'000; row < 50'010; ++row) aging.put(row, 1);
    const auto snapshot = aging.store.snapshot();
    const auto seen = aging.model;
    for (int round = 0; round < 6; ++round) {
        for (int row = round * 500; row < (round + 1) * 500; ++row) {
            aging.put(50'010 + row, 1);
            aging.put(49'999 - row, 1);
        }
        if (round == 3) aging.store.compact().value();
        const std::uint64_t steps = merge_steps_of([&] { CHECK(aging.holds(snapshot, seen)); });
        if (round != 0) CHECK(steps < 200);
    }
}
#endif

TEST_CASE("reclamation changes nothing that a reader sees, whenever the power fails") {
    const std::uint64_t first = seed();
    for (std::uint64_t number = first; number < first + 3; ++number) {
        CAPTURE(number); // KVILT_SEED repeats it
        std::mt19937_64 random(number);
        const auto below = [&](int bound) { return static_cast<int>(random() % static_cast<unsigned>(bound)); };
        Aging aging(16_KiB);
        std::deque<std::pair<decltype(aging.store.snapshot()), Aging<>::Contents>> snapshots;
        for (int step = 0; step < 80; ++step) {
            const int from = below(600), to = from + 1 + below(200), stride = 1 + below(3), kind = below(8);
            for (int row = from; row < to && kind < 7; row += stride)
                kind < 5 ? aging.put(row, kind < 4 ? 500 : 1) : aging.erase(row);
            if (kind == 7) aging.erase_range(from, to);
            if (below(6) == 0) snapshots.emplace_back(aging.store.snapshot(), aging.model);
            if (below(4) == 0 && !snapshots.empty()) below(2) == 0 ? snapshots.pop_front() : snapshots.pop_back();
            (below(2) == 0 ? aging.store.flush() : aging.store.sync()).value();
            std::unique_ptr<MemoryWorld> crashed;
            aging.world.on_call([&, left = below(120)](const Call&) mutable {
                if (left-- == 0) crashed = aging.world.crash(CrashChoice::seeded(random(), 50));
            });
            aging.wait(below(4) == 0 ? 35 : 1);
            aging.world.on_call({});
            REQUIRE(aging.holds(aging.store, aging.model));
            for (const auto& [snapshot, seen] : snapshots) REQUIRE(aging.holds(snapshot, seen));
            if (crashed == nullptr) continue;
            const auto store = test_stores::SharedTree::open("store", aging.options, crashed->environment()).value();
            REQUIRE(aging.holds(store, aging.model));
        }
        snapshots.clear();
        aging.store.flush().value();
        aging.wait(40);
        CHECK(aging.space_amplification() < 2);
    }
}
