// expect: kvilt: a replicated store has no change feed
#include <kvilt/change_feed.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

using namespace kvilt;

auto refused(Store<memtable::Art<>, log::None, table::None, partition::Ring<>, replication::Quorum<3, 2, 2>,
                   conflict::LastWriteWins<>>& store) {
    return subscribe(store);
}
