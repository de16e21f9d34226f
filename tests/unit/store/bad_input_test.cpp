// Checks that each kind of bad input changes nothing and gets its own error, which says what is wrong and how to fix
// it.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <algorithm>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Ledger = test_stores::Tree;

struct StoreFixture {
    MemoryWorld world;
    Environment environment = world.environment();

    Result<Ledger> open(Ledger::Options options = {}) { return Ledger::open("store", options, environment); }

    void fill() {
        auto store = open().value();
        for (int i = 0; i < 200; ++i) store.put("key" + std::to_string(i), std::string(100, 'v')).value();
        store.flush().value();
        store.put("last", "in the log").value();
        store.close().value();
    }

    std::vector<std::pair<std::string, std::string>> files() const {
        std::vector<std::pair<std::string, std::string>> contents;
        const auto names = environment.files->list("store").value();
        for (const std::string& name : names) {
            auto file = environment.files->open("store/" + name, OpenMode::read).value();
            std::string bytes(static_cast<std::size_t>(file->size().value()), '\0');
            (void)file->read_at(0, bytes.data(), bytes.size()).value();
            contents.emplace_back(name, std::move(bytes));
        }
        return contents;
    }

    // The file that begins with `prefix` and is in use. Log files can also be spare.
    std::string file_that_starts(Bytes prefix) const {
        const auto all = files();
        for (const auto& [name, bytes] : all)
            if (name.starts_with(prefix) && (prefix != "log-" || bytes.find("in the log") != std::string::npos))
                return "store/" + name;
        FAIL("no such file");
        return {};
    }

    void overwrite(const std::string& path, std::uint64_t offset, Bytes bytes) {
        auto file = environment.files->open(path, OpenMode::write).value();
        file->write_at(offset, bytes).value();
    }
};

bool message_contains(const Error& error, Bytes part) { return error.message().find(part) != std::string::npos; }

} // namespace

TEST_CASE("opening a missing directory fails with not_found if `create` is false") {
    StoreFixture fixture;
    const auto refused = fixture.open({.create = false});
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::not_found);
    CHECK(message_contains(refused.error(), ".create = true"));
    CHECK(!fixture.environment.files->exists("store").value());
    CHECK(message_contains(fixture.open({.read_only = true}).error(), "does not exist; a store is created only with"));
}

TEST_CASE("opening a directory without a store fails with not_found if `create` is false") {
    StoreFixture fixture;
    fixture.environment.files->create_directory("store").value();
    const auto refused = fixture.open({.create = false});
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::not_found);
}

TEST_CASE("a directory written by another composition is rejected with a diff and left unchanged") {
    StoreFixture fixture;
    fixture.fill();
    const auto before = fixture.files();
    const auto bitcask = test_stores::ArtLog::open("store", {}, fixture.environment);
    REQUIRE(!bitcask);
    CHECK(bitcask.error() == Errc::incompatible);
    CHECK(message_contains(bitcask.error(), "table is \"lsm/1\" on disk and \"none\" in this program"));
    using Sharded = test_stores::HashShards<test_stores::Tree>;
    const auto sharded = Sharded::open("store", {}, fixture.environment);
    REQUIRE(!sharded);
    CHECK(sharded.error() == Errc::incompatible);
    CHECK(message_contains(sharded.error(), "partition"));
    CHECK(fixture.files() == before);
    CHECK(fixture.open().value().get("key7").value() == std::string(100, 'v'));
}

TEST_CASE("policies with the same file format are interchangeable") {
    StoreFixture fixture;
    fixture.fill();
    const auto check = [](const auto& store) {
        CHECK(store.get("last").value() == "in the log");
        CHECK(store.get("key199").value() == std::string(100, 'v'));
    };
    SUBCASE("threads and log") {
        check(test_stores::SharedWrittenTree::open("store", {}, fixture.environment).value());
    }
    SUBCASE("memtable and log and SSTable policies") {
        check(test_stores::HashTree::open("store", {}, fixture.environment).value());
    }
}

TEST_CASE("a sharded store cannot be opened with another number of shards") {
    MemoryWorld world;
    using Sharded = test_stores::HashShards<test_stores::ArtLog>;
    {
        Sharded::open("s", {.partition = {.shards = 2}}, world.environment()).value().put("a", "b").value();
    }
    const auto refused = Sharded::open("s", {.partition = {.shards = 3}}, world.environment());
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::incompatible);
    CHECK(message_contains(refused.error(), "hash_mod/2"));
    CHECK(Sharded::open("s", {.partition = {.shards = 2}}, world.environment()).value().get("a").value() == "b");
}

TEST_CASE("a newer format version is rejected and the error names it") {
    for (const Bytes kind : {"man", "log"}) {
        StoreFixture fixture;
        fixture.fill();
        const std::string path = fixture.file_that_starts(kind == "man" ? "manifest-" : "log-");
        auto file = fixture.environment.files->open(path, OpenMode::read).value();
        char bytes[FileHeader::bytes];
        REQUIRE(file->read_at(0, bytes, sizeof bytes).value() == sizeof bytes);
        FileHeader header = *FileHeader::read({bytes, sizeof bytes}, kind);
        header.version = 99;
        header.write(bytes, kind);
        fixture.overwrite(path, 0, {bytes, sizeof bytes});
        const auto before = fixture.files();
        const auto refused = fixture.open();
        REQUIRE(!refused);
        CHECK(refused.error() == Errc::incompatible);
        CHECK(message_contains(refused.error(), "99"));
        CHECK(fixture.files() == before);
    }
}

TEST_CASE("an open store is locked: a second writer and a reader are rejected") {
    StoreFixture fixture;
    auto store = fixture.open().value();
    const auto second = fixture.open();
    REQUIRE(!second);
    CHECK(second.error() == Errc::locked);
    const auto reader = fixture.open({.read_only = true});
    REQUIRE(!reader);
    CHECK(reader.error() == Errc::locked);
    store.put("a", "b").value();
    store.close().value();
    CHECK(fixture.open({.read_only = true}).value().get("a").value() == "b");
}

TEST_CASE("a read-only store serves all reads and explains why it rejects writes") {
    StoreFixture fixture;
    fixture.fill();
    const auto before = fixture.files();
    {
        auto one = fixture.open({.read_only = true}).value();
        auto two = fixture.open({.read_only = true}).value();
        CHECK(one.get("last").value() == "in the log");
        CHECK(two.get("key0").value() == std::string(100, 'v'));
        const auto refused = one.put("a", "b");
        REQUIRE(!refused);
        CHECK(refused.error() == Errc::read_only);
        CHECK(message_contains(refused.error(), "read_only"));
        CHECK(!one.flush());
        CHECK(!one.compact());
        CHECK(one.close().has_value());
    }
    CHECK(fixture.files() == before);
}

TEST_CASE("an oversized key or value or batch is rejected immediately") {
    StoreFixture fixture;
    auto store = fixture.open().value();
    const std::string key(key_bytes_max, 'k');
    store.put(key, "at the limit").value();
    CHECK(store.get(key).value() == "at the limit");
    const auto long_key = store.put(key + "k", "x");
    REQUIRE(!long_key);
    CHECK(long_key.error() == Errc::invalid_argument);
    CHECK(message_contains(long_key.error(), "65536"));
    CHECK(!store.erase(key + "k"));
    Batch batch;
    batch.put("a", "b");
    batch.put(key + "k", "x");
    CHECK(store.apply(batch).error() == Errc::invalid_argument);
    CHECK(!store.get("a").value());
    CHECK(store.get(key + "k").value() == std::nullopt);
    CHECK(store.stats().writable);
}

TEST_CASE("keys and values may be empty and may contain any byte") {
    StoreFixture fixture;
    auto store = fixture.open().value();
    std::string bytes;
    for (int byte = 0; byte < 256; ++byte) bytes.push_back(static_cast<char>(byte));
    store.put("", "empty key").value();
    store.put("empty value", "").value();
    store.put(bytes, bytes).value();
    for (const bool flushed : {false, true}) {
        if (flushed) store.flush().value();
        CHECK(store.get("").value() == "empty key");
        CHECK(store.get("empty value").value() == "");
        CHECK(store.get(bytes).value() == bytes);
    }
}

TEST_CASE("errors about invalid options name the option and the fix") {
    StoreFixture fixture;
    const auto small = fixture.open({.memtable = {.bytes_max = 1}});
    REQUIRE(!small);
    CHECK(small.error() == Errc::invalid_option);
    CHECK(message_contains(small.error(), "bytes_max"));
    CHECK(fixture.open({.memory_bytes_max = 1000}).error() == Errc::invalid_option);
    CHECK(fixture.open({.log = {.sync = Sync::interval}}).error() == Errc::invalid_option);
    CHECK_THROWS_AS((Store<memtable::Hash<>>{{.memtable = {.bytes_max = 1}}}), Exception);
    CHECK(!fixture.environment.files->exists("store").value());
}

TEST_CASE("requesting a sync from an in-memory store is an error") {
    Store<memtable::Hash<>> store;
    const auto refused = store.put("a", "b", {.sync = true});
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::invalid_option);
    CHECK(message_contains(refused.error(), "log::Written"));
    CHECK(!store.get("a").value());
}

TEST_CASE("a full disk has its own error code and loses nothing; writes resume when space is freed") {
    StoreFixture fixture;
    auto store = fixture.open({.memtable = {.bytes_max = 256_KiB}}).value();
    fixture.world.set_capacity(3_MiB);
    int stored = 0;
    Result<void> result;
    for (; stored < 100'000 && result; ++stored)
        result = store.put("key" + std::to_string(stored), std::string(200, 'v'));
    --stored;
    REQUIRE(!result);
    CHECK(result.error() == Errc::full);
    for (int i = 0; i < stored; ++i) REQUIRE(store.get("key" + std::to_string(i)).value() == std::string(200, 'v'));
    fixture.world.set_capacity(1_GiB);
    store.put("after", "there is space").value();
    store.close().value();
    auto again = fixture.open().value();
    CHECK(again.get("after").value() == "there is space");
    for (int i = 0; i < stored; ++i) REQUIRE(again.get("key" + std::to_string(i)).value() == std::string(200, 'v'));
}

TEST_CASE("a store with an unreadable file is rejected and left unchanged") {
    for (const Bytes kind : {"manifest-", "log-", "table-", "CURRENT"}) {
        StoreFixture fixture;
        fixture.fill();
        const std::string path = fixture.file_that_starts(kind);
        fixture.environment.files->rename(path, "aside").value();
        if (kind != "CURRENT") fixture.environment.files->open(path, OpenMode::create).value();
        const auto before = fixture.files();
        const auto refused = fixture.open();
        REQUIRE_MESSAGE(!refused, kind);
        CHECK_MESSAGE((refused.error() == Errc::corruption || refused.error() == Errc::io), refused.error().message());
        CHECK(fixture.files() == before);
        if (kind != "CURRENT") fixture.environment.files->remove(path).value();
        fixture.environment.files->rename("aside", path).value();
        CHECK(fixture.open().value().get("last").value() == "in the log");
    }
}

TEST_CASE("every flipped bit of a closed store is detected or harmless") {
    StoreFixture clean;
    {
        auto store = clean.open({.log = {.segment_bytes_min = 4_KiB}}).value();
        for (int i = 0; i < 20; ++i) store.put("key" + std::to_string(i), std::to_string(i)).value();
        store.flush().value();
        for (int i = 15; i < 25; ++i) store.put("key" + std::to_string(i), std::to_string(i)).value();
        store.close().value();
    }
    std::size_t found = 0;
    std::size_t harmless = 0;
    const auto files = clean.files();
    for (const auto& [name, bytes] : files) {
        const std::size_t step = bytes.size() > 4096 ? 61 : 7;
        for (std::size_t at = 0; at < bytes.size(); at += step) {
            const auto copy = clean.world.kill();
            StoreFixture fixture;
            const Environment environment = copy->environment();
            {
                auto file = environment.files->open("store/" + name, OpenMode::write).value();
                const char flipped = static_cast<char>(bytes[at] ^ (1 << (at % 8)));
                file->write_at(at, {&flipped, 1}).value();
            }
            auto store = Ledger::open("store", {}, environment);
            if (!store || !store->verify().ok()) {
                ++found;
                continue;
            }
            ++harmless;
            for (int i = 0; i < 25; ++i) {
                const auto value = store->get("key" + std::to_string(i));
                REQUIRE_MESSAGE((!value.ok() || *value == std::to_string(i)), name, " at ", at);
            }
        }
    }
    MESSAGE(found, " flips found, ", harmless, " harmless");
    CHECK(found > 100);
}

TEST_CASE("a closed store rejects every call") {
    StoreFixture fixture;
    auto store = fixture.open().value();
    store.close().value();
    CHECK(store.put("a", "b").error() == Errc::closed);
    CHECK(store.get("a").error() == Errc::closed);
    CHECK(store.close().error() == Errc::closed);
    CHECK_THROWS_AS((void)store.snapshot(), Exception);
    CHECK_THROWS_AS((void)store.scan(all()), Exception);
    CHECK(!store.stats().writable);
}

TEST_CASE("a checkpoint of a read-only store includes the records in its WAL") {
    StoreFixture fixture;
    fixture.fill();
    fixture.open({.read_only = true}).value().checkpoint("copy").value();
    CHECK(Ledger::open("copy", {}, fixture.environment).value().get("last").value() == "in the log");
}

TEST_CASE("sizes and intervals that are out of range are rejected by name") {
    StoreFixture fixture;
    const auto rejects = [&](const auto& opened, const char* reason) {
        return !opened && opened.error() == Errc::invalid_option && message_contains(opened.error(), reason);
    };
    CHECK(rejects(fixture.open({.log = {.segment_bytes_min = 4_KiB - 1}}), "segment_bytes_min must be at least"));
    CHECK(rejects(fixture.open({.log = {.segment_bytes_min = 8_KiB, .segment_bytes_max = 4_KiB}}),
                  "segment_bytes_max must not be below"));
    using test_stores::SharedTree;
    CHECK(
        rejects(SharedTree::open("store", {.log = {.sync = Sync::interval, .sync_interval = 0ms}}, fixture.environment),
                "sync_interval must be"));
    CHECK(rejects(
        test_stores::ExpiringTree::open("store", {.table = {.cache_bytes_max = 64_KiB - 1}}, fixture.environment),
        "cache_bytes_max must be"));
}

TEST_CASE("an SSTable that is truncated while it is open is reported as corrupt") {
    StoreFixture fixture;
    auto store = test_stores::ExpiringTree::open("store", {}, fixture.environment).value();
    store.put("key", "value").value();
    store.flush().value();
    for (const auto& [name, bytes] : fixture.files())
        if (name.starts_with("table-")) fixture.world.truncate("store/" + name, 8).value();
    const auto found = store.get("key");
    REQUIRE(!found.ok());
    CHECK(found.error() == Errc::corruption);
    CHECK(message_contains(found.error(), "truncated while it was open"));
}
