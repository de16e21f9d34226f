#include <kvilt/testing/detail/checkers/expiry.hpp>
#include <kvilt/testing/detail/checkers/linearizability.hpp>
#include <kvilt/testing/detail/checkers/regular_register.hpp>
#include <kvilt/testing/detail/checkers/resurrection.hpp>

#include <doctest/doctest.h>

#include "history_builders.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace history_builders;

namespace {

Operation expiring(Operation operation) {
    operation.expires = true;
    return operation;
}

// All checkers must agree.
bool valid(const Operations& operations) {
    const Operations all = sim::detail::with_expiries(operations);
    const bool linearizable = sim::detail::LinearizabilityChecker<>().check(all).text.empty();
    CHECK(linearizable == (sim::detail::check_regular(all).empty() && sim::detail::check_resurrection(all).empty()));
    return linearizable;
}

} // namespace

TEST_CASE("an expiring value may vanish once and must not reappear") {
    const Operation put = expiring(versioned(20, write(0, 1, 0, 10)));
    CHECK(valid({put, versioned(20, read(1, 1, 20, 30)), versioned(21, read(1, no_value, 40, 50))}));
    CHECK(valid({put, read(1, no_value, 20, 30)})); // its tombstone was purged
    CHECK(valid({put, versioned(21, read(1, no_value, 20, 40)), versioned(20, read(2, 1, 30, 50))}));
    CHECK(!valid({put, versioned(21, read(1, no_value, 20, 30)), versioned(20, read(2, 1, 40, 50))}));
    CHECK(!valid({put, read(1, no_value, 20, 30), versioned(20, read(2, 1, 40, 50))}));
    CHECK(!valid({versioned(20, write(0, 1, 0, 10)), read(1, no_value, 20, 30)})); // it has no deadline
}

TEST_CASE("an expiring value neither removes a later value nor restores an earlier one") {
    const Operation first = versioned(20, write(0, 1, 0, 10));
    const Operation second = versioned(40, write(0, 2, 20, 30));
    CHECK(valid({expiring(first), second, versioned(40, read(1, 2, 40, 50))}));
    CHECK(
        !valid({first, expiring(second), versioned(41, read(1, no_value, 40, 50)), versioned(20, read(1, 1, 60, 70))}));
}
