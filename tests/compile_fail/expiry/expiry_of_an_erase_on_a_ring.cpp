// expect: kvilt: on a ring, a TTL can only be set on a put, and requires conflict::LastWriteWins
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

#include <chrono>

using namespace kvilt;

auto refused(presets::Cassandra& store) { return store.erase("key", {.expires_in = std::chrono::minutes(30)}); }
