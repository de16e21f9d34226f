// expect: kvilt: split() requires a ring that uses partition::Range
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

using Slotted = assemble<log::Mapped, partition::Slots<>, replication::Quorum<3>, conflict::LastWriteWins<>>;

void refused(Slotted& store) { (void)store.cluster().split("m"); }
