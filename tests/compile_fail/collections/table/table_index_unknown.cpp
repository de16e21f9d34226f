// expect: kvilt: this table has no index that starts with these fields
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int status = 0;
    int day = 0;
};
using Orders =
    kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::Index<&Order::status, &Order::day>, kvilt::Store<>>;

auto refused(const Orders& orders) { return orders.by<&Order::day>(7); }
