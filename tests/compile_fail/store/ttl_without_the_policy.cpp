// expect: kvilt: this store does not support TTLs
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(const Store<>& store) { return store.ttl("key"); }
