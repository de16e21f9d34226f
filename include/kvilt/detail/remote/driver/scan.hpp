// Read points and cursors on top of a driver's snapshots and pages.
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/remote/driver/deadlines.hpp>
#include <kvilt/detail/remote/time_limit.hpp>
#include <kvilt/remote/driver.hpp>

#include <algorithm>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::detail {

// The version and deadline of each entry that a transaction has come across, including the expired ones.
using SeenVersions = std::map<std::string, std::pair<Version, Deadline>, std::less<>>;

inline bool any_expires(const std::vector<Entry>& entries, Deadline after, Deadline until) {
    return std::ranges::any_of(entries,
                               [&](const Entry& one) { return after < one.deadline && one.deadline <= until; });
}

// The snapshot of a server that may end idle ones, unless `may_idle` is set before the first read.
template <class Snapshot>
concept LimitsIdleTime = requires(Snapshot& at) { at.may_idle = true; };

// An optional part of ext::Driver.
template <class D>
concept DatesCommits = requires(D& driver, typename D::Snapshot& at) {
    { driver.last_commit_time(at) } -> std::same_as<Result<Deadline>>;
};

// The server removes expired values without dating that, but not within a second of their deadlines.
template <class D>
concept RemovesExpired = D::removes_expired;

template <class D>
struct DriverReadPoint {
    struct Shared {
        std::optional<typename D::Snapshot> snapshot{std::in_place}; // optional only to be replaceable
        Result<void> taken{};          // the error of take_snapshot() or note_failure(), which all reads report
        std::optional<Deadline> now{}; // remaining TTLs count from this time
        std::atomic<Deadline> expired_until = 0;  // values with a deadline up to this one are absent
        std::atomic<Deadline> in_doubt_until = 0; // see settle_time()
        bool was_stalled = false;                 // see rule 5
        bool may_idle = false;                    // see LimitsIdleTime
    };

    std::shared_ptr<Shared> shared{};
    Deadline* first_deadline = nullptr; // in a transaction: the earliest deadline of any value read
    SeenVersions* seen = nullptr;       // in a transaction

    static DriverReadPoint unpinned() { return {std::make_shared<Shared>()}; }

    // For a snapshot that was not pinned through pinning().
    void pin_time(D& driver) const {
        if (!shared->now) shared->now = shared->expired_until = driver.now();
    }

    // Returns read(snapshot), and pins the time. The server pins the snapshot at an unknown time during the request.
    //   1. The time is that of sending. A later one would hide values that were renewed just after the snapshot.
    //   2. A commit that has relied on an expiry has erased the value, so no snapshot shows both: see Guards::expired.
    //   3. To keep the time close, this starts over once if the request was slow, or an entry of its reply has expired.
    //   4. If the driver dates its commits, no value is shown beside a commit that began after its deadline.
    //   5. Nor beside the removal of a value that expired later. That takes a slow request, so its repeat pins the
    //      snapshot with a short one. If that is slow too, a read of such a value fails.
    template <class Read>
    Result<std::vector<Entry>> pinning(D& driver, Read read) const {
        constexpr Deadline slow_us = 1'000'000;
        if (shared->now) return settle_time(driver, read(*shared->snapshot));
        for (bool is_repeat = false;; is_repeat = true) {
            if constexpr (LimitsIdleTime<typename D::Snapshot>) shared->snapshot->may_idle = shared->may_idle;
            const Deadline sent = driver.now();
            const TimeLimit quick(std::chrono::microseconds{slow_us});
            const bool pins_first = shared->was_stalled;
            if (pins_first) KVILT_TRY(driver.snapshot(*shared->snapshot));
            Result<std::vector<Entry>> entries = pins_first ? std::vector<Entry>() : read(*shared->snapshot);
            const Deadline received = driver.now();
            shared->was_stalled = RemovesExpired<D> && quick.passed();
            if (pins_first) entries = read(*shared->snapshot);
            if (!entries) return entries;
            if (is_repeat || (received < sent + slow_us && !any_expires(*entries, sent, received))) {
                shared->now = shared->expired_until = sent;
                shared->in_doubt_until = received;
                return settle_time(driver, std::move(entries));
            }
            shared->snapshot.emplace();
        }
    }

    // The snapshot's last commit decides about the values that expired during the first request. That takes another
    // request, so it waits until a read meets such a value. Threads that race here all get the same time.
    Result<std::vector<Entry>> settle_time([[maybe_unused]] D& driver, Result<std::vector<Entry>> entries) const {
        if constexpr (DatesCommits<D>)
            if (const Deadline until = shared->in_doubt_until; entries && any_expires(*entries, *shared->now, until)) {
                if (shared->was_stalled)
                    return failure(Errc::unavailable, "read snapshot",
                                   "a value expired while the server was slow to take the snapshot: try again");
                KVILT_TRY_ASSIGN(committed, driver.last_commit_time(*shared->snapshot));
                shared->expired_until = std::clamp(committed, *shared->now, until);
                shared->in_doubt_until = 0;
            }
        return entries;
    }

    // Must follow every failed read. A transaction that has lost its snapshot can neither read nor commit.
    void note_failure(const Error& error) const {
        if (seen != nullptr && shared->now && (error == Errc::unavailable || error == Errc::history_unavailable))
            shared->taken = std::unexpected(error);
    }

    // Records that the entry was read, and returns false if it has expired.
    bool note(const Entry& entry) const {
        if (seen != nullptr) seen->insert_or_assign(entry.key, std::pair(entry.version, entry.deadline));
        if (entry.deadline <= shared->expired_until) return false;
        if (first_deadline != nullptr) *first_deadline = std::min(*first_deadline, entry.deadline);
        return true;
    }
};

// Returns the non-empty parts of `range` that lie in the key space, in key order. KeySpace::user has a part on either
// side of the collections' rows.
inline std::vector<Range> parts_of(const Range& range, KeySpace keys) {
    std::vector<Range> parts{range};
    if (keys == KeySpace::user)
        parts = {detail::remainder(range, detail::Direction::backward, row_marker),
                 detail::remainder(range, detail::Direction::forward, rows_end)};
    std::erase_if(parts, [](const Range& part) { return part.empty(); });
    return parts;
}

// A detail::Cursor. Each seek or change of direction costs a request. Must be destroyed before the driver.
template <class D>
class DriverScan : public detail::CursorBase<DriverScan<D>> {
public:
    // Without a read point, this reads the first page at once, so that the scan sees the state at its creation.
    DriverScan(D& driver, Range range, const DriverReadPoint<D>* at, KeySpace keys, SkippedDeadlines* skipped)
        : driver_(&driver), skipped_(skipped), range_(std::move(range)), keys_(keys),
          at_(at != nullptr ? *at : DriverReadPoint<D>::unpinned()), status_(at_.shared->taken) {
        if (at != nullptr) return;
        plan_pass(Direction::forward, std::nullopt);
        if (!parts_.empty()) status_ = read_page();
        has_first_page_ = true;
    }

    Bytes key() const noexcept { return entries_[next_ - 1].key; }
    Bytes value() const noexcept { return entries_[next_ - 1].value; }
    // The value with its deadline. Valid until the next step.
    Cell cell() {
        stamp_ = DeadlineStamp(entries_[next_ - 1].deadline);
        return {.stamp = stamp_.bytes(), .value = value()};
    }
    const Result<void>& status() const noexcept { return status_; }

    // See detail::catalogue_entry_of().
    std::optional<std::string> catalogue_entry(Bytes entry_key) {
        if (!status_) return std::nullopt;
        auto found = at_.pinning(*driver_, [&](auto& at) { return driver_->get_many({&entry_key, 1}, &at); });
        if (!found || found->empty()) return std::nullopt;
        return std::move(found->front().value);
    }

private:
    friend detail::CursorBase<DriverScan>;
    using Direction = detail::Direction;

    // Pages are limited by their number of entries, so we estimate the entry size from earlier pages.
    static constexpr std::size_t first_entries = 64;
    static constexpr std::size_t page_entries_max = 8'192;
    static constexpr std::size_t page_bytes = 512_KiB;

    void plan_pass(Direction direction, std::optional<Bytes> gap) {
        reverse_ = direction == Direction::backward;
        entries_.clear();
        next_ = 0;
        page_entries_ = first_entries;
        parts_ = parts_of(detail::remainder(range_, direction, gap), keys_);
        if (!reverse_) std::reverse(parts_.begin(), parts_.end());
    }

    bool start(Direction direction, std::optional<Bytes> gap) {
        const bool planned = std::exchange(has_first_page_, false) && direction == Direction::forward && !gap;
        if (!planned) plan_pass(direction, gap);
        return advance(direction);
    }

    bool advance(Direction) {
        while (status_) {
            while (next_ < entries_.size()) {
                const Entry& entry = entries_[next_++];
                if (at_.note(entry)) return true;
                if (skipped_ != nullptr) skipped_->add(entry.deadline);
            }
            if (parts_.empty()) return false;
            status_ = read_page();
            if (!status_) at_.note_failure(status_.error());
        }
        return false;
    }

    Result<void> read_page() {
        Range& rest = parts_.back();
        bool more = false;
        const auto read = [&](typename D::Snapshot& at) -> Result<std::vector<Entry>> {
            KVILT_TRY_ASSIGN(page, driver_->scan_page({rest, reverse_, page_entries_}, at));
            more = page.more;
            return std::move(page.entries);
        };
        KVILT_TRY_ASSIGN(entries, at_.pinning(*driver_, read));
        if (more && entries.empty())
            return failure(Errc::corruption, "scan", "the driver returned an empty page in the middle of a range");
        entries_ = std::move(entries);
        next_ = 0;
        if (more && reverse_) rest.to = entries_.back().key;
        if (more && !reverse_) rest.from = entries_.back().key + '\0';
        if (!more || rest.empty()) parts_.pop_back();

        std::size_t bytes = 0;
        for (const Entry& entry : entries_) bytes += entry.key.size() + entry.value.size() + 16;
        if (bytes != 0)
            page_entries_ = std::clamp(page_bytes * entries_.size() / bytes, first_entries / 4,
                                       std::min(8 * page_entries_, page_entries_max));
        return {};
    }

    D* driver_;
    SkippedDeadlines* skipped_; // null in the scans of a user
    Range range_;
    KeySpace keys_;
    DriverReadPoint<D> at_;
    Result<void> status_;
    bool has_first_page_ = false; // the constructor read a forward page that no step has used yet
    bool reverse_ = false;
    std::size_t page_entries_ = first_entries;
    std::vector<Range> parts_{}; // still to be read, in reverse order
    std::vector<Entry> entries_{};
    std::size_t next_ = 0; // the index after the current entry
    DeadlineStamp stamp_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
