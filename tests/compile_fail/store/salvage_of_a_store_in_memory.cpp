// expect: kvilt: salvage() reads the files of a store, and this store has none.
#include <kvilt/salvage.hpp>

auto refused() { return kvilt::salvage<kvilt::Store<>>("a", "b"); }
