// expect: kvilt: this store keeps its keys in no order, so it cannot find the pairs of one map
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& store) { return drop_map(store, "numbers"); }
