// Checks that keys can be erased on a full disk and that their space is reused.
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <cerrno>
#include <map>
#include <optional>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using OneLog = test_stores::HashLog;
using Shards = test_stores::RangeShards<test_stores::SharedExpiringLog>;

const std::string value(1000, 'x');

std::string why(const Result<void>& result) { return result ? "" : result.error().message(); }

template <class S>
struct FullDevice {
    FullDevice() {
        Environment environment = world.environment();
        if (S::template has<Capability::threads_many>) environment.executor = &threads;
        typename S::Options options{.log = {.segment_bytes_min = 4_KiB}};
        if constexpr (requires { options.partition.splits; }) options.partition.splits = {"5"};
        store = S::open("store", options, environment).value();
        fill();
    }

    void fill() {
        while (store->put(std::to_string(end), value)) ++end;
    }

    MemoryWorld world{{.capacity_bytes = 2_MiB, .file_bytes_max = 64_MiB}};
    ThreadExecutor threads{};
    std::optional<S> store{};
    int end = 0; // the keys before it were put
};

} // namespace

TEST_CASE_TEMPLATE("a full disk accepts erases and compact() and has free space afterwards", S, OneLog, Shards) {
    FullDevice<S> device;
    auto& store = *device.store;
    const auto stays = [](int key) { return key % 16 == 0; };
    int begin = 0;
    for (int round = 0; round < 3; ++round) {
        INFO("round ", round, " from ", begin, " to ", device.end);
        REQUIRE(device.end - begin > 500);
        for (int key = begin; key < device.end; key += 8) {
            Batch batch;
            for (int one = key; one < key + 8 && one < device.end; ++one)
                if (!stays(one)) batch.erase(std::to_string(one));
            REQUIRE(why(store.apply(batch)) == "");
        }
        REQUIRE(why(store.compact()) == "");
        int wrong = 0;
        for (int key = 0; key < device.end; ++key)
            wrong += store.get(std::to_string(key)).value().has_value() != stays(key);
        REQUIRE(wrong == 0);
        begin = device.end;
        device.fill();
    }
}

TEST_CASE_TEMPLATE("on a full disk new keys reuse the space of erased keys", S, OneLog, Shards) {
    FullDevice<S> device;
    auto& store = *device.store;
    const int filled = device.end;
    int begin = 0;
    for (; begin < filled; ++begin) {
        INFO("key ", begin, " of ", device.end);
        REQUIRE(why(store.erase(std::to_string(begin))) == "");
        if (store.put(std::to_string(device.end), value)) ++device.end;
    }
    CHECK(device.end > filled + filled / 8);
    for (int key = begin; key < device.end; ++key) REQUIRE(store.get(std::to_string(key)).value() == value);
}

TEST_CASE("a range is erased on a full disk although all keys are in one shard") {
    MemoryWorld world({.capacity_bytes = 16_MiB});
    const Shards::Options options{.partition = {.splits = {"a", "b", "c"}}};
    Shards::open("store", options, world.environment()).value().put("key", value).value();
    world.set_capacity(world.used_bytes());
    auto store = Shards::open("store", options, world.environment()).value();
    CHECK(why(store.erase_range(prefix("k"))) == "");
    CHECK(why(store.close()) == "");
}

TEST_CASE_TEMPLATE("a store that has resumed on a full disk closes with a reserve", S, OneLog, Shards) {
    MemoryWorld world({.capacity_bytes = 64_MiB});
    typename S::Options options{};
    if constexpr (requires { options.partition.splits; }) options.partition.splits = {"a", "b", "c"};
    auto store = S::open("store", options, world.environment()).value();
    for (int key = 0; key < 100; ++key) store.put(std::to_string(key), value).value();
    world.set_capacity(world.used_bytes());
    world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
    REQUIRE(!store.sync());
    REQUIRE(why(store.close()) == "");
    world.set_capacity(world.used_bytes());
    store = S::open("store", options, world.environment()).value();
    CHECK(why(store.erase("0")) == "");
}

TEST_CASE("the last shard gets a part of the space that resuming has left") {
    MemoryWorld world({.capacity_bytes = 256_MiB});
    const Shards::Options options{.partition = {.splits = {"1", "2", "3", "4", "5", "6", "7"}}};
    auto store = Shards::open("store", options, world.environment()).value();
    for (int shard = 0; shard < 8; ++shard) store.put(std::to_string(shard), value, {.sync = true}).value();
    for (int key = 0; key < 700; ++key) store.put(std::to_string(7'000 + key), value).value();
    world.set_capacity(world.used_bytes());
    world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
    REQUIRE(!store.sync());
    REQUIRE(why(store.close()) == "");
    world.set_capacity(world.used_bytes());
    store = Shards::open("store", options, world.environment()).value();
    CHECK(why(store.erase("7000")) == "");
}

TEST_CASE("a shard whose WAL exceeds its reserve leaves the next run able to erase") {
    using TreeShards = test_stores::RangeShards<test_stores::Tree>;
    // Only the last shard finds the room that the others have released.
    for (const auto& [busy, unsynced] : {std::pair<std::string, int>{"7", 300}, {"0", 600}, {"0", 900}}) {
        MemoryWorld world({.capacity_bytes = 256_MiB});
        const TreeShards::Options options{.partition = {.splits = {"1", "2", "3", "4", "5", "6", "7"}}};
        auto store = TreeShards::open("store", options, world.environment()).value();
        for (int key = 0; key < 10'000 + unsynced; ++key) {
            if (key == 10'000) store.flush().value(); // this shard then has the largest reserve
            store.put(busy + std::to_string(key), value).value();
        }
        world.set_capacity(world.used_bytes());
        world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
        REQUIRE(!store.sync());
        CHECK(store.close().has_value() == (busy == "7"));
        world.set_capacity(world.used_bytes());
        store = TreeShards::open("store", options, world.environment()).value();
        CHECK(why(store.erase(busy + "0")) == "");
    }
}

// A sync fails for lack of space, and another program takes every free byte before and after the store's run.
template <class S>
struct FailedSync {
    struct Case {
        bool maps_files;
        char busy_shard; // every shard has a key, and this one has all the others
        int unsynced;
    };

    explicit FailedSync(const Case& chosen) : busy(1, chosen.busy_shard) {
        options.log.map_files = chosen.maps_files;
        if constexpr (requires { options.partition.splits; }) options.partition.splits = {"1", "2", "3"};
        store = S::open("store", options, world.environment()).value();
        for (int shard = 0; shard < 4; ++shard) store->put(std::to_string(shard), value, {.sync = true}).value();
        for (int key = 0; key < chosen.unsynced; ++key) store->put(busy + std::to_string(key), value).value();
        world.set_capacity(world.used_bytes());
        world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .path = "log-"});
        REQUIRE(!store->sync());
    }

    void check_next_run(MemoryWorld& next) const {
        next.set_capacity(next.used_bytes());
        auto reopened = S::open("store", options, next.environment()).value();
        CHECK(reopened.get("0").value() == value);
        CHECK(why(reopened.erase(busy)) == "");
        CHECK(why(reopened.erase_range(prefix(busy))) == "");
        CHECK(why(reopened.close()) == "");
    }

    const std::string busy;
    MemoryWorld world{{.capacity_bytes = 256_MiB}};
    typename S::Options options{};
    std::optional<S> store;
};

using TreeShards = test_stores::RangeShards<test_stores::Tree>;

TEST_CASE_TEMPLATE("resuming on a full disk leaves the next run able to erase", S, test_stores::ArtLog, Shards,
                   test_stores::Tree, TreeShards) {
    for (const bool maps_files : {false, true})
        for (const char busy_shard : {'0', '3'})
            for (const int unsynced : {1, 100, 300, 400, 1'500}) {
                INFO("maps files ", maps_files, ", shard ", busy_shard, ", puts ", unsynced);
                FailedSync<S> run({maps_files, busy_shard, unsynced});
                const auto erased = run.store->erase(run.busy + "0");
                if (!maps_files && unsynced <= 100) CHECK(why(erased) == "");
                const auto killed = run.world.kill();
                CHECK(run.store->close().has_value() == erased.has_value());
                run.check_next_run(*killed);
                run.check_next_run(run.world);
            }
}

TEST_CASE_TEMPLATE("a write that cannot resume the store releases no reserve", S, test_stores::Tree, TreeShards) {
    for (const bool maps_files : {false, true}) {
        FailedSync<S> run({maps_files, '3', 1'500});
        int released = 0;
        run.world.on_call([&](const Call& call) { released += call.kind == CallKind::remove; });
        CHECK(!run.store->erase("3"));
        run.world.on_call(nullptr);
        CHECK(released == 0);
    }
}

TEST_CASE("an attempt to resume that fails halfway gives the reserves back") {
    FailedSync<TreeShards> run({false, '3', 100});
    run.world.inject({.kind = CallKind::sync, .os_code = ENOSPC, .for_ever = true, .path = "shard-3/log-"});
    REQUIRE(!run.store->erase("3"));
    REQUIRE(!run.store->close());
    run.world.clear_faults();
    run.check_next_run(run.world);
}

TEST_CASE("shards whose WAL is intact keep their reserves over many runs that are not closed") {
    FailedSync<Shards> run({false, '0', 10});
    for (int number = 0; number < 20; ++number) {
        REQUIRE(why(run.store->erase(std::to_string(number % 4))) == "");
        run.store.reset();
        run.world.set_capacity(run.world.used_bytes());
        run.store = Shards::open("store", run.options, run.world.environment()).value();
    }
}

TEST_CASE_TEMPLATE("shards that have lost their reserves get them when they resume", S, Shards, TreeShards) {
    for (const bool is_killed : {false, true}) {
        FailedSync<S> run({false, '0', 10});
        run.store.reset();
        for (int shard = 0; shard < 4; ++shard)
            run.world.files().remove("store/shard-" + std::to_string(shard) + "/ballast").value();
        run.world.set_capacity(run.world.used_bytes());
        run.store = S::open("store", run.options, run.world.environment()).value();
        REQUIRE(!run.store->stats().writable);
        run.world.set_capacity(run.world.used_bytes() + (is_killed ? 64_MiB : 700_KiB));
        REQUIRE(why(run.store->erase("1")) == "");
        const auto killed = run.world.kill();
        REQUIRE(why(run.store->close()) == "");
        run.check_next_run(is_killed ? *killed : run.world);
    }
}

TEST_CASE("retrying a rejected put does not copy the log each time") {
    FullDevice<OneLog> device;
    const std::string large(30'000, 'x');
    const auto before = device.store->stats().cleaned_segments;
    for (int n = 0; n < 400; ++n) REQUIRE_FALSE(device.store->put("refused", large));
    CHECK(device.store->stats().cleaned_segments - before < 100);
}

TEST_CASE("power loss on a full disk loses no synced key and the store still accepts erases") {
    FullDevice<OneLog> device;
    auto& store = *device.store;
    store.sync().value();
    for (int erased = 0; erased < device.end; ++erased) {
        if (erased % 200 == 199) {
            INFO("after ", erased, " erases");
            const auto next = device.world.crash(CrashChoice::seeded(static_cast<std::uint64_t>(erased), 50));
            auto again = OneLog::open("store", {.log = {.segment_bytes_min = 4_KiB}}, next->environment());
            REQUIRE(why(again ? Result<void>() : std::unexpected(again.error())) == "");
            int first = 0;
            while (first < device.end && !again->get(std::to_string(first)).value()) ++first;
            CHECK(first <= erased);
            int lost = 0;
            for (int key = first; key < device.end; ++key) lost += !again->get(std::to_string(key)).value();
            CHECK(lost == 0);
            for (int key = first; key < device.end; ++key) REQUIRE(why(again->erase(std::to_string(key))) == "");
        }
        REQUIRE(why(store.erase(std::to_string(erased))) == "");
        if (erased % 250 == 249) REQUIRE(why(store.compact()) == "");
    }
}

// ---- Stores with SSTables

namespace {

using test_stores::SharedFeedTree;
using test_stores::Tree;

// Fills a disk with keys in scattered order, so that every run spans all keys and no merge of the runs fits. The worker
// runs only in run_pending().
template <class S>
struct FullTree {
    using Model = std::map<std::string, int>; // each key and the number of the put that wrote its value

    FullTree() { fill(); }

    static typename S::Options options() {
        return {.memtable = {.bytes_max = 1_MiB}, .table = {.file_bytes_max = 1_MiB, .level_bytes_base = 4_MiB}};
    }
    static std::string key(int number) { return std::to_string(100'000 + number); }
    static std::string value_of(int put) { return std::to_string(put) + std::string(4000, 'v'); }

    // Writes new keys until the disk is full, and returns their number.
    int fill() {
        for (const int first = puts;; ++puts) {
            if (puts % 64 == 0) world.run_pending();
            const std::string next = key(static_cast<int>(std::int64_t{puts} * 7919 % 100'000));
            if (const auto put = store.put(next, value_of(puts)); !put) {
                REQUIRE(put.error() == Errc::full);
                return puts - first;
            }
            model[next] = puts;
        }
    }

    void erase_every(std::size_t step) {
        std::size_t seen = 0;
        std::erase_if(model, [&](const auto& entry) {
            if (seen++ % step != 0) return false;
            REQUIRE(why(store.erase(entry.first)) == "");
            return true;
        });
    }
    void erase_range(int from, int to) {
        REQUIRE(why(store.erase_range({key(from), key(to)})) == "");
        model.erase(model.lower_bound(key(from)), model.lower_bound(key(to)));
    }

    void reopen() {
        REQUIRE(why(store.close()) == "");
        store = S::open("store", options(), world.environment()).value();
    }
    void let_another_program_take_the_rest() {
        world.run_pending();
        world.set_capacity(world.used_bytes());
    }

    template <class Readable>
    static bool holds(const Readable& from, const Model& expected) {
        auto next = expected.begin();
        for (const auto& [name, stored] : from.scan()) {
            if (next == expected.end() || name != next->first || stored != value_of(next->second)) return false;
            ++next;
        }
        return next == expected.end();
    }

    MemoryWorld world{{.capacity_bytes = 4_MiB, .file_bytes_max = 16_MiB}};
    S store = S::open("store", options(), world.environment()).value();
    Model model{};
    int puts = 0;
};

} // namespace

TEST_CASE_TEMPLATE("an LSM store that has filled its disk erases, compacts and writes again", S, Tree, SharedFeedTree) {
    FullTree<S> full;
    const std::size_t filled = full.model.size();
    REQUIRE(filled * 4000 > 5_MiB / 2);
    for (int round = 0; round < 6; ++round) {
        INFO("round ", round);
        if (round % 3 == 1) full.reopen();
        if (round % 2 == 0)
            full.erase_every(5);
        else
            full.erase_range(round * 10'000, round * 10'000 + 25'000);
        if (round % 3 == 2) full.reopen();
        REQUIRE(why(full.store.compact()) == "");
        CHECK(full.store.stats().sstable_entries == full.model.size());
        CHECK(full.fill() > 0);
        CHECK(full.model.size() > filled * 9 / 10);
        REQUIRE(full.holds(full.store, full.model));
    }
    CHECK(full.store.verify().ok());
}

TEST_CASE("erases on a full disk never use up the room that compact() needs") {
    FullTree<Tree> full;
    for (int absent = 0; absent < 1500; ++absent) { // three times the free space
        if (absent % 400 == 0) full.reopen();
        REQUIRE(why(full.store.erase(std::string(1000, '1') + std::to_string(absent))) == "");
    }
    full.erase_every(3);
    REQUIRE(why(full.store.compact()) == "");
    CHECK(full.fill() > 120);
    CHECK(full.holds(full.store, full.model));
}

TEST_CASE_TEMPLATE("erasing a range frees a disk that another program has filled", S, Tree, SharedFeedTree) {
    FullTree<S> full;
    full.erase_every(8);
    full.store.compact().value();
    for (const char* key : {"a", "b"}) full.store.put(key, std::string(80_KiB, 'v')).value(); // too much to flush
    for (const char* key : {"a", "b"}) full.store.erase(key).value();
    full.let_another_program_take_the_rest();
    full.fill();
    full.erase_range(20'000, 70'000);
    REQUIRE(why(full.store.compact()) == "");
    CHECK(full.fill() > 120);
    CHECK(full.holds(full.store, full.model));
}

TEST_CASE("a store that is reopened with several unflushed memtables has room to flush them") {
    FullTree<test_stores::SharedTree> full;
    const auto put = [&full] { return full.store.put(std::to_string(900'000'000 + ++full.puts), full.value_of(0)); };
    full.world.set_capacity(detail::memory::unlimited);
    full.store.compact().value();
    while (full.store.stats().frozen_memtables < 2) put().value();
    full.world.set_capacity(full.world.used_bytes() + 2_MiB);
    for (int more = 0; more < 150; ++more) REQUIRE(why(put()) == ""); // more than one segment
    full.reopen();
    CHECK(why(full.store.flush()) == "");
}

TEST_CASE("erased keys stay erased if compact() has no room to rewrite their SSTables") {
    FullTree<Tree> full;
    full.store.compact().value();
    full.erase_every(10);
    full.store.flush().value();
    full.reopen();
    full.world.files().remove("store/ballast").value();
    full.let_another_program_take_the_rest();
    const Result<void> compacted = full.store.compact();
    REQUIRE(!compacted.has_value());
    CHECK(compacted.error() == Errc::full);
    CHECK(full.store.stats().sstable_tombstones > 0);
    CHECK(full.holds(full.store, full.model));
    full.world.set_capacity(full.world.used_bytes() + 1200_KiB); // room for one SSTable
    REQUIRE(why(full.store.compact()) == "");
    CHECK(full.store.stats().sstable_entries == full.model.size());
}

TEST_CASE("a store stays writable if the disk has room for an SSTable but not for the manifest edit") {
    FullTree<Tree> full;
    full.world.set_capacity(detail::memory::unlimited);
    full.store.compact().value();
    const std::string last(30'000, 'z'); // makes the edit larger than the manifest's spare room
    full.store.put(last, full.value_of(0)).value();
    full.model[last] = 0;
    std::string table;
    full.world.on_call([&](const Call& call) {
        if (!call.done || call.kind != CallKind::sync || !call.path.contains("table-")) return;
        table = call.path;
        full.world.set_capacity(full.world.used_bytes());
    });
    const Result<void> flushed = full.store.flush();
    full.world.on_call({});
    REQUIRE(!flushed.has_value());
    CHECK(flushed.error() == Errc::full);
    CHECK(!full.world.files().exists(table).value());
    full.erase_range(0, 50'000);
    full.world.set_capacity(4_MiB);
    REQUIRE(why(full.store.compact()) == "");
    full.reopen();
    CHECK(full.holds(full.store, full.model));
}

TEST_CASE("compact() on a full disk keeps what a snapshot sees") {
    FullTree<Tree> full;
    full.erase_every(7);
    {
        const auto snapshot = full.store.snapshot();
        const auto seen = full.model;
        full.erase_every(3);
        full.erase_range(0, 30'000);
        REQUIRE(why(full.store.compact()) == "");
        CHECK(full.holds(snapshot, seen));
        CHECK(full.holds(full.store, full.model));
    }
    REQUIRE(why(full.store.compact()) == "");
    CHECK(full.store.stats().sstable_entries == full.model.size());
    CHECK(full.holds(full.store, full.model));
}

TEST_CASE("power loss at any step of compact() on a full disk loses nothing, and compact() can be repeated") {
    for (const bool by_another_program : {false, true}) {
        FullTree<Tree> full;
        full.erase_every(7);
        full.store.sync().value();
        const auto before = full.model;
        if (by_another_program) full.let_another_program_take_the_rest();
        full.erase_range(20'000, 70'000); // not synced, so it may be lost, but only as a whole
        std::uint64_t steps = 0;
        full.world.on_call([&](const Call& call) {
            if (!call.done || (call.kind != CallKind::sync && call.kind != CallKind::remove)) return;
            ++steps;
            INFO("step ", steps, " at ", call.path);
            const auto next = full.world.crash(CrashChoice::seeded(steps, steps % 2 == 0 ? 0 : 50));
            if (next->files().free_bytes("store") < 64_KiB) // deleted files may be back, and open() needs a manifest
                next->set_capacity(next->used_bytes() + 64_KiB);
            auto again = Tree::open("store", full.options(), next->environment()).value();
            REQUIRE((full.holds(again, full.model) || full.holds(again, before)));
            if (steps % 4 != 0) return;
            REQUIRE(why(again.erase_range({full.key(20'000), full.key(70'000)})) == "");
            REQUIRE(why(again.compact()) == "");
            CHECK(again.put("new", "value").has_value());
        });
        REQUIRE(why(full.store.compact()) == "");
        full.world.on_call({});
        CHECK(full.store.stats().runs > 1); // the merge did not fit
    }
}

TEST_CASE("an LSM store opens after a crash even if another program has filled the disk") {
    FullTree<Tree> full;
    const auto next = full.world.kill();
    next->set_capacity(next->used_bytes());
    const auto again = Tree::open("store", full.options(), next->environment());
    REQUIRE(again.has_value());
    CHECK(full.holds(*again, full.model));
}

TEST_CASE("on a disk of unknown size an LSM store reserves space only once it is large and is written to") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    const auto reserved = [&] { return world.contents("store/ballast").value_or("").size(); };
    auto store = Tree::open("store", FullTree<Tree>::options(), world.environment()).value();
    for (int key = 0; key < 140; ++key) {
        if (key == 70) CHECK(!world.files().exists("store/ballast").value());
        store.put(std::to_string(key), std::string(100_KiB, 'v')).value();
    }
    CHECK(reserved() == 256_KiB);
    store.close().value();
    store = Tree::open("store", FullTree<Tree>::options(), world.environment()).value();
    CHECK(store.get("1").value().has_value());
    CHECK(reserved() == 0);
}
