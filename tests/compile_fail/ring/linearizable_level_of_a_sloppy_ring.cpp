// expect: kvilt: this store does not offer this consistency level
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

using Sloppy = assemble<partition::Ring<>, replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::LastWriteWins<>,
                        log::Mapped>;

auto refused(const Sloppy& store) { return store.get("key", level::linearizable); }
