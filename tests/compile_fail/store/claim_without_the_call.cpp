// expect: no member named
// Plants a false claim, which the conformance suite must find: a snapshot that repeats all of its store's capabilities.
#include <kvilt/database/handle.hpp>

#include "../../conformance/claims.hpp"

using namespace kvilt;

struct Boasting : Snapshot<detail::DatabaseBackend> {
    static constexpr Capabilities provides = Database::provides;
    template <Capability one>
    static constexpr bool has = provides.has(one);
};

static_assert(conformance::claims_compile<Boasting>);
