// Histories for stores that keep siblings, where a read returns several values and a write passes a context. See
// docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/operations.hpp>

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// A list of values, such as the siblings of a key.
using ValueIds = std::vector<ValueId>;

/// An Operation on a store that keeps siblings.
///
/// The context of a write is represented by the values that the client had read, which are the values that it intends
/// to replace.
struct SiblingOperation {
    Operation operation{}; ///< The operation. Only writes use its `value` field.
    /// For a read, the siblings that it returned. For a write or erase, the values in its context, if it passed one.
    ValueIds values{};
};

/// The history of one key in a store that keeps siblings.
using SiblingOperations = std::vector<SiblingOperation>;

/// Formats an operation, including its siblings or context.
KVILT_DECL std::string text_of(const SiblingOperation& operation);

/// @cond
// Maps each value to the write that produced it, omitting writes that are known to have failed.
class SiblingWrites {
public:
    KVILT_DECL explicit SiblingWrites(const SiblingOperations& operations);

    // Explains why the history is impossible, or returns an empty string.
    const std::string& violation() const noexcept { return violation_; }

    KVILT_DECL const Operation* find(ValueId value) const;

    // Ordered by value.
    const std::map<ValueId, const Operation*>& all() const noexcept { return writes_; }

private:
    std::map<ValueId, const Operation*> writes_{};
    std::string violation_{};
};
/// @endcond

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/checkers/sibling_operations.ipp>
#endif
