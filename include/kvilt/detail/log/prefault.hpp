// Decides how much of a segment to prefault, so that the writer does not stall on page faults.
#pragma once

#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>

namespace kvilt::inline KVILT_ABI::log::detail {

// A background thread calls advance() periodically, and prefaults a few times as many bytes as were written since the
// previous call. Prefaulted pages are dirty, however, so the next sync writes them out and undoes the work. We
// therefore stay ahead of the writer by at most an eighth of the unsynced bytes, and prefault nothing if every write is
// synced. Not thread-safe.
class Prefault {
public:
    static constexpr std::size_t bytes_max = 4 << 20;

    struct ByteRange {
        std::size_t begin = 0;
        std::size_t end = 0;
        bool empty() const noexcept { return begin >= end; }
    };

    // Returns the range to prefault next, given that the segment is filled up to `at`.
    ByteRange advance(LogPosition at, LogPosition synced, std::size_t capacity) noexcept {
        if (std::exchange(number_, at.number) != at.number) used_ = end_ = 0;
        if (std::exchange(synced_, synced) != synced) unsynced_ = end_ = 0;
        const std::size_t used = at.offset;
        const std::size_t done = used - std::min(used, used_);
        unsynced_ += done;
        const std::size_t lead = std::min({bytes_max, 4 * done, unsynced_ / 8});
        const ByteRange next{std::max(used, end_), std::min(capacity, used + lead)};
        used_ = used;
        end_ = std::max(next.begin, next.end);
        return next;
    }

private:
    SegmentNumber number_ = 0;
    std::size_t used_ = 0; // used_ and synced_ are the values passed to the last call
    LogPosition synced_{};
    std::size_t unsynced_ = 0; // bytes written since synced_ last changed
    std::size_t end_ = 0;      // end of the prefaulted bytes
};

} // namespace kvilt::inline KVILT_ABI::log::detail
