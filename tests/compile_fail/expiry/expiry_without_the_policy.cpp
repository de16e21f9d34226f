// expect: kvilt: this write cannot have a TTL
#include <kvilt/store.hpp>

#include <chrono>

using namespace kvilt;

auto refused(Store<>& store) { return store.put("key", "value", {.expires_in = std::chrono::minutes(30)}); }
