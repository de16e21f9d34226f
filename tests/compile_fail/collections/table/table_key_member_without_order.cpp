// expect: kvilt: a field of this primary key has an unsupported type
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

#include <map>

struct Order {
    int user = 0;
    std::map<int, int> items{};
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::items>>;

auto refused(kvilt::Store<>& store) { return Orders::open(store, "orders"); }
