// expect: kvilt: this function must finish before it returns
#include <kvilt/database.hpp>

struct Task {
    struct promise_type;
};

auto refused() {
    return kvilt::DatabaseOptions{.on_event = [](const kvilt::Event&) { return Task(); }};
}
