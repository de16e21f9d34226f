// expect: kvilt: table queries need ordered keys
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::Store<kvilt::memtable::Hash<>>>;

auto refused(const Orders& orders) { return orders.query(1); }
