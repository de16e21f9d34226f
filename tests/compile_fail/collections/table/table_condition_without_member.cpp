// expect: kvilt: this query already specifies every key field
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::Store<>>;

auto refused(const Orders& orders) { return orders.query(1, 2).at_least(3); }
