// expect: kvilt: this ring has no conditional writes
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

using Copies = assemble<partition::Ring<>, replication::Quorum<>, conflict::LastWriteWins<>, log::Mapped>;

auto refused(Copies& store) { return store.compare_and_set("key", "old", "new"); }
