// expect: kvilt: drop_map() needs ordered keys to find a map's entries
#include <kvilt/map.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<memtable::Hash<>>& store) { return drop_map(store, "numbers"); }
