// expect: kvilt: this write cannot have a TTL
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

#include <chrono>

using namespace kvilt;

auto refused(Map<int, int, Store<>>& map) { return map.put(1, 2, {.expires_in = std::chrono::minutes(30)}); }
