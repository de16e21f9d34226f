// expect: kvilt: this ring cannot migrate all rows at once
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/table.hpp>

using Ring =
    kvilt::assemble<kvilt::partition::Ring<>, kvilt::replication::Quorum<3, 2, 2>, kvilt::conflict::LastWriteWins<>>;

struct Order {
    std::string user;
    std::int64_t id = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, Ring>;

auto refused(Orders& orders) { return orders.migrate(); }
