// Commit and Change, the records that a change feed delivers.
// docs/guides/change_feed.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/callbacks/return_types.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

namespace detail {

// Links a commit to the state that precedes it. A state is named by its position, by an empty string if the store has
// no data, or within an initial copy by a string that starts with a zero byte.
struct CommitLink {
    std::vector<std::string> follows{}; // names of the preceding state; none if the commit did not come from a feed
    std::string chunk{};                // in an initial copy, the name of the state after this chunk
    // In the first commit of a feed that began without a position: the catalogue entries, at that time, of the names
    // under which collections were open.
    std::vector<std::string> entries{};
    // In the first commit of a local feed: the timelines, of all shards, that include the preceding state.
    std::vector<std::uint64_t> timelines{};
};

} // namespace detail

/// One write within a Commit: a put, an erase or a range deletion. Its bytes are valid as long as the commit is.
struct Change {
    /// The key that was written, or the first key of an erased range.
    Bytes key{};
    /// The new value, or an empty optional for an erase or range deletion. Only a range deletion sets `erased_up_to`.
    std::optional<Bytes> value{};
    /// For a range deletion, the exclusive end of the range that starts at `key`. An empty string means no upper bound.
    ///
    /// An `erase_range()` that covers only a few keys may be reported as individual erases instead.
    std::optional<Bytes> erased_up_to{};
    /// The time at which the new value expires, if it has a TTL. It saturates at `time_point::max()`.
    std::optional<std::chrono::system_clock::time_point> expires_at{};
};

/// The changes that one put, erase, batch or transaction made atomically, as delivered by a change feed.
///
///     for (const kvilt::Change& change : commit) ...
///
/// Iteration covers only the store's own keys. For maps and tables, use Map::visit_changes() and
/// Table::visit_changes(). If the commit changed a key more than once, the changes appear in the order they were made.
/// A commit can be moved but not copied.
class Commit {
public:
    /// Creates a commit with no changes.
    Commit() = default;
    /// Creates a commit from raw records. Applications receive commits from a change feed instead.
    explicit Commit(Batch records) : records_(std::move(records)) {
        records_.for_each([this](const ext::LogRecord& record) {
            has_deadlines_ |= !record.stamp().empty();
            if (!detail::is_row_key(record.key())) changes_.push_back(change_of(record));
        });
    }
    /// Takes over the changes of another commit.
    Commit(Commit&&) noexcept = default;
    /// Replaces this commit with another.
    Commit& operator=(Commit&&) noexcept = default;

    /// Returns an iterator to the first Change.
    auto begin() const noexcept { return changes_.begin(); }
    /// Returns an iterator past the last Change.
    auto end() const noexcept { return changes_.end(); }

    /// Returns the position to pass to subscribe() to resume after this commit.
    ///
    /// During the initial copy that copy_and_subscribe() delivers, the position is empty for every chunk but the last.
    const std::string& position() const noexcept { return position_; }
    /// Sets the position. Only change feed implementations need to call this.
    void set_position(std::string position) noexcept { position_ = std::move(position); }

    /// Returns all changes as raw records, including those to maps, tables and indexes.
    const Batch& records() const noexcept { return records_; }
    /// Returns true if any of the records has a TTL.
    bool has_deadlines() const noexcept { return has_deadlines_; }
    /// Returns true if this is a chunk of the initial copy that copy_and_subscribe() delivers.
    bool is_initial_copy() const noexcept { return !link_.chunk.empty(); }

    /// @cond
    const detail::CommitLink& link() const noexcept { return link_; }
    void set_link(detail::CommitLink link) noexcept { link_ = std::move(link); }

    static Change change_of(const ext::LogRecord& record) {
        Change change{.key = record.key()};
        if (record.kind() == RecordKind::put) change.value = record.value();
        if (record.kind() == RecordKind::range_tombstone) change.erased_up_to = record.value();
        if (const Deadline deadline = ext::DeadlineStamp::read(record.cell()); deadline != no_deadline)
            change.expires_at = time_of(deadline);
        return change;
    }
    /// @endcond

private:
    static std::chrono::system_clock::time_point time_of(Deadline deadline) noexcept {
        using Time = std::chrono::system_clock::time_point;
        constexpr auto last = std::chrono::floor<std::chrono::microseconds>(Time::duration::max());
        if (deadline > static_cast<Deadline>(last.count())) return Time::max();
        return Time(std::chrono::microseconds(static_cast<std::int64_t>(deadline)));
    }

    Batch records_{};
    std::vector<Change> changes_{}; // point into records_
    std::string position_{};
    bool has_deadlines_ = false;
    detail::CommitLink link_{};
};

namespace detail {

// Links the chunks of an initial copy.
class InitialCopy {
public:
    // `snapshot` is the position at which the store is read.
    explicit InitialCopy(const std::string& snapshot) : prefix_('\0' + snapshot) {}

    // Passes `records` to use(const Commit&), which returns void or Result<void>.
    template <class Use>
    Result<void> pass_on(Batch& records, std::string position, Use& use) {
        detail::refuse_coroutine<std::invoke_result_t<Use&, const Commit&>>();
        Commit commit(std::exchange(records, Batch()));
        commit.set_position(std::move(position));
        const std::string previous = std::exchange(last_, prefix_ + std::to_string(chunks_++));
        commit.set_link({.follows = {previous}, .chunk = last_});
        if constexpr (std::is_void_v<std::invoke_result_t<Use&, const Commit&>>) {
            use(std::as_const(commit));
            return {};
        } else {
            return use(std::as_const(commit));
        }
    }

private:
    std::string prefix_;
    std::string last_{};
    std::uint64_t chunks_ = 0;
};

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
