// expect: kvilt: nodes can join and leave only a ring with partition::Slots
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/multi_leader.hpp>

using namespace kvilt;

using Shop = assemble<log::Mapped, partition::Slots<>, replication::MultiLeader<2, 3>, conflict::LastWriteWins<>>;

void refused(Shop& shop) { (void)shop.cluster().join(); }
