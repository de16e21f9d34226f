// The conformance suite, which checks the guarantees that every front end gives on every backend. See
// docs/design/backend.md.
#pragma once

#include "claims.hpp"
#include "collections.hpp"
#include "keys.hpp"
#include "options.hpp"
#include "ranges.hpp"

namespace conformance {

// Checks the front end's claims, and runs all tests of the operations that it offers.
template <class F>
void test_operations(Suite<F>& suite) {
    static_assert(claims_compile<typename F::FrontEnd>);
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
}

// Like test_operations(), and also checks the front end's row of the table.
template <class F>
void test_all(Suite<F> suite) {
    test_operations(suite);
    CHECK(suite.row().compare_with(backend_page()) == "");
}

} // namespace conformance
