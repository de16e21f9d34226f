// Definitions for sibling_operations.hpp.
#pragma once

#include <kvilt/testing/detail/checkers/sibling_operations.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

KVILT_DECL std::string text_of(const SiblingOperation& operation) {
    const bool read = operation.operation.kind == Operation::Kind::read;
    std::string list;
    for (const ValueId value : operation.values) list += (list.empty() ? "" : ", ") + text_of(value);
    return text_of(operation.operation) + (read ? ", returning {" : ", replacing {") + list + "}";
}

KVILT_DECL SiblingWrites::SiblingWrites(const SiblingOperations& operations) {
    for (const SiblingOperation& each : operations) {
        const Operation& operation = each.operation;
        if (operation.kind != Operation::Kind::write || operation.outcome == Operation::Outcome::failed) continue;
        if (operation.value == no_value)
            violation_ = text_of(operation) + ": value 0 is reserved for an absent key";
        else if (!writes_.emplace(operation.value, &operation).second)
            violation_ =
                "value " + text_of(operation.value) + " is written twice, but this checker requires unique values";
    }
    for (const SiblingOperation& each : operations) {
        if (each.operation.outcome == Operation::Outcome::failed) continue;
        for (const ValueId value : each.values)
            if (const Operation* const write = find(value); write == nullptr)
                violation_ = text_of(each) + ": value " + text_of(value) + " was never written";
            else if (write == &each.operation || each.operation.settled_us() < write->start_us)
                violation_ = text_of(each) + ": contains " + text_of(value) + " before it was written";
    }
}

KVILT_DECL const Operation* SiblingWrites::find(ValueId value) const {
    const auto found = writes_.find(value);
    return found == writes_.end() ? nullptr : found->second;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
