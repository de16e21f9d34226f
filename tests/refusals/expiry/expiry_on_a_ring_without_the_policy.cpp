// expect: kvilt: on a ring only values that are put with conflict::ExpiringLastWriteWins can expire
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

#include <chrono>

using namespace kvilt;

auto refused(presets::Dynamo& store) { return store.put("key", "value", {.expires_in = std::chrono::minutes(30)}); }
