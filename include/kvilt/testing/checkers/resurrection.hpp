// Checks that values removed by an acknowledged erase do not come back. docs/testing.md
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
inline std::string check_resurrection(const SiblingOperations& operations) {
    const SiblingWrites writes(operations);
    if (!writes.violation().empty()) return writes.violation();
    std::map<ValueId, const Operation*> erased; // the first acknowledged erase of each value
    for (const SiblingOperation& each : operations) {
        const Operation& operation = each.operation;
        if (operation.kind != Operation::Kind::erase || operation.outcome != Operation::Outcome::ok) continue;
        for (const ValueId value : each.values) {
            const Operation*& first = erased.emplace(value, &operation).first->second;
            if (operation.end_us < first->end_us) first = &operation;
        }
    }
    for (const SiblingOperation& each : operations) {
        if (each.operation.kind != Operation::Kind::read || each.operation.outcome != Operation::Outcome::ok) continue;
        for (const ValueId value : each.values)
            if (const auto found = erased.find(value); found != erased.end() && found->second->before(each.operation))
                return "resurrection: " + text_of(each) + ", but before that " + text_of(*found->second);
    }
    return {};
}

// For a store with one value per key: an erase covers each older value whose write began before the erase ended.
// "Older" is defined as for check_regular: by versions, or acknowledged before the erase began. Cost: erases times
// writes.
inline std::string check_resurrection(const Operations& operations) {
    const WriteHistory write_history(operations);
    if (!write_history.violation().empty()) return write_history.violation();
    SiblingOperations translated;
    for (const Operation& operation : operations) {
        SiblingOperation each{operation, {}};
        if (WriteHistory::is_read(operation) && operation.value != no_value) each.values.push_back(operation.value);
        if (operation.kind == Operation::Kind::erase && operation.outcome == Operation::Outcome::ok)
            for (const auto& [value, write] : write_history.writes())
                if (!operation.before(*write.operation()) && write_history.written_by(operation).newer_than(write))
                    each.values.push_back(value);
        if (operation.kind == Operation::Kind::compare_and_set && operation.changes())
            each.operation.kind = Operation::Kind::write;
        translated.push_back(std::move(each));
    }
    return check_resurrection(translated);
}

} // namespace kvilt::sim
