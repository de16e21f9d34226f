#include <kvilt/testing/detail/checkers/regular_register.hpp>
#include <kvilt/testing/detail/checkers/sessions.hpp>

#include <doctest/doctest.h>

#include "history_builders.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace history_builders;

namespace {

bool regular(const Operations& operations) { return sim::detail::check_regular(operations).empty(); }
bool keeps_session(const Operations& operations, const sim::detail::SessionGuarantees& guarantees = {}) {
    return sim::detail::check_sessions(operations, guarantees).empty();
}

} // namespace

TEST_CASE("a regular read returns the last completed write or one that overlaps it") {
    CHECK(regular({}));
    CHECK(regular({read(1, no_value, 0, 10)}));
    CHECK(regular({write(0, 1, 0, 10), read(1, 1, 20, 30)}));
    CHECK(regular({write(0, 1, 0, 10), write(0, 2, 20, 40), read(1, 1, 25, 35)}));
    CHECK(regular({write(0, 1, 0, 10), write(0, 2, 20, 40), read(1, 2, 25, 35)}));
    CHECK(regular({write(0, 1, 0, 10), read(1, no_value, 10, 20)})); // equal times overlap
    CHECK(sim::detail::check_regular({write(0, 1, 0, 10), write(0, 2, 20, 30), read(1, 1, 40, 50)}) ==
          "not regular: client 1 reads 1, from 40 us to 50 us, but earlier client 0 writes 2, from 20 us to 30 us");
    CHECK(!regular({write(0, 1, 0, 10), read(1, no_value, 20, 30)}));
    CHECK(regular({write(0, 1, 0, 10), erase(0, 20, 30), read(1, no_value, 40, 50)}));
    CHECK(!regular({write(0, 1, 0, 10), erase(0, 20, 30), read(1, 1, 40, 50)}));
    CHECK(!regular({erase(0, 0, 5), write(0, 1, 10, 20), read(1, no_value, 40, 50)}));
    CHECK(regular({write(0, 1, 0, 10), swap(0, 1, 2, 20, 30), read(1, 2, 40, 50)}));
    CHECK(!regular({write(0, 1, 0, 10), swap(0, 1, 2, 20, 30), read(1, 1, 40, 50)}));
}

TEST_CASE("a value cannot be read before its write begins") {
    CHECK(sim::detail::check_regular({read(1, 7, 20, 30)}).ends_with(", but no write of that value had started"));
    CHECK(!regular({read(1, 7, 20, 30), write(0, 7, 40, 50)}));
    CHECK(!regular({failed(write(0, 7, 0, 10)), read(1, 7, 20, 30)}));
}

TEST_CASE("a new-old inversion during a write is regular and so are two orders of two writes") {
    CHECK(regular({write(0, 1, 0, 10), write(0, 2, 20, 90), read(1, 2, 30, 40), read(2, 1, 50, 60)}));
    CHECK(regular({write(0, 1, 0, 100), write(1, 2, 0, 100), read(2, 1, 110, 120), read(3, 2, 110, 120)}));
}

TEST_CASE("an unanswered write replaces nothing and may be read at any time") {
    const Operation lost = unknown(write(0, 2, 20, 30));
    CHECK(regular({write(0, 1, 0, 10), lost, read(1, 1, 40, 50), read(1, 2, 60, 70), read(1, 1, 80, 90)}));
    CHECK(!regular({write(0, 1, 0, 10), lost, write(0, 3, 40, 50), read(1, 1, 60, 70)}));
    CHECK(regular({write(0, 1, 0, 10), lost, write(0, 3, 40, 50), read(1, 2, 60, 70)})); // it may take effect that late
}

TEST_CASE("recorded versions decide which write is newer") {
    const Operation one = versioned(10, write(0, 1, 0, 100));
    const Operation two = versioned(20, write(1, 2, 0, 100));
    CHECK(regular({one, two, versioned(20, read(2, 2, 110, 120))}));
    CHECK(!regular({one, two, versioned(10, read(2, 1, 110, 120))}));
    // The clock of the second writer is behind. So its last write has an older version, and is correctly not read.
    const Operation behind = versioned(5, write(1, 3, 200, 210));
    CHECK(regular({one, two, behind, versioned(20, read(2, 2, 220, 230))}));
    CHECK(!regular({one, two, behind, versioned(5, read(2, 3, 220, 230))}));
    // The version of a write without answer is known from its readers.
    const Operation lost = unknown(write(0, 4, 300, 310));
    CHECK(regular({two, lost, versioned(30, read(2, 4, 320, 330))}));
    CHECK(!regular({two, lost, versioned(15, read(2, 4, 320, 330))}));
    CHECK(!regular({two, versioned(21, read(2, 2, 110, 120))})); // one value with two versions
    // Erases have versions, too.
    const Operation gone = versioned(25, erase(0, 120, 130));
    CHECK(regular({one, two, gone, versioned(25, read(2, no_value, 140, 150))}));
    CHECK(!regular({one, two, gone, versioned(20, read(2, 2, 140, 150))}));
    CHECK(!regular({one, two, versioned(15, erase(0, 120, 130)), read(2, no_value, 140, 150)}));
    CHECK(!regular({one, versioned(15, erase(0, 120, 130)), versioned(12, read(2, no_value, 140, 150))}));
}

TEST_CASE("versions that contradict real-time order or are reused are detected") {
    const Operation one = versioned(10, write(0, 1, 0, 10));
    CHECK(sim::detail::check_versions({one, versioned(11, write(1, 2, 20, 30))}) == "");
    CHECK(sim::detail::check_versions({one, versioned(9, write(1, 2, 5, 30))}) == ""); // overlapping
    CHECK(sim::detail::check_versions({one, versioned(9, write(1, 2, 20, 30))}).starts_with("versions go back"));
    const Operation overlapping = versioned(8, write(1, 2, 5, 15)); // ends last, but has not the highest version
    CHECK(sim::detail::check_versions({one, overlapping, versioned(9, write(2, 3, 20, 30))})
              .starts_with("versions go back"));
    CHECK(sim::detail::check_versions({versioned(9, erase(1, 20, 30)), one}).starts_with("versions go back"));
    CHECK(sim::detail::check_versions({one, unknown(versioned(9, write(1, 2, 20, 30)))}) == "");
    CHECK(sim::detail::check_versions({one, unknown(versioned(10, write(0, 2, 20, 30)))})
              .starts_with("two writes have the same version: "));
    CHECK(sim::detail::check_versions({one, unknown(write(0, 2, 20, 30)), versioned(10, read(1, 2, 40, 50))})
              .starts_with("two"));
    CHECK(sim::detail::check_versions({one, versioned(10, read(1, 1, 20, 30))}) == "");
    CHECK(sim::detail::check_versions({write(0, 1, 0, 10), erase(0, 20, 30)}) == ""); // no versions recorded
}

TEST_CASE("histories that cannot be checked are rejected with the reason") {
    const Operations twice{write(0, 1, 0, 10), write(0, 1, 20, 30)};
    const std::string refusal = "value 1 is written twice, but this checker requires unique values";
    CHECK(sim::detail::check_regular(twice) == refusal);
    CHECK(sim::detail::check_sessions(twice) == refusal);
    CHECK(regular({failed(write(0, 1, 0, 10)), write(0, 1, 20, 30), read(0, 1, 40, 50)})); // a retry
}

TEST_CASE("a new-old inversion violates a session only within one client") {
    const Operation old = versioned(1, write(0, 1, 0, 10));
    const Operation fresh = versioned(2, write(0, 2, 20, 90));
    CHECK(keeps_session({old, fresh, read(1, 2, 30, 40), read(2, 1, 50, 60)}));
    CHECK(sim::detail::check_sessions({old, fresh, read(1, 2, 30, 40), read(1, 1, 50, 60)}) ==
          "a session reads stale data: client 1 reads 1, from 50 us to 60 us, but earlier client 0 "
          "writes 2 at version 2, from 20 us to 90 us");
    CHECK(keeps_session({old, fresh, read(1, 2, 30, 40), read(1, 1, 50, 60)}, {.monotonic_reads = false}));
    CHECK(!keeps_session({unknown(write(0, 1, 0, 5)), read(1, 1, 30, 40), read(1, no_value, 50, 60)}));
    CHECK(keeps_session(
        {unknown(write(0, 1, 0, 5)), unknown(erase(0, 6, 8)), read(1, 1, 30, 40), read(1, no_value, 50, 60)}));
    CHECK(!keeps_session({read(1, 7, 30, 40)}));
    // Reading nothing may mean the erase or the initial state, so this is no violation.
    CHECK(
        keeps_session({unknown(erase(0, 40, 45)), write(2, 1, 10, 20), read(1, no_value, 50, 55), read(1, 1, 60, 70)}));
}

TEST_CASE("a client reads its own last write or something newer") {
    const Operation mine = write(0, 1, 0, 10);
    CHECK(keeps_session({mine, read(0, 1, 20, 30)}));
    CHECK(!keeps_session({mine, read(0, no_value, 20, 30)}));
    CHECK(keeps_session({mine, read(0, no_value, 20, 30)}, {.read_your_writes = false}));
    CHECK(keeps_session({mine, read(1, no_value, 20, 30)})); // another client
    CHECK(keeps_session({mine, write(1, 2, 20, 30), read(0, 2, 40, 50)}));
    CHECK(!keeps_session({write(1, 2, 0, 10), write(0, 1, 20, 30), read(0, 2, 40, 50)}));
    CHECK(keeps_session({unknown(mine), read(0, no_value, 20, 30)}));
    CHECK(!keeps_session({mine, erase(0, 20, 30), read(0, 1, 40, 50)}));
}
