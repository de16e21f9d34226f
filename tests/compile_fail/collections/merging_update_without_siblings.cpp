// expect: kvilt: update() with a merge function needs a ring
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Map<int, int>& counts) {
    return counts.update(1, [](const std::vector<int>& siblings) { return siblings[0]; }, [](int& n) { ++n; });
}
