// expect: kvilt: a primary key must consist of fields of the row
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
struct User {
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &User::id>>;

auto refused(kvilt::Store<>& store) { return Orders::open(store, "orders"); }
