// Definitions for resurrection.hpp.
#pragma once

#include <kvilt/testing/detail/checkers/resurrection.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

KVILT_DECL std::string check_resurrection(const SiblingOperations& operations) {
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
                return "resurrection: " + text_of(each) + ", but earlier " + text_of(*found->second);
    }
    return {};
}

KVILT_DECL std::string check_resurrection(const Operations& operations) {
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

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
