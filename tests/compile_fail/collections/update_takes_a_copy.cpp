// expect: kvilt: the function passed to update() modifies the value in place
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

auto refused(kvilt::Map<int, int, kvilt::Store<>>& counts) {
    return counts.update(1, [](int n) { ++n; });
}
