// Moves a shop's data, with its indexes and TTLs, to another store while the shop keeps writing. The old store retains
// a history of changes, which the copy replays to catch up. Only open_new_shop() depends on the kind of store.
#include <kvilt/copy.hpp>
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <atomic>
#include <filesystem>
#include <thread>

using namespace std::chrono_literals;

#if defined(ON_POSTGRES)
#include <kvilt/postgres.hpp>

// The host, user and database come from PGHOST, PGUSER and PGDATABASE.
kvilt::Database open_new_shop() { return kvilt::remote::Postgres::open("postgresql://").value(); }

#elif defined(ON_MIRRORED)
#include <kvilt/ring/mirrored.hpp>

const kvilt::presets::Mirrored::Options three_disks{
    .partition = {.nodes = {{.directory = "disk1"}, {.directory = "disk2"}, {.directory = "disk3"}}}};
kvilt::Database open_new_shop() { return kvilt::open_mirrored("new shop", three_disks).value(); }

#else

using Shards = kvilt::assemble<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::table::Lsm<>,
                               kvilt::partition::ScatterGather<kvilt::partition::HashMod>, kvilt::conflict::Expiring>;
kvilt::Database open_new_shop() { return Shards::open("new shop").value(); }

#endif

struct Sale {
    std::uint64_t id = 0;
    std::string customer{};
    std::string receipt{};
};
using Sales = kvilt::Table<Sale, kvilt::PrimaryKey<&Sale::id>, kvilt::AutoIncrement, kvilt::Index<&Sale::customer>,
                           kvilt::UniqueIndex<&Sale::receipt>>;

// Ann's sales are kept for 30 days, and Bob's forever.
void sell(Sales& sales, std::uint64_t number) {
    if (number % 2 == 0)
        sales.insert({.customer = "ann", .receipt = std::to_string(number)}, {.expires_in = 30 * 24h}).value();
    else
        sales.insert({.customer = "bob", .receipt = std::to_string(number)}).value();
}

int main() {
    for (const char* left_over : {"old shop", "new shop", "disk1", "disk2", "disk3"})
        std::filesystem::remove_all(left_over);
    kvilt::Database old_shop = kvilt::Database::open("old shop", {.change_feed = true}).value();
    kvilt::Database new_shop = open_new_shop();

    std::atomic<bool> open = true;
    std::atomic<std::uint64_t> sold = 0;
    std::thread seller([&] {
        auto sales = Sales::open(old_shop, "sales").value();
        while (open) {
            sell(sales, sold);
            if (++sold > 1'000) std::this_thread::sleep_for(2ms); // the new store must be able to keep up
        }
    });
    while (sold < 1'010) std::this_thread::yield();

    kvilt::LiveCopy move(old_shop, new_shop);
    move.catch_up().value(); // copies the existing data, then the writes made during the copy

    open = false; // stop writing for the cutover
    seller.join();
    move.finish().value(); // copies the last few writes

    expect(kvilt::compare(old_shop, new_shop).value().count == 0, "both stores have the same contents");
    auto sales = Sales::open(new_shop, "sales").value();
    expect(sales.verify().value() == sold, "the new store has every sale, with its index entries");
    expect(sales.by<&Sale::customer>("bob").count().value() == sold / 2, "its indexes answer queries");
    expect(sales.ttl(1).value() < 30 * 24h && sales.ttl(2).value() == kvilt::forever, "the sales keep their TTLs");
    expect(sales.insert({.receipt = "0"}).error() == kvilt::Errc::exists, "receipts are still unique");
    expect(sales.insert({.receipt = "new"}).value() > sold, "new ids continue after the old ones");
}
