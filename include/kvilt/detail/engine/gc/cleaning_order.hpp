// The order in which the cleaner takes segments: the oldest first, so that a tombstone is freed after what it hides.
#pragma once

#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <utility>
#include <vector>

namespace kvilt::engine {

// A segment may stay in place instead of being copied. It then goes back into the queue, before the segment that is the
// newest at that time. A tombstone that hides one of its records is always written later, so the cleaner looks at this
// segment again before it frees the tombstone.
class CleaningOrder {
public:
    // Takes the next segment out of the queue; the caller must then call requeue() or mark_cleaned(). Returns 0 if
    // there is none older than the newest segment, except for segments that were kept since that one began.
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

    // Whether a segment holds anything to clean. Once all are cleaned, only another write can leave something.
    // Otherwise a program that repeats a refused put on a full device would copy the log again and again.
    template <class Log>
    bool can_gain(Sequence published, const Log& log) noexcept {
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
    Sequence published_ = 0;          // at the last call of can_gain()
    SegmentNumber written_until_ = 0; // the writes up to there are in segments before this one
};

} // namespace kvilt::engine
