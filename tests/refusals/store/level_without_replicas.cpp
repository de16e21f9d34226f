// expect: kvilt: reads have no consistency levels here
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(const Store<>& store) { return store.get("key", level::quorum); }
