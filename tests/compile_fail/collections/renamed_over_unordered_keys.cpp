// expect: kvilt: renamed_from() needs a store with ordered keys
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& store) { return Map<int, int>::open(store, "new", renamed_from("old")); }
