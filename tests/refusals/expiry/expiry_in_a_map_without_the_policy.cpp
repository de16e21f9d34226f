// expect: kvilt: only values in a store with conflict::Expiring, and in its maps and tables, can expire
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

#include <chrono>

using namespace kvilt;

auto refused(Map<int, int, Store<>>& map) { return map.put(1, 2, {.expires_in = std::chrono::minutes(30)}); }
