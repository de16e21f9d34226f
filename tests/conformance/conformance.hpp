// The conformance suite, which checks the guarantees that every front end gives on every backend. See
// docs/design/backend.md.
#pragma once

#include "collections.hpp"
#include "keys.hpp"
#include "options.hpp"
#include "ranges.hpp"

namespace conformance {

// Runs all tests of the operations that the front end offers, and checks its row of the table.
template <class F>
void test_all(Suite<F> suite) {
    test_bytes(suite);
    test_reads(suite);
    test_types(suite);
    test_comparisons(suite);
    test_expiry(suite);
    test_scans(suite);
    test_ranges(suite);
    test_moments(suite);
    test_maps(suite);
    test_tables(suite);
    test_transactions(suite);
    test_options(suite);
    CHECK(suite.row().compare_with(backend_page()) == "");
}

} // namespace conformance
