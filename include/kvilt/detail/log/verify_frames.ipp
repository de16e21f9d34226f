// Definitions for verify_frames.hpp.
#pragma once

#include <kvilt/detail/log/verify_frames.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::log::detail {

KVILT_DECL std::unexpected<Error> damaged_frame(const std::string& path, std::size_t offset) {
    return failure(Errc::corruption, "verify log",
                   path + " at offset " + std::to_string(offset) + ": no valid frame" + damage_cure);
}

KVILT_DECL Result<Bytes> search_frame_around(Bytes segment, std::uint64_t identity, LogPosition inside,
                                             const std::string& path) {
    std::vector<std::uint64_t> words;
    const auto copy = [&](std::size_t from, std::size_t bytes) {
        const auto* const live = reinterpret_cast<const std::uint64_t*>(segment.data() + from);
        words.resize(bytes / 8);
        for (std::size_t at = 0; at < words.size(); ++at) words[at] = KVILT_LOAD_RELAXED(live[at]);
        return Bytes(reinterpret_cast<const char*>(words.data()), bytes);
    };
    // Rejects nearly all false candidates without copying them.
    const auto is_filled_with_records = [&](std::size_t from, std::size_t end) {
        while (from + LogRecord::header_bytes <= end)
            from += reinterpret_cast<const LogRecord*>(copy(from, LogRecord::header_bytes).data())->bytes();
        return from == end;
    };
    for (std::uint32_t at = inside.offset & ~7U; at >= FileHeader::bytes; at -= 8) {
        if (at + Frame::header_bytes > segment.size()) continue;
        const auto sum_and_length = coding::load<std::uint64_t>(copy(at, 8).data());
        const std::size_t length = sum_and_length >> 32, end = at + Frame::header_bytes + length;
        if (static_cast<std::uint32_t>(sum_and_length) == 0 || length % 8 != 0 || end > segment.size()) continue;
        if (!is_filled_with_records(at + Frame::header_bytes, end)) continue;
        const auto frame = leading_frame(copy(at, end - at), identity, {inside.number, at});
        if (!frame) continue;
        if (frame->end() <= inside.offset) return damaged_frame(path, frame->end());
        return segment.substr(at + Frame::header_bytes, frame->records.size());
    }
    return damaged_frame(path, FileHeader::bytes);
}

} // namespace kvilt::inline KVILT_ABI::log::detail
