// Chooses the cleaner's next victim. Segments are taken oldest first, so that tombstones outlive the records they hide.
#pragma once

#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <utility>
#include <vector>

namespace kvilt::engine {

// The cleaner may leave a segment in place instead of copying it. That segment is requeued just ahead of the segment
// that is newest at the time. Any tombstone for one of its records will be written later than that, so the cleaner
// revisits the segment before it frees the tombstone.
class CleaningOrder {
public:
    // Dequeues the next segment, for which the caller must then call requeue() or mark_cleaned(). Returns 0 if the only
    // candidates are the newest segment and segments that were requeued since it started.
    template <class Log>
    SegmentNumber next(const Log& log) {
        const SegmentNumber end = newest(log);
        SegmentNumber number = end;
        for (const SegmentNumber one : log.segments())
            if (one > cleaned_up_to_ && one < number) number = one;
        if (!requeued_.empty() && requeued_.front().before <= number && requeued_.front().before != end) {
            number = requeued_.front().number;
            requeued_.erase(requeued_.begin());
        }
        return number == end ? 0 : number;
    }

    template <class Log>
    void requeue(SegmentNumber number, const Log& log) {
        requeued_.push_back({number, newest(log)});
        mark_cleaned(number);
    }
    void mark_cleaned(SegmentNumber number) noexcept { cleaned_up_to_ = std::max(cleaned_up_to_, number); }
    SegmentNumber cleaned_up_to() const noexcept { return cleaned_up_to_; }

    // Returns true if cleaning could reclaim anything. Once every segment has been cleaned, only a new write can create
    // garbage. Without this check, a program that retries a failed put on a full device would copy the log repeatedly.
    template <class Log>
    bool can_reclaim(Sequence published, const Log& log) noexcept {
        if (std::exchange(published_, published) != published) written_until_ = log.next_number();
        return cleaned_up_to_ + 1 < written_until_;
    }

    std::vector<SegmentNumber> requeued() const {
        std::vector<SegmentNumber> numbers;
        for (const Requeued& one : requeued_) numbers.push_back(one.number);
        return numbers;
    }

private:
    struct Requeued {
        SegmentNumber number;
        SegmentNumber before;
    };

    template <class Log>
    static SegmentNumber newest(const Log& log) noexcept {
        return log.active() != 0 ? log.active() : log.next_number();
    }

    std::vector<Requeued> requeued_{};
    SegmentNumber cleaned_up_to_ = 0;
    Sequence published_ = 0;          // as of the last call to can_reclaim()
    SegmentNumber written_until_ = 0; // all writes up to published_ are in segments below this number
};

} // namespace kvilt::engine
