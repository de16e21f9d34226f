// expect: kvilt: tables do not show concurrent values, so a store with replicas needs a conflict policy that keeps one
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>>;

auto refused(kvilt::presets::Dynamo& store) { return Orders::open(store, "orders"); }
