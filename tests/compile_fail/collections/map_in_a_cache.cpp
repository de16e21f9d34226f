// expect: kvilt: a cache cannot hold maps
#include <kvilt/map.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<memtable::Cache<>>& store) { return Map<int, int>::open(store, "numbers"); }
