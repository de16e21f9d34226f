// expect: kvilt: this operation needs compare-and-set
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
    int cents = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::presets::Cassandra>;

auto refused(Orders& orders) {
    return orders.update(1, 2, [](Order& order) { ++order.cents; });
}
