// The rings that the documentation recommends. What it promises is tested on these, with default options.
#pragma once

#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>

namespace documented {

using namespace kvilt;
using namespace kvilt::ext;

using ReadmeRing = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Ring<>,
                         replication::Quorum<3, 2, 2>, conflict::VectorClock<>>;

using TutorialRing = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<>,
                           replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

} // namespace documented
