// expect: kvilt: a batch cannot change a table with indexes
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct Order {
    int user = 0;
    int status = 0;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::Index<&Order::status>, kvilt::Store<>>;

void refused(const Orders& orders, kvilt::Batch& batch) { batch.in(orders).put({1, 2}); }
