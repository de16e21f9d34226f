// Finds the frame that contains a given byte of a WAL segment, because records do not point to their frames.
#pragma once

#include <kvilt/core/storage/frame.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::log::detail {

// A sparse index of frame offsets. It is built on demand, so it costs writers nothing, and takes 1/128 of the bytes
// that it covers.
//
// It steps from one frame header to the next, so it never takes a value for a frame. A damaged length can lead it to a
// link that a writer is changing, so it loads the headers atomically.
//
// Not thread-safe.
class FrameIndex {
public:
    // Returns the offset of the frame that contains the byte at `inside`. Nothing is verified, so the offset can be
    // wrong after a damaged length. `segment` ends at a frame boundary, and may have grown since the last call.
    KVILT_DECL std::uint32_t find(Bytes segment, LogPosition inside);

private:
    static constexpr std::size_t stride = 512;

    std::uint32_t number_ = 0;            // the segment that `starts_` describes; its memory is reused for later ones
    std::vector<std::uint32_t> starts_{}; // element i is the frame that contains the byte at i * stride
};

} // namespace kvilt::inline KVILT_ABI::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/frame_index.ipp>
#endif
