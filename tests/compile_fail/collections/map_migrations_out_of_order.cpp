// expect: kvilt: pass a collection's migrations in the order of their numbers
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>

int twice(int value) { return 2 * value; }

auto refused(kvilt::Store<>& store) {
    return kvilt::Map<int, int>::open(store, "map", kvilt::migration<4>(twice), kvilt::migration<3>(twice));
}
