// expect: kvilt: secondary indexes need ordered keys
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int status = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::Index<&Order::status>>;

auto refused(kvilt::Store<kvilt::memtable::Hash<>>& store) { return Orders::open(store, "orders"); }
