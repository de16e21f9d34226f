// expect: kvilt: this store does not report events
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused() {
    return Store<>::open({.on_event = [](int) {}});
}
