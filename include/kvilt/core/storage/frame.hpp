// Frames, the unit in which the write-ahead log (WAL) is written and recovered. WAL segments and manifests consist of a
// file header followed by frames of LogRecords. See docs/formats/frame.md.
//
//   frame  u32 checksum | u32 length | u64 synced position + kind | LogRecords (length bytes)
//
// The checksum is written last. It chains XXH3 over the records, skipping the first LogRecord::checksum_begin bytes of
// each. Its seed is derived from the store's identity, the file number and the frame's offset, so a frame fails
// validation if it is left over in a recycled file or was copied from another file or offset.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <compare>
#include <optional>

namespace kvilt::inline KVILT_ABI::ext {

/// A position in the write-ahead log (WAL).
struct LogPosition {
    std::uint32_t number = 0; ///< The number of the segment file.
    std::uint32_t offset = 0; ///< The byte offset within the file, a multiple of 8.
    /// Orders positions by file number and then by offset, which is commit order.
    friend auto operator<=>(LogPosition, LogPosition) = default;

    /// Encodes the position as one integer, with the file number in the high 32 bits.
    constexpr std::uint64_t packed() const noexcept { return std::uint64_t{number} << 32 | offset; }
    /// Decodes the result of packed(), ignoring the low three bits, where a frame header stores its FrameKind.
    static constexpr LogPosition unpack(std::uint64_t packed) noexcept {
        return {static_cast<std::uint32_t>(packed >> 32), static_cast<std::uint32_t>(packed & 0xffff'fff8)};
    }
};

/// The type of a Frame. The values are part of the on-disk format and occupy the low three bits of the synced position.
enum class FrameKind : std::uint8_t {
    records = 0, ///< Ordinary committed records.
    seal = 1,    ///< An empty frame that marks a clean close: everything before it is durable and complete.
    part = 2,    ///< One shard's part of a cross-shard batch. The value of its first record lists all the parts.
    copy = 3,    ///< Live records that the log cleaner relocated. They keep their original sequence numbers.
};
/// The number of FrameKind values.
inline constexpr std::uint8_t frame_kinds = 4;

/// A view of one checksummed group of records in a WAL segment or manifest. Recovery keeps or discards a frame as a
/// whole. See docs/formats/frame.md.
struct Frame {
    LogPosition position{};              ///< The position of the frame's first byte.
    LogPosition synced{};                ///< Everything before this position was durable when the frame was written.
    FrameKind kind = FrameKind::records; ///< The type of the frame.
    Bytes records{};                     ///< A contiguous sequence of well-formed LogRecord objects.

    /// Returns the file offset just past the end of the frame.
    std::size_t end() const noexcept { return position.offset + header_bytes + records.size(); }

    static constexpr std::size_t header_bytes = 16; ///< The size of the header that precedes the records.

    /// Calls `visit(LogRecord&)` for each record, in order.
    template <class Visitor>
    [[KVILT_ALWAYS_INLINE]] void for_each(Visitor&& visit) const {
        for (std::size_t at = 0; at < records.size();) {
            auto* record = reinterpret_cast<LogRecord*>(const_cast<char*>(records.data() + at));
            const std::size_t bytes = record->bytes();
            visit(*record);
            at += bytes;
        }
    }
};

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

inline std::uint64_t frame_seed(std::uint64_t identity, LogPosition position) noexcept {
    return mix(identity, position.packed());
}

// `records` must be well-formed, unless `checks` is set: the result is then 0 if they are not.
template <bool checks = false>
[[KVILT_ALWAYS_INLINE]] inline std::uint32_t frame_checksum(std::uint64_t seed, std::uint64_t synced_and_kind,
                                                            Bytes records) noexcept {
    std::uint64_t sum = mix(seed ^ synced_and_kind, records.size());
    for (std::size_t at = 0; at < records.size();) {
        const std::size_t bytes = checks ? LogRecord::checked_bytes({records.data() + at, records.size() - at})
                                         : reinterpret_cast<const LogRecord*>(records.data() + at)->bytes();
        if (checks && bytes == 0) return 0;
        sum = checksum64({records.data() + at + LogRecord::checksum_begin, bytes - LogRecord::checksum_begin}, sum);
        at += bytes;
    }
    const auto low = static_cast<std::uint32_t>(sum);
    return low == 0 ? 1 : low; // a checksum of zero marks the end of the log
}

inline bool records_well_formed(Bytes records) noexcept {
    while (!records.empty()) {
        const std::size_t bytes = LogRecord::checked_bytes(records);
        if (bytes == 0) return false;
        records.remove_prefix(bytes);
    }
    return true;
}

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI::ext {

/// Completes a frame by writing its header. The checksum is stored last, with release ordering.
///
/// `at` is the 8-byte aligned address that corresponds to `position`, and `length` bytes of records must already be in
/// place at `at + Frame::header_bytes`. `identity` is the store's identity, and `synced` is the position up to which
/// the log is durable.
[[KVILT_ALWAYS_INLINE]] inline void seal_frame(char* at, std::uint64_t identity, LogPosition position,
                                               LogPosition synced, FrameKind kind, std::size_t length) noexcept {
    const std::uint64_t synced_and_kind = synced.packed() | static_cast<std::uint8_t>(kind);
    detail::coding::store(at + 4, static_cast<std::uint32_t>(length));
    detail::coding::store(at + 8, synced_and_kind);
    const std::uint32_t sum = detail::frame_checksum(detail::frame_seed(identity, position), synced_and_kind,
                                                     {at + Frame::header_bytes, length});
    KVILT_STORE_RELEASE(*reinterpret_cast<std::uint32_t*>(at), sum);
}

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

// Like frame_at(), but `rest` starts at the frame, so it may be a copy.
//
// After a damaged length, any word may be a link that a writer is changing. Each pass therefore loads a length once,
// and checks it before use. The first pass rejects most false frames. Hashing the others may still race with the
// writer, which only changes a checksum that does not match anyway.
[[KVILT_ALWAYS_INLINE]] inline std::optional<Frame> leading_frame(Bytes rest, std::uint64_t identity,
                                                                  LogPosition position) noexcept {
    if (rest.size() < Frame::header_bytes) return std::nullopt;
    const auto* const header = reinterpret_cast<const std::uint64_t*>(rest.data());
    const std::uint64_t sum_and_length = KVILT_LOAD_RELAXED(header[0]), synced_and_kind = KVILT_LOAD_RELAXED(header[1]);
    const auto sum = static_cast<std::uint32_t>(sum_and_length);
    const std::size_t length = sum_and_length >> 32;
    const auto kind = static_cast<std::uint8_t>(synced_and_kind & 7);
    if (sum == 0 || length % 8 != 0 || length > rest.size() - Frame::header_bytes || kind >= frame_kinds) return {};
    const Bytes records = rest.substr(Frame::header_bytes, length);
    const LogPosition synced = LogPosition::unpack(synced_and_kind);
    if (synced > position || !records_well_formed(records)) return std::nullopt;
    if (frame_checksum<true>(frame_seed(identity, position), synced_and_kind, records) != sum) return {};
    return Frame{position, synced, static_cast<FrameKind>(kind), records};
}

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI::ext {

/// Validates and returns the frame at `position.offset` in `file`, which must be 8-byte aligned.
///
/// Safe to call on arbitrary bytes. It reads no further than the length that the frame header declares.
///
/// @return The frame, or `std::nullopt` at the end of the log, in a gap or if the frame is corrupt.
inline std::optional<Frame> frame_at(Bytes file, std::uint64_t identity, LogPosition position) noexcept {
    if (position.offset % 8 != 0 || file.size() < position.offset) return std::nullopt;
    return detail::leading_frame(file.substr(position.offset), identity, position);
}

/// The first 64 bytes of every WAL segment and manifest.
///
/// ```text
/// "kvilt" kind(3) | u32 version | u32 number | u64 identity | u64 synced position | u32 previous end | u32 zero |
/// u64 checksum | zeros to 64
/// ```
struct FileHeader {
    std::uint32_t version = 1; ///< The format version.
    /// The file number. It is never reused in a directory: a recycled file gets a new number.
    std::uint32_t number = 0;
    std::uint64_t identity = 0; ///< The identity of the store that owns the file.
    LogPosition synced{};       ///< The position up to which the log was durable when this file was started.
    /// The offset at which the previous file ended, or 0 if this file has no predecessor.
    std::uint32_t previous_end = 0;

    static constexpr std::size_t bytes = 64; ///< The size of the encoded header.

    /// Encodes the header into the 64 bytes at `to`. `kind` is a three-character tag, either `"log"` or `"man"`.
    void write(char* to, Bytes kind) const noexcept {
        std::memset(to, 0, bytes);
        std::memcpy(to, "kvilt", 5);
        std::memcpy(to + 5, kind.data(), 3);
        detail::coding::store(to + 8, version);
        detail::coding::store(to + 12, number);
        detail::coding::store(to + 16, identity);
        detail::coding::store(to + 24, synced.packed());
        detail::coding::store(to + 32, previous_end);
        detail::coding::store(to + checked_bytes, checksum64({to, checked_bytes}, 0));
    }

    /// Decodes the header at the start of `from`. The caller must check the version.
    ///
    /// @return The header, or `std::nullopt` if the bytes are not a valid header of the given `kind`.
    static std::optional<FileHeader> read(Bytes from, Bytes kind) noexcept {
        if (from.size() < bytes || from.substr(0, 5) != "kvilt" || from.substr(5, 3) != kind) return std::nullopt;
        const auto sum = detail::coding::load<std::uint64_t>(from.data() + checked_bytes);
        if (sum != checksum64(from.substr(0, checked_bytes), 0)) return std::nullopt;
        for (const char rest : from.substr(checked_bytes + 8, bytes - checked_bytes - 8))
            if (rest != 0) return std::nullopt;
        return FileHeader{detail::coding::load<std::uint32_t>(from.data() + 8),
                          detail::coding::load<std::uint32_t>(from.data() + 12),
                          detail::coding::load<std::uint64_t>(from.data() + 16),
                          LogPosition::unpack(detail::coding::load<std::uint64_t>(from.data() + 24)),
                          detail::coding::load<std::uint32_t>(from.data() + 32)};
    }

private:
    static constexpr std::size_t checked_bytes = 40;
};

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
