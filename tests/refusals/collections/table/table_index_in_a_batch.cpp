// expect: kvilt: a batch cannot change a table with indexes
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int status = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::Index<&Order::status>>;

void refused(const Orders::In<kvilt::Store<>>& orders, kvilt::Batch& batch) { orders.put_in(batch, {1, 2}); }
