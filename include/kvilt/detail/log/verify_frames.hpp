// Verifies frames of an open WAL segment before their records are written elsewhere under a new checksum.
// docs/decisions/0055-verify-what-is-rewritten.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/frame.hpp>

#include <algorithm>
#include <string>

namespace kvilt::log::detail {

[[gnu::cold]] KVILT_DECL std::unexpected<Error> damaged_frame(const std::string& path, std::size_t offset);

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
KVILT_DECL Result<Bytes> verify_frame_around(Bytes segment, std::uint64_t identity, LogPosition inside,
                                             const std::string& path);

} // namespace kvilt::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/verify_frames.ipp>
#endif
