// Checks for lost updates, which dotted version vectors are meant to prevent. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/sibling_operations.hpp>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// Checks that a store with siblings lost no update: every acknowledged write either survives or was replaced by a
/// client that had seen it.
///
/// An acknowledged value must either be in `final` or have been replaced. It counts as replaced if it is in the context
/// of a write or erase that started at the same time or later and is not known to have failed. Conversely, each final
/// value must have been written and must not be in the context of an acknowledged write or erase. Runs in nearly linear
/// time.
///
/// @param operations The history of one key. Each value must be written only once.
/// @param final The key's siblings after all faults have ended and all replicas have converged.
/// @return A description of the violation, or an empty string.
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
        if (writes.find(value) == nullptr)
            return "the final state contains " + text_of(value) + ", which was never written";
        if (const auto gone = replaced.find(value); gone != replaced.end())
            return "the final state contains " + text_of(value) +
                   ", which was superseded by: " + text_of(*gone->second);
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
