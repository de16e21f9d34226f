// Tests stores used by short-lived processes, which open the store, write a little, and then close it or die.
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <filesystem>
#include <fstream>
#include <sys/resource.h>
#include <system_error>

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::LogContext;
using kvilt::detail::LogOf;
using namespace std::chrono_literals;

namespace {

using test_stores::Tree;
using Unlogged = test_stores::UnloggedTree;
using Cleaned = test_stores::BufferedLog;
using CleanedWithTtl = test_stores::SharedExpiringLog;
using Followed = assemble<memtable::Art<>, log::WithHistory<log::Written>, table::Lsm<>>;

struct Footprint {
    std::size_t files = 0;
    std::size_t bytes = 0;

    // Keeps the maximum.
    void measure(MemoryWorld& world) {
        files = std::max(files, world.files().list("store").value().size());
        bytes = std::max<std::size_t>(bytes, world.used_bytes());
    }
};

// The smallest segments, so that a few hundred runs go through many flushes.
template <class S>
typename S::Options small_segments() {
    typename S::Options options;
    options.log.segment_bytes_min = 4_KiB;
    return options;
}

template <class S>
S open(MemoryWorld& world, const typename S::Options& options = {}) {
    return S::open("store", options, world.environment()).value();
}

// Leaves a store with one key and a manifest that the next open can keep.
template <class S>
void write_and_idle(MemoryWorld& world) {
    S store = open<S>(world);
    store.put("old", "1").value();
    store.close().value();
    open<S>(world).close().value();
}

std::uint64_t changes_and_syncs(const MemoryWorld& world) {
    std::uint64_t count = 0;
    for (const CallKind kind :
         {CallKind::create, CallKind::write, CallKind::sync, CallKind::rename, CallKind::sync_directory})
        count += world.calls(kind);
    return count;
}

std::string manifest_path(MemoryWorld& world) {
    const std::string current = world.contents("store/CURRENT").value();
    return "store/" + current.substr(0, current.find(' '));
}

// Counts the workers that a store starts, and can refuse to start them.
struct CountingExecutor final : Executor {
    explicit CountingExecutor(MemoryWorld& world)
        : environment(world.environment()), inner(std::exchange(environment.executor, this)) {}

    std::unique_ptr<Worker> start(std::function<void()> task) override {
        if (fails) throw std::system_error(EAGAIN, std::generic_category());
        ++started;
        return inner->start(std::move(task));
    }

    Environment environment;
    Executor* inner;
    int started = 0;
    bool fails = false;
};

// Writes one segment for each key, as version 0.6.0 did for each run.
void write_one_segment_per_key(const std::string& directory, int keys) {
    const Environment environment = Environment::system();
    auto manifest = detail::engine::Manifest::read(environment, directory).value();
    const LogContext context{.environment = environment, .directory = directory, .identity = manifest.identity()};
    const auto wal = LogOf<log::Written>::open(context, {.segment_bytes_min = 4_KiB}).value();
    wal->limit_segment_bytes(4_KiB);
    detail::engine::ManifestState state = manifest.state();
    for (int key = 1; key <= keys; ++key) {
        const std::string name = std::to_string(key);
        const Record record{.key = name, .sequence = static_cast<Sequence>(key), .cell = {.value = name}};
        const std::size_t bytes = LogRecord::bytes_for(record);
        wal->rotate(bytes).value();
        LogRecord::write(wal->begin(bytes), record);
        const LogPosition end = wal->commit(FrameKind::records, bytes).value();
        state.log.sealed.push_back({end.number, end.offset});
    }
    state.log.unlisted_from = wal->next_number();
    manifest.rewrite(state).value();
}

// Bytes that this process has sent to block devices; 0 where the system does not say.
std::uint64_t bytes_written_to_devices() {
    std::ifstream counters("/proc/self/io");
    std::uint64_t bytes = 0;
    for (std::string name; counters >> name >> bytes;)
        if (name == "write_bytes:") return bytes;
    return 0;
}

} // namespace

TEST_CASE_TEMPLATE("short-lived processes keep a small store small whether they close it or are killed", S, Tree,
                   Cleaned, CleanedWithTtl) {
    const std::uint64_t runs = from_environment("KVILT_SHORT_RUNS", 300);
    const auto options = runs > 300 ? typename S::Options{} : small_segments<S>();
    for (const bool closes : {true, false}) {
        CAPTURE(closes);
        auto world = std::make_unique<MemoryWorld>();
        Footprint most;
        const auto value = [](std::uint64_t run) { return std::to_string(run) + std::string(200, 'v'); };
        for (std::uint64_t run = 0; run < runs; ++run) {
            std::unique_ptr<MemoryWorld> next;
            {
                S store = open<S>(*world, options);
                if (run != 0) REQUIRE(store.get(std::to_string((run - 1) % 5)).value() == value(run - 1));
                store.put(std::to_string(run % 5), value(run), {.sync = !closes}).value();
                if (closes) store.close().value();
                next = world->kill();
            }
            world = std::move(next);
            most.measure(*world);
        }
        CHECK(most.files <= 16);
        CHECK(most.bytes <= 16 * options.log.segment_bytes_min + (runs > 300 ? 0 : 16_KiB));
    }
}

TEST_CASE("a clean close leaves no long WAL to replay and loses nothing if its flush fails") {
    for (const bool fails : {false, true}) {
        MemoryWorld world;
        Tree store = open<Tree>(world);
        for (int n = 0; n < 400; ++n) store.put(std::to_string(n), std::string(1'000, 'v')).value();
        if (fails) world.inject({.kind = CallKind::write, .path = "table-"});
        CHECK(store.close());

        const auto restarted = world.crash(CrashChoice::nothing_unsynced());
        const Tree reopened = open<Tree>(*restarted, {.read_only = true});
        CHECK(reopened.stats().memtable_keys == (fails ? 400 : 0));
        CHECK(std::ranges::distance(reopened.scan(all())) == 400);
    }
}

TEST_CASE("a long WAL is replayed at most twice if no process closes the store") {
    MemoryWorld world;
    {
        Tree store = open<Tree>(world);
        for (int n = 0; n < 400; ++n) store.put(std::to_string(n), std::string(1'000, 'v')).value();
    }
    CHECK(open<Tree>(world).stats().memtable_keys == 400); // recovery after a crash does not wait for a flush
    CHECK(open<Tree>(world).stats().memtable_keys == 0);
    const Tree store = open<Tree>(world);
    CHECK(std::ranges::distance(store.scan(all())) == 400);
}

TEST_CASE("the small flushes of short-lived processes do not each rewrite a large store") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    const auto run = [&](int step) {
        Tree store = open<Tree>(world);
        for (int n = 0; n < 2'400; n += step) store.put(std::to_string(n), std::string(10'000, 'v')).value();
        if (step == 1) store.compact().value();
    };
    const auto has_file = [&](const std::string& name) { return world.files().exists("store/" + name).value(); };
    run(1);
    const auto names = world.files().list("store").value();
    const std::string large = *std::ranges::find_if(names, [](const auto& name) { return name.starts_with("table-"); });
    for (int n = 0; n < 5; ++n) run(80);
    CHECK(open<Tree>(world).stats().runs <= 4);
    CHECK(has_file(large));
}

TEST_CASE("a process that writes nothing leaves the WAL unchanged") {
    MemoryWorld world;
    Tree first = open<Tree>(world);
    first.put("key", "value").value();
    first.close().value();
    const std::string before = world.contents("store/log-000001").value();
    open<Tree>(world).close().value();
    CHECK(world.contents("store/log-000001").value() == before);
}

TEST_CASE("flushes and compactions complete even if no process lives long enough for one") {
    MemoryWorld world;
    Footprint most;
    for (int run = 0; run < 60; ++run) {
        Tree store = open<Tree>(world, {.memtable = {.bytes_max = 1_MiB}});
        store.put("object", std::string(512_KiB, 'x')).value();
        store.close().value();
        most.measure(world);
    }
    CHECK(most.files <= 16);
    CHECK(most.bytes <= 6_MiB);
}

TEST_CASE("SSTables written on each close of a store without a WAL are compacted") {
    int step = 0;
    SUBCASE("if they overwrite one key") {}
    SUBCASE("if their keys ascend") { step = 1; }
    SUBCASE("if their keys descend") { step = -1; }
    const auto key = [&](int run) { return std::to_string(500 + step * run); };
    MemoryWorld world;
    Footprint most;
    for (int run = 0; run < 100; ++run) {
        Unlogged store = open<Unlogged>(world);
        for (int earlier = 0; earlier < run; earlier += 7) REQUIRE(store.get(key(earlier)).value() == "value");
        store.put(key(run), "value").value();
        store.close().value();
        most.measure(world);
    }
    CHECK(most.files <= 16);
}

TEST_CASE("short-lived processes reclaim the space of expired values") {
    MemoryWorld world;
    Footprint most;
    for (int run = 0; run < 100; ++run) {
        CleanedWithTtl store = open<CleanedWithTtl>(world, small_segments<CleanedWithTtl>());
        store.put(std::to_string(run), std::string(1'500, 'v'), {.expires_in = 1s}).value();
        store.close().value();
        world.clock().sleep_for(2s);
        most.measure(world);
    }
    CHECK(most.files <= 16);
}

TEST_CASE("short-lived processes share history files and a subscriber misses none of their commits") {
    MemoryWorld world;
    const auto options = small_segments<Followed>();
    std::string position;
    for (int run = 0; run < 200; ++run) {
        Followed store = open<Followed>(world, options);
        {
            auto feed = (run == 0 ? subscribe(store) : subscribe(store, position)).value();
            if (run != 0) REQUIRE((*feed.next().value()->begin()).key == std::to_string(run - 1));
            REQUIRE_FALSE(feed.next().value());
            position = feed.position();
        }
        store.put(std::to_string(run), std::string(100, 'v')).value();
        store.close().value();
    }
    CHECK(world.files().list("store").value().size() <= 20);
}

TEST_CASE_TEMPLATE("power loss at any point in a short-lived process loses no earlier process's writes", S, Tree,
                   Cleaned) {
    const auto options = small_segments<S>();
    const auto value = [](std::uint64_t run) { return std::string(700, static_cast<char>('a' + run % 26)); };
    auto world = std::make_unique<MemoryWorld>();
    SeededRandom random(test_seed());
    std::vector<std::optional<std::string>> settled(3); // as the last opening has found them
    std::vector<bool> may_be_new(3);
    bool synced = false;
    for (std::uint64_t run = 1; run <= from_environment("KVILT_SHORT_RUNS", 300); ++run) {
        CAPTURE(run);
        {
            const auto copy = world->kill();
            S store = open<S>(*copy, options);
            bool lost = false;
            for (std::size_t key = 0; key < 3; ++key) {
                const auto found = store.get(std::to_string(key)).value();
                const bool is_new = may_be_new[key] && found == value(run - 1);
                REQUIRE((is_new ? !lost || found == settled[key] : found == settled[key] && !synced));
                lost = lost || !is_new;
                settled[key] = found;
            }
        }
        std::unique_ptr<MemoryWorld> next;
        const std::uint64_t fatal_call = 1 + random.next() % 100;
        const auto crash = [&] { next = world->crash(CrashChoice::seeded(random.next(), 70)); };
        world->on_call([&](const Call& call) {
            if (call.number == fatal_call && !next) crash();
        });
        {
            S store = open<S>(*world, options);
            for (std::size_t key = 0; key < 3; ++key) {
                may_be_new[key] = !next;
                store.put(std::to_string(key), value(run)).value();
            }
            if (run % 2 == 0) store.close().value();
            synced = run % 2 == 0 && !next;
            if (!next) crash();
        }
        world = std::move(next);
    }
}

TEST_CASE("a commit after a torn frame does not reappear when a later process refills the gap exactly") {
    MemoryWorld world;
    Tree first = open<Tree>(world);
    for (const char* key : {"kept", "torn", "late"}) first.put(key, "1").value();
    const auto crashed = world.kill();
    crashed->flip("store/log-000001", crashed->contents("store/log-000001").value().find("torn"), 1).value();
    Tree second = open<Tree>(*crashed);
    REQUIRE_FALSE(second.get("late").value());
    second.put("next", "1").value();
    const auto killed = crashed->kill();
    Tree third = open<Tree>(*killed);
    CHECK(third.get("next").value() == "1");
    CHECK_FALSE(third.get("late").value());
}

TEST_CASE("corruption to a reopened segment is not mistaken for a torn tail or a clean close") {
    MemoryWorld world;
    Tree first = open<Tree>(world);
    first.put("first", "1").value();
    first.close().value();
    Tree second = open<Tree>(world);
    const auto refuses = [](MemoryWorld& damaged) {
        const auto opened = Tree::open("store", {}, damaged.environment());
        return !opened && opened.error() == Errc::corruption;
    };
    const auto damage = [&](const char* key) {
        auto killed = world.kill();
        killed->flip("store/log-000001", killed->contents("store/log-000001").value().find(key), 1).value();
        return killed;
    };
    const auto removed = world.kill();
    removed->files().remove("store/log-000001").value();
    CHECK(refuses(*removed));
    CHECK(refuses(*damage("first")));
    second.put("second", "2", {.sync = true}).value();
    CHECK(refuses(*damage("second")));
}

TEST_CASE_TEMPLATE("a process that only reads neither writes nor syncs", S, Tree, Cleaned, Unlogged) {
    MemoryWorld world;
    write_and_idle<S>(world);
    const std::uint64_t before = changes_and_syncs(world);
    for (const bool closes : {true, false, true}) {
        S store = open<S>(world);
        CHECK(store.get("old").value() == "1");
        if (closes) store.close().value();
    }
    CHECK(changes_and_syncs(world) == before);
}

TEST_CASE("a missing segment is detected after a process that only read") {
    MemoryWorld world;
    write_and_idle<Tree>(world);
    world.files().remove("store/log-000001").value();
    CHECK(Tree::open("store", {}, world.environment()).error() == Errc::corruption);
}

TEST_CASE("a manifest is replaced if it is damaged or has a torn edit") {
    MemoryWorld world;
    write_and_idle<Tree>(world);
    const std::string path = manifest_path(world);
    SUBCASE("damaged") { world.flip(path, 100, 1).value(); }
    SUBCASE("torn") { world.flip(path, 4000, 1).value(); }
    CHECK(open<Tree>(world).get("old").value() == "1");
    CHECK(manifest_path(world) != path);
}

TEST_CASE("a manifest with another hard link is not appended to") {
    const TemporaryDirectory directory;
    const std::string path = directory / "store";
    Tree first = Tree::open(path).value();
    first.put("old", "1").value();
    first.close().value();
    Tree::open(path).value().close().value();
    std::filesystem::create_hard_link(path + "/manifest-000003", directory / "link");
    Tree::open(path).value().close().value();
    CHECK_FALSE(std::filesystem::exists(path + "/manifest-000003"));
}

TEST_CASE_TEMPLATE("the first synced write also syncs a kept manifest, CURRENT and the directory", S, Tree, Cleaned) {
    MemoryWorld original;
    write_and_idle<S>(original);
    MemoryWorld world;
    world.files().create_directory("store").value();
    const auto names = original.files().list("store").value();
    for (const std::string& name : names) {
        const auto file = world.files().open("store/" + name, OpenMode::create).value();
        file->write_at(0, original.contents("store/" + name).value()).value();
    }
    S store = open<S>(world);
    REQUIRE(manifest_path(world) == manifest_path(original));
    SUBCASE("sync") { store.put("new", "2", {.sync = true}).value(); }
    SUBCASE("close") {
        store.put("new", "2").value();
        store.close().value();
    }
    const auto crashed = world.crash(CrashChoice::nothing_unsynced());
    S recovered = open<S>(*crashed);
    CHECK(recovered.get("old").value() == "1");
    CHECK(recovered.get("new").value() == "2");
}

TEST_CASE("a failed sync of a kept manifest fails the write, and resume() recovers") {
    MemoryWorld world;
    write_and_idle<Tree>(world);
    Tree store = open<Tree>(world);
    world.inject({.kind = CallKind::sync, .path = "CURRENT"});
    CHECK_FALSE(store.put("new", "2", {.sync = true}).has_value());
    store.resume().value();
    store.put("new", "3", {.sync = true}).value();
    const auto crashed = world.crash(CrashChoice::nothing_unsynced());
    CHECK(open<Tree>(*crashed).get("new").value() == "3");
}

TEST_CASE("a synced write succeeds if the kept manifest is replaced just before its sync") {
    MemoryWorld world;
    write_and_idle<CleanedWithTtl>(world);
    const std::string kept = manifest_path(world);
    CleanedWithTtl store = open<CleanedWithTtl>(world);
    std::string path = kept;
    SUBCASE("before the manifest is synced") {}
    SUBCASE("before CURRENT is synced") { path = "store/CURRENT"; }
    bool replaced = false;
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::sync || call.path != path || std::exchange(replaced, true)) return;
        store.put("first TTL", "", {.expires_in = 1h}).value(); // rewrites the manifest, as another thread could
    });
    CHECK(store.put("new", "2", {.sync = true}).has_value());
    world.on_call({});
    CHECK(replaced);
    CHECK(manifest_path(world) != kept);
    const auto crashed = world.crash(CrashChoice::nothing_unsynced());
    CHECK(open<CleanedWithTtl>(*crashed).get("new").value() == "2");
}

TEST_CASE("the TTL thread starts only once a store has TTLs") {
    MemoryWorld world;
    CountingExecutor executor(world);
    const Environment& environment = executor.environment;
    CleanedWithTtl store = CleanedWithTtl::open("store", {}, environment).value();
    store.put("plain", "").value();
    CHECK(executor.started == 1);
    executor.fails = true;
    CHECK(store.put("key", "", {.expires_in = 1h}).error() == Errc::io);
    executor.fails = false;
    store.put("key", "", {.expires_in = 1h}).value();
    CHECK(executor.started == 2);
    store.close().value();
    CleanedWithTtl::open("store", {}, environment).value().close().value();
    CHECK(executor.started == 4);
}

TEST_CASE("after a process that only read, the background thread starts once there is work") {
    MemoryWorld world;
    write_and_idle<CleanedWithTtl>(world);
    CountingExecutor executor(world);
    CleanedWithTtl store = CleanedWithTtl::open("store", {}, executor.environment).value();
    CHECK(store.get("old").value() == "1");
    CHECK(executor.started == 0);
    const std::string large(64_KiB, 'v'); // enough to wake the worker
    executor.fails = true;
    store.put("key", large).value();
    CHECK_FALSE(store.stats().last_error.empty());
    executor.fails = false;
    for (int round = 0; round < 3; ++round) {
        store.put("key", large).value();
        CHECK(world.run_pending() > 0);
    }
    CHECK(executor.started == 1);
    CHECK(store.stats().last_error.empty());
}

TEST_CASE_TEMPLATE("synced writes survive any mix of reading and writing processes, kills and power losses", S, Tree,
                   Cleaned) {
    const auto options = small_segments<S>();
    auto world = std::make_unique<MemoryWorld>();
    SeededRandom random(test_seed());
    const auto value = [](std::uint64_t run) { return std::to_string(run) + std::string(700, ' '); };
    std::uint64_t durable = 0; // the last run whose write was acknowledged
    for (std::uint64_t run = 1; run <= 2 * from_environment("KVILT_SHORT_RUNS", 300); ++run) {
        CAPTURE(run);
        std::unique_ptr<MemoryWorld> next;
        const auto die = [&] {
            if (next) return;
            next = random.next() % 2 == 0 ? world->kill() : world->crash(CrashChoice::seeded(random.next(), 30));
        };
        const std::uint64_t fatal_call = 1 + random.next() % 120;
        world->on_call([&](const Call& call) {
            if (call.number == fatal_call) die();
        });
        {
            S store = open<S>(*world, options);
            REQUIRE(std::stoull(store.get("key").value().value_or("0")) >= durable);
            if (random.next() % 3 == 0) {
                store.put("key", value(run), {.sync = true}).value();
                if (!next) durable = run;
            }
            if (random.next() % 2 == 0) store.close().value();
            die();
        }
        world = std::move(next);
    }
}

TEST_CASE("a manifest left behind by a killed process is deleted") {
    MemoryWorld world;
    open<Tree>(world).close().value();
    world.inject({.kind = CallKind::remove, .path = "manifest-000002"});
    open<Tree>(world).close().value();
    REQUIRE(world.files().exists("store/manifest-000002").value());
    open<Tree>(world).close().value();
    CHECK_FALSE(world.files().exists("store/manifest-000002").value());
}

TEST_CASE_TEMPLATE("a store with more WAL files than the descriptor limit opens and shrinks", S, Tree, Cleaned) {
    const TemporaryDirectory directory;
    const std::string path = directory / "store";
    const auto options = small_segments<S>();
    S::open(path, options).value().close().value();
    write_one_segment_per_key(path, 100);
    rlimit before{};
    REQUIRE(::getrlimit(RLIMIT_NOFILE, &before) == 0);
    const rlimit few{64, before.rlim_max};
    REQUIRE(::setrlimit(RLIMIT_NOFILE, &few) == 0);
    auto store = S::open(path, options);
    REQUIRE(::setrlimit(RLIMIT_NOFILE, &before) == 0);
    REQUIRE(store);
    for (int key = 1; key <= 100; ++key) REQUIRE(store->get(std::to_string(key)).value() == std::to_string(key));
    store->close().value();
    CHECK(kvilt::detail::PosixFileSystem().list(path).value().size() <= 16);
}

// Cannot fail on file systems without large folios, or without a device.
TEST_CASE_TEMPLATE("a small synced put sends at most 8 KiB to the device even after reopening", S, Tree, Followed) {
    const TemporaryDirectory directory;
    const auto bytes_per_sync = [](S& store) {
        constexpr std::uint64_t puts = 40;
        store.sync().value();
        const std::uint64_t before = bytes_written_to_devices();
        for (std::uint64_t n = 0; n < puts; ++n) store.put("small", std::string(100, 'v'), {.sync = true}).value();
        return (bytes_written_to_devices() - before) / puts;
    };
    typename S::Options options;
    options.log.segment_bytes_min = 16_MiB;
    S store = S::open(directory / "store", options).value();
    for (int n = 0; n < 2'000; ++n) store.put(std::to_string(n % 500), std::string(3'000, 'v')).value();
    CHECK(bytes_per_sync(store) <= 8_KiB);
    store.close().value();
    S reopened = S::open(directory / "store", options).value();
    CHECK(bytes_per_sync(reopened) <= 8_KiB);
}

TEST_CASE_TEMPLATE("a store and its hard-linked copy do not affect each other", S, Tree, Cleaned) {
    namespace fs = std::filesystem;
    const TemporaryDirectory root;
    const auto open_at = [&](const char* name) { return S::open(root / name, small_segments<S>()).value(); };
    {
        S store = open_at("original");
        for (const char* const value : {"older", "old"}) store.put("key", value, {.sync = true}).value();
    }
    fs::copy(root / "original", root / "copy", fs::copy_options::recursive | fs::copy_options::create_hard_links);
    fs::remove(root / "copy/LOCK");
    {
        S original = open_at("original");
        original.put("key", "new").value();
        original.sync().value();
        S copy = open_at("copy");
        CHECK(copy.get("key").value() == "old");
        copy.put("other", "copied").value();
        copy.close().value();
        CHECK(original.get("key").value() == "new");
        for (int round = 0; round < 3; ++round) { // frees segments, and reuses their files
            original.compact().value();
            original.put("key", "newest").value();
        }
    }
    const S copy = open_at("copy");
    CHECK(copy.get("key").value() == "old");
    CHECK(copy.get("other").value() == "copied");
    CHECK(!open_at("original").get("other").value());
}

TEST_CASE("short-lived processes reclaim an erased range of a few large values in a large store") {
    using S = test_stores::SharedTree; // its worker never gets to run
    MemoryWorld world;
    const S::Options options{.memtable = {.bytes_max = 4_MiB}, .table = {.file_bytes_max = 4_MiB}};
    {
        S store = open<S>(world, options);
        for (int key = 10; key < 50; ++key) store.put(std::to_string(key), std::string(1_MiB, 'v')).value();
        store.flush().value();
    }
    {
        S store = open<S>(world, options);
        store.erase_range(below("30")).value();
        store.close().value();
    }
    const S store = open<S>(world, options);
    CHECK(store.stats().sstable_bytes < 23_MiB);
    CHECK(store.contains("30").value());
}
