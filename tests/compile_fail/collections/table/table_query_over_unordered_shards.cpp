// expect: kvilt: the partitions of this store are unordered, so a query must specify the first key field
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::Index<&Order::id>,
                            kvilt::assemble<kvilt::partition::HashMod>>;

auto refused(const Orders& orders) { return orders.by<&Order::id>(); }
