// expect: kvilt: this function must finish before it returns
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

struct Task {
    struct promise_type;
};

auto refused(kvilt::Map<int, int>& map) {
    return map.update(1, [](int&) { return Task(); });
}
