// expect: kvilt: membership changes require partition::Single, Ring, Slots or Range, and either replication::Quorum
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/multi_leader.hpp>

using namespace kvilt;

using Shop = assemble<log::Mapped, partition::Slots<>, replication::MultiLeader<2, 3>, conflict::LastWriteWins<>>;

void refused(Shop& shop) { (void)shop.cluster().join(); }
