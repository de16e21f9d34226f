// Tests tables on shards without a common key order.
#include <kvilt/dual_store.hpp>

#include "index_cases.hpp"
#include "users.hpp"
#include "world.hpp"
#include <set>

using namespace kvilt;
using namespace kvilt::ext;
using namespace index_cases;
using namespace user_versions;
using collections_test::HashedTrees, collections_test::InMemory, collections_test::World;

namespace {

// Remembers what the store asked it to place.
struct Watched : partition::HashMod {
    static inline std::vector<std::string> placed{};

    class Map : public partition::HashMod::Map {
    public:
        using partition::HashMod::Map::Map;
        ShardId shard_of(Bytes key) const {
            placed.emplace_back(key);
            return partition::HashMod::Map::shard_of(key);
        }
    };
};

} // namespace

TEST_CASE("tables and indexes work on hash shards as in a Database") {
    const auto open = [](World& in) { return in.open<HashedTrees>({.memory_bytes_max = 64_MiB}); };
    World world, other;
    SUBCASE("an index is built for existing rows and persists until it is dropped") { check_index_life(open(world)); }
    SUBCASE("an index stays consistent when threads create it and change rows concurrently") {
        check_concurrent_index_build(open(world));
    }
    SUBCASE("erasing the rows of a query writes one record regardless of their number") {
        check_records_of_erases(open(world), open(other));
    }
    SUBCASE("a concurrently changed row is erased only if it still matches the query") {
        check_erase_during_updates(open(world));
    }
    SUBCASE("in a transaction indexes show its own writes and a loop sees the state at its start") {
        check_indexes_in_transaction(open(world));
    }
    SUBCASE("a transaction retries if a row joins its query") { check_table_in_transaction(open(world)); }
}

TEST_CASE("dropping a table erases its rows even across hash shards") {
    World world;
    auto store = world.open<HashedTrees>();
    auto orders = std::optional(Plain::open(store, "orders").value());
    auto kept = Plain::open(store, "kept").value();
    auto map = Map<int, int>::open(store, "map").value();
    for (int n = 0; n < 1'000; ++n) {
        orders->put({std::to_string(n), n}).value();
        kept.put({std::to_string(n), n}).value();
        map.put(n, n).value();
    }
    rename_table(store, "orders", "old").value();
    CHECK(orders->contains("7", 7).value());
    orders.reset();
    CHECK(drop_table(store, "old").value());
    CHECK(!drop_table(store, "old").value());
    const auto& node = detail::BackendAccess::backend(store);
    std::size_t rows = 0;
    for (std::size_t shard = 0; shard < node.shard_count(); ++shard)
        for (auto scan = node.shard_cursor(shard, all(), {}); scan.next();)
            rows += !detail::collections::is_catalogue_key(scan.key());
    CHECK(rows == 2'000);
    CHECK(kept.contains("7", 7).value());
    CHECK(map.contains(7).value());
}

TEST_CASE("only the partition key selects the shard so a query reads one shard") {
    Store<memtable::Art<>, log::None, table::None, Watched> store({.partition = {.shards = 16}});
    auto orders = Plain::open(store, "orders").value();
    Watched::placed.clear();
    for (int id = 0; id < 100; ++id) {
        orders.put({"ann", id}).value();
        Batch batch;
        batch.in(orders).put({"bob", id});
        store.apply(batch).value();
    }
    CHECK(std::set(Watched::placed.begin(), Watched::placed.end()).size() == 2);
    Watched::placed.clear();
    CHECK(ids_in(orders.query("ann").between(7, 9).reverse()) == "ann9 ann8 ann7 ");
    CHECK(Watched::placed.size() == 1);

    const auto& node = detail::BackendAccess::backend(store);
    std::size_t shards_with_rows = 0;
    for (std::size_t shard = 0; shard < node.shard_count(); ++shard) {
        std::size_t rows = 0;
        for (auto scan = node.shard_cursor(shard, prefix(kvilt::detail::CollectionAccess::row_prefix(orders)), {});
             scan.next();)
            ++rows;
        CHECK(rows % 100 == 0);
        shards_with_rows += rows != 0;
    }
    CHECK(shards_with_rows <= 2);
}

TEST_CASE("a query of one shard is revalidated by value once the log no longer has the commits since the snapshot") {
    World world;
    auto store = world.open<HashedTrees>({.partition = {.shards = 3}});
    auto orders = Plain::open(store, "orders").value();
    const auto runs_if_written = [&](const Order& order) {
        int runs = 0;
        transact(store, [&](auto& t) {
            const std::string ids = ids_in(t.in(orders).query("ann"));
            if (++runs == 1) {
                std::thread([&] {
                    orders.put(order).value();
                    store.flush().value();
                }).join();
            }
            t.put("ids", ids);
        }).value();
        return runs;
    };
    orders.put({"ann", 1, "open", 10}).value();
    CHECK(runs_if_written({"ann", 1, "open", 10}) == 1); // the same row again
    CHECK(runs_if_written({"ann", 2, "open", 10}) == 2);
    CHECK(store.get("ids").value() == "ann1 ann2 ");
}

TEST_CASE("a migration through a DualStore converts the rows of every shard") {
    World world;
    auto from = world.open<HashedTrees>({.partition = {.shards = 4}});
    InMemory to;
    for (int id = 0; id < 40; ++id) ById<User>::open(from, "users").value().put(id, {id, "ann"}).value();
    auto both = write_to_both(from, to).value();
    CHECK(ById<TitledUser>::open(both, "users", migration<1>(to_titled)).value().migrate().value() == 40);
    const auto copied = ById<TitledUser>::open_existing(to, "users", migration<1>()).value();
    for (int id = 0; id < 40; ++id) CHECK(copied.get(id).value()->title == "ann");
}

TEST_CASE("a table queried through a DualStore is read from the right shard and its indexes forbid writes") {
    World world;
    auto from = world.open<HashedTrees>({.partition = {.shards = 4}});
    InMemory to;
    add_users(from, 10);
    Users<User, Index<&User::name>>::open(from, "users").value();
    auto both = write_to_both(from, to).value();
    auto users = Users<User>::open(both, "users").value();
    for (int id = 0; id < 10; ++id) CHECK(users.query(id).count().value() == 1);
    CHECK(users.put({10, "ann"}).error() == Errc::incompatible);
    CHECK(!users.get(10).value());
}
