// Checks when a store merges runs to save disk space, how it throttles writers, and what it does if space runs out.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../stores.hpp"
#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

// The worker runs only in run_pending(), and time passes only in sleeps and advance().
struct SpaceFixture {
    using Tree = test_stores::SharedTree;
    static constexpr int keys = 4000; // about 900 KB
    // Without spare bytes there is no reserve, so compact() has no fallback for a merge that does not fit.
    static constexpr Tree::Options options{
        .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 32_KiB, .spare_bytes_max = 0},
        .table = {.file_bytes_max = 16_KiB, .level_bytes_base = 256_KiB}};

    // Starts with every `step`th key in a single run.
    explicit SpaceFixture(int step = 1) {
        store.put(key(0), "").value();
        store.flush().value();
        flush_every(step);
        store.compact().value();
        world.run_pending();
    }

    static std::string key(int number) { return std::to_string(100'000 + number); }

    void flush_every(int step, int first = 0, char letter = 'v') {
        for (int number = first; number < keys; number += step)
            store.put(key(number), std::string(200, letter)).value();
        store.flush().value();
    }

    MemoryWorld world{};
    Tree store = Tree::open("store", options, world.environment()).value();
};

bool is_table_write(const Call& call) {
    return call.kind == CallKind::write && !call.done && call.path.find("table-") != std::string::npos;
}

// Starts with two frozen memtables, which the worker flushes in run_pending().
struct PacedWriter {
    explicit PacedWriter(std::size_t memtable_bytes)
        : store(SpaceFixture::Tree::open("store", {.memtable = {.bytes_max = memtable_bytes}}, world.environment())
                    .value()) {
        freeze_two();
    }

    std::chrono::microseconds delay_of_a_put(std::size_t bytes = 64_KiB) {
        const auto before = world.clock().monotonic_time();
        store.put(SpaceFixture::key(++number), std::string(bytes, 'v')).value();
        return world.clock().monotonic_time() - before;
    }
    void freeze_two() {
        while (store.stats().frozen_memtables < 2) CHECK(delay_of_a_put() == 0ms);
    }

    MemoryWorld world{};
    SpaceFixture::Tree store;
    int number = 0;
};

} // namespace

TEST_CASE("overwrites beyond the space goal are merged at once and fewer only after writes have paused") {
    SpaceFixture fixture;
    auto& world = fixture.world;
    auto& store = fixture.store;
    fixture.flush_every(3);
    world.run_pending();
    CHECK(store.stats().runs == 1);

    fixture.flush_every(8);
    world.run_pending();
    for (int second = 0; second < 3; ++second) {
        store.put("busy", "").value();
        world.clock().advance(1s);
        world.run_pending();
        CHECK(store.stats().runs == 2);
    }
    world.clock().advance(1s);
    world.run_pending();
    CHECK(store.stats().runs == 1);
    world.clock().advance(1min);
    world.run_pending();
    world.clock().advance(1h);
    CHECK(world.run_pending() == 0); // the worker has stopped ticking
}

TEST_CASE("a merge for space takes the place of other compactions once the goal is exceeded") {
    for (const bool urgent : {false, true}) {
        SpaceFixture fixture;
        const std::uint64_t compactions = fixture.store.stats().compactions;
        for (int flush = 0; flush < 4; ++flush)
            fixture.flush_every(urgent ? 10 : 25, flush); // level 0 is over its limit
        fixture.world.run_pending();
        CHECK(fixture.store.stats().runs == (urgent ? 1 : 2));
        CHECK(fixture.store.stats().compactions - compactions == 1);
    }
}

// https://github.com/facebook/rocksdb/issues/5913
TEST_CASE("a merge within level 0 does not hide the records of a flush that was in progress") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = SpaceFixture::Tree::open("store", {}, world.environment()).value();
    const auto put_all = [&](int step, const std::string& value) {
        for (int number = 0; number <= 1'000; number += step) store.put(SpaceFixture::key(number), value).value();
    };
    put_all(1, std::string(10'000, 'v'));
    store.flush().value();
    put_all(1'000, "");
    store.compact().value();
    for (int run = 0; run < 4; ++run) {
        put_all(500, "old");
        store.flush().value();
    }
    put_all(500, "new");
    auto& engine = detail::BackendAccess::backend(store);
    {
        const detail::MutexLock maintaining(engine.state().maintainer);
        detail::UniqueLock writing(engine.state().writer);
        engine.writer().freeze().value();
        writing.unlock();
        REQUIRE(!engine.maintenance().maintainer().flush_slice(1).value());
        while (engine.maintenance().maintainer().compact_slice(1_MiB).value()) {
        }
    }
    store.flush().value();
    CHECK(store.stats().runs > 1);
    CHECK(store.get(SpaceFixture::key(500)).value() == "new");
}

TEST_CASE("under a memory budget writers leave the deletion of WAL segments to the worker") {
    MemoryWorld world;
    auto store = SpaceFixture::Tree::open("store", {.memory_bytes_max = 4_MiB}, world.environment()).value();
    std::uint64_t removed_by_puts = 0;
    for (int number = 0; store.stats().flushes < 15; ++number) {
        const std::uint64_t before = world.calls(CallKind::remove);
        store.put(SpaceFixture::key(number), std::string(100, 'v')).value();
        if (store.stats().flushes >= 5) removed_by_puts += world.calls(CallKind::remove) - before; // at full size
        world.run_pending();
    }
    CHECK(removed_by_puts == 0);
}

TEST_CASE("writers are throttled only while the space goal is exceeded") {
    SpaceFixture fixture;
    bool urgent = false;
    SUBCASE("below that limit") {}
    SUBCASE("above it") { urgent = true; }
    const auto delay_of_a_put = [&] {
        const auto before = fixture.world.clock().monotonic_time();
        fixture.store.put("large", std::string(512_KiB, 'v')).value();
        return fixture.world.clock().monotonic_time() - before;
    };
    for (int flush = 0; flush < 4; ++flush) fixture.flush_every(urgent ? 10 : 25, flush);
    std::chrono::microseconds delay{};
    bool first = true;
    fixture.world.on_call([&](const Call& call) {
        if (is_table_write(call) && std::exchange(first, false)) delay = delay_of_a_put();
    });
    fixture.world.run_pending();
    fixture.world.on_call({});
    CHECK((delay > 0ms) == urgent);
    CHECK(delay <= 20ms);
    CHECK(delay_of_a_put() == 0ms);
}

TEST_CASE("writers slow down in short sleeps while they are ahead of a flush") {
    for (const std::size_t memtable_bytes : {2_MiB, 8_MiB}) {
        PacedWriter writer(memtable_bytes);
        MemoryWorld& world = writer.world;
        std::vector<std::chrono::microseconds> delays;
        world.on_call([&](const Call& call) { // the worker hangs in its first write
            if (!is_table_write(call)) return;
            while (delays.size() < memtable_bytes / 64_KiB * 7 / 8) delays.push_back(writer.delay_of_a_put());
        });
        world.run_pending();
        world.on_call({});
        CHECK(delays.at(delays.size() / 3) == 0ms);
        CHECK(delays.back() == 20ms);
        CHECK(std::ranges::max(delays) == 20ms);
    }
}

TEST_CASE("the pace of writers follows the progress of each flush") {
    PacedWriter writer(4_MiB);
    std::vector<std::chrono::microseconds> delays;
    writer.world.on_call([&](const Call& call) {
        if (call.done || !call.path.contains("table-") || delays.size() == 4) return;
        if (call.kind == CallKind::create) { // a flush begins, and the writer runs ahead of it
            writer.freeze_two();
            for (int n = 0; n < 36; ++n) writer.delay_of_a_put();
        }
        if (call.kind == CallKind::create || call.kind == CallKind::sync)
            delays.push_back(writer.delay_of_a_put(128_KiB));
    });
    writer.world.run_pending();
    writer.world.on_call({});
    REQUIRE(delays.size() == 4);
    for (std::size_t n = 0; n < 4; ++n) CHECK(delays[n].count() == (n % 2 == 0 ? 40'000 : 0));
}

TEST_CASE("compact() needs free space for only a few files") {
    SpaceFixture fixture;
    for (int number = 0; number < SpaceFixture::keys; number += 2) fixture.store.erase(fixture.key(number)).value();
    fixture.store.flush().value();
    fixture.world.set_capacity(fixture.world.used_bytes() + 64_KiB);
    REQUIRE(fixture.store.compact().has_value());
    CHECK(fixture.store.stats().sstable_entries == SpaceFixture::keys / 2);
}

TEST_CASE("a merge of new keys that runs out of space gives all of its space back") {
    for (const int step : {2, 8}) { // the run would grow by a half or an eighth of the keys
        SpaceFixture fixture(2);
        fixture.flush_every(step, 1);
        const std::uint64_t bytes = fixture.store.stats().sstable_bytes;
        fixture.world.set_capacity(fixture.world.used_bytes() + 100_KiB);
        for (int attempt = 0; attempt < 2; ++attempt) {
            const Result<void> compacted = fixture.store.compact();
            REQUIRE(!compacted.has_value());
            CHECK(compacted.error() == Errc::full);
            CHECK(fixture.store.stats().sstable_bytes == bytes);
        }
        fixture.store.close().value();
        auto store = SpaceFixture::Tree::open("store", SpaceFixture::options, fixture.world.environment()).value();
        CHECK(store.put("new", "value").has_value());
    }
}

TEST_CASE("a failed merge for space neither throttles writers nor starves other compactions") {
    SpaceFixture fixture;
    auto& world = fixture.world;
    auto& store = fixture.store;
    for (int flush = 0; flush < 2; ++flush) fixture.flush_every(1);
    world.set_capacity(world.used_bytes() + 8_KiB);
    world.run_pending();
    REQUIRE(store.stats().last_error != "");
    world.set_capacity(detail::memory::unlimited);
    store.flush().value(); // wakes the worker
    world.run_pending();
    CHECK(store.stats().runs == 3);
    store.put("large", std::string(512_KiB, 'v')).value();
    CHECK(store.stats().stalls == 0);
    for (int flush = 0; flush < 2; ++flush) fixture.flush_every(100);
    world.run_pending(); // level 0 is compacted, and then the merge is retried
    CHECK(store.stats().runs == 1);
}

TEST_CASE("a compaction that keeps failing is retried at growing intervals until it succeeds") {
    SpaceFixture fixture;
    fixture.flush_every(8);
    fixture.world.run_pending();
    for (int flush = 0; flush < 3; ++flush) fixture.flush_every(100);
    fixture.world.set_capacity(fixture.world.used_bytes());
    fixture.world.run_pending();
    REQUIRE(fixture.store.stats().last_error != "");
    const auto files_created_in = [&](int seconds) {
        const std::uint64_t before = fixture.world.calls(CallKind::create);
        for (; seconds > 0; --seconds) {
            fixture.world.clock().advance(1s);
            fixture.world.run_pending();
        }
        return fixture.world.calls(CallKind::create) - before;
    };
    CHECK(files_created_in(20) <= 5);
    CHECK(files_created_in(600) <= 12);
    fixture.world.set_capacity(detail::memory::unlimited);
    files_created_in(70);
    CHECK(fixture.store.stats().last_error == "");
    CHECK(fixture.store.stats().runs <= 3);
}

TEST_CASE("compact() resumes a rewrite of a single run that failed partway") {
    SpaceFixture fixture;
    auto& world = fixture.world;
    auto& store = fixture.store;
    {
        const auto snapshot = store.snapshot();
        fixture.flush_every(1, 0, 'w');
        store.compact().value();
        world.run_pending();
        store.compact().value();
    }
    REQUIRE(store.stats().runs == 1);
    int writes = 0;
    world.on_call([&](const Call& call) {
        if (is_table_write(call) && ++writes == 10) world.set_capacity(world.used_bytes());
    });
    REQUIRE(!store.compact().has_value());
    world.on_call({});
    world.set_capacity(detail::memory::unlimited);
    CHECK(store.stats().sstable_entries < 2 * SpaceFixture::keys);
    store.compact().value();
    CHECK(store.stats().sstable_entries == SpaceFixture::keys);
}

TEST_CASE("open() compacts an overdue level 0 without rewriting the whole store") {
    SpaceFixture fixture;
    const std::uint64_t files = fixture.store.stats().sstables;
    for (int run = 0; run < 13; ++run) fixture.flush_every(39, run);
    const auto killed = fixture.world.kill();
    const std::uint64_t created = killed->calls(CallKind::create);
    const auto store = SpaceFixture::Tree::open("store", SpaceFixture::options, killed->environment()).value();
    CHECK(store.stats().runs == 2);
    CHECK(killed->calls(CallKind::create) - created < files / 2);
}
