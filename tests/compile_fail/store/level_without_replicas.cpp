// expect: kvilt: only reads from replicas have a consistency level
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(const Store<>& store) { return store.get("key", level::quorum); }
