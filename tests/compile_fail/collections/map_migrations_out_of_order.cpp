// expect: kvilt: pass migrations with consecutive numbers, in order
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>

int twice(int value) { return 2 * value; }

auto refused(kvilt::Store<>& store) {
    return kvilt::Map<int, int>::open(store, "map", kvilt::migration<1>(twice), kvilt::migration<3>(twice));
}
