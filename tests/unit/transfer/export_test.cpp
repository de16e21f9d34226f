// Checks that a program finds all of its data in a store that went through the kvilt tool's export and import.
// tests/tool/export.py runs the commands themselves.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../examples/tool/export_file.hpp"
#include "../../from_environment.hpp"
#include "../../stores.hpp"
#include "../error_of.hpp"
#include <sstream>

namespace export_test {
struct Opaque {
    std::string bytes;
};
} // namespace export_test

template <>
struct kvilt::ValueCodec<export_test::Opaque> {
    static constexpr std::string_view schema = "opaque 1";
    static void append(std::string& to, const export_test::Opaque& value) { to += value.bytes; }
    static Result<export_test::Opaque> decode(Bytes bytes) { return export_test::Opaque{std::string(bytes)}; }
};

namespace export_test {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;

struct OldUser {
    int id = 0;
    std::string name{};
};
struct User {
    int id = 0;
    std::string name{};
    int logins = 7;
};
template <class Row>
using Users = Table<Row, PrimaryKey<&Row::id>, UniqueIndex<&Row::name>>;

template <class S>
std::string export_of(S& store, MemoryWorld& world, const std::string& directory) {
    std::ostringstream text;
    tool::ExportWriter writer(text);
    writer.begin(detail::engine::Manifest::read(world.environment(), directory).value().state().formats).value();
    auto& backend = kvilt::detail::BackendAccess::backend(store);
    for (std::size_t shard = 0; shard < backend.engine_count(); ++shard) {
        auto rows = backend.engine_at(shard).cursor(all(), {}, KeySpace::all);
        writer.add_shard(rows, [](std::uint64_t) {}).value();
    }
    writer.finish().value();
    return text.str();
}

Result<std::uint64_t> import_into(MemoryWorld& world, const std::string& text) {
    std::istringstream in(text);
    return tool::ExportReader(in, world.environment(), "new").run([](std::uint64_t) {});
}

const Shards::Options three_shards{.partition = {.shards = 3}};

std::string small_export() {
    MemoryWorld world;
    auto store = Shards::open("old", three_shards, world.environment()).value();
    for (const char* key : {"a", "b", "c", "d", "e"}) store.put(key, "\xff", {.expires_in = 1h}).value();
    return export_of(store, world, "old");
}

// https://github.com/flipkart-incubator/dkv/issues/70: a backup loses the TTLs.
// https://github.com/redis/redis/pull/7472: restoring a key whose absolute expiry time has passed.
// https://github.com/monero-project/monero/pull/5857: a dump and a load disagree on how to escape a backslash.
TEST_CASE("an imported store has the collections, older schemas, TTLs and unknown catalogue keys of the original") {
    MemoryWorld world;
    std::string bytes = "\\\\\"\\udc80\xed\xb2\x80\xc3\xa9\xc3";
    for (int byte = 0; byte < 256; ++byte) bytes.push_back(static_cast<char>(byte));
    const std::string unknown_key = detail::collections::catalogue_key(Bytes("\xffkvilt:m\0\xf8\0?", 12), "users");
    auto original = Shards::open("old", three_shards, world.environment()).value();
    original.put(bytes, bytes).value();
    original.put("", "", {.expires_in = 10min}).value();
    kvilt::detail::BackendAccess::backend(original).write(unknown_key, "future", Always(), WriteOptions()).value();
    Users<OldUser>::open(original, "users").value().put({1, "ann"}, {.expires_in = 1h}).value();
    Users<User>::open(original, "users").value().put({2, "bob", 3}).value();
    auto queue = Map<int, Opaque>::open(original, "queue").value();
    for (const int n : {2, 1}) queue.put(n, {bytes + std::to_string(n)}).value();
    const std::string text = export_of(original, world, "old");
    CHECK(text.find("future") != text.npos);

    import_into(world, text).value();
    auto store = Shards::open("new", three_shards, world.environment()).value();
    CHECK(export_of(store, world, "new") == text);
    store.close().value();
    remove_tree(world.files(), "new").value();

    world.clock().advance(20min);
    import_into(world, text).value();
    store = Shards::open("new", three_shards, world.environment()).value();
    CHECK(store.get(bytes).value() == bytes);
    CHECK(!store.get("").value());
    CHECK(Map<int, Opaque>::open_existing(store, "queue").value().pop_first().value()->second.bytes == bytes + "1");
    auto users = Users<User>::open_existing(store, "users").value();
    CHECK(users.get(1).value()->logins == 7);
    CHECK(users.ttl(1).value() == 40min);
    CHECK(error_of(users.put({3, "ann"})) == Errc::exists);
    world.clock().advance(40min);
    users.put({3, "ann"}).value(); // the index entry has expired with its row
    CHECK(users.verify().value() == 2);
    CHECK(store.verify().ok());
}

TEST_CASE("an imported store opens with the composition of the original and accepts writes") {
    const auto check = []<class S>(std::type_identity<S>, const typename S::Options& options) {
        MemoryWorld world;
        auto original = S::open("old", options, world.environment()).value();
        for (int n = 0; n < 300; ++n) original.put(std::to_string(n), std::string(500, 'x')).value();
        CHECK(import_into(world, export_of(original, world, "old")).value() == 300);
        auto store = S::open("new", options, world.environment()).value();
        store.put("7", "changed").value();
        store.erase("299").value();
        store.compact().value();
        store.close().value();
        store = S::open("new", options, world.environment()).value();
        CHECK(store.get("7").value() == "changed");
        CHECK(store.get("150").value() == std::string(500, 'x'));
        CHECK(!store.get("299").value());
    };
    check(std::type_identity<test_stores::ArtLog>(), {});
    check(std::type_identity<test_stores::UnloggedTree>(), {});
    check(std::type_identity<test_stores::RangeShards<test_stores::ArtLog>>(), {.partition = {.splits = {"2", "x"}}});
}

// https://github.com/mdbtools/mdbtools/issues/113: an export with missing lines or a missing end is still well formed.
TEST_CASE("an export that is truncated or changed anywhere is rejected and leaves no directory") {
    const std::string text = small_export();
    const auto is_rejected = [](const std::string& damaged) {
        MemoryWorld world;
        return !import_into(world, damaged).ok() && !world.files().exists("new").value();
    };
    CHECK(!is_rejected(text));
    CHECK(is_rejected(text + text));
    for (std::size_t at = 0; at < text.size(); at += crash_every()) {
        CAPTURE(at);
        CHECK(is_rejected(text.substr(0, at)));
        std::string flipped = text;
        flipped[at] = static_cast<char>(flipped[at] ^ 1);
        CHECK(is_rejected(flipped));
    }
    for (std::size_t begin = 0, end = 0; begin < text.size(); begin = end) {
        end = text.find('\n', begin) + 1;
        CHECK(is_rejected(text.substr(0, begin) + text.substr(end)));
        CHECK(is_rejected(text.substr(0, end) + text.substr(begin)));
    }
}

TEST_CASE("an import that crashes or fails at any call leaves the whole store or none that opens") {
    const std::string text = small_export();
    const auto has_store = [&](MemoryWorld& world) {
        auto store = Shards::open("new", {.partition = {.shards = 3}, .create = false}, world.environment());
        if (store) CHECK(export_of(*store, world, "new") == text);
        return store.ok();
    };
    MemoryWorld world;
    std::vector<std::unique_ptr<MemoryWorld>> crashed;
    std::uint64_t calls = 0;
    world.on_call([&](const Call& call) {
        if (call.done || ++calls % crash_every() != 0) return;
        crashed.push_back(world.kill());
        crashed.push_back(world.crash(CrashChoice::seeded(calls, 50)));
    });
    import_into(world, text).value();
    world.on_call({});
    CHECK(has_store(*world.crash(CrashChoice::nothing_unsynced())));
    for (const auto& after : crashed) has_store(*after);
    for (std::uint64_t call = 1; call <= calls; call += crash_every()) {
        MemoryWorld failing;
        failing.inject({.call = call});
        const bool imported = import_into(failing, text).ok();
        failing.clear_faults();
        CHECK(has_store(failing) == imported);
    }
}

} // namespace export_test
