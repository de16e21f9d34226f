// Common tasks in LevelDB, RocksDB, LMDB and SQLite, written with kvilt. The porting guides quote this file; start with
// docs/comparison.md.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../expect.hpp"
#include <cstdint>
#include <filesystem>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace {

// Byte strings, batches, snapshots and scans.
void from_leveldb() {
    auto db = kvilt::Database::open("from-leveldb").value();
    db.put("user/ann", "admin").value();
    db.put("user/bob", "guest", {.sync = true}).value();

    const auto role = db.get("user/ann");
    if (!role.ok())
        std::cerr << role.error().message() << '\n'; // the read failed
    else if (const std::optional<std::string>& found = role.value())
        std::cout << *found << '\n'; // the key exists

    const auto before = db.snapshot();
    kvilt::Batch batch;
    batch.erase("user/bob");
    batch.put("user/eve", "guest");
    db.apply(batch).value();

    std::vector<std::string> users;
    for (const auto& [key, value] : before.scan(kvilt::prefix("user/"))) users.emplace_back(key);
    expect(users == std::vector<std::string>{"user/ann", "user/bob"}, "a snapshot does not see a later batch");
}

// Maps instead of column families, update() instead of a merge operator, and a TTL for each write.
void from_rocksdb() {
    auto db = kvilt::Database::open("from-rocksdb").value();
    auto pages = kvilt::Map<std::string, std::string>::open(db, "pages").value();
    auto hits = kvilt::Map<std::string, std::int64_t>::open(db, "hits").value();

    kvilt::Batch batch;
    batch.in(pages).put("/about", "<h1>About us</h1>");
    batch.in(hits).put("/about", 0);
    db.apply(batch).value();

    hits.update("/about", [](std::optional<std::int64_t>& count) { count = count.value_or(0) + 1; }).value();
    expect(hits.get("/about").value() == 1, "update() increments a counter atomically");

    pages.put("/sale", "<h1>Today only</h1>", {.expires_in = std::chrono::hours(24)}).value();
    expect(pages.ttl("/sale").value() <= std::chrono::hours(24), "a TTL applies to a single key");
}

// Durable transactions, zero-copy reads, and a composite key instead of MDB_DUPSORT.
void from_lmdb() {
    auto db = kvilt::Database::open("from-lmdb", {.sync_every_write = true}).value();
    db.put("draft", "Hello, world").value();

    const auto publish = [](auto& t) {
        const std::optional<std::string> text = t.get("draft").value();
        if (!text) return false;
        t.put("published", *text);
        t.erase("draft");
        return true;
    };
    const bool published = kvilt::transact(db, publish).value();
    expect(published && !db.contains("draft").value(), "the transaction moves the value");

    std::size_t size = 0;
    const bool found = db.view("published", [&](std::string_view value) { size = value.size(); }).value();
    expect(found && size == 12, "view() reads the value in place");

    struct Tag {
        std::string name;
        std::int64_t post = 0;
    };
    auto tags = kvilt::Table<Tag, kvilt::PrimaryKey<&Tag::name, &Tag::post>>::open(db, "tags").value();
    tags.put({"c++", 7}).value();
    tags.put({"c++", 3}).value();
    for (const Tag& tag : tags.query("c++")) std::cout << tag.post << '\n'; // 3, then 7
    expect(tags.query("c++").first().required().post == 3, "the values of a tag are sorted");
}

struct User {
    std::int64_t id = 0;
    std::string email;
    std::string city;
    std::int32_t age = 0;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::AutoIncrement, kvilt::UniqueIndex<&User::email>,
                           kvilt::Index<&User::city, &User::age>>;

// A table with indexes, a range query, and generated IDs.
void from_sqlite() {
    auto db = kvilt::Database::open("from-sqlite", {.sync_every_write = true}).value();
    auto users = Users::open(db, "users").value();

    const User ann{.email = "ann@example.org", .city = "Oslo", .age = 34};
    const std::int64_t id = users.insert(ann).value();
    expect(id == 1, "the first user gets ID 1");
    expect(users.insert(ann).error() == kvilt::Errc::exists, "the unique index rejects a duplicate email");

    for (const User& user : users.by<&User::city>("Oslo").between(30, 39).limit(10)) std::cout << user.email << '\n';
    expect(users.by<&User::city>("Oslo").between(30, 39).count().value() == 1, "the index finds the user");
}

} // namespace

int main() {
    for (const char* directory : {"from-leveldb", "from-rocksdb", "from-lmdb", "from-sqlite"})
        std::filesystem::remove_all(directory); // left over from an earlier run
    from_leveldb();
    from_rocksdb();
    from_lmdb();
    from_sqlite();
}
