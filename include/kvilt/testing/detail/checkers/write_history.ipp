// Definitions for write_history.hpp.
#pragma once

#include <kvilt/testing/detail/checkers/write_history.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

KVILT_DECL bool WriteEvent::newer_than(const WriteEvent& other) const noexcept {
    if (operation_ == nullptr || other.operation_ == nullptr) return operation_ != nullptr;
    if (version_ != 0 && other.version_ != 0) return version_ > other.version_;
    return other.operation_->before(*operation_);
}

KVILT_DECL WriteHistory::WriteHistory(const Operations& operations) {
    violation_ = malformed(operations, true);
    if (!violation_.empty()) return;
    std::map<ValueId, std::uint64_t> told;
    for (const Operation& operation : operations)
        if (is_read(operation) && operation.value != no_value && operation.version != 0)
            told.emplace(operation.value, operation.version);
    for (const Operation& operation : operations) {
        if (!operation.changes() || operation.outcome == Operation::Outcome::failed) continue;
        const ValueId value = operation.leaves();
        const auto found = told.find(value);
        const bool by_reads = operation.version == 0 && value != no_value && found != told.end();
        const WriteEvent source(operation, by_reads ? found->second : operation.version);
        if (value == no_value)
            erases_.push_back(source);
        else
            writes_.emplace(value, source);
        all_.push_back(source);
        if (operation.outcome == Operation::Outcome::ok) acknowledged_.push_back(source);
    }
    for (const Operation& operation : operations) {
        const auto found = writes_.find(operation.value);
        if (!is_read(operation) || operation.version == 0 || found == writes_.end()) continue;
        if (operation.version != found->second.version())
            violation_ = text_of(operation) + ", but that value was written at version " +
                         std::to_string(found->second.version());
    }
}

KVILT_DECL bool WriteHistory::is_read(const Operation& operation) noexcept {
    return operation.outcome == Operation::Outcome::ok && operation.kind == Operation::Kind::read;
}

KVILT_DECL std::vector<WriteEvent> WriteHistory::visible_to(const Operation& read) const {
    std::vector<WriteEvent> found;
    const auto begun = [&](const WriteEvent& source) { return source.operation()->start_us <= read.end_us; };
    if (read.value != no_value) {
        const auto write = writes_.find(read.value);
        if (write != writes_.end() && begun(write->second)) found.push_back(write->second);
        return found;
    }
    for (const WriteEvent& erase : erases_) {
        if (!begun(erase)) continue;
        if (read.version == 0 || erase.version() == read.version)
            found.push_back(erase);
        else if (erase.version() == 0)
            found.emplace_back(*erase.operation(), read.version);
    }
    if (read.version == 0) found.emplace_back();
    return found;
}

KVILT_DECL WriteEvent WriteHistory::written_by(const Operation& operation) const {
    const auto write = writes_.find(operation.leaves()); // writes_ holds no erases, so an erase is never found
    return write == writes_.end() ? WriteEvent(operation, operation.version) : write->second;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
