// expect: kvilt: this query already names all members of the key, so no condition can follow
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::Store<>>;

auto refused(const Orders& orders) { return orders.query(1, 2).from(3); }
