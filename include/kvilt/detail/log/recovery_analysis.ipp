// Definitions for recovery_analysis.hpp.
#pragma once

#include <kvilt/detail/log/recovery_analysis.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

KVILT_DECL void FrameRun::add(const Frame& frame) noexcept {
    end = static_cast<std::uint32_t>(frame.end());
    synced = std::max(synced, frame.synced);
    bytes += frame.end() - frame.position.offset;
    sealed = frame.kind == FrameKind::seal;
}

KVILT_DECL FrameRun frames_from_start(Bytes file, std::uint64_t identity, SegmentNumber number) noexcept {
    FrameRun run{.end = FileHeader::bytes};
    while (const auto frame = frame_at(file, identity, {number, run.end})) run.add(*frame);
    return run;
}

KVILT_DECL FrameRun frames_anywhere(Bytes bytes, const File* file, std::uint64_t identity, SegmentNumber number,
                                    std::size_t from) {
    constexpr std::size_t stretch_bytes = 64_KiB; // bytes to read before checking for the next hole
    FrameRun run{.end = static_cast<std::uint32_t>(from)};
    std::size_t budget = 4 * bytes.size();
    std::size_t look = from;
    for (std::size_t at = from; at + Frame::header_bytes <= bytes.size();) {
        if (at >= look && file != nullptr) {
            at = static_cast<std::size_t>(std::min<std::uint64_t>(file->seek_data(at), bytes.size())) & ~7uz;
            look = at + stretch_bytes;
            continue;
        }
        const std::size_t claimed = coding::load<std::uint32_t>(bytes.data() + at + 4);
        const bool plausible = coding::load<std::uint32_t>(bytes.data() + at) != 0 && claimed % 8 == 0 &&
                               claimed <= bytes.size() - at - Frame::header_bytes && claimed <= budget;
        const LogPosition position{number, static_cast<std::uint32_t>(at)};
        at += 8;
        if (!plausible || coding::load<std::uint32_t>(bytes.data() + position.offset + 12) > number) continue;
        budget -= claimed;
        if (const auto frame = frame_at(bytes, identity, position)) {
            run.add(*frame);
            at = frame->end();
        }
    }
    return run;
}

} // namespace kvilt::inline KVILT_ABI::log::detail
