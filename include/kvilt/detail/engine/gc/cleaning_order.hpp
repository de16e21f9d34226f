// Chooses the cleaner's next victim. Segments are taken oldest first, so that tombstones outlive the records they hide.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The cleaner may leave a segment in place instead of copying it. Such a segment is requeued to be cleaned just before
// the currently newest segment. If one of its records is erased later, the tombstone goes into that newest segment or a
// later one. The cleaner therefore revisits the requeued segment before it frees the tombstone.
class CleaningOrder {
public:
    // Dequeues the next segment to clean. The caller must then call requeue() or mark_cleaned() for it. Returns 0 if
    // there is no candidate. The newest segment is not a candidate, and neither is a segment that was requeued after
    // the newest segment was started.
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
        KVILT_ASSERT(number < newest(log) && (requeued_.empty() || requeued_.back().before <= newest(log)));
        requeued_.push_back({number, newest(log)});
        mark_cleaned(number);
    }
    void mark_cleaned(SegmentNumber number) noexcept { cleaned_up_to_ = std::max(cleaned_up_to_, number); }
    SegmentNumber cleaned_up_to() const noexcept { return cleaned_up_to_; }

    // Returns true if cleaning could reclaim any space. After every segment has been cleaned once, there is no garbage
    // until the next write. Without this check, a program that keeps retrying a failed put on a full device would make
    // the cleaner copy the whole log again and again.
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

} // namespace kvilt::inline KVILT_ABI::detail::engine
