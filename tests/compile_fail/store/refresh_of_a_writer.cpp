// expect: kvilt: only a secondary needs refresh()
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<>& store) { return store.refresh(); }
