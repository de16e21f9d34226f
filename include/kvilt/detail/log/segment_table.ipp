// Definitions for segment_table.hpp.
#pragma once

#include <kvilt/detail/log/segment_table.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

KVILT_DECL bool SegmentSizes::too_many(std::size_t count, std::size_t bytes) const noexcept {
    const auto doublings = static_cast<std::size_t>(std::bit_width(bytes / least_));
    return count > std::max<std::size_t>(4, 2 + doublings + bytes / std::min(most_, cap_));
}

KVILT_DECL Result<void> SegmentSizes::validate(std::size_t least, std::size_t most, const char* policy) {
    if (least < segment_bytes_floor)
        return failure(Errc::invalid_option, policy, "segment_bytes_min must be at least 4 KiB");
    if (most < least)
        return failure(Errc::invalid_option, policy, "segment_bytes_max must not be below segment_bytes_min");
    if (most > 1_GiB) return failure(Errc::invalid_option, policy, "segment_bytes_max must be at most 1 GiB");
    return {};
}

} // namespace kvilt::inline KVILT_ABI::log::detail
