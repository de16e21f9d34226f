// expect: kvilt: membership changes require partition::Single, Ring, Slots or Range, and either replication::Quorum
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

using Led = assemble<log::Mapped, partition::Slots<>, replication::LeaderFollower<2>>;

void refused(Led& store) { (void)store.cluster().join(); }
