// The operations of clients on one key of a store that keeps siblings: reads return several values, and writes pass
// contexts.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/operations.hpp>

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::sim {

using ValueIds = std::vector<ValueId>;

// A context is described by the values that its read returned: the values that the client wants to replace.
struct SiblingOperation {
    Operation operation{}; // `value` is used by writes only; reads use `values`
    ValueIds values{};     // read: the siblings; write, erase: the values of the context; empty without a context
};

using SiblingOperations = std::vector<SiblingOperation>;

KVILT_DECL std::string text_of(const SiblingOperation& operation);

// Finds the write of each value. Writes that certainly failed are left out.
class SiblingWrites {
public:
    KVILT_DECL explicit SiblingWrites(const SiblingOperations& operations);

    // Why the history is impossible; empty if it is not.
    const std::string& violation() const noexcept { return violation_; }

    KVILT_DECL const Operation* find(ValueId value) const;

    // Ordered by value.
    const std::map<ValueId, const Operation*>& all() const noexcept { return writes_; }

private:
    std::map<ValueId, const Operation*> writes_{};
    std::string violation_{};
};

} // namespace kvilt::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/checkers/sibling_operations.ipp>
#endif
