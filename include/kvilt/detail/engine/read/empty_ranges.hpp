// Key ranges in which scans have found nothing but erased or expired keys. Later scans skip them.
// docs/decisions/0025-scans-skip-empty-ranges.md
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

namespace kvilt::engine {

// Each range has a Moment: a reader that has reached both its sequence and its time finds no key in the range. A writer
// takes a key out of the ranges before it publishes a put of this key, so a range never hides a key. `Readers` is the
// registry of snapshots. Thread-safe under threads::Many.
template <ThreadsTag Threads, class Readers = Snapshots<Threads>>
class EmptyRanges {
public:
    explicit EmptyRanges(const Readers& snapshots) : snapshots_(snapshots) {}

    // Whether writers must report their puts. Call it with the writer lock held: see Watch.
    bool any() const noexcept { return any_.load(std::memory_order_relaxed); }

    // The writer calls this before it publishes a put of `key`. If there is no memory to split a range, all ranges are
    // dropped.
    void note_put(Bytes key) noexcept {
        const detail::MutexLock lock(mutex_);
        if (++puts_unused_ > ranges_max) ranges_.clear();
        KVILT_TRY_BLOCK {
            for (Watch* watch = watches_; watch != nullptr; watch = watch->next_) watch->exclude(key);
            if (const auto range = containing(key); range != ranges_.end()) split(range, key);
        }
        KVILT_CATCH(...) { drop_all(); }
        update_any();
    }

    // The same before many keys appear at once: drops all ranges.
    void note_load() noexcept {
        const detail::MutexLock lock(mutex_);
        drop_all();
        update_any();
    }

    // The writer calls this when it erases `key`.
    void note_erase(Bytes key) noexcept {
        if (++erased_ % erased_per_note != 0) return;
        const detail::MutexLock lock(mutex_);
        KVILT_TRY_BLOCK { last_erased_.emplace(key); }
        KVILT_CATCH(...) { last_erased_.reset(); }
    }
    // Returns a key that was erased since the last call, if there is one. Keys near it may be erased, too.
    std::optional<std::string> take_erased_key() noexcept {
        const detail::MutexLock lock(mutex_);
        return std::exchange(last_erased_, std::nullopt);
    }

    // If `key` is in an empty range for readers at `at`: returns the end of the range, from which a scan can go on. In
    // reverse it returns the start: the scan goes on with keys below it.
    std::optional<std::string> skip(Bytes key, const Moment& at, bool reverse) {
        const detail::MutexLock lock(mutex_);
        std::optional<std::string> bound;
        auto range = containing(key);
        while (range != ranges_.end() && range->second.since.reached_by(at)) {
            bound = reverse ? range->first : range->second.to;
            range = next_touching(range, reverse);
        }
        if (bound) puts_unused_ = 0;
        return bound;
    }

    // A reader at `now`, which has the newest sequence, has found no key from `from` up to but not including `to`. The
    // caller holds the writer lock.
    [[gnu::noinline]] void extend(const std::string& from, const std::string& to, const Moment& now) {
        const detail::MutexLock lock(mutex_);
        const Place first = first_ending_above(from);
        Place behind = first;
        Moment oldest = now;
        Moment newest = now; // another reader may have had a later time
        for (; behind != ranges_.end() && behind->first < to; ++behind) {
            oldest = oldest.earliest(behind->second.since);
            newest = newest.latest(behind->second.since);
        }
        if (first == behind || snapshots_.any_between(oldest, newest)) {
            add(from, to, now);
        } else { // one range replaces all of these
            const Place last = std::prev(behind);
            End end{std::max(last->second.to, to), newest};
            if (first->first > from) {
                ranges_.erase(first, behind);
                insert(from, std::move(end));
            } else {
                ranges_.erase(std::next(first), behind);
                first->second = std::move(end);
            }
        }
        update_any();
    }

    // Forgets all ranges, because one of them was not committed.
    void forget() noexcept {
        const detail::MutexLock lock(mutex_);
        ranges_.clear();
        update_any();
    }

    // Observes every put into `range` by writers that take the writer lock after the watch was made.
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

        // A reader at `since` has found no key from the start of the range to `reached` or, in reverse, from its end
        // down to `reached`. Adds this as an empty range, without the part into which a key was put meanwhile.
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

    // The smallest key above `key`.
    static std::string after(Bytes key) {
        std::string next;
        next.reserve(key.size() + 1);
        next.append(key).push_back('\0');
        return next;
    }

private:
    // Two megabytes with short keys. All ranges are dropped if there are more, or after as many puts during which no
    // scan has skipped anything. The next scan then walks over the erased keys once more, which costs little compared
    // with so many puts.
    static constexpr std::size_t ranges_max = 16 << 10;

    static constexpr std::size_t erased_per_note = 64;

    struct End {
        std::string to; // exclusive
        Moment since;
    };
    using Ranges = std::map<std::string, End, std::less<>>; // by first key; they do not overlap
    using Place = typename Ranges::iterator;

    // Also what the present watches would add.
    void drop_all() noexcept KVILT_REQUIRES(mutex_) {
        ranges_.clear();
        for (Watch* watch = watches_; watch != nullptr; watch = watch->next_) watch->broken_ = true;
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

    [[gnu::noinline]] void insert(std::string from, End end) KVILT_REQUIRES(mutex_) {
        ranges_.emplace(std::move(from), std::move(end));
    }

    [[gnu::noinline]] void split(Place range, Bytes key) KVILT_REQUIRES(mutex_) {
        std::string next = after(key);
        if (next < range->second.to) insert(std::move(next), range->second);
        if (range->first == key)
            ranges_.erase(range);
        else
            range->second.to = std::string(key);
    }

    // Returns the range that begins where this one ends or, in reverse, that ends where this one begins; end() if there
    // is none. Merges the two if no reader needs them apart.
    Place next_touching(Place range, bool reverse) KVILT_REQUIRES(mutex_) {
        if (reverse && range == ranges_.begin()) return ranges_.end();
        const Place lower = reverse ? std::prev(range) : range;
        const Place upper = std::next(lower);
        if (upper == ranges_.end() || lower->second.to != upper->first) return ranges_.end();
        const Moment older = lower->second.since.earliest(upper->second.since);
        const Moment newer = lower->second.since.latest(upper->second.since);
        if (snapshots_.any_between(older, newer)) return reverse ? lower : upper;
        lower->second = {std::move(upper->second.to), newer};
        ranges_.erase(upper);
        return lower;
    }

    // Ranges that exist already stay as they are: they may serve older readers.
    [[gnu::noinline]] void add(std::string from, const std::string& to, const Moment& since) KVILT_REQUIRES(mutex_) {
        if (ranges_.size() >= ranges_max) ranges_.clear();
        for (auto next = first_ending_above(from); from < to; ++next) {
            const bool last = next == ranges_.end() || next->first >= to;
            if (last || from < next->first) insert(from, {last ? to : next->first, since});
            if (last) return;
            from = next->second.to;
        }
    }

    void update_any() noexcept KVILT_REQUIRES(mutex_) {
        any_.store(!ranges_.empty() || watches_ != nullptr, std::memory_order_relaxed);
    }

    const Readers& snapshots_;
    detail::CheckedMutex<typename Threads::Mutex> mutex_{};
    typename Threads::template Atomic<bool> any_{false};
    Ranges ranges_ KVILT_GUARDED_BY(mutex_){};
    Watch* watches_ KVILT_GUARDED_BY(mutex_) = nullptr;    // all that exist, linked
    std::size_t puts_unused_ KVILT_GUARDED_BY(mutex_) = 0; // since a scan last skipped a range
    std::optional<std::string> last_erased_ KVILT_GUARDED_BY(mutex_){};
    std::size_t erased_ = 0; // only the writer uses it
};

KVILT_PRECOMPILED(EmptyRanges<threads::One>);
KVILT_PRECOMPILED(EmptyRanges<threads::Many>);

} // namespace kvilt::engine
