// expect: kvilt: there is nothing to sync here
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<>& store) { return store.sync(); }
