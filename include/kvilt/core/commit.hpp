// What a change feed returns: all that was written at one moment.
// docs/guides/change_feed.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <condition_variable> // has the clocks, and takes less time to compile than <chrono>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt {

// A key has a new value, or was erased, or a range of keys was erased. The bytes are valid as long as the commit.
struct Change {
    Bytes key{};
    std::optional<Bytes> value{}; // without one, the key was erased; look at `erased_up_to`, too
    // After erase_range(), unless there were few keys: all keys from `key` on were erased, up to but not including this
    // one. Empty bytes: up to the last key.
    std::optional<Bytes> erased_up_to{};
    std::optional<std::chrono::system_clock::time_point> expires_at{}; // time_point::max() if it is later than that
};

// A put, an erase, a batch or a transaction. Changes of one key are in the order in which they were made. Movable.
class Commit {
public:
    Commit() = default;
    explicit Commit(Batch records) : records_(std::move(records)) {
        records_.for_each([this](const LogRecord& record) {
            has_deadlines_ |= !record.stamp().empty();
            if (!is_row_key(record.key())) changes_.push_back(change_of(record));
        });
    }
    Commit(Commit&&) noexcept = default;
    Commit& operator=(Commit&&) noexcept = default;

    // The changes of the store's own keys: for (const kvilt::Change& change : commit) ...
    auto begin() const noexcept { return changes_.begin(); }
    auto end() const noexcept { return changes_.end(); }

    // Where to go on after this commit: see subscribe(). Empty while copy_and_subscribe() has not copied everything.
    const std::string& position() const noexcept { return position_; }
    void set_position(std::string position) noexcept { position_ = std::move(position); } // for the feed

    // All changes, also those of maps, tables and indexes, as the store keeps them: for apply_to() and collections.
    const Batch& records() const noexcept { return records_; }
    bool has_deadlines() const noexcept { return has_deadlines_; }

private:
    static std::chrono::system_clock::time_point time_of(Deadline deadline) noexcept {
        using Time = std::chrono::system_clock::time_point;
        constexpr auto last = std::chrono::floor<std::chrono::microseconds>(Time::duration::max());
        if (deadline > static_cast<Deadline>(last.count())) return Time::max();
        return Time(std::chrono::microseconds(static_cast<std::int64_t>(deadline)));
    }

    static Change change_of(const LogRecord& record) {
        Change change{.key = record.key()};
        if (record.kind() == Kind::put) change.value = record.value();
        if (record.kind() == Kind::range_tombstone) change.erased_up_to = record.value();
        if (const Deadline deadline = DeadlineStamp::read(record.cell()); deadline != no_deadline)
            change.expires_at = time_of(deadline);
        return change;
    }

    Batch records_{};
    std::vector<Change> changes_{}; // point into records_
    std::string position_{};
    bool has_deadlines_ = false;
};

// Makes a commit of the records, which are empty afterwards, and calls use(const Commit&). That may return a
// Result<void>.
template <class Use>
Result<void> pass_on(Batch& records, std::string position, Use& use) {
    Commit commit(std::exchange(records, Batch()));
    commit.set_position(std::move(position));
    if constexpr (std::is_void_v<std::invoke_result_t<Use&, const Commit&>>) {
        use(std::as_const(commit));
        return {};
    } else {
        return use(std::as_const(commit));
    }
}

} // namespace kvilt
