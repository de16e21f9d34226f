// expect: kvilt: this store's log keeps no history for subscribers
#include <kvilt/changes.hpp>
#include <kvilt/kvilt.hpp>

using namespace kvilt;

auto refused(Store<memtable::Art<>, log::Mapped>& store) { return subscribe(store); }
