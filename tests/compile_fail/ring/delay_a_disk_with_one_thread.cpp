// expect: kvilt: delay_disk() requires an on-disk ring with threads::Many
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

using OneThread = assemble<log::Written, partition::Slots<>, replication::Quorum<3>, conflict::LastWriteWins<>>;

void refused(OneThread& store) { (void)store.cluster().faults().delay_disk(NodeId{0}, 1s); }
