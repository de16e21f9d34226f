// TTL deadlines of records, and per-file summaries of them. See docs/formats/stamps.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <array>
#include <bit>

namespace kvilt::inline KVILT_ABI {

/// The time at which a record's TTL runs out, in microseconds since the Unix epoch. The record is expired from that
/// instant on.
using Deadline = std::uint64_t;
/// The deadline of a record that never expires.
inline constexpr Deadline no_deadline = ~Deadline{0};

namespace ext {

/// A Deadline encoded as a record's stamp. The stamp is eight bytes long, or empty if the record has no TTL.
class DeadlineStamp {
public:
    static constexpr std::size_t bytes_max = 8; ///< The size of a non-empty stamp.

    /// Creates an empty stamp, which means that the record never expires.
    DeadlineStamp() = default;
    /// Encodes `deadline`. The stamp is empty for `no_deadline`.
    explicit DeadlineStamp(Deadline deadline) noexcept : size_(deadline == no_deadline ? 0 : bytes_max) {
        detail::coding::store(text_.data(), deadline);
    }

    /// Returns the encoded stamp. The view is valid as long as this object is.
    Bytes bytes() const noexcept { return {text_.data(), size_}; }

    /// Decodes the deadline of `cell`, or returns `no_deadline` if its stamp is not eight bytes long.
    static Deadline read(const Cell& cell) noexcept {
        return cell.stamp.size() == bytes_max ? detail::coding::load<Deadline>(cell.stamp.data()) : no_deadline;
    }

private:
    std::array<char, bytes_max> text_{};
    std::size_t size_ = 0;
};

/// @cond
// Moves a deadline by `us` microseconds. The result is at least 1, or no_deadline if it is out of range.
constexpr Deadline shift_deadline(Deadline deadline, std::int64_t us) noexcept {
    std::int64_t moved = 0;
    if (deadline > INT64_MAX || detail::sum_overflows(static_cast<std::int64_t>(deadline), us, moved))
        return no_deadline;
    return moved < 1 ? 1 : static_cast<Deadline>(moved);
}
/// @endcond

/// Summarizes when the records in a file expire. Maintenance rewrites a file once a quarter of it has expired.
struct FileDeadlines {
    Deadline first = 0;   ///< The earliest deadline in the file, or 0 if no record has a TTL.
    Deadline quarter = 0; ///< The time by which a quarter of the bytes will have expired, or 0 for never.

    /// Returns whether at least one record has expired at time `now`.
    bool any_expired(Deadline now) const noexcept { return first != 0 && first <= now; }
    /// Returns whether at least a quarter of the file's bytes have expired at time `now`.
    bool quarter_expired(Deadline now) const noexcept { return quarter != 0 && quarter <= now; }
    /// Compares both deadlines.
    friend bool operator==(const FileDeadlines&, const FileDeadlines&) = default;
};

/// A histogram of bytes by remaining TTL, which computes the FileDeadlines of a file as the file is written.
///
/// Each TTL is rounded up to a bucket boundary, which adds at most 12.5%. The number of buckets is fixed, so add()
/// cannot fail.
class DeadlineSummary {
public:
    /// Clears the histogram and measures TTLs from `now`.
    void restart(Deadline now) noexcept { *this = DeadlineSummary(now); }

    /// Creates an empty histogram that measures TTLs from the Unix epoch.
    DeadlineSummary() = default;
    /// Creates an empty histogram that measures TTLs from `now`.
    explicit DeadlineSummary(Deadline now) noexcept : now_(now) {}

    /// Counts a record of size `bytes` that expires at `deadline`, which may be `no_deadline`.
    void add(Deadline deadline, std::size_t bytes) noexcept {
        total_ += bytes;
        if (deadline == no_deadline) return;
        first_ = std::min(first_, deadline);
        last_ = std::max(last_, deadline);
        expiring_[index_of(deadline - std::min(deadline, now_))] += bytes;
    }

    /// Returns the latest deadline that was added, or 0 if no record has a TTL.
    Deadline last() const noexcept { return last_; }

    /// Returns the summary of all records added so far.
    FileDeadlines deadlines() const noexcept {
        if (last_ == 0) return {};
        std::size_t expired = 0;
        for (std::size_t index = 0; index < expiring_.size(); ++index) {
            expired += expiring_[index];
            if (expired != 0 && expired >= total_ / 4)
                return {first_, now_ + std::min(last_ - std::min(last_, now_), end_of(index))};
        }
        return {first_, 0};
    }

private:
    static constexpr unsigned fraction_bits = 3;
    static constexpr std::size_t steps = std::size_t{1} << fraction_bits; // buckets per power of two

    static std::size_t index_of(std::uint64_t left) noexcept {
        const auto width = static_cast<unsigned>(std::bit_width(left));
        if (width <= fraction_bits) return static_cast<std::size_t>(left);
        const unsigned shift = width - fraction_bits - 1;
        return (shift + 1) * steps + static_cast<std::size_t>(left >> shift) % steps;
    }
    // The largest TTL that falls into this bucket.
    static std::uint64_t end_of(std::size_t index) noexcept {
        if (index < steps) return index;
        return (((index % steps + steps + 1) << (index / steps - 1)) - 1);
    }

    Deadline now_ = 0;
    Deadline first_ = no_deadline;
    Deadline last_ = 0;
    std::size_t total_ = 0;
    std::array<std::size_t, (64 - fraction_bits + 1) * steps> expiring_{};
};

} // namespace ext

namespace detail {

// Where the records of an engine keep their deadlines.
enum class DeadlineFormat : std::uint8_t {
    stamp,        // as a DeadlineStamp
    leader_order, // in the stamps of ring::LeaderOrder. Only data expires: an undo record must outlive its cell
    none,
};

[[KVILT_ALWAYS_INLINE]] inline Deadline read_deadline(DeadlineFormat format, const ext::Record& record) noexcept {
    if (format == DeadlineFormat::stamp) return ext::DeadlineStamp::read(record.cell);
    if (record.cell.stamp.size() != 25 || format == DeadlineFormat::none || !record.key.starts_with('\1'))
        return no_deadline;
    return coding::load<Deadline>(record.cell.stamp.data() + 16);
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
