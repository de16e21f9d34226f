// expect: kvilt: this store cannot write a row and its index entries atomically
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/table.hpp>

struct Order {
    int id = 0;
    int cents = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::id>, kvilt::Index<&Order::cents>>;

auto refused(kvilt::DualStore<kvilt::Store<>, kvilt::Store<>>& both) { return Orders::open(both, "orders"); }
