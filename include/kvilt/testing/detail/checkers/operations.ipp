// Definitions for operations.hpp.
#pragma once

#include <kvilt/testing/detail/checkers/operations.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

KVILT_DECL std::string text_of(const Operation& operation) {
    using enum Operation::Kind;
    std::string text = "client " + std::to_string(operation.client);
    switch (operation.kind) {
    case read:
        text += " reads " + (operation.outcome == Operation::Outcome::ok ? text_of(operation.value) : "?");
        break;
    case write:
        text += " writes " + text_of(operation.value);
        break;
    case erase:
        text += " erases";
        break;
    case compare_and_set:
        text += " sets " + text_of(operation.expected) + " to " + text_of(operation.value);
        if (!operation.swapped) text += " (comparison failed)";
        break;
    }
    if (operation.version != 0) text += " at version " + std::to_string(operation.version);
    text += ", from " + std::to_string(operation.start_us) + " us";
    if (operation.outcome == Operation::Outcome::failed) return text + ", failed";
    if (operation.outcome == Operation::Outcome::unknown) return text + ", no response";
    return text + " to " + std::to_string(operation.end_us) + " us";
}

KVILT_DECL std::string malformed(const Operations& operations, bool once) {
    std::vector<ValueId> written;
    for (const Operation& operation : operations) {
        const bool valued =
            operation.kind == Operation::Kind::write || operation.kind == Operation::Kind::compare_and_set;
        if (valued && operation.value == no_value)
            return text_of(operation) + ": value 0 is reserved for an absent key";
        if (operation.outcome == Operation::Outcome::ok && operation.end_us < operation.start_us)
            return text_of(operation) + ": it ends before it starts";
        if (valued && operation.swapped && operation.outcome != Operation::Outcome::failed)
            written.push_back(operation.value);
    }
    if (!once) return {};
    std::sort(written.begin(), written.end());
    const auto twice = std::adjacent_find(written.begin(), written.end());
    return twice == written.end()
               ? ""
               : "value " + text_of(*twice) + " is written twice, but this checker requires unique values";
}

KVILT_DECL Recorder::Ticket Recorder::begin(const std::string& key, Operation operation, std::uint64_t now_us) {
    operation.start_us = now_us;
    operation.end_us = never_us;
    operation.outcome = Operation::Outcome::unknown;
    Operations& operations = histories_[key];
    operations.push_back(operation);
    return {&operations, operations.size() - 1};
}

KVILT_DECL void Recorder::finish(Ticket ticket, Operation::Outcome outcome, std::uint64_t now_us) noexcept {
    ticket->outcome = outcome;
    ticket->end_us = now_us;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
