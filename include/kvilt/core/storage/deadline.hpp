// Deadlines of records that expire, and a summary of the deadlines in a file.
// docs/formats/stamps.md
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <array>
#include <bit>

namespace kvilt {

// A time in microseconds since 1970. A record has expired at its deadline and later.
using Deadline = std::uint64_t;
inline constexpr Deadline no_deadline = ~Deadline{0};

// The stamp of a record with a deadline: eight bytes. A record without one has no stamp.
class DeadlineStamp {
public:
    static constexpr std::size_t bytes_max = 8;

    DeadlineStamp() = default;
    explicit DeadlineStamp(Deadline deadline) noexcept : size_(deadline == no_deadline ? 0 : bytes_max) {
        coding::store(text_.data(), deadline);
    }

    Bytes bytes() const noexcept { return {text_.data(), size_}; }

    static Deadline read(const Cell& cell) noexcept {
        return cell.stamp.size() == bytes_max ? coding::load<Deadline>(cell.stamp.data()) : no_deadline;
    }

private:
    std::array<char, bytes_max> text_{};
    std::size_t size_ = 0;
};

// When the records of a file expire. Maintenance rewrites a file of which a quarter has expired.
struct FileDeadlines {
    Deadline first = 0;   // when the first record expires; 0: none does
    Deadline quarter = 0; // when a quarter of the bytes has expired; 0: never

    bool any_expired(Deadline now) const noexcept { return first != 0 && first <= now; }
    bool quarter_expired(Deadline now) const noexcept { return quarter != 0 && quarter <= now; }
    friend bool operator==(const FileDeadlines&, const FileDeadlines&) = default;
};

// Counts bytes by the time until they expire. Times are rounded up by at most an eighth, so that the summary has a
// fixed size and add() cannot fail.
class DeadlineSummary {
public:
    // Begins anew, for records that expire after `now`.
    void restart(Deadline now) noexcept { *this = DeadlineSummary(now); }

    DeadlineSummary() = default;
    explicit DeadlineSummary(Deadline now) noexcept : now_(now) {}

    void add(Deadline deadline, std::size_t bytes) noexcept {
        total_ += bytes;
        if (deadline == no_deadline) return;
        first_ = std::min(first_, deadline);
        last_ = std::max(last_, deadline);
        expiring_[index_of(deadline - std::min(deadline, now_))] += bytes;
    }

    // When all records with a deadline have expired; 0 if there are none.
    Deadline last() const noexcept { return last_; }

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
    static constexpr std::size_t steps = std::size_t{1} << fraction_bits; // for each power of two

    static std::size_t index_of(std::uint64_t left) noexcept {
        const auto width = static_cast<unsigned>(std::bit_width(left));
        if (width <= fraction_bits) return static_cast<std::size_t>(left);
        const unsigned shift = width - fraction_bits - 1;
        return (shift + 1) * steps + static_cast<std::size_t>(left >> shift) % steps;
    }
    // The greatest time with this index.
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

} // namespace kvilt
