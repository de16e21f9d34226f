// A record in memory, and the same record as the log stores it.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/prefetch.hpp>

#include <cstring>

namespace kvilt {

// The number of a commit within one engine: 56 bits, from 1 on. 0 comes before every commit.
using Sequence = std::uint64_t;
inline constexpr Sequence sequence_max = (Sequence{1} << 56) - 1;

// A tombstone hides all older records of its key. A range tombstone, which exists only in logs, hides those of all keys
// from its own up to but not including its value; without a value there is no end. Files store these numbers: they are
// part of the format.
enum class Kind : std::uint8_t { tombstone = 0, put = 1, range_tombstone = 2 };
inline constexpr std::uint8_t record_kinds = 3;

// What a write says about a key. The conflict policy defines `stamp`; it is empty for Overwrite, which orders writes by
// their sequence.
struct Cell {
    Kind kind = Kind::put;
    Bytes stamp{};
    Bytes value{};
};

struct Record {
    Bytes key{};
    Sequence sequence = 0;
    Cell cell{};
};

// A record in a log segment, 8-byte aligned: this header, then stamp, key and value back to back, padded with zeros to
// 8 bytes. Indexes point to these records. `link_` chains the records of one key, newest first; it has a meaning only
// in the running process, and no checksum covers it.
// Atomic access uses the compiler's builtins, because libc++ has std::atomic_ref only since version 19.
// docs/formats/log.md
class LogRecord {
public:
    LogRecord(const LogRecord&) = delete;
    LogRecord& operator=(const LogRecord&) = delete;

    static constexpr std::size_t header_bytes = 24;
    static constexpr std::size_t checksum_begin = 8; // the checksum covers the record from this offset to its end

    static constexpr std::size_t bytes_for(std::size_t stamp, std::size_t key, std::size_t value) noexcept {
        return round_up(header_bytes + stamp + key + value, 8);
    }
    static std::size_t bytes_for(const Record& record) noexcept {
        return bytes_for(record.cell.stamp.size(), record.key.size(), record.cell.value.size());
    }

    // Writes `record` to `at`, which is 8-byte aligned and has room for bytes_for(record); returns the written record.
    // The caller has checked the lengths against key_bytes_max and the other limits.
    [[gnu::always_inline]] static LogRecord* write(char* at, const Record& record) noexcept {
        char* data = write_header(at, record.cell.kind, record.sequence, record.cell.stamp.size(), record.key.size(),
                                  record.cell.value.size());
        data = copy(record.cell.stamp, data);
        data = copy(record.key, data);
        copy(record.cell.value, data);
        return reinterpret_cast<LogRecord*>(at);
    }

    // Writes only header and padding; returns where stamp, key and value begin.
    [[gnu::always_inline]] static char* write_header(char* at, Kind kind, Sequence sequence, std::size_t stamp,
                                                     std::size_t key, std::size_t value) noexcept {
        const std::size_t end = bytes_for(stamp, key, value);
        std::memset(at + end - 8, 0, 8); // the padding; the data may overwrite a part of it
        auto* record = reinterpret_cast<LogRecord*>(at);
        record->link_ = 0;
        record->tag_ = sequence << 8 | static_cast<std::uint8_t>(kind);
        record->key_and_stamp_bytes_ = static_cast<std::uint32_t>(key << 15 | stamp);
        record->value_bytes_ = static_cast<std::uint32_t>(value);
        return at + header_bytes;
    }

    // Prefetches the cache lines of a small record. Any address is safe.
    static void prefetch(const LogRecord* record) noexcept { prefetch_lines(record, 3); }

    Kind kind() const noexcept { return static_cast<Kind>(tag_ & 0xff); }
    Sequence sequence() const noexcept { return tag_ >> 8; }
    Bytes stamp() const noexcept { return {data(), stamp_bytes()}; }
    Bytes key() const noexcept { return {data() + stamp_bytes(), key_bytes()}; }
    Bytes value() const noexcept { return {data() + stamp_bytes() + key_bytes(), value_bytes_}; }
    Cell cell() const noexcept { return {kind(), stamp(), value()}; }
    [[gnu::always_inline]] Record record() const noexcept { return {key(), sequence(), cell()}; }
    std::size_t bytes() const noexcept { return bytes_for(stamp_bytes(), key_bytes(), value_bytes_); }

    // Call this only before the record is published.
    void set_sequence(Sequence sequence) noexcept { tag_ = sequence << 8 | (tag_ & 0xff); }

    // Marks a record that will never be published: a reader that finds it continues with the next older one. Readers
    // load the sequence without an atomic operation, after they have loaded the last published sequence: an atomic load
    // makes a view 6 % slower.
    void roll_back() noexcept { __atomic_store_n(&tag_, tag_ | ~std::uint64_t{0xff}, __ATOMIC_RELAXED); }

    // The next older record of the same key, or null. Any thread may read it; only the writer sets it.
    LogRecord* older() const noexcept {
        return reinterpret_cast<LogRecord*>(__atomic_load_n(&link_, __ATOMIC_ACQUIRE));
    }
    // Stores only if the value changes, so that a page of a mapped log does not become dirty without need.
    void set_older(const LogRecord* record) noexcept {
        const auto link = reinterpret_cast<std::uint64_t>(record);
        if (link_ != link) __atomic_store_n(&link_, link, __ATOMIC_RELEASE);
    }

    // The newest record of this chain whose sequence is at most `at`, or null.
    const LogRecord* visible(Sequence at) const noexcept {
        const LogRecord* record = this;
        while (record != nullptr && record->sequence() > at) record = record->older();
        return record;
    }

    // Whether `bytes` begin with one whole record: the lengths fit, the padding is zero and the kind is known.
    static bool well_formed(Bytes bytes) noexcept {
        if (bytes.size() < header_bytes) return false;
        const auto* record = reinterpret_cast<const LogRecord*>(bytes.data());
        const std::size_t data = header_bytes + record->stamp_bytes() + record->key_bytes() + record->value_bytes_;
        const std::size_t end = record->bytes();
        if (end > bytes.size() || (record->tag_ & 0xff) >= record_kinds) return false;
        std::uint64_t last_word; // little-endian, so the padding is in its high bytes
        std::memcpy(&last_word, bytes.data() + end - 8, 8);
        return data == end || last_word >> 8 * (data % 8) == 0;
    }

private:
    // Returns the end of the copy.
    [[gnu::always_inline]] static char* copy(Bytes bytes, char* to) noexcept {
        if (!bytes.empty()) std::memcpy(to, bytes.data(), bytes.size());
        return to + bytes.size();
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

} // namespace kvilt
