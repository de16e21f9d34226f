// expect: kvilt: this write cannot have a TTL
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused(assemble<conflict::Expiring>& store) { return store.erase("key", {.expires_in = std::chrono::hours(1)}); }
