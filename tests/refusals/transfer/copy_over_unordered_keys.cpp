// expect: kvilt: this store keeps its keys in no order, so it cannot be copied piece by piece. Open it with
#include <kvilt/copy.hpp>
#include <kvilt/kvilt.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& from, Store<>& to) { return copy(from, to); }
