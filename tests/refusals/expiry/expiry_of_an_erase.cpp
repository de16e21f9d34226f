// expect: kvilt: only values in a store with conflict::Expiring, and in its maps and tables, can expire
#include <kvilt/expiry.hpp>

using namespace kvilt;

auto refused(assemble<conflict::Expiring>& store) { return store.erase("key", {.expires_in = std::chrono::hours(1)}); }
