// expect: kvilt: this store keeps its partitions in no order, so its tables have queries, but no scan
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders =
    kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::assemble<kvilt::partition::HashMod>>;

auto refused(const Orders& orders) { return orders.scan(); }
