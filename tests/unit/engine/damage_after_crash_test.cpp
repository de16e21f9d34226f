// Kills a process and then flips one bit in its files. The store must either open with all synced data or name the
// corrupt file.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <string>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

constexpr int keys = 30;

template <class S>
int found_in(const S& store) {
    int found = 0;
    for (int key = 0; key < keys; ++key) found += store.get(std::to_string(key)).value_or(std::nullopt).has_value();
    return found;
}

// Writes some keys to tables, if the store has tables, and some to the log. With tables it flushes twice, so that the
// manifest contains a second edit.
template <class S>
void fill(S& store, bool flushed) {
    for (int key = 0; key < keys; ++key) {
        store.put(std::to_string(key), "value", {.sync = key == keys - 1}).value();
        if constexpr (Provides<std::remove_cvref_t<decltype(store)>, Capability::sstables>)
            if (key == keys / 2 || (flushed && key == keys - 1)) store.flush().value();
    }
}

std::vector<std::string> files_in(MemoryWorld& world, const std::string& directory, const std::string& prefix) {
    std::vector<std::string> paths;
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names)
        if (name.starts_with(prefix)) paths.push_back(directory + "/" + name);
    return paths;
}

// Flips one bit in each byte that is not zero, and in the bytes close to it.
template <class S>
void check_each_flipped_bit(const MemoryWorld& ended, const std::string& path) {
    const std::string text = ended.contents(path).value();
    const std::size_t used = std::min(text.find_last_not_of('\0') + 17, text.size());
    for (std::size_t at = 0; at < used; ++at) {
        const auto damaged = ended.kill();
        damaged->flip(path, at, static_cast<unsigned char>(1 << at % 8)).value();
        const auto store = S::open("store", {}, damaged->environment());
        const std::string message = store ? "" : store.error().message();
        const bool well = store ? found_in(*store) == keys : message.find("store") != std::string::npos;
        REQUIRE_MESSAGE(well, path, " with byte ", at, " of ", used,
                        " damaged: ", store ? std::to_string(found_in(*store)) + " keys" : message);
    }
}

template <class S>
struct CrashedStore {
    std::unique_ptr<MemoryWorld> killed;
    std::unique_ptr<MemoryWorld> without_power;

    explicit CrashedStore(bool flushed) {
        MemoryWorld world({.file_bytes_max = 64_MiB});
        auto store = S::open("store", {.log = {.segment_bytes_min = 4_KiB}}, world.environment()).value();
        fill(store, flushed);
        killed = world.kill();
        without_power = world.crash(CrashChoice::nothing_unsynced());
    }
};

using MappedTree = test_stores::Tree;
using WrittenTree = test_stores::SharedWrittenTree;
using MappedLog = test_stores::ArtLog;
using WrittenLog = test_stores::HashLog;
using Shards = test_stores::HashShards<test_stores::ArtLog>;

} // namespace

TEST_CASE_TEMPLATE("a flipped bit in a manifest never loses a key", S, MappedTree, WrittenTree, MappedLog) {
    const CrashedStore<S> ended(true);
    for (const MemoryWorld* world : {ended.killed.get(), ended.without_power.get()}) {
        for (const std::string& path : files_in(*world->kill(), "store", "manifest-"))
            check_each_flipped_bit<S>(*world, path);
        check_each_flipped_bit<S>(*world, "store/CURRENT");
    }
}

TEST_CASE_TEMPLATE("a manifest that lost its last page is detected from the SSTables it should list", S, MappedTree,
                   WrittenTree) {
    const CrashedStore<S> ended(true);
    int refused = 0; // because of a table
    for (MemoryWorld* world : {ended.killed.get(), ended.without_power.get()}) {
        const std::string path = files_in(*world, "store", "manifest-").front();
        const std::string text = world->contents(path).value();
        for (std::size_t kept = 64; kept < text.find_last_not_of('\0'); kept += 8) {
            const auto damaged = world->kill();
            damaged->replace(path, text.substr(0, kept) + std::string(text.size() - kept, '\0')).value();
            const auto store = S::open("store", {}, damaged->environment());
            if (store) REQUIRE(found_in(*store) == keys);
            refused += !store && store.error().message().find("table-") != std::string::npos;
        }
    }
    CHECK(refused > 10);
}

TEST_CASE_TEMPLATE("a flipped bit in a log never loses a key that was synced before the process was killed", S,
                   MappedTree, WrittenTree, MappedLog, WrittenLog) {
    const CrashedStore<S> ended(false);
    for (const std::string& path : files_in(*ended.killed->kill(), "store", "log-"))
        check_each_flipped_bit<S>(*ended.killed, path);
}

TEST_CASE_TEMPLATE("wiping out the cleaner's copy of a synced record is reported", S, MappedLog, WrittenLog) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = S::open("store", {.log = {.segment_bytes_min = 4_KiB}}, world.environment()).value();
    store.put("key", "synced value", {.sync = true}).value();
    for (int n = 0; n < 100; ++n) store.put("other", std::string(100, 'v')).value();
    const auto kill_and_wipe = [&](const Call&) {
        const auto damaged = world.kill();
        for (const std::string& path : files_in(*damaged, "store", "log-")) {
            std::string bytes = damaged->contents(path).value();
            if (const std::size_t at = bytes.find("synced value"); at != bytes.npos)
                damaged->replace(path, bytes.replace(at, bytes.npos, bytes.size() - at, '\0')).value();
        }
        const auto reopened = S::open("store", {}, damaged->environment());
        CHECK((!reopened && reopened.error() == Errc::corruption));
    };
    world.on_call(kill_and_wipe);
    store.compact().value();
    world.on_call({});
    kill_and_wipe({});
}

TEST_CASE_TEMPLATE("an unfinished checkpoint cannot be opened", S, MappedTree, MappedLog, WrittenLog, Shards) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = S::open("store", {}, world.environment()).value();
    fill(store, false);
    int unfinished = 0;
    world.on_call([&](const Call& call) {
        if (!call.path.starts_with("copy")) return;
        const auto moment = world.kill();
        if (!moment->contents("copy/CURRENT")) return; // nothing was copied yet, so a new store could be created there
        const auto copy = S::open("copy", {}, moment->environment());
        unfinished += !copy;
        if (copy) REQUIRE(found_in(*copy) == keys);
    });
    store.checkpoint("copy").value();
    world.on_call({});
    CHECK(unfinished > 5);
    CHECK(found_in(S::open("copy", {}, world.environment()).value()) == keys);
}
