// Checks that a bulk load is atomic under faults and concurrent use.
#include <kvilt/bulk_load.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/map.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/detail/sim/crash_tester.hpp>
#include <kvilt/testing/detail/sim/random.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../stores.hpp"
#include <algorithm>
#include <atomic>
#include <map>
#include <string>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using One = test_stores::Tree;
using Many = test_stores::SharedTree;
using Content = std::map<std::string, std::string>;

template <class S>
typename S::Options small() {
    return {.memtable = {.entries_max = 40},
            .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
            .table = {.file_bytes_max = 4_KiB, .level_bytes_base = 16_KiB}};
}

std::string why(const Result<void>& result) { return result ? "" : result.error().message(); }

template <class Readable>
Content content_of(const Readable& readable) {
    Content content;
    for (const auto& [key, value] : readable.scan(all())) content.emplace(key, value);
    return content;
}

struct Reading {
    std::string sensor;
    std::int64_t second = 0;
    double celsius = 0;
};
using ReadingKey = PrimaryKey<&Reading::sensor, &Reading::second>;
using Indexed = Table<Reading, ReadingKey, Index<&Reading::celsius>, UniqueIndex<&Reading::second>>;

std::string key_of(std::uint64_t number) {
    const std::string digits = std::to_string(number);
    return "key" + std::string(4 - digits.size(), '0') + digits;
}

// A load that overwrites keys in three shards, and is ready to commit.
struct ShardedLoad {
    using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;

    static Shards::Options options(bool read_only = false) {
        auto chosen = small<Shards>();
        chosen.partition.shards = 3;
        chosen.read_only = read_only;
        return chosen;
    }
    ShardedLoad() {
        for (std::uint64_t n = 0; n < 20; n += 2) store.put(key_of(n), old[key_of(n)] = "old").value();
        store.sync().value();
        for (std::uint64_t n = 0; n < 20; ++n) load.put(key_of(n), loaded[key_of(n)] = "new");
    }

    MemoryWorld world{{.file_bytes_max = 1_MiB}};
    Shards store = Shards::open("store", options(), world.environment()).value();
    BulkLoad<Shards> load{store};
    Content old{}, loaded{};
};

} // namespace

TEST_CASE("a store with bulk loads matches std::map") {
    const std::uint64_t seed = from_environment("KVILT_SEED", 1);
    INFO("KVILT_SEED=", seed);
    sim::detail::DeterministicRandom random(seed);
    MemoryWorld world;
    std::optional<One> store = One::open("store", small<One>(), world.environment()).value();
    Content model;
    std::vector<std::pair<decltype(store->snapshot()), Content>> snapshots;
    std::uint64_t loads = 0;
    for (int step = 0; step < 400; ++step) {
        INFO("step ", step);
        const auto write = [&] {
            const std::string key = key_of(random.below(600));
            if (random.below(3) == 0) {
                store->erase(key).value();
                model.erase(key);
            } else {
                store->put(key, "put " + std::to_string(step)).value();
                model[key] = "put " + std::to_string(step);
            }
        };
        const std::uint64_t what = random.below(20);
        if (what < 12) {
            for (int n = 0; n < 5; ++n) write();
        } else if (what < 16) {
            BulkLoad load(*store, {.memory_bytes_max = std::size_t{256} << random.below(8)});
            Content loaded;
            const bool sorted = random.below(2) == 0;
            std::uint64_t at = random.below(300);
            for (std::uint64_t n = random.below(200); n > 0; --n) {
                at = sorted ? std::min<std::uint64_t>(at + random.below(4), 599) : random.below(600);
                const std::string value(random.below(60), static_cast<char>('a' + n % 26));
                load.put(key_of(at), value);
                loaded[key_of(at)] = value;
                if (random.below(10) == 0) write();
            }
            if (random.below(4) != 0) {
                REQUIRE(why(load.commit()) == "");
                ++loads;
                for (const auto& [key, value] : loaded) model[key] = value;
            }
        } else if (what == 16) {
            snapshots.emplace_back(store->snapshot(), model);
        } else if (what == 17 && !snapshots.empty()) {
            const auto one = snapshots.begin() + static_cast<std::ptrdiff_t>(random.below(snapshots.size()));
            REQUIRE(content_of(one->first) == one->second);
            snapshots.erase(one);
        } else if (what == 18) {
            store->compact().value();
        } else if (what == 19) {
            snapshots.clear();
            if (random.below(2) == 0) store->close().value();
            store.reset();
            store = One::open("store", small<One>(), world.environment()).value();
        }
        REQUIRE(content_of(*store) == model);
        const std::string key = key_of(random.below(600));
        REQUIRE(store->get(key).value().value_or("none") == (model.contains(key) ? model[key] : "none"));
    }
    for (const auto& [snapshot, expected] : snapshots) CHECK(content_of(snapshot) == expected);
    store->verify().value();
    CHECK(loads > 20);
}

TEST_CASE("sorted entries fill one file after another until an entry is out of order") {
    MemoryWorld world;
    auto store = One::open("store", {}, world.environment()).value();
    const auto files = [&] { // of the load
        const auto names = world.environment().files->list("store").value();
        return std::ranges::count_if(names, [](const std::string& name) { return name.ends_with(".new"); });
    };
    BulkLoad load(store, {.memory_bytes_max = 1000});
    Content loaded;
    for (std::uint64_t n = 0; n < 300; ++n) load.put(key_of(n), loaded[key_of(n)] = std::to_string(n));
    CHECK(files() == 1);
    for (const std::uint64_t n : {299U, 7U, 400U, 401U}) load.put(key_of(n), loaded[key_of(n)] = "again");
    for (std::uint64_t n = 402; n < 500; ++n) load.put(key_of(n), loaded[key_of(n)] = "behind");
    CHECK(files() > 1);
    load.commit().value();
    CHECK(content_of(store) == loaded);
    store.verify().value();
}

TEST_CASE("concurrent loads can commit in any order") {
    MemoryWorld world;
    auto store = One::open("store", small<One>(), world.environment()).value();
    BulkLoad first(store, {.memory_bytes_max = 1000});
    BulkLoad second(store, {.memory_bytes_max = 1000});
    for (std::uint64_t n = 0; n < 100; ++n) {
        first.put(key_of(n), "first");
        second.put(key_of(n + 50), "second");
    }
    second.commit().value();
    store.put(key_of(60), "put").value();
    first.commit().value();
    CHECK(store.get(key_of(0)).value() == "first");
    CHECK(store.get(key_of(60)).value() == "first");
    CHECK(store.get(key_of(120)).value() == "second");
    store.compact().value();
    CHECK(store.get(key_of(60)).value() == "first");
    CHECK(content_of(store).size() == 150);
}

TEST_CASE("a transaction conflicts with data loaded since it began") {
    MemoryWorld world;
    auto store = One::open("store", {}, world.environment()).value();
    store.put("read", "old").value();
    for (const char* loaded : {"read", "other"}) {
        auto transaction = begin_transaction(store).value();
        static_cast<void>(transaction.get("read").value());
        BulkLoad load(store);
        load.put(loaded, "new");
        load.commit().value();
        transaction.put("written", loaded);
        CHECK(transaction.commit().has_value() == (loaded == std::string("other")));
    }
    CHECK(store.get("written").value() == "other");
}

TEST_CASE("many small loads do not pile up") {
    MemoryWorld world;
    auto store = One::open("store", small<One>(), world.environment()).value();
    for (std::uint64_t n = 0; n < 100; ++n) {
        BulkLoad load(store);
        for (std::uint64_t key = 0; key < 10; ++key) load.put(key_of(n + 10 * key), std::to_string(n));
        load.commit().value();
    }
    CHECK(store.stats().runs <= 8);
    CHECK(store.get(key_of(99)).value() == "99");
}

TEST_CASE("a batch can be part of a bulk load if it contains only puts") {
    MemoryWorld world;
    auto store = One::open("store", {}, world.environment()).value();
    Batch batch;
    batch.put("a", "1");
    BulkLoad load(store);
    load.add(batch);
    load.commit().value();
    CHECK(store.get("a").value() == "1");
    CHECK(load.commit().error() == Errc::invalid_argument);
    batch.erase("a");
    BulkLoad other(store);
    other.add(batch);
    CHECK(other.commit().error() == Errc::invalid_argument);
    BulkLoad third(store);
    third.add(detail::range_tombstones(all())); // as the records of an erase_range() that a feed shows
    CHECK(third.commit().error() == Errc::invalid_argument);
    CHECK(store.get("a").value() == "1");
}

TEST_CASE("a scan finds loaded keys in a range where it had seen only tombstones") {
    MemoryWorld world;
    auto store = One::open("store", small<One>(), world.environment()).value();
    for (std::uint64_t n = 0; n < 600; ++n) store.put(key_of(n), "old").value();
    for (std::uint64_t n = 0; n < 500; ++n) store.erase(key_of(n)).value();
    CHECK(content_of(store).size() == 100);
    BulkLoad load(store);
    load.put(key_of(123), "new");
    load.commit().value();
    CHECK(content_of(store).size() == 101);
}

TEST_CASE("a bulk load is atomic across a crash") {
    const auto before = [](auto& store) {
        for (std::uint64_t n = 0; n < 60; n += 2) store.put(key_of(n), "old").value();
        store.sync().value();
        store.put("unsynced", "old").value();
    };
    Content old;
    for (std::uint64_t n = 0; n < 60; n += 2) old[key_of(n)] = "old";
    Content loaded = old;
    for (std::uint64_t n = 20; n < 90; ++n) loaded[key_of(n)] = "new";
    loaded["unsynced"] = "old";
    bool committed = false;
    sim::detail::CrashTester crashes(
        {.every = crash_every()}, [&](const sim::detail::CrashState& crash) -> std::string {
            const auto world = crash.world();
            auto store = One::open("store", small<One>(), world->environment());
            if (!store) return "opening fails: " + store.error().message();
            const std::vector<std::string> names = world->environment().files->list("store").value();
            for (const std::string& name : names)
                if (name.ends_with(".new")) return "a file is left over, or has kept its first name: " + name;
            Content found = content_of(*store);
            if (found == loaded) return "";
            if (committed) return "a committed load is lost";
            found.erase("unsynced");
            return found == old ? "" : "a load is there in part";
        });
    for (const bool sorted : {true, false}) {
        CAPTURE(sorted);
        MemoryWorld world({.file_bytes_max = 1_MiB});
        auto store = One::open("store", small<One>(), world.environment()).value();
        before(store);
        committed = false;
        crashes.watch(world);
        BulkLoad load(store, {.memory_bytes_max = 1000});
        for (std::uint64_t n = 0; n < 70; ++n) load.put(key_of(20 + (sorted ? n : n * 37 % 70)), "new");
        load.commit().value();
        committed = true;
        crashes.point(world, "after the commit");
        sim::detail::CrashTester::unwatch(world);
        REQUIRE(crashes.violation() == "");
    }
    MESSAGE(crashes.points() << " crash points, " << crashes.crash_states() << " crashes");
    CHECK(crashes.points() > 50);
}

TEST_CASE_FIXTURE(ShardedLoad, "a crash leaves a load in all shards or in none") {
    bool committed = false;
    // Few crash points lie between two shards, so none may be skipped.
    sim::detail::CrashTester crashes({.every = 1}, [&](const sim::detail::CrashState& crash) -> std::string {
        const auto after = crash.world();
        const Environment environment = after->environment();
        const Content found = content_of(Shards::open("store", options(true), environment).value());
        if (found != loaded && (committed || found != old)) return "entries are missing";
        if (!after->files().exists("store/KVILT-LOADING").value()) return "";
        CHECK(content_of(open_secondary<Shards>("store", options(), environment).value()) == found);
        salvage<Shards>("store", "salvaged", options(), {.environment = environment}).value();
        for (const char* directory : {"salvaged", "store", "store"})
            CHECK(content_of(Shards::open(directory, options(), environment).value()) == found);
        return after->files().exists("store/KVILT-LOADING").value() ? "the marker is left over" : "";
    });
    crashes.watch(world);
    load.commit().value();
    committed = true;
    crashes.point(world, "after the commit");
    sim::detail::CrashTester::unwatch(world);
    CHECK(crashes.violation() == "");

    store.close().value();
    world.files().open("store/KVILT-LOADING", OpenMode::create).value(); // as kvilt 0.37 left it
    CHECK(Shards::open("store", options(), world.environment()).error() == Errc::incompatible);
    destroy("store", {.environment = world.environment()}).value();
    CHECK(Shards::open("store", options(), world.environment()));
}

TEST_CASE("an I/O fault leaves a load in all shards or in none") {
    const auto hits = [](CallKind kind, std::uint64_t call, bool for_ever, bool resumes) {
        ShardedLoad test;
        const std::uint64_t calls = test.world.calls(kind);
        test.world.inject({.kind = kind, .call = call, .os_code = call % 2 == 0 ? ENOSPC : EIO, .for_ever = for_ever});
        const Result<void> done = test.load.commit();
        const bool hit = test.world.calls(kind) >= calls + call;
        test.world.clear_faults();
        INFO("call ", call, " of kind ", name_of(kind), ": ", why(done));
        Content expected = done ? test.loaded : test.old;
        REQUIRE(content_of(test.store) == expected);
        if (resumes) {
            REQUIRE(why(test.store.resume()) == "");
            CHECK((done || !test.world.files().exists("store/KVILT-LOADING").value()));
            for (std::uint64_t n = 0; n < 9; ++n) test.store.put(key_of(n), expected[key_of(n)] = "later").value();
        }
        (void)test.store.close();
        const Content found =
            content_of(ShardedLoad::Shards::open("store", test.options(), test.world.environment()).value());
        CHECK((found == expected || (!resumes && found == test.loaded))); // a failed edit may have reached the file
        return hit;
    };
    for (std::size_t kind = 0; kind < call_kind_count; ++kind)
        for (const auto& [for_ever, resumes] : {std::pair(false, true), {true, true}, {true, false}})
            for (std::uint64_t call = 1; hits(static_cast<CallKind>(kind), call, for_ever, resumes);) ++call;
}

TEST_CASE_FIXTURE(ShardedLoad, "a power loss does not bring back the marker of a failed load") {
    std::unique_ptr<MemoryWorld> killed; // just after the marker has disappeared
    bool was_marked = false;
    world.on_call([&](const Call& call) {
        if (!call.done || !call.path.contains("KVILT-LOADING") || killed != nullptr) return;
        if (call.kind == CallKind::rename && !std::exchange(was_marked, true)) {
            world.inject({.kind = CallKind::write, .call = 1, .os_code = EIO});
        } else if (was_marked && (call.kind == CallKind::rename || call.kind == CallKind::remove)) {
            killed = world.kill();
            world.inject({.kind = CallKind::sync_directory, .call = 1, .os_code = EIO});
        }
    });
    REQUIRE(!load.commit());
    world.on_call({});
    REQUIRE(killed != nullptr);
    store.resume().value();
    const auto reopened = Shards::open("store", options(), killed->environment()).value();
    for (const MemoryWorld* one : {&world, killed.get()})
        CHECK(!one->crash(CrashChoice::nothing_unsynced())->files().exists("store/KVILT-LOADING").value());
}

TEST_CASE("exceptions from the file system leave a load in all shards or in none") {
    const auto hits = [](int first, int last) {
        CAPTURE(first);
        CAPTURE(last);
        ShardedLoad one;
        int calls = 0; // since the marker was first mentioned
        one.world.on_call([&, loader = std::this_thread::get_id()](const Call& call) {
            if (std::this_thread::get_id() != loader || call.done) return;
            if (calls != 0 || call.path.contains("KVILT-LOADING")) ++calls;
            if (first <= calls && calls <= last) throw std::runtime_error("from a custom file system");
        });
        Content expected = one.load.commit() ? one.loaded : one.old;
        one.world.on_call({});
        CHECK(content_of(one.store) == expected);
        one.store.resume().value();
        for (std::uint64_t n = 0; n < 9; ++n) one.store.put(key_of(n), expected[key_of(n)] = "later").value();
        one.store.close().value();
        const auto reopened = ShardedLoad::Shards::open("store", one.options(), one.world.environment());
        CHECK(content_of(reopened.value()) == expected);
        return first <= calls;
    };
    for (const int more : {0, 1}) // the second exception hits the rollback
        for (int call = 1; hits(call, call + more);) ++call;
}

TEST_CASE_FIXTURE(ShardedLoad, "a lack of memory in one shard deletes the loaded files of the others") {
    int files = 0; // in shard 2: the load, the flush before the commit, and the flush within it
    world.on_call([&](const Call& call) {
        if (call.done || call.kind != CallKind::create || !call.path.contains("shard-2/table-")) return;
        if (++files == 3) throw std::bad_alloc();
        for (std::uint64_t n = 0; files == 2 && n < 20; n += 2) store.put(key_of(n), "old").value();
    });
    CHECK(load.commit().error() == Errc::full);
    world.on_call({});
    CHECK(content_of(store) == old);
    const std::vector<std::string> names = world.files().list("store/shard-0").value();
    for (const std::string& name : names) CHECK(!(name.starts_with("table-") && name.ends_with(".new")));
}

TEST_CASE("snapshots see a load in all shards or in none while writers continue") {
    MemoryWorld world({.file_bytes_max = 1_MiB});
    ThreadExecutor executor;
    Environment environment = world.environment();
    environment.executor = &executor;
    auto store = ShardedLoad::Shards::open("store", ShardedLoad::options(), environment).value();
    const std::jthread writer([&](const std::stop_token& stop) {
        for (std::uint64_t n = 0; !stop.stop_requested(); ++n) store.put(key_of(100 + n % 900), "other").value();
    });
    const std::jthread reader([&](const std::stop_token& stop) {
        while (!stop.stop_requested()) {
            const auto view = store.snapshot();
            for (std::uint64_t n = 1; n < 9; ++n) CHECK(view.get(key_of(n)).value() == view.get(key_of(0)).value());
        }
    });
    for (int round = 0; round < 30; ++round) {
        BulkLoad load(store);
        for (std::uint64_t n = 0; n < 9; ++n) load.put(key_of(n), std::to_string(round));
        load.commit().value();
    }
}

TEST_CASE("a bulk load is atomic under any I/O fault") {
    std::uint64_t faults = 0;
    for (std::size_t kind = 0; kind < call_kind_count; ++kind)
        for (std::uint64_t call = 1;; ++call) {
            MemoryWorld world({.file_bytes_max = 1_MiB});
            auto store = One::open("store", small<One>(), world.environment()).value();
            for (std::uint64_t n = 0; n < 60; n += 2) store.put(key_of(n), "old").value();
            const Content old = content_of(store);
            const std::uint64_t calls = world.calls(static_cast<CallKind>(kind));
            world.inject({.kind = static_cast<CallKind>(kind),
                          .call = call,
                          .os_code = call % 2 == 0 ? ENOSPC : EIO,
                          .for_ever = call % 3 == 0});
            Result<void> done;
            {
                BulkLoad load(store, {.memory_bytes_max = 1000});
                for (std::uint64_t n = 0; n < 70; ++n) load.put(key_of(20 + n * 37 % 70), "new");
                done = load.commit();
            }
            const bool hit = world.calls(static_cast<CallKind>(kind)) >= calls + call;
            world.clear_faults();
            INFO("call ", call, " of kind ", name_of(static_cast<CallKind>(kind)), ": ", why(done));
            if (done) {
                CHECK(content_of(store).size() == 80);
            } else {
                REQUIRE(content_of(store) == old);
                if (!store.stats().writable) REQUIRE(why(store.resume()) == "");
                BulkLoad again(store);
                again.put("again", "x");
                REQUIRE(why(again.commit()) == "");
                CHECK(content_of(store).size() == old.size() + 1);
            }
            const Content last = content_of(store);
            store.close().value();
            store = One::open("store", small<One>(), world.environment()).value();
            CHECK(content_of(store) == last);
            if (!hit) break;
            ++faults;
        }
    CHECK(faults > 30);
}

TEST_CASE("a bulk load that runs out of memory is visible if and only if commit() succeeds") {
    int calls = 0;
    for (int at = 1; calls >= at - 1; ++at) {
        CAPTURE(at);
        MemoryWorld world({.file_bytes_max = 1_MiB});
        auto store = One::open("store", {}, world.environment()).value();
        store.put("a", "old").value();
        BulkLoad load(store);
        load.put("b", "loaded");
        calls = 0;
        world.on_call([&](const Call&) {
            if (++calls == at) throw std::bad_alloc();
        });
        Result<void> done;
        try {
            done = load.commit();
        } catch (const std::bad_alloc&) {
            done = load.commit();
        }
        world.on_call({});
        REQUIRE(store.get("b").value().has_value() == done.has_value());
        if (!store.stats().writable) continue; // nobody knows what the manifest contains
        store.put("b", "put").value();
        const auto after = world.kill();
        const auto again = One::open("store", {}, after->environment()).value();
        REQUIRE(content_of(again) == Content{{"a", "old"}, {"b", "put"}});
    }
    CHECK(calls > 40);
}

TEST_CASE("on a full disk a bulk load fails and leaves no files") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = One::open("store", {}, world.environment()).value();
    store.put("a", "old").value();
    const std::size_t files = world.environment().files->list("store").value().size();
    const std::uint64_t used = world.used_bytes();
    world.set_capacity(used + 3_MiB);
    {
        BulkLoad load(store);
        for (std::uint64_t n = 0; n < 8000 && load.status(); ++n) load.put(key_of(n), std::string(1000, 'x'));
        const auto done = load.commit();
        REQUIRE(!done);
        CHECK(done.error() == Errc::full);
        CHECK(load.commit().error() == Errc::full);
    }
    CHECK(world.environment().files->list("store").value().size() == files);
    CHECK(store.stats().writable);
    CHECK(content_of(store) == Content{{"a", "old"}});
}

TEST_CASE("map and table rows are loaded into the right shards") {
    using Readings = Table<Reading, ReadingKey>;
    using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;
    MemoryWorld world;
    ThreadExecutor threads;
    Environment environment = world.environment();
    environment.executor = &threads;
    auto options = small<Shards>();
    options.partition.shards = 3;
    auto store = Shards::open("store", options, environment).value();
    auto readings = std::optional(Readings::open(store, "readings").value());
    const auto names = Map<int, std::string>::open(store, "names").value();
    {
        BulkLoad load(store, {.memory_bytes_max = 2000});
        for (int n = 0; n < 300; ++n) {
            load.in(*readings).put({.sensor = "s" + std::to_string(n % 7), .second = n, .celsius = 20.0});
            load.in(names).put(n, "name " + std::to_string(n));
            load.put(key_of(static_cast<std::uint64_t>(n)), "own");
        }
        load.commit().value();
    }
    CHECK(content_of(store).size() == 300);
    BulkLoad in_order(store, {.memory_bytes_max = 2000});
    for (std::uint64_t n = 0; n < 300; ++n) in_order.put(key_of(n), "in order");
    in_order.commit().value();
    for (const auto& [key, value] : content_of(store)) REQUIRE(value == "in order");
    CHECK(names.get(299).value() == "name 299");
    std::int64_t before = -1;
    for (const Reading& row : readings->query("s3")) {
        CHECK(row.second > before);
        before = row.second;
    }
    CHECK(before == 297);
    readings.reset();
    const auto indexed = Indexed::open(store, "readings").value();
    CHECK(indexed.by<&Reading::celsius>(20.0).count().value() == 300);
}

TEST_CASE("an empty indexed table is loaded with all its index entries") {
    MemoryWorld world;
    auto store = One::open("store", small<One>(), world.environment()).value();
    const auto readings = Indexed::open(store, "readings").value();
    const auto load = [&](int first, int last, int second, auto meanwhile) {
        BulkLoad rows(store, {.memory_bytes_max = 4000});
        for (int n = first; n < last; ++n)
            rows.in(readings).put(
                {.sensor = "s" + std::to_string(n % 7), .second = n, .celsius = static_cast<double>(n % 10)});
        rows.in(readings).put({.sensor = "last", .second = second});
        meanwhile();
        return rows.commit();
    };
    const auto nothing = [] {};
    CHECK(load(0, 100, 7, nothing).error() == Errc::exists); // of the unique index
    CHECK(load(0, 10, 7, nothing).error() == Errc::exists);  // the same within one group
    CHECK(readings.verify().value() == 0);
    auto writable = readings;
    const Reading other{.sensor = "other", .second = 1000};
    CHECK(load(0, 100, 100, [&] { writable.put(other).value(); }).error() == Errc::exists);
    CHECK(readings.verify().value() == 1);
    CHECK(load(0, 100, 100, nothing).error() == Errc::exists);
    writable.erase("other", 1000).value();
    REQUIRE(why(load(0, 100, 100, nothing)) == "");
    CHECK(readings.verify().value() == 101);
    CHECK(readings.by<&Reading::celsius>(3.0).count().value() == 10);
    CHECK(writable.put({.sensor = "new", .second = 50}).error() == Errc::exists);
}

TEST_CASE("a large sorted load whose files are written by background threads is atomic") {
    const std::string value(64'000, 'v');
    ThreadExecutor threads;
    std::uint64_t faults = 0;
    for (std::uint64_t call = 1;; ++call) {
        INFO("write ", call);
        MemoryWorld world;
        Environment environment = world.environment();
        environment.executor = &threads;
        auto store = Many::open("store", {.table = {.file_bytes_max = 5_MiB}}, environment).value();
        store.put("old", "old").value();
        world.inject({.kind = CallKind::write, .call = call, .path = "table-"});
        BulkLoad load(store);
        for (std::uint64_t n = 0; n < 260; ++n) load.put(key_of(n), key_of(n) + value);
        const Result<void> done = load.commit();
        world.clear_faults();
        const Content content = content_of(store);
        CHECK(content.size() == (done ? 261 : 1));
        for (const auto& [key, loaded] : content) CHECK((key == "old" ? loaded == "old" : loaded == key + value));
        store.verify().value();
        if (done) break;
        ++faults;
    }
    CHECK(faults > 8);
}

TEST_CASE("the write buffers of all shards and loads fit into the memory budget") {
    using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;
    for (const bool sorted : {true, false}) {
        CAPTURE(sorted);
        std::atomic<std::uint64_t> written = 0, largest = 0;
        MemoryWorld world;
        Shards::Options options;
        options.partition.shards = 4;
        options.memory_bytes_max = 8_MiB;
        auto store = Shards::open("store", options, world.environment()).value();
        world.on_call([&](const Call& call) {
            if (call.kind != CallKind::write || !call.done || !call.path.contains("table-")) return;
            written += call.bytes;
            largest = std::max(largest.load(), call.bytes);
        });
        const std::string value(4_KiB, 'v');
        BulkLoad first(store), second(store);
        for (std::uint64_t n = 0; n < 1'000; ++n) {
            first.put(key_of(sorted ? n : n * 37 % 1'000), value);
            second.put(key_of(1'000 + n), value);
        }
        CHECK(written.load() + 2_MiB >= 2'000 * value.size());
        first.commit().value();
        CHECK(largest.load() <= 128_KiB);
        second.commit().value();
        CHECK(content_of(store).size() == 2'000);
        store.verify().value();
    }
}

TEST_CASE("readers and writers continue during bulk loads and see each load atomically") {
    constexpr std::uint64_t keys = 300;
    constexpr int loads = 30;
    MemoryWorld world;
    ThreadExecutor threads;
    Environment environment = world.environment();
    environment.executor = &threads;
    auto store = Many::open("store", small<Many>(), environment).value();
    std::atomic<bool> done = false;
    std::atomic<std::uint64_t> torn = 0;
    std::uint64_t written = 0;
    std::thread writer([&] {
        for (; !done; ++written) store.put("w" + std::to_string(written % 500), std::to_string(written)).value();
    });
    std::thread reader([&] {
        std::string newest;
        while (!done) {
            const auto snapshot = store.snapshot();
            const std::string one = snapshot.get(key_of(7)).value().value_or("");
            std::uint64_t count = 0;
            for (const auto& [key, value] : snapshot.scan(prefix("key"))) {
                ++count;
                torn += value != one;
            }
            torn += count != (one.empty() ? 0 : keys);
            torn += one.size() < newest.size() || (one.size() == newest.size() && one < newest);
            newest = one;
        }
    });
    for (int n = 1; n <= loads; ++n) {
        BulkLoad load(store, {.memory_bytes_max = 2000});
        for (std::uint64_t key = 0; key < keys; ++key)
            load.put(key_of(n % 2 == 0 ? key : key * 7 % keys), std::to_string(n));
        load.commit().value();
        torn += store.get(key_of(static_cast<std::uint64_t>(n))).value() != std::to_string(n);
    }
    done = true;
    writer.join();
    reader.join();
    CHECK(torn == 0);
    for (std::uint64_t n = written > 500 ? written - 500 : 0; n < written; ++n)
        REQUIRE(store.get("w" + std::to_string(n % 500)).value() == std::to_string(n));
}

TEST_CASE("a bulk load fails permanently after put() throws") {
    int thrown = 0;
    for (int at = 1; at <= 12; ++at) {
        CAPTURE(at);
        MemoryWorld world({.file_bytes_max = 1_MiB});
        auto store = One::open("store", {}, world.environment()).value();
        BulkLoad load(store, {.memory_bytes_max = 4_KiB});
        int calls = 0;
        world.on_call([&](const Call&) {
            if (++calls == at) throw std::bad_alloc();
        });
        const int before = thrown;
        for (int n = 300; n > 0;) try {
                load.put(std::to_string(n), std::string(100, 'v'));
                --n;
            } catch (const std::bad_alloc&) {
                ++thrown;
            }
        world.on_call({});
        CHECK(load.status().has_value() == (thrown == before));
        CHECK(load.commit().has_value() == (thrown == before));
        CHECK(content_of(store).size() == (thrown == before ? 300 : 0));
    }
    CHECK(thrown > 0);
}

TEST_CASE("a bulk load that finds no room in the manifest leaves no files and the store stays writable") {
    MemoryWorld world;
    auto store = One::open("store", {}, world.environment()).value();
    store.put("a", "old").value();
    store.flush().value();
    const auto tables = [&] {
        auto names = world.files().list("store").value();
        std::erase_if(names, [](const std::string& name) { return !name.starts_with("table-"); });
        return names;
    };
    const auto before = tables();
    world.inject({.kind = CallKind::reserve, .os_code = ENOSPC, .for_ever = true, .path = "manifest-"});
    {
        BulkLoad load(store);
        load.put(std::string(60'000, 'k'), "loaded"); // the manifest stores the first and last key of each SSTable
        const auto done = load.commit();
        REQUIRE(!done);
        CHECK(done.error() == Errc::full);
    }
    CHECK(tables() == before);
    CHECK(store.put("b", "new"));
    CHECK(content_of(store) == Content{{"a", "old"}, {"b", "new"}});
}
