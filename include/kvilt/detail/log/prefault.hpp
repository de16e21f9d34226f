// Decides how much of a segment to prefault, so that the writer does not wait for page faults.
#pragma once

#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>

namespace kvilt::log::detail {

// Another thread calls advance() from time to time. It prepares a few times as many bytes as the writer has written
// since the last call. But the next sync writes prepared pages once more, and makes them clean again. So it prepares at
// most an eighth of the bytes that are not synced yet, and nothing for a writer that syncs each write. For one thread
// at a time.
class Prefault {
public:
    static constexpr std::size_t bytes_max = 4 << 20;

    struct ByteRange {
        std::size_t begin = 0;
        std::size_t end = 0;
        bool empty() const noexcept { return begin >= end; }
    };

    // Returns what to prepare now in a segment of which `at` is the end in use.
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
    std::size_t used_ = 0; // at the last call, as the next one
    LogPosition synced_{};
    std::size_t unsynced_ = 0; // bytes written since synced_ last changed
    std::size_t end_ = 0;      // of the prepared bytes
};

} // namespace kvilt::log::detail
