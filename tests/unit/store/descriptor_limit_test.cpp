// Checks that a store of any size fits in few file descriptors, and that a lack of them leaves no trace, nor
// does a file that a virus scanner holds.
#include <kvilt/bulk_load.hpp>
#include <kvilt/database.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include "spent_budget.hpp"
#include <filesystem>
#ifndef _WIN32
#include <sys/resource.h>
#endif

using namespace kvilt;
using namespace kvilt::testing;

namespace {

std::string padded(int number) { return std::to_string(number) + std::string(1'500, 'v'); }

// Ignores errors, and returns the keys of the writes that succeeded.
template <class S>
std::vector<int> use_every_file(S& store, MemoryWorld& world) {
    std::vector<int> written;
    for (int n = 0; n < 8; ++n) {
        if (store.put(std::to_string(n), padded(n))) written.push_back(n);
        if constexpr (!std::same_as<S, test_stores::UnloggedTree>)
            if (n % 4 == 0) static_cast<void>(store.sync());
        if constexpr (std::same_as<S, Database>)
            if (n == 2) static_cast<void>(store.put("ttl", "", {.expires_in = 1h}));
        if (n % 4 == 3) static_cast<void>(store.compact());
        world.run_pending();
    }
    return written;
}

// Makes each call that needs a descriptor or a file's name fail in turn, either alone or with all later calls of its
// kind.
template <class Open>
void fail_each_open(Open open) {
    MemoryWorld start({.file_bytes_max = 64_MiB});
    for (int run = 0; run < 3; ++run) { // runs that only read let the next one keep the manifest
        const Environment environment = start.environment();
        auto store = open(environment).value();
        if (run == 0) store.put("old", "value").value();
        store.close().value();
    }
    const auto is_reached = [&](const Fault& fault) {
        INFO(std::string(name_of(*fault.kind)), " ", fault.call, " ", fault.for_ever);
        const auto world = start.kill();
        const Environment environment = world->environment();
        world->inject(fault);
        auto store = open(environment);
        const std::vector<int> written = store ? use_every_file(*store, *world) : std::vector<int>();
        const bool reached = world->calls(*fault.kind) >= fault.call;
        world->clear_faults();
        if (!store) CHECK(store.error().os_code == fault.os_code);
        if (!store) store = open(environment);
        if (fault.kind != CallKind::sync_directory && fault.os_code != EBUSY) CHECK(store.value().stats().writable);
        store.value().put("new", "value").value();
        store->compact().value();
        store->verify().value();
        const auto next = world->kill();
        const Environment after = next->environment();
        const auto reopened = open(after).value();
        for (const char* key : {"old", "new"}) CHECK(reopened.get(key).value() == "value");
        for (const int n : written) CHECK(reopened.get(std::to_string(n)).value() == padded(n));
        return reached;
    };
    for (const CallKind kind : {CallKind::open, CallKind::create, CallKind::list, CallKind::sync_directory,
                                CallKind::open_directory, CallKind::lock})
        for (const bool lasts : {false, true})
            for (Fault fault{.kind = kind, .os_code = lasts ? EMFILE : ENFILE, .for_ever = lasts}; is_reached(fault);)
                ++fault.call;
    for (const CallKind kind : {CallKind::open, CallKind::rename, CallKind::remove, CallKind::link, CallKind::resize,
                                CallKind::sync_directory})
        for (Fault fault{.kind = kind, .os_code = EBUSY, .for_ever = true}; is_reached(fault);) ++fault.call;
}

template <class S>
typename S::Options with_tiny_segments() {
    return {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB}};
}

} // namespace

TEST_CASE("a Database recovers by itself from each call that finds no descriptor or a file in use") {
    for (const bool has_feed : {false, true})
        fail_each_open([&](const Environment& environment) {
            return Database::open("store", {.change_feed = has_feed, .environment = &environment});
        });
}

TEST_CASE_TEMPLATE("a store recovers by itself from each call that finds no descriptor or a file in use", S,
                   test_stores::HashLog, test_stores::HashShards<test_stores::ExpiringTree>,
                   test_stores::UnloggedTree) {
    typename S::Options options;
    if constexpr (S::template has<Capability::durable>) options = with_tiny_segments<S>();
    if constexpr (requires { options.partition.shards; }) options.partition.shards = 2;
    fail_each_open([&](const Environment& environment) { return S::open("store", options, environment); });
}

TEST_CASE_TEMPLATE("files that are closed early lose neither data nor a failed sync", S, test_stores::HashLog,
                   test_stores::ArtLog, test_stores::ExpiringTree) {
    constexpr int keys = 20;
    const auto options = with_tiny_segments<S>();
    const auto check_durable = [&](const MemoryWorld& world) {
        const auto next = world.crash(CrashChoice::nothing_unsynced());
        const auto reopened = S::open("store", options, next->environment()).value();
        for (int n = 0; n < keys; ++n) CHECK(reopened.get(std::to_string(n)).value() == padded(n));
    };
    for (const bool fails : {false, true}) {
        MemoryWorld world;
        test_files::SpentBudget files(world);
        auto store = S::open("store", options, files.environment()).value();
        if (fails) world.inject({.kind = CallKind::sync, .path = "log-000002"});
        for (int n = 0; n < keys; ++n) store.put(std::to_string(n), padded(n)).value();
        if (!fails) {
            const auto killed = world.kill();
            test_files::SpentBudget later(*killed);
            auto recovered = S::open("store", options, later.environment()).value();
            recovered.sync().value();
            check_durable(*killed);
        }
        CHECK(store.sync().has_value() == !fails);
        if (fails) store.resume().value();
        check_durable(world);
        store.compact().value();
        check_durable(world);
    }
}

TEST_CASE("a bulk load syncs the files that it closes early") {
    using S = test_stores::ExpiringTree;
    MemoryWorld world;
    test_files::SpentBudget files(world);
    auto store = S::open("store", {.table = {.file_bytes_max = 4_KiB}}, files.environment()).value();
    BulkLoad load(store);
    for (int n = 1'000; n < 1'400; ++n) load.put(std::to_string(n), padded(n));
    load.commit().value();
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    const auto reopened = S::open("store", {}, next->environment()).value();
    reopened.verify().value();
    CHECK(reopened.get("1399").value() == padded(1'399));
}

TEST_CASE("a rewrite of the manifest that finds no descriptor changes nothing") {
    MemoryWorld world;
    world.files().create_directory("store").value();
    auto manifest = kvilt::detail::engine::Manifest::create(world.environment(), "store", {}).value();
    const auto names = world.files().list("store").value();
    for (const char* path : {"manifest-", "CURRENT"}) {
        world.inject({.kind = CallKind::create, .os_code = EMFILE, .path = path});
        CHECK_FALSE(manifest.rewrite(manifest.state()));
        CHECK_FALSE(manifest.broken());
        CHECK(world.files().list("store").value() == names);
    }
}

TEST_CASE("edits continue in the old manifest while a scanner holds CURRENT") {
    using kvilt::detail::engine::Manifest;
    MemoryWorld world({.file_bytes_max = 64_MiB});
    world.files().create_directory("store").value();
    auto manifest = Manifest::create(world.environment(), "store", {}).value();
    const auto names = world.files().list("store").value();
    world.set_capacity(1_MiB); // a small disk makes the manifest due for a rewrite early
    world.inject({.kind = CallKind::rename, .os_code = EBUSY, .for_ever = true});
    Sequence last = 0;
    for (const auto before = world.calls(CallKind::rename); world.calls(CallKind::rename) < before + 3;)
        manifest.append({.sequence = ++last}).value();
    const auto crashed = world.crash(CrashChoice::nothing_unsynced());
    CHECK(Manifest::read(crashed->environment(), "store").value().state().sequence == last);
    world.clear_faults();
    manifest.append({.sequence = ++last}).value();
    CHECK(world.files().list("store").value() != names);
    CHECK(world.files().list("store").value().size() == names.size());
}

#ifndef _WIN32
namespace {

struct FewDescriptors {
    FewDescriptors() {
        REQUIRE(::getrlimit(RLIMIT_NOFILE, &before) == 0);
        const rlimit few{64, before.rlim_max};
        REQUIRE(::setrlimit(RLIMIT_NOFILE, &few) == 0);
    }
    ~FewDescriptors() { ::setrlimit(RLIMIT_NOFILE, &before); }

    rlimit before{};
};

} // namespace

TEST_CASE_TEMPLATE("a store and its secondary may have more files than the process has descriptors", S,
                   test_stores::HashLog, test_stores::ArtLog, test_stores::ExpiringTree) {
    constexpr int keys = 400;
    const TemporaryDirectory directory;
    const FewDescriptors limit;
    auto options = with_tiny_segments<S>();
    if constexpr (S::template has<Capability::sstables>) options.table.file_bytes_max = 4_KiB;
    const auto check_all = [&](const auto& store) {
        CHECK(Environment::system().files->list(directory.path()).value().size() > 64);
        for (int n = 0; n < keys; ++n) CHECK(store.get(std::to_string(n)).value() == padded(n));
        store.verify().value();
    };
    const TemporaryDirectory original;
    {
        auto store = S::open(original.path(), options).value();
        for (int n = 0; n < keys; ++n) store.put(std::to_string(n), padded(n)).value();
        store.sync().value();
        store.verify().value();
        std::filesystem::copy(original.path(), directory.path()); // as after a kill
    }
    options.read_only = true;
    check_all(S::open(directory.path(), options).value());
    options.read_only = false;
    auto store = S::open(directory.path(), options).value();
    store.compact().value();
    check_all(store);
    const auto secondary = open_secondary<S>(directory.path(), options).value();
    for (int n = 0; n < keys; ++n) store.put(std::to_string(n), padded(-n)).value();
    store.compact().value(); // deletes the secondary's files
    check_all(secondary);
    store.close().value();
}

TEST_CASE("the first sync after keeping the manifest needs no descriptor") {
    const TemporaryDirectory directory;
    Database::open(directory.path()).value().put("old", "").value();
    for (int run = 0; run < 2; ++run) Database::open(directory.path()).value().close().value();
    auto db = Database::open(directory.path()).value();
    db.put("new", "").value();
    const FewDescriptors limit;
    std::vector<std::unique_ptr<File>> all;
    while (auto file = Environment::system().files->open(directory / "CURRENT", OpenMode::read))
        all.push_back(std::move(*file));
    const Result<void> synced = db.put("newer", "", {.sync = true});
    all.clear();
    CHECK(synced);
}

TEST_CASE("the unsynced files of a sharded bulk load count towards the budget of descriptors") {
    using S = test_stores::HashShards<test_stores::ExpiringTree>;
    const TemporaryDirectory directory;
    const FewDescriptors limit;
    S::Options options;
    options.partition.shards = 4;
    options.table.file_bytes_max = 4_KiB;
    auto store = S::open(directory.path(), options).value();
    BulkLoad load(store);
    for (int n = 1'000; n < 1'400; ++n) load.put(std::to_string(n), padded(n));
    load.commit().value();
    CHECK(store.get("1399").value() == padded(1'399));
}

TEST_CASE("a file beyond the budget of descriptors can be read and mapped after it is removed") {
    const TemporaryDirectory directory;
    const FewDescriptors limit;
    FileSystem& files = *Environment::system().files;
    const auto writable = files.open(directory / "file", OpenMode::create).value();
    writable->write_at(0, "contents").value();
    std::vector<std::unique_ptr<File>> kept;
    while (kept.size() < 100)
        CHECK(kept.emplace_back(files.open(directory / "file", OpenMode::read).value())->keep_open());
    CHECK_FALSE(writable->keep_open());
    files.remove(directory / "file").value();
    char text[16];
    CHECK(Bytes(text, kept.back()->read_at(3, text, sizeof text).value()) == "tents");
    CHECK(kept.back()->read_at(9, text, sizeof text).value() == 0);
    const auto mapping = kept.back()->map(MapMode::read).value();
    if (!kvilt::detail::has_system_call_filter())
        CHECK(Bytes(text, kept.back()->read_cached_at(1, text, sizeof text)) == "ontents");
    kept.clear();
    CHECK(mapping->view() == "contents");
    CHECK(writable->keep_open());
}

TEST_CASE("a file takes one share of the budget of descriptors, and only while it has a descriptor") {
    const TemporaryDirectory directory;
    const auto& kept = kvilt::detail::Process::current().kept_descriptors;
    const std::uint64_t before = kept;
    const auto file = Environment::system().files->open(directory / "file", OpenMode::create).value();
    file->reserve(4_KiB).value();
    const auto mapping = file->map(MapMode::write).value();
    for (int n = 0; n < 2; ++n) CHECK(file->keep_open());
    CHECK(kept == before + 1);
    bool is_released = false;
    SUBCASE("closed") {}
    SUBCASE("released") { is_released = file->release_descriptor(*mapping); }
    if (!is_released) file->close().value();
    CHECK(kept == before);
}
#endif
