// Checks for lost updates: an acknowledged write must still be there, or a later write must have replaced it knowingly.
// This is the promise of dotted version vectors. docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/sibling_operations.hpp>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

namespace kvilt::sim {

// `final` holds the siblings after all faults have ended and all replicas have converged. An acknowledged value must be
// among them, or in the context of a write or erase that began no earlier and did not certainly fail. A final value
// must have been written, and must not be in the context of an acknowledged write or erase, since that has replaced it.
// Returns a sentence, or an empty string. Each value must be written only once. Cost: nearly linear.
inline std::string check_lost_updates(const SiblingOperations& operations, const ValueIds& final) {
    const SiblingWrites writes(operations);
    if (!writes.violation().empty()) return writes.violation();
    std::map<ValueId, const SiblingOperation*> covered;  // values in the context of a write that may have taken effect
    std::map<ValueId, const SiblingOperation*> replaced; // values in the context of an acknowledged write
    for (const SiblingOperation& each : operations) {
        const Operation& operation = each.operation;
        if (!operation.changes() || operation.outcome == Operation::Outcome::failed) continue;
        for (const ValueId value : each.values) {
            if (operation.start_us >= writes.find(value)->start_us) covered.emplace(value, &each);
            if (operation.outcome == Operation::Outcome::ok) replaced.emplace(value, &each);
        }
    }
    const std::set<ValueId> kept(final.begin(), final.end());
    for (const auto& [value, write] : writes.all())
        if (write->outcome == Operation::Outcome::ok && !kept.contains(value) && !covered.contains(value))
            return "lost update: " + text_of(*write) +
                   ", but the value is missing at the end, and no write that had seen it replaced it";
    for (const ValueId value : kept) {
        if (writes.find(value) == nullptr) return "at the end there is " + text_of(value) + ", which was never written";
        if (const auto gone = replaced.find(value); gone != replaced.end())
            return "at the end there is " + text_of(value) + " again, after " + text_of(*gone->second);
    }
    return {};
}

} // namespace kvilt::sim
