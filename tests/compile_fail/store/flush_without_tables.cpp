// expect: kvilt: this store has no SSTables
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(Store<>& store) { return store.flush(); }
