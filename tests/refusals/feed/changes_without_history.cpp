// expect: kvilt: the log of this store keeps no history for subscribers. Use log::WithHistory<log::Mapped>.
#include <kvilt/changes.hpp>
#include <kvilt/kvilt.hpp>

using namespace kvilt;

auto refused(Store<memtable::Art<>, log::Mapped>& store) { return subscribe(store); }
