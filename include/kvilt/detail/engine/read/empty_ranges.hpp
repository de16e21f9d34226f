// A cache of key ranges that contain only erased or expired keys, so that later scans can skip them.
// docs/decisions/0025-cache-empty-key-ranges-so-that-scans-skip-tombstones.md
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Each range is tagged with a Moment (a sequence number and a time), and is empty for every reader at or after that
// Moment. A writer removes a key from the ranges before publishing a put to it, so a range never hides a live key.
// `Readers` is the snapshot registry. Thread-safe under threads::Many.
template <ThreadsTag Threads, class Readers = Snapshots<Threads>>
class EmptyRanges {
public:
    explicit EmptyRanges(const Readers& snapshots) : snapshots_(snapshots) {}

    // Returns true if writers must call note_put(). The caller holds the writer lock; see Watch.
    bool any() const noexcept { return any_.load(std::memory_order_relaxed); }

    // Called by the writer before it publishes a put to `key`. If there is no memory to split a range, all ranges are
    // dropped.
    void note_put(Bytes key) noexcept {
        if (!key.empty() && static_cast<std::uint8_t>(key[0]) < first_byte_.load(std::memory_order_relaxed)) return;
        const detail::MutexLock lock(mutex_);
        if (++puts_ % ranges_max == 0) drop_unused();
        KVILT_TRY_BLOCK {
            for (Watch* watch = watches_; watch != nullptr; watch = watch->next_) watch->exclude(key);
            if (const auto range = containing(key); range != ranges_.end()) split(range, key);
        }
        KVILT_CATCH(...) { drop_all(); }
        update_any();
    }

    // Called before a bulk load publishes its keys. Drops all ranges.
    void note_load() noexcept {
        const detail::MutexLock lock(mutex_);
        drop_all();
        update_any();
    }

    // Called by the writer when it erases `key`.
    void note_erase(Bytes key) noexcept {
        if (++erased_ % erased_per_note != 0) return;
        const detail::MutexLock lock(mutex_);
        KVILT_TRY_BLOCK { last_erased_.emplace(key); }
        KVILT_CATCH(...) { last_erased_.reset(); }
    }
    // Returns a sample of the keys erased since the last call, if there is one. Its neighbours may be erased too.
    std::optional<std::string> take_erased_key() noexcept {
        const detail::MutexLock lock(mutex_);
        return std::exchange(last_erased_, std::nullopt);
    }

    // If `key` lies in a range that is empty for a reader at `at`, returns the key at which a scan can resume. That is
    // the end of the range or, for a reverse scan, its start.
    std::optional<std::string> skip(Bytes key, const Moment& at, bool reverse) {
        const detail::MutexLock lock(mutex_);
        std::optional<std::string> bound;
        auto range = containing(key);
        while (range != ranges_.end() && range->second.since.reached_by(at)) {
            bound = reverse ? range->first : range->second.to;
            range->second.used_at = puts_;
            range = next_touching(range, reverse);
        }
        if (bound) last_skip_at_ = puts_;
        return bound;
    }

    // Records that a reader at `now` found no key in [from, to). The sequence in `now` must be the store's newest. The
    // caller holds the writer lock.
    [[KVILT_NOINLINE]] void extend(const std::string& from, const std::string& to, const Moment& now) {
        const detail::MutexLock lock(mutex_);
        const Place first = first_ending_above(from);
        Place past_last = first;
        Moment oldest = now;
        Moment newest = now; // another reader may have used a later time
        for (; past_last != ranges_.end() && past_last->first < to; ++past_last) {
            oldest = oldest.earliest(past_last->second.since);
            newest = newest.latest(past_last->second.since);
        }
        if (first == past_last || snapshots_.any_between(oldest, newest)) {
            add(from, to, now);
        } else { // merge all overlapping ranges into one
            const Place last = std::prev(past_last);
            End end{std::max(last->second.to, to), newest, puts_};
            if (first->first > from) {
                ranges_.erase(first, past_last);
                insert(from, std::move(end));
            } else {
                ranges_.erase(std::next(first), past_last);
                first->second = std::move(end);
            }
        }
        update_any();
    }

    // Drops all ranges. Called when a range tombstone that created one of them is rolled back.
    void forget() noexcept {
        const detail::MutexLock lock(mutex_);
        ranges_.clear();
        update_any();
    }

    // Tracks puts into `range` by every writer that acquires the writer lock after the Watch is constructed.
    class Watch {
    public:
        Watch(EmptyRanges& ranges, Range range, bool reverse)
            : ranges_(ranges), range_(std::move(range)), reverse_(reverse) {
            const detail::MutexLock lock(ranges_.mutex_);
            next_ = std::exchange(ranges_.watches_, this);
            ranges_.update_any();
        }
        Watch(const Watch&) = delete;
        Watch& operator=(const Watch&) = delete;
        ~Watch() {
            const detail::MutexLock lock(ranges_.mutex_);
            Watch** place = &ranges_.watches_;
            while (*place != this) place = &(*place)->next_;
            *place = next_;
            ranges_.update_any();
        }

        // Records that a reader at `since` found no key between the start of the watched range and `reached` or, for a
        // reverse scan, between `reached` and the end of that range. If a key was put there in the meantime, only the
        // part up to that key is recorded.
        void add_range(const std::string& reached, const Moment& since) {
            const detail::MutexLock lock(ranges_.mutex_);
            if (broken_) return;
            if (reverse_)
                ranges_.add(std::max(range_.from, reached), *range_.to, since);
            else
                ranges_.add(range_.from, range_.to ? std::min(*range_.to, reached) : reached, since);
        }

    private:
        friend EmptyRanges;

        void exclude(Bytes key) {
            if (!range_.contains(key)) return;
            if (reverse_)
                range_.from = after(key);
            else
                range_.to = std::string(key);
        }

        EmptyRanges& ranges_;
        Range range_;
        bool reverse_;
        bool broken_ = false;
        Watch* next_ = nullptr;
    };

    // Returns the smallest key greater than `key`.
    static std::string after(Bytes key) {
        std::string next;
        next.reserve(key.size() + 1);
        next.append(key).push_back('\0');
        return next;
    }

private:
    // The maximum number of ranges (about two megabytes with short keys). Reaching it drops all of them.
    static constexpr std::size_t ranges_max = 16 << 10;

    static constexpr std::size_t erased_per_note = 64;

    struct End {
        std::string to; // exclusive
        Moment since;
        std::uint64_t used_at; // the value of puts_ when the range was last extended or skipped
    };
    using Ranges = std::map<std::string, End, std::less<>>; // keyed by start; ranges do not overlap
    using Place = typename Ranges::iterator;

    // Drops all ranges, and stops the current watches from adding theirs.
    void drop_all() noexcept KVILT_REQUIRES(mutex_) {
        ranges_.clear();
        for (Watch* watch = watches_; watch != nullptr; watch = watch->next_) watch->broken_ = true;
    }

    // Every put searches the ranges, so they are thinned out once no scan uses them. The few that were used last stay
    // much longer, because a queue is often idle while other keys are written. By the time that they go, compactions
    // have normally removed their tombstones.
    [[KVILT_NOINLINE]] void drop_unused() noexcept KVILT_REQUIRES(mutex_) {
        constexpr std::size_t kept_max = 64;
        if (puts_ - last_skip_at_ < ranges_max) return;
        for (std::uint64_t age_max = 1024 * ranges_max;; age_max /= 2) {
            for (auto range = ranges_.begin(); range != ranges_.end();)
                range = puts_ - range->second.used_at >= age_max ? ranges_.erase(range) : std::next(range);
            if (ranges_.size() <= kept_max) return;
        }
    }

    Place first_ending_above(Bytes key) KVILT_REQUIRES(mutex_) {
        const auto next = ranges_.upper_bound(key);
        if (next == ranges_.begin() || std::prev(next)->second.to <= key) return next;
        return std::prev(next);
    }
    Place containing(Bytes key) KVILT_REQUIRES(mutex_) {
        const auto range = first_ending_above(key);
        return range != ranges_.end() && range->first <= key ? range : ranges_.end();
    }

    [[KVILT_NOINLINE]] void insert(std::string from, End end) KVILT_REQUIRES(mutex_) {
        first_byte_.store(0, std::memory_order_relaxed); // an exception may skip update_any()
        ranges_.emplace(std::move(from), std::move(end));
    }

    [[KVILT_NOINLINE]] void split(Place range, Bytes key) KVILT_REQUIRES(mutex_) {
        std::string next = after(key);
        if (next < range->second.to) insert(std::move(next), range->second);
        if (range->first == key)
            ranges_.erase(range);
        else
            range->second.to = std::string(key);
    }

    // Looks for a range that touches `range` on the side that the scan is moving towards, and returns end() if there is
    // none. If no snapshot can tell the two ranges apart, merges them and returns the merged range. Otherwise returns
    // the neighbour.
    Place next_touching(Place range, bool reverse) KVILT_REQUIRES(mutex_) {
        if (reverse && range == ranges_.begin()) return ranges_.end();
        const Place lower = reverse ? std::prev(range) : range;
        const Place upper = std::next(lower);
        if (upper == ranges_.end() || lower->second.to != upper->first) return ranges_.end();
        const Moment older = lower->second.since.earliest(upper->second.since);
        const Moment newer = lower->second.since.latest(upper->second.since);
        if (snapshots_.any_between(older, newer)) return reverse ? lower : upper;
        lower->second = {std::move(upper->second.to), newer, puts_};
        ranges_.erase(upper);
        return lower;
    }

    // Records [from, to) as empty. Existing ranges are kept and only the gaps between them are filled, because an
    // existing range may also be valid for readers older than `since`.
    [[KVILT_NOINLINE]] void add(std::string from, const std::string& to, const Moment& since) KVILT_REQUIRES(mutex_) {
        if (ranges_.size() >= ranges_max) ranges_.clear();
        for (auto next = first_ending_above(from); from < to; ++next) {
            const bool last = next == ranges_.end() || next->first >= to;
            if (last || from < next->first) insert(from, {last ? to : next->first, since, puts_});
            if (last) return;
            from = next->second.to;
        }
    }

    void update_any() noexcept KVILT_REQUIRES(mutex_) {
        any_.store(!ranges_.empty() || watches_ != nullptr, std::memory_order_relaxed);
        const char first = ranges_.empty() || watches_ != nullptr ? '\0' : ranges_.begin()->first[0];
        first_byte_.store(static_cast<std::uint8_t>(first), std::memory_order_relaxed);
    }

    const Readers& snapshots_;
    detail::CheckedMutex<typename Threads::Mutex> mutex_{};
    typename Threads::template Atomic<bool> any_{false};
    // No range or watch has a key that starts with a lower byte. A ring node always has a range, for the truncated part
    // of its key log, and its data sorts before that.
    typename Threads::template Atomic<std::uint8_t> first_byte_{0};
    Ranges ranges_ KVILT_GUARDED_BY(mutex_){};
    Watch* watches_ KVILT_GUARDED_BY(mutex_) = nullptr; // head of a linked list
    std::uint64_t puts_ KVILT_GUARDED_BY(mutex_) = 0;   // the number of searches by note_put()
    std::uint64_t last_skip_at_ KVILT_GUARDED_BY(mutex_) = 0;
    std::optional<std::string> last_erased_ KVILT_GUARDED_BY(mutex_){};
    std::size_t erased_ = 0; // accessed only by the writer
};

KVILT_PRECOMPILED(EmptyRanges<threads::One>);
KVILT_PRECOMPILED(EmptyRanges<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::detail::engine
