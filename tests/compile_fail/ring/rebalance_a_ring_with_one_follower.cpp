// expect: kvilt: Rebalancer requires a ring that supports membership changes
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/rebalancer.hpp>

using namespace kvilt;

using Led = assemble<log::Mapped, partition::Slots<>, replication::LeaderFollower<2>>;

void refused(Led& store) { Rebalancer<Led> rebalancer(store); }
