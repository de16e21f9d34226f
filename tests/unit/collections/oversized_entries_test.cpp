// Checks that an oversized entry fails its whole commit on every write path.
#include <kvilt/bulk_load.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

struct User {
    int id = 0;
    std::string email{};
};
using Users = Table<User, PrimaryKey<&User::id>, UniqueIndex<&User::email>>;

const std::string too_long(70'000, 'a');

} // namespace

TEST_CASE_ON(unreplicated, "a batch with an oversized key fails even after its records are copied") {
    Database store = site.open();
    Batch batch;
    batch.put("short", "1");
    SUBCASE("put") { batch.put(too_long, "2"); }
    SUBCASE("erase") { batch.erase(too_long); }
    CHECK(batch.count() == 2);
    CHECK(store.apply(batch).error().subject == "the key has 70000 bytes, at most 65536 are allowed");

    Batch copy;
    batch.for_each([&](const LogRecord& record) { copy.add(record.record()); });
    CHECK(store.apply(copy).error() == Errc::invalid_argument);

    BulkLoad load(store);
    load.add(batch);
    CHECK(load.commit().error() == Errc::invalid_argument);
    CHECK(!store.get("short").value());

    batch.clear();
    batch.put("short", "1");
    CHECK(store.apply(batch));
}

TEST_CASE_ON(disk, "a row whose index entry is oversized is never written") {
    Database store = site.open();
    auto users = Users::open(store, "users").value();
    const User user{1, too_long};
    CHECK(users.put(user).error() == Errc::invalid_argument);
    CHECK(transact(store, [&](auto& t) { t.in(users).put(user); }).error() == Errc::invalid_argument);
    {
        BulkLoad load(store);
        load.in(users).put(user);
        CHECK(load.commit().error() == Errc::invalid_argument);
    }
    CHECK(users.verify().value() == 0);
}

TEST_CASE_ON(local, "the bounds of an erased range may be longer than a key") {
    Database store = site.open();
    const std::string below(key_bytes_max, 'a');
    const std::string above = below.substr(1) + 'b';
    store.put(below, "").value();
    store.put(above, "").value();
    store.erase_range(prefix(too_long)).value();
    CHECK(store.get(above).value());
    store.erase_range(from(too_long)).value();
    CHECK(store.get(below).value());
    CHECK(!store.get(above).value());
}
