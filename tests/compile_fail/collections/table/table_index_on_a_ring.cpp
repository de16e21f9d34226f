// expect: kvilt: tables on this ring cannot have indexes
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/table.hpp>

#include "../../../rings.hpp"

struct Order {
    int user = 0;
    int id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::Index<&Order::id>>;

auto refused(documented::ReadmeRing& store) { return Orders::open(store, "orders"); }
