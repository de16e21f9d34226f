// expect: kvilt: on a ring, a TTL can only be set on a put, and requires conflict::ExpiringLastWriteWins
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

#include <chrono>

using namespace kvilt;

auto refused(presets::Cassandra& store) { return store.put("key", "value", {.expires_in = std::chrono::minutes(30)}); }
