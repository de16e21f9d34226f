// Checks that deleted values do not come back. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/sibling_operations.hpp>
#include <kvilt/testing/detail/checkers/write_history.hpp>

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// Checks that deleted values never reappear in a store that keeps siblings.
///
/// An erase covers the values in its context, and a read that starts after the erase was acknowledged must not return
/// any of them. Pass only reads that are guaranteed to see the erase, because their quorums intersect or because all
/// replicas have converged. Each value must be written only once. Runs in nearly linear time.
///
/// @return A description of the violation, or an empty string.
KVILT_DECL std::string check_resurrection(const SiblingOperations& operations);

/// Checks that deleted values never reappear in a store with one value per key.
///
/// An erase covers every older value whose write started before the erase ended, with "older" defined as in
/// check_regular(). The cost is proportional to the number of erases times the number of writes.
///
/// @return A description of the violation, or an empty string.
KVILT_DECL std::string check_resurrection(const Operations& operations);

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/checkers/resurrection.ipp>
#endif
