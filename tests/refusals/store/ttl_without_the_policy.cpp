// expect: kvilt: the values of this store have no TTL
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(const Store<>& store) { return store.ttl("key"); }
