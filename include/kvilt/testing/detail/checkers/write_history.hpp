// Determines which writes a read may have returned and which of two writes is newer, for the checkers that do not need
// a total order of operations. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/operations.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// A write, erase or successful compare-and-set. A default-constructed event has no operation and stands for the initial
// state of the key, which is older than every write.
class WriteEvent {
public:
    WriteEvent() = default;
    WriteEvent(const Operation& operation, std::uint64_t version) : operation_(&operation), version_(version) {}

    const Operation* operation() const noexcept { return operation_; }
    std::uint64_t version() const noexcept { return version_; }

    // If both events have versions, the higher version is newer. Otherwise, this event is newer if `other` ended before
    // this event started.
    KVILT_DECL bool newer_than(const WriteEvent& other) const noexcept;

    std::string text() const { return operation_ == nullptr ? "the initial state" : text_of(*operation_); }

private:
    const Operation* operation_ = nullptr;
    std::uint64_t version_ = 0;
};

// Indexes the writes of a history, which must outlive this object. Each value must be written only once. A write
// without a version, such as one that timed out, takes its version from a read of its value.
class WriteHistory {
public:
    KVILT_DECL explicit WriteHistory(const Operations& operations);

    // Explains why the history cannot be checked, or returns an empty string.
    const std::string& violation() const noexcept { return violation_; }

    // Whether this is a successful read. Values observed by a compare-and-set are not checked.
    KVILT_DECL static bool is_read(const Operation& operation) noexcept;

    // Returns the writes that a read may have seen. All of them started before the read ended. If the read returned a
    // value, the only candidate is the write of that value. If the read found nothing, the candidates are the erases
    // that have the read's version. If it found nothing and has no version, every erase is a candidate, and so is the
    // initial state.
    KVILT_DECL std::vector<WriteEvent> visible_to(const Operation& read) const;

    // Returns the event for an operation that modifies the key.
    KVILT_DECL WriteEvent written_by(const Operation& operation) const;

    // Checks that a read did not miss a write that it should have seen, meaning an event in `known` for which
    // `is_known` returns true. No such event may be newer than the write that the read returned. Returns the violation,
    // or an empty string.
    template <class Known>
    std::string contradiction(const Operation& read, const std::vector<WriteEvent>& known, Known&& is_known) const {
        const std::vector<WriteEvent> candidates = visible_to(read);
        if (candidates.empty()) return text_of(read) + ", but no write of that value had started";
        const WriteEvent* newer = nullptr;
        for (const WriteEvent& candidate : candidates) {
            newer = nullptr;
            for (const WriteEvent& source : known)
                if (is_known(source) && source.newer_than(candidate)) newer = &source;
            if (newer == nullptr) return {};
        }
        return text_of(read) + ", but earlier " + newer->text();
    }

    // Writes with a value, ordered by value.
    const std::map<ValueId, WriteEvent>& writes() const noexcept { return writes_; }

    // all() and acknowledged() list events in the order of their operations. all() omits only the events that are known
    // to have failed.
    const std::vector<WriteEvent>& all() const noexcept { return all_; }
    const std::vector<WriteEvent>& acknowledged() const noexcept { return acknowledged_; }

private:
    std::string violation_{};
    std::map<ValueId, WriteEvent> writes_{};
    std::vector<WriteEvent> erases_{};
    std::vector<WriteEvent> all_{};
    std::vector<WriteEvent> acknowledged_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/checkers/write_history.ipp>
#endif
