// The measure by which space is reclaimed: the gain per byte rewritten.
// docs/design/maintenance.md
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::table::detail {

// A rewrite must gain this much for each byte that it writes. Garbage therefore settles below a quarter of the live
// data, and reclaiming a byte costs at most four bytes of writes.
inline constexpr double gain_ratio_min = 0.25;
// The share of garbage at which a file reaches that ratio.
inline constexpr double garbage_share_min = gain_ratio_min / (1 + gain_ratio_min);

// Processor time is converted to the bytes that could be rewritten in the same time.
inline constexpr std::uint64_t entry_work_bytes = 128; // to rewrite a record or copy a range tombstone
inline constexpr std::uint64_t step_work_bytes = 32;   // for a scan to step over a key

// The gain of retiring `retired` of `live` range tombstones. Adding one copies all others, so each has caused work in
// proportion to their number.
constexpr std::uint64_t range_tombstone_gain(std::uint64_t retired, std::uint64_t live) noexcept {
    return retired * live * entry_work_bytes;
}

} // namespace kvilt::inline KVILT_ABI::table::detail
