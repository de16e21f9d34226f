// The operations of clients on one key of a store that keeps siblings: reads return several values, and writes pass
// contexts.
// docs/testing.md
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

inline std::string text_of(const SiblingOperation& operation) {
    const bool read = operation.operation.kind == Operation::Kind::read;
    std::string list;
    for (const ValueId value : operation.values) list += (list.empty() ? "" : ", ") + text_of(value);
    return text_of(operation.operation) + (read ? ", showing {" : ", in place of {") + list + "}";
}

// Finds the write of each value. Writes that certainly failed are left out.
class SiblingWrites {
public:
    explicit SiblingWrites(const SiblingOperations& operations) {
        for (const SiblingOperation& each : operations) {
            const Operation& operation = each.operation;
            if (operation.kind != Operation::Kind::write || operation.outcome == Operation::Outcome::failed) continue;
            if (operation.value == no_value)
                violation_ = text_of(operation) + ": value 0 stands for absence";
            else if (!writes_.emplace(operation.value, &operation).second)
                violation_ = "value " + text_of(operation.value) + " is written twice, which this check cannot judge";
        }
        for (const SiblingOperation& each : operations) {
            if (each.operation.outcome == Operation::Outcome::failed) continue;
            for (const ValueId value : each.values)
                if (const Operation* const write = find(value); write == nullptr)
                    violation_ = text_of(each) + ": there was no write of " + text_of(value);
                else if (write == &each.operation || each.operation.settled_us() < write->start_us)
                    violation_ = text_of(each) + ": contains " + text_of(value) + " before it was written";
        }
    }

    // Why the history is impossible; empty if it is not.
    const std::string& violation() const noexcept { return violation_; }

    const Operation* find(ValueId value) const {
        const auto found = writes_.find(value);
        return found == writes_.end() ? nullptr : found->second;
    }

    // Ordered by value.
    const std::map<ValueId, const Operation*>& all() const noexcept { return writes_; }

private:
    std::map<ValueId, const Operation*> writes_{};
    std::string violation_{};
};

} // namespace kvilt::sim
