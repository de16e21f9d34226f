// Verifies frames of an open WAL segment before their records are written elsewhere under a new checksum.
// docs/decisions/0055-verify-what-is-rewritten.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/frame.hpp>

#include <algorithm>
#include <string>

namespace kvilt::log::detail {

[[gnu::cold]] inline std::unexpected<Error> damaged_frame(const std::string& path, std::size_t offset) {
    return failure(Errc::corruption, "verify log",
                   path + " at offset " + std::to_string(offset) + ": no valid frame" + damage_cure);
}

// Verifies the frames that begin in [from.offset, until), and returns where the last one ends. `segment` ends with
// its last frame. Never stops at a frame without records, because a LogCursor steps over those into the next frame.
// Flattened, because the cleaner runs it for every record: the calls would slow down each overwrite.
[[gnu::flatten]] inline Result<std::uint32_t> verify_frames(Bytes segment, std::uint64_t identity, LogPosition from,
                                                            std::size_t until, const std::string& path) {
    from.offset = std::max<std::uint32_t>(from.offset, FileHeader::bytes);
    for (bool more = true; more && from.offset < segment.size();) {
        const auto frame = frame_at(segment, identity, from);
        if (!frame) return damaged_frame(path, from.offset);
        from.offset = static_cast<std::uint32_t>(frame->end());
        more = from.offset < until || frame->records.empty();
    }
    return from.offset;
}

// Verifies the frame that contains the byte at `inside`, and returns its records. A record does not point to its
// frame, so this searches backwards for a valid header. The search is as long as the frame, unless that is damaged.
// If bytes of a value look like a header, checking that false frame may read a link while a writer changes it. The
// checksum rejects the false frame whatever the link is, but ThreadSanitizer can report the read.
inline Result<Bytes> verify_frame_around(Bytes segment, std::uint64_t identity, LogPosition inside,
                                         const std::string& path) {
    for (std::uint32_t at = inside.offset & ~7U; at >= FileHeader::bytes; at -= 8) {
        if (at + Frame::header_bytes > segment.size()) continue;
        // Either word may be the link of a record instead, which a writer can change at any time.
        const auto* words = reinterpret_cast<const std::uint64_t*>(segment.data() + at);
        const auto frame = kvilt::detail::frame_with_header(segment.substr(at), identity, {inside.number, at},
                                                            __atomic_load_n(words, __ATOMIC_RELAXED),
                                                            __atomic_load_n(words + 1, __ATOMIC_RELAXED));
        if (!frame) continue;
        if (frame->end() <= inside.offset) return damaged_frame(path, frame->end());
        return frame->records;
    }
    return damaged_frame(path, FileHeader::bytes);
}

} // namespace kvilt::log::detail
