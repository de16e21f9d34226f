// expect: kvilt: a member of this primary key cannot be part of a key
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

#include <map>

struct Order {
    int user = 0;
    std::map<int, int> items{};
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::items>>;

auto refused(kvilt::Store<>& store) { return Orders::open(store, "orders"); }
