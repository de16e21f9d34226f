// expect: kvilt: only values in a store with conflict::Expiring, and in its maps and tables, can expire
#include <kvilt/store.hpp>

#include <chrono>

using namespace kvilt;

auto refused(Store<>& store) { return store.put("key", "value", {.expires_in = std::chrono::minutes(30)}); }
