// Records, both as in-memory views and in the layout of the write-ahead log (WAL).
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/prefetch.hpp>

#include <cstring>

namespace kvilt::inline KVILT_ABI {

/// The 56-bit sequence number that orders commits within one engine and drives MVCC. The first commit has number 1, so
/// 0 precedes every commit.
using Sequence = std::uint64_t;

namespace ext {

/// The largest sequence number. A read at this number sees every commit.
inline constexpr Sequence sequence_max = (Sequence{1} << 56) - 1;

} // namespace ext

/// The type of a record. The values are part of the on-disk format.
enum class RecordKind : std::uint8_t {
    tombstone = 0, ///< Deletes the key, hiding all of its older records.
    put = 1,       ///< Sets the value of the key.
    /// Deletes all keys from the record's key up to, but not including, its value. An empty value means that the range
    /// is unbounded. This kind occurs only in logs.
    range_tombstone = 2
};

namespace ext {

/// The number of RecordKind values.
inline constexpr std::uint8_t record_kinds = 3;

} // namespace ext

/// One version of a key: a value or a tombstone, with its conflict resolution metadata. A cell does not own its bytes.
struct Cell {
    RecordKind kind = RecordKind::put; ///< Whether the cell is a value or a tombstone.
    /// Metadata defined by the conflict policy, such as a timestamp or a vector clock. It is empty for Overwrite, which
    /// orders writes by sequence number.
    Bytes stamp{};
    Bytes value{}; ///< The encoded value.
};

namespace ext {

/// A Cell together with its key and sequence number. A record does not own its bytes.
struct Record {
    Bytes key{};           ///< The encoded key.
    Sequence sequence = 0; ///< The sequence number of the commit that wrote the record.
    Cell cell{};           ///< The value or tombstone.
};

} // namespace ext

namespace detail {

// Whether the key directly precedes the value (as in the WAL) or the stamp (as in an SSTable), and so lives as long as
// they do. A prefix-compressed key does not: it has been rebuilt in a buffer that is reused for the next key.
[[KVILT_ALWAYS_INLINE]] inline bool has_inline_key(const Record& record) noexcept {
    const char* const end = record.key.data() + record.key.size();
    return end == record.cell.value.data() || end == record.cell.stamp.data();
}

} // namespace detail

namespace ext {

/// A record as it is laid out in a WAL segment; see docs/formats/log.md.
///
/// The object is an 8-byte aligned header, followed in memory by the stamp, the key and the value, and padded with
/// zeros to a multiple of 8 bytes. Memtables point directly to these records. The header also links the versions of a
/// key from newest to oldest; the link is meaningful only in the running process and is not checksummed.
class LogRecord {
public:
    LogRecord(const LogRecord&) = delete;
    LogRecord& operator=(const LogRecord&) = delete;

    static constexpr std::size_t header_bytes = 24;  ///< The size of the header, which precedes the stamp.
    static constexpr std::size_t checksum_begin = 8; ///< The offset of the first byte that the checksum covers.

    /// Returns the size of a record, including header and padding, whose stamp, key and value have these lengths.
    static constexpr std::size_t bytes_for(std::size_t stamp, std::size_t key, std::size_t value) noexcept {
        return detail::round_up(header_bytes + stamp + key + value, 8);
    }
    /// Returns the number of bytes that write() needs for `record`.
    static std::size_t bytes_for(const Record& record) noexcept {
        return bytes_for(record.cell.stamp.size(), record.key.size(), record.cell.value.size());
    }

    /// Encodes `record` at `at` and returns the result.
    ///
    /// `at` must be 8-byte aligned and have room for `bytes_for(record)` bytes. The caller must already have checked
    /// the key, stamp and value against their size limits.
    [[KVILT_ALWAYS_INLINE]] static LogRecord* write(char* at, const Record& record) noexcept {
        char* data = write_header(at, record.cell.kind, record.sequence, record.cell.stamp.size(), record.key.size(),
                                  record.cell.value.size());
        data = copy(record.cell.stamp, data);
        data = copy(record.key, data);
        copy(record.cell.value, data);
        return reinterpret_cast<LogRecord*>(at);
    }

    /// Writes only the header and the padding of a record, and returns the address at which the caller must write the
    /// stamp, the key and the value, in that order.
    [[KVILT_ALWAYS_INLINE]] static char* write_header(char* at, RecordKind kind, Sequence sequence, std::size_t stamp,
                                                      std::size_t key, std::size_t value) noexcept {
        const std::size_t end = bytes_for(stamp, key, value);
        std::memset(at + end - 8, 0, 8); // zeroes the padding; the data may overwrite part of this word
        auto* record = reinterpret_cast<LogRecord*>(at);
        record->link_ = 0;
        record->tag_ = sequence << 8 | static_cast<std::uint8_t>(kind);
        record->key_and_stamp_bytes_ = static_cast<std::uint32_t>(key << 15 | stamp);
        record->value_bytes_ = static_cast<std::uint32_t>(value);
        return at + header_bytes;
    }

    /// Prefetches the first three cache lines of a record. Safe to call with any address.
    static void prefetch(const LogRecord* record) noexcept { detail::prefetch_lines(record, 3); }

    /// Returns the type of the record.
    RecordKind kind() const noexcept { return static_cast<RecordKind>(tag() & 0xff); }
    /// Returns the sequence number.
    Sequence sequence() const noexcept { return tag() >> 8; }
    /// Returns the conflict policy's stamp, which may be empty.
    Bytes stamp() const noexcept { return {data(), stamp_bytes()}; }
    /// Returns the encoded key.
    Bytes key() const noexcept { return {data() + stamp_bytes(), key_bytes()}; }
    /// Returns the encoded value.
    Bytes value() const noexcept { return {data() + stamp_bytes() + key_bytes(), value_bytes_}; }
    /// Returns a view of the kind, the stamp and the value.
    Cell cell() const noexcept { return {kind(), stamp(), value()}; }
    /// Returns a view of the whole record.
    [[KVILT_ALWAYS_INLINE]] Record record() const noexcept { return {key(), sequence(), cell()}; }
    /// Returns the size of the record, including header and padding.
    std::size_t bytes() const noexcept { return bytes_for(stamp_bytes(), key_bytes(), value_bytes_); }

    /// Sets the sequence number. Must not be called after the record has been published to readers.
    void set_sequence(Sequence sequence) noexcept { tag_ = sequence << 8 | (tag() & 0xff); }

    /// Marks a record that will never be committed by giving it the largest sequence number, so that readers skip to
    /// the next older version.
    ///
    /// Readers may use the record during the call. The kind does not change, and the old and new numbers are both above
    /// the published sequence number that a reader has loaded, so it skips the record either way.
    void roll_back() noexcept { KVILT_STORE_RELAXED(tag_, tag() | ~std::uint64_t{0xff}); }

    /// Returns the next older version of the key, or null. Safe to call from any thread.
    LogRecord* older() const noexcept { return reinterpret_cast<LogRecord*>(KVILT_LOAD_ACQUIRE(link_)); }
    /// Links the next older version. Only the writer may call this. An unchanged link is not rewritten, to avoid
    /// dirtying a page of a mapped log.
    void set_older(const LogRecord* record) noexcept {
        const auto link = reinterpret_cast<std::uint64_t>(record);
        if (link_ != link) KVILT_STORE_RELEASE(link_, link);
    }

    /// Returns the newest version, starting from this one, whose sequence number is at most `at`, or null if there is
    /// none.
    const LogRecord* visible(Sequence at) const noexcept {
        const LogRecord* record = this;
        while (record != nullptr && record->sequence() > at) record = record->older();
        return record;
    }

    /// Returns the size of the complete record that `bytes` starts with: its lengths fit, its padding is zero and its
    /// kind is valid. Returns 0 if there is no such record. `bytes` must be 8-byte aligned.
    ///
    /// The result is at most `bytes.size()`, even if damage has led the caller to a link that a writer is changing.
    static std::size_t checked_bytes(Bytes bytes) noexcept {
        if (bytes.size() < header_bytes) return 0;
        const auto* record = reinterpret_cast<const LogRecord*>(bytes.data());
        const std::size_t key_and_stamp = KVILT_LOAD_RELAXED(record->key_and_stamp_bytes_);
        const std::size_t data = header_bytes + (key_and_stamp >> 15) + (key_and_stamp & stamp_bytes_max) +
                                 KVILT_LOAD_RELAXED(record->value_bytes_);
        const std::size_t end = detail::round_up(data, 8);
        if (end > bytes.size() || (record->tag() & 0xff) >= record_kinds) return 0;
        // Little-endian, so the padding is in the high bytes of the last word.
        const auto* const words = reinterpret_cast<const std::uint64_t*>(bytes.data());
        return data == end || KVILT_LOAD_RELAXED(words[data / 8]) >> 8 * (data % 8) == 0 ? end : 0;
    }

private:
    // Copies `bytes` to `to`, and returns the address just past the copied bytes.
    [[KVILT_ALWAYS_INLINE]] static char* copy(Bytes bytes, char* to) noexcept {
        if (!bytes.empty()) std::memcpy(to, bytes.data(), bytes.size());
        return to + bytes.size();
    }

    // The only read of tag_, because any read may overlap roll_back(). Either value is correct then, and an atomic load
    // makes view() 6% slower, so the load is atomic only for TSan.
    [[KVILT_ALWAYS_INLINE]] std::uint64_t tag() const noexcept {
#ifdef KVILT_THREAD_SANITIZER
        return KVILT_LOAD_RELAXED(tag_);
#else
        return tag_;
#endif
    }

    const char* data() const noexcept { return reinterpret_cast<const char*>(this) + header_bytes; }
    std::size_t key_bytes() const noexcept { return key_and_stamp_bytes_ >> 15; }
    std::size_t stamp_bytes() const noexcept { return key_and_stamp_bytes_ & stamp_bytes_max; }

    std::uint64_t link_;
    std::uint64_t tag_;                 // sequence << 8 | kind
    std::uint32_t key_and_stamp_bytes_; // key bytes << 15 | stamp bytes
    std::uint32_t value_bytes_;
};

static_assert(sizeof(LogRecord) == LogRecord::header_bytes);
static_assert(key_bytes_max + key_prefix_bytes_max < (std::size_t{1} << 17) &&
              stamp_bytes_max < (std::size_t{1} << 15));

} // namespace ext

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
