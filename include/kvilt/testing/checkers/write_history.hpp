// Finds the writes that a read may have returned, and which of two writes is newer. Used by the checkers that need no
// total order of all operations. docs/testing.md
#pragma once

#include <kvilt/testing/checkers/operations.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

namespace kvilt::sim {

// A successful write, erase or compare-and-set. A default-constructed one stands for the initial state of the key,
// which is older than all others and has no operation.
class WriteEvent {
public:
    WriteEvent() = default;
    WriteEvent(const Operation& operation, std::uint64_t version) : operation_(&operation), version_(version) {}

    const Operation* operation() const noexcept { return operation_; }
    std::uint64_t version() const noexcept { return version_; }

    // Compares versions if both are known; otherwise this is newer if the other ended before it began.
    bool newer_than(const WriteEvent& other) const noexcept {
        if (operation_ == nullptr || other.operation_ == nullptr) return operation_ != nullptr;
        if (version_ != 0 && other.version_ != 0) return version_ > other.version_;
        return other.operation_->before(*operation_);
    }

    std::string text() const { return operation_ == nullptr ? "the beginning" : text_of(*operation_); }

private:
    const Operation* operation_ = nullptr;
    std::uint64_t version_ = 0;
};

// All writes of one history, which must outlive this object. Each value must be written only once. If a write has no
// version, for example because it got no answer, the version is taken from a read of its value.
class WriteHistory {
public:
    explicit WriteHistory(const Operations& operations) {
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
                violation_ = text_of(operation) + ", but the version of that value is " +
                             std::to_string(found->second.version());
        }
    }

    // Why the history cannot be checked; empty if it can.
    const std::string& violation() const noexcept { return violation_; }

    // Whether this is an answered read. Values seen by a compare-and-set are not checked.
    static bool is_read(const Operation& operation) noexcept {
        return operation.outcome == Operation::Outcome::ok && operation.kind == Operation::Kind::read;
    }

    // The writes that a read may have returned; all of them began before it ended. For a value this is its write. For
    // an absent key these are the erases of the same version or, if the read has no version, all erases and the initial
    // state.
    std::vector<WriteEvent> visible_to(const Operation& read) const {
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

    // The event for an operation that changes something.
    WriteEvent written_by(const Operation& operation) const {
        const auto write = writes_.find(operation.leaves()); // never finds an erase
        return write == writes_.end() ? WriteEvent(operation, operation.version) : write->second;
    }

    // Checks a read against the events in `known` for which `is_known` returns true: none of them may be newer than the
    // write that the read returned. Returns the violation, or an empty string.
    template <class Known>
    std::string contradiction(const Operation& read, const std::vector<WriteEvent>& known, Known&& is_known) const {
        const std::vector<WriteEvent> candidates = visible_to(read);
        if (candidates.empty()) return text_of(read) + ", whose write had not begun";
        const WriteEvent* newer = nullptr;
        for (const WriteEvent& candidate : candidates) {
            newer = nullptr;
            for (const WriteEvent& source : known)
                if (is_known(source) && source.newer_than(candidate)) newer = &source;
            if (newer == nullptr) return {};
        }
        return text_of(read) + ", but before that " + newer->text();
    }

    // Writes with a value, ordered by value.
    const std::map<ValueId, WriteEvent>& writes() const noexcept { return writes_; }

    // All events that did not certainly fail, and the answered ones among them, in the order of the operations.
    const std::vector<WriteEvent>& all() const noexcept { return all_; }
    const std::vector<WriteEvent>& acknowledged() const noexcept { return acknowledged_; }

private:
    std::string violation_{};
    std::map<ValueId, WriteEvent> writes_{};
    std::vector<WriteEvent> erases_{};
    std::vector<WriteEvent> all_{};
    std::vector<WriteEvent> acknowledged_{};
};

} // namespace kvilt::sim
