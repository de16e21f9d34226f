// Removes expired records from the index of a log-only store, so that the cleaner can reclaim their space.
// docs/decisions/0031-treat-records-with-an-expired-ttl-as-tombstones.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/engine/write/writer.hpp>

#include <algorithm>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Scans each full segment again whenever another quarter of its bytes has expired. Each record is therefore scanned
// only a few times, no matter how widely the deadlines vary.
template <class P>
    requires(!P::tables)
class ExpirySweeper {
public:
    ExpirySweeper(State<P>& state, Cleaner<P>& cleaner) : state_(state), cleaner_(cleaner) {}

    // Scans roughly `bytes` of the segments that are due. Returns true if more may remain. Throws std::bad_alloc.
    bool sweep(std::size_t bytes) KVILT_REQUIRES(writer_lock) {
        for (std::size_t seen = 0; seen < bytes;) {
            if (cursor_.number == 0 && !choose_segment()) return false;
            const LogCursor before = cursor_;
            if (LogRecord* const record = state_.log->next(cursor_)) {
                const Deadline deadline = state_.snapshots.deadline_of(record->record());
                if (deadline <= now_ && !state_.snapshots.clock().is_durable(deadline)) {
                    cursor_ = before;
                    awaited_ = now_;
                    break;
                }
                seen += record->bytes();
                visit(*record);
            } else {
                finish_segment();
            }
        }
        return true;
    }

    // Returns the time that must be durable before sweep() can continue. Persist it without the writer lock.
    Deadline awaited() const noexcept KVILT_REQUIRES(writer_lock) { return awaited_; }

    // See Expiry::latest_due().
    Deadline latest_due(Deadline limit, bool is_busy) const noexcept KVILT_REQUIRES(writer_lock) {
        Deadline latest = 0;
        for (const Segment& segment : known_)
            if (is_busy && segment.first <= limit)
                return limit;
            else if (segment.due <= limit)
                latest = std::max(latest, segment.due);
        return latest;
    }

    // Returns the total size of the records dropped since the last call.
    std::size_t take_dropped_bytes() noexcept KVILT_REQUIRES(writer_lock) { return std::exchange(dropped_bytes_, 0); }

private:
    struct Segment {
        SegmentNumber number;
        Deadline due;                 // time of the next scan
        Deadline swept_until;         // records that expired by this time have left the index
        Deadline first = no_deadline; // the earliest deadline of the others
    };

    static constexpr Deadline retry_us = 60'000'000; // retry interval while a snapshot blocks the removal of a record

    // Selects the next segment that is due or has never been scanned. Segments up to `stale_until` are skipped, because
    // an expired record in them may hide a version in a later segment. `numbers` and `known_` are both sorted.
    bool choose_segment() KVILT_REQUIRES(writer_lock) {
        const std::vector<SegmentNumber> numbers = state_.log->segments();
        erase_where(known_, [&](const Segment& one) {
            return !std::binary_search(numbers.begin(), numbers.end(), one.number);
        });
        known_.reserve(numbers.size() + 1); // for finish_segment()
        now_ = state_.snapshots.expired_until();
        auto known = known_.begin();
        for (const SegmentNumber number : numbers) {
            const bool scanned = known != known_.end() && known->number == number;
            const Segment segment = scanned ? *known++ : Segment{number, 0, 0};
            if (number == state_.log->active() || number <= state_.stale_until || segment.due > now_) continue;
            if constexpr (P::evicting)
                if (cleaner_.is_open(number)) continue;
            cursor_ = {.number = number};
            swept_until_ = segment.swept_until;
            summary_.restart(now_);
            blocked_ = false;
            return true;
        }
        return false;
    }

    void visit(LogRecord& record) KVILT_REQUIRES(writer_lock) {
        const Deadline deadline = state_.snapshots.deadline_of(record.record());
        const bool expired = deadline <= now_;
        summary_.add(expired ? no_deadline : deadline, record.bytes());
        if (!expired || deadline <= swept_until_) return;
        const std::size_t live_bytes = state_.live_bytes;
        blocked_ |= !cleaner_.drop_expired(record);
        dropped_bytes_ += live_bytes - state_.live_bytes;
    }

    void finish_segment() noexcept KVILT_REQUIRES(writer_lock) {
        const Deadline quarter = summary_.deadlines().quarter;
        const Deadline last = summary_.last();
        Segment done{cursor_.number, quarter != 0 ? quarter : last != 0 ? last : no_deadline, now_};
        if (blocked_) done = {done.number, std::min(done.due, now_ + retry_us), swept_until_};
        if (last != 0) done.first = summary_.deadlines().first;
        const auto place =
            std::lower_bound(known_.begin(), known_.end(), done.number,
                             [](const Segment& one, SegmentNumber number) { return one.number < number; });
        if (place != known_.end() && place->number == done.number)
            *place = done;
        else
            known_.insert(place, done);
        cursor_ = {};
    }

    State<P>& state_;
    Cleaner<P>& cleaner_;
    std::vector<Segment> known_ KVILT_GUARDED_BY(writer_lock){};
    LogCursor cursor_ KVILT_GUARDED_BY(writer_lock){}; // position in the current segment; segment 0 means none
    Deadline now_ = 0;                                 // the time when the current segment's scan began
    Deadline swept_until_ = 0;
    Deadline awaited_ = 0;
    DeadlineSummary summary_{};
    bool blocked_ = false;
    std::size_t dropped_bytes_ KVILT_GUARDED_BY(writer_lock) = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
