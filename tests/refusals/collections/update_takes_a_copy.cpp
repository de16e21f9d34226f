// expect: kvilt: update() writes what its function leaves in the argument
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

auto refused(kvilt::Map<int, int, kvilt::Store<>>& counts) {
    return counts.update(1, [](int n) { ++n; });
}
