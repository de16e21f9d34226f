// Verifies the frames of an open WAL segment before their records are rewritten elsewhere under a new checksum.
// docs/decisions/0055-verify-checksums-before-rewriting-data.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/frame.hpp>

#include <algorithm>
#include <string>

namespace kvilt::inline KVILT_ABI::log::detail {

[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> damaged_frame(const std::string& path, std::size_t offset);

// Verifies the frames that start in [from.offset, until), and returns the end of the last one. `segment` must end at a
// frame boundary. If the last frame is empty, verification continues with the next one, because a LogCursor would skip
// the empty frame and read on. The function is flattened because the cleaner verifies every record, and the call
// overhead would slow down overwrites.
[[KVILT_FLATTEN]] inline Result<std::uint32_t> verify_frames(Bytes segment, std::uint64_t identity, LogPosition from,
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

// Verifies the frame that contains the byte at `inside`, and returns its records. It tries every earlier position, so
// it also finds an intact frame that follows a damaged length. A false candidate can cover links that a writer is
// changing, so each candidate is copied with atomic loads and validated in the copy.
[[KVILT_COLD]] KVILT_DECL Result<Bytes> search_frame_around(Bytes segment, std::uint64_t identity, LogPosition inside,
                                                            const std::string& path);

} // namespace kvilt::inline KVILT_ABI::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/verify_frames.ipp>
#endif
