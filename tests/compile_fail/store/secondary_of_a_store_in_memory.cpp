// expect: kvilt: open_secondary() needs an on-disk store
#include <kvilt/secondary.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused() { return open_secondary<Store<>>("store"); }
