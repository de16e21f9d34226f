// The options of all logs with files. docs/policies/log.md
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/log/segment_table.hpp>

namespace kvilt::log {

struct Options {
    Sync sync = Sync::never;
    Duration sync_interval = 10ms; // with Sync::interval, which requires a positive value
    std::size_t segment_bytes_min = 64_KiB;
    std::size_t segment_bytes_max = 64_MiB;
    std::size_t spare_bytes_max = 64_MiB; // of free or prepared files that are kept for the next segments

    // Errors name `policy`.
    Result<void> validate(const char* policy) const {
        KVILT_TRY(detail::SegmentSizes::validate(segment_bytes_min, segment_bytes_max, policy));
        if (sync == Sync::interval && sync_interval.count() <= 0)
            return failure(Errc::invalid_option, policy, "sync_interval must be at least 1us with Sync::interval");
        return {};
    }
};

} // namespace kvilt::log
