// expect: kvilt: maintain_every() requires an on-disk ring with threads::Many
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

void refused(assemble<memtable::Art<>, log::Mapped, partition::ScatterGather<partition::Ring<>>,
                      replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>& store) {
    store.cluster().maintain_every(1s).value();
}
