// expect: kvilt: a bulk load cannot check indexes across shards
#include <kvilt/bulk_load.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/table/lsm.hpp>

using namespace kvilt;

struct Order {
    int id = 0;
    int status = 0;
};
using Shards = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>, partition::HashMod>;
using Orders = Table<Order, PrimaryKey<&Order::id>, Index<&Order::status>, Shards>;

void refused(BulkLoad<Shards>& load, const Orders& orders) { load.in(orders).put({.id = 7}); }
