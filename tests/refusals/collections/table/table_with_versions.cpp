// expect: kvilt: rows are written without naming the version that they replace
#include <kvilt/conflict/version.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/table.hpp>

using namespace kvilt;

struct Order {
    int id = 0;
};
using Orders =
    assemble<memtable::Art<>, log::Written, partition::Slots<>, replication::LeaderFollower<3>, conflict::Version>;

void refused(Orders& store) { Table<Order, PrimaryKey<&Order::id>>::open(store, "orders").value(); }
