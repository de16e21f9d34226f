// expect: kvilt: a store with replicas has no maps
#include <kvilt/map.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

auto refused(kvilt::presets::Cassandra& store) { return kvilt::Map<int, int>::open(store, "numbers"); }
