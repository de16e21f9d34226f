// Tests Database::open_in_memory().
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../../databases/every_store.hpp"
#include "../env/temporary_directory.hpp"
#include "../error_of.hpp"

using namespace kvilt;

namespace {

struct Order {
    int id = 0;
    std::string status{};
    std::string code{};
};
using Orders =
    Table<Order, PrimaryKey<&Order::id>, AutoIncrement, kvilt::Index<&Order::status>, UniqueIndex<&Order::code>>;
using Counts = Map<int, int>;

} // namespace

TEST_CASE("a database in memory has tables and transactions and TTLs and upgrades") {
    testing::MemoryWorld world;
    const Environment environment = world.environment();
    Database db = Database::open_in_memory({.environment = &environment}).value();
    Counts::open(db, "counts").value().put(1, 21).value();
    auto [orders, counts] = upgrade(db, Orders::declare("orders"), Counts::declare("counts")).value();
    auto t = begin_transaction(db).value();
    t.in(orders).put({1, "open", "a"}, {.expires_in = 10s});
    t.commit({.sync = true}).value();
    CHECK(counts.get(1).value() == 21);
    CHECK(orders.by<&Order::status>("open").count().value() == 1);
    world.clock().advance(10s);
    CHECK(orders.verify().value() == 0);
    CHECK(world.calls() == 0);

    Database other = Database::open_in_memory().value();
    CHECK(map_names(other).value().empty());
    CHECK(error_of(Database::open_in_memory({.read_only = true})) == Errc::invalid_option);
    db.close().value();
    CHECK(error_of(counts.get(1)) == Errc::closed);
}

TEST_CASE("a database in memory outgrows its memtable and can be backed up") {
    for (const bool has_feed : {false, true}) {
        Database db = Database::open_in_memory({.memtable_bytes_max = 64_KiB, .change_feed = has_feed}).value();
        auto feed = subscribe(db);
        for (int n = 0; n < 2'000; ++n)
            db.put(std::to_string(n % 700), std::string(n == 5 ? 1_MiB : 1_KiB, 'v')).value();
        for (int n = 0; has_feed && n < 2'000; ++n)
            REQUIRE(feed.value().next().value()->begin()->key == std::to_string(n % 700));
        BulkLoad load(db);
        load.put("loaded", 1);
        load.commit().value();
        db.compact().value();
        db.put("last", 2).value();
        CHECK(db.verify().value() > 0);

        const TemporaryDirectory directory;
        CHECK(error_of(db.checkpoint(directory / "checkpoint")) == Errc::invalid_argument);
        Backups backups(directory / "backups");
        CHECK(backups.add(db).value().number == 1);
        CHECK(backups.restore(directory / "restored").value().number == 1);
        const Database restored = Database::open(directory / "restored").value();
        CHECK(std::ranges::distance(restored.scan()) == 702);
    }
}
