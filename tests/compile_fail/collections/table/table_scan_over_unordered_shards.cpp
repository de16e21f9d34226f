// expect: kvilt: this store's partitions are unordered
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
