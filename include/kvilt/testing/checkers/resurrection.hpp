// Checks that values removed by an acknowledged erase do not come back. docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/sibling_operations.hpp>
#include <kvilt/testing/checkers/write_history.hpp>

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::sim {

// For a store that keeps siblings: an erase covers the values of its context, and no read that begins after the erase
// was acknowledged may show one of them. This holds for reads that must see the erase: their quorum intersects that of
// the erase, or all replicas have converged. Returns a sentence or an empty string. Each value must be written only
// once. Cost: nearly linear.
KVILT_DECL std::string check_resurrection(const SiblingOperations& operations);

// For a store with one value per key: an erase covers each older value whose write began before the erase ended.
// "Older" is defined as for check_regular: by versions, or acknowledged before the erase began. Cost: erases times
// writes.
KVILT_DECL std::string check_resurrection(const Operations& operations);

} // namespace kvilt::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/checkers/resurrection.ipp>
#endif
