// Definitions for frame_index.hpp.
#pragma once

#include <kvilt/detail/log/frame_index.hpp>

#include <algorithm>
#include <utility>

namespace kvilt::inline KVILT_ABI::log::detail {

KVILT_DECL std::uint32_t FrameIndex::find(Bytes segment, LogPosition inside) {
    if (std::exchange(number_, inside.number) != inside.number) starts_.clear();
    if (starts_.empty()) starts_.push_back(FileHeader::bytes);
    std::size_t at = starts_[std::min(inside.offset / stride, starts_.size() - 1)];
    while (at + Frame::header_bytes <= segment.size()) {
        const auto* const header = reinterpret_cast<const std::uint64_t*>(segment.data() + at);
        const std::size_t end = at + Frame::header_bytes + (KVILT_LOAD_RELAXED(*header) >> 32);
        if (end % 8 != 0 || end > segment.size()) break;
        while (starts_.size() * stride < end) starts_.push_back(static_cast<std::uint32_t>(at));
        if (inside.offset < end) break;
        at = end;
    }
    return static_cast<std::uint32_t>(at);
}

} // namespace kvilt::inline KVILT_ABI::log::detail
