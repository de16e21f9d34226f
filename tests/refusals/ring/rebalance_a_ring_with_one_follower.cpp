// expect: kvilt: a Rebalancer moves shards between nodes, so these must be able to join and leave
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/rebalancer.hpp>

using namespace kvilt;

using Led = assemble<log::Mapped, partition::Slots<>, replication::LeaderFollower<2>>;

void refused(Led& store) { Rebalancer<Led> rebalancer(store); }
