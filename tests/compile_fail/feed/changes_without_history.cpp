// expect: kvilt: this store's log keeps no history for subscribers
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>

using namespace kvilt;

auto refused(Store<memtable::Art<>, log::Mapped>& store) { return subscribe(store); }
