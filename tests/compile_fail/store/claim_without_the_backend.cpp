// expect: a front end claims more than its backend
// Plants a false claim, which the conformance suite must find.
#include <kvilt/database/handle.hpp>

#include "../../conformance/claims.hpp"

using namespace kvilt;

static_assert(conformance::claims_compile<conformance::Claiming<Capability::snapshots, true, BasicDatabase<>>>);
