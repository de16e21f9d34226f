// expect: kvilt: a partitioned ring has only local indexes
#include <kvilt/ring/presets.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::UniqueIndex<&Order::id>>;

auto refused(kvilt::presets::DynamoDb& store) { return Orders::open(store, "orders"); }
