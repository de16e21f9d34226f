// expect: kvilt: a partitioned ring has no AutoIncrement
#include <kvilt/ring/presets.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::AutoIncrement>;

auto refused(kvilt::presets::DynamoDb& store) { return Orders::open(store, "orders"); }
