// expect: kvilt: this operation needs compare-and-set
#include <kvilt/map.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

auto refused(kvilt::Map<int, int, kvilt::presets::Cassandra>& counts) {
    return counts.update(1, [](int& n) { ++n; });
}
