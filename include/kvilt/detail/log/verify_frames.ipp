// Definitions for verify_frames.hpp.
#pragma once

#include <kvilt/detail/log/verify_frames.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

KVILT_DECL std::unexpected<Error> damaged_frame(const std::string& path, std::size_t offset) {
    return failure(Errc::corruption, "verify log",
                   path + " at offset " + std::to_string(offset) + ": no valid frame" + damage_cure);
}

KVILT_DECL Result<Bytes> verify_frame_around(Bytes segment, std::uint64_t identity, LogPosition inside,
                                             const std::string& path) {
    for (std::uint32_t at = inside.offset & ~7U; at >= FileHeader::bytes; at -= 8) {
        if (at + Frame::header_bytes > segment.size()) continue;
        // Load both words atomically. If this position is not really a header, either word may be a record's
        // version-chain link, which a writer can change at any time.
        const auto* words = reinterpret_cast<const std::uint64_t*>(segment.data() + at);
        const auto frame = detail::frame_with_header(segment.substr(at), identity, {inside.number, at},
                                                     KVILT_LOAD_RELAXED(words[0]), KVILT_LOAD_RELAXED(words[1]));
        if (!frame) continue;
        if (frame->end() <= inside.offset) return damaged_frame(path, frame->end());
        return frame->records;
    }
    return damaged_frame(path, FileHeader::bytes);
}

} // namespace kvilt::inline KVILT_ABI::log::detail
