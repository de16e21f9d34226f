// expect: kvilt: the keys of this store are unordered, so it cannot be copied incrementally. Open it with
#include <kvilt/copy.hpp>
#include <kvilt/kvilt.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& from, Store<>& to) { return copy(from, to); }
