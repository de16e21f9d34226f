// Erased ranges of keys, as long as there are records that they hide.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/search.hpp>

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// Hides the records from key `from` up to but not including `to` that are older than its own sequence.
struct RangeTombstone {
    std::string from{};
    std::string to{}; // empty: there is no end
    Sequence sequence = 0;

    RangeTombstone() = default;
    explicit RangeTombstone(const LogRecord& record)
        : from(record.key()), to(record.value()), sequence(record.sequence()) {}

    bool ends_above(Bytes key) const noexcept { return to.empty() || key < to; }
    bool contains(Bytes key) const noexcept { return from <= key && ends_above(key); }
    // Whether any key, or each key, from `first` to `last`, both included, may be in the range.
    bool overlaps(Bytes first, Bytes last) const noexcept { return from <= last && ends_above(first); }
    bool covers(Bytes first, Bytes last) const noexcept { return from <= first && ends_above(last); }

    friend bool operator==(const RangeTombstone&, const RangeTombstone&) = default;
};

// An immutable set of range tombstones. The keys are divided into pieces where a range begins or ends, so a look-up is
// one binary search.
class RangeTombstones {
public:
    // `elements` have ascending sequences; there is at least one.
    KVILT_DECL explicit RangeTombstones(std::vector<RangeTombstone> elements);
    // An older set and one more. Nobody reads below `first_reader`, neither now nor later. So of the tombstones up to
    // there a piece needs only the newest, and many ranges that contain each other have few pieces.
    KVILT_DECL RangeTombstones(const RangeTombstones& older, RangeTombstone newest, Sequence first_reader);

    const std::vector<RangeTombstone>& elements() const noexcept { return elements_; }
    Sequence newest() const noexcept { return elements_.back().sequence; }

    // Whether a reader at `at` must not see a record with this key and sequence.
    [[gnu::noinline]] bool hides(Bytes key, Sequence sequence, Sequence at) const noexcept {
        const std::size_t pieces = pieces_up_to(key);
        if (pieces == 0) return false;
        const std::vector<Sequence>& sequences = pieces_[pieces - 1].sequences;
        const std::size_t newer = first_index(sequences.size(), [&](std::size_t n) { return sequences[n] > sequence; });
        return newer != sequences.size() && sequences[newer] <= at;
    }

private:
    // The keys from here up to the next piece, and the sequences of the ranges that contain them, ascending.
    struct Piece {
        std::string from{};
        std::vector<Sequence> sequences{};
    };

    // How many pieces begin at or below `key`.
    std::size_t pieces_up_to(Bytes key) const noexcept {
        return first_index(pieces_.size(), [&](std::size_t n) { return pieces_[n].from > key; });
    }

    KVILT_DECL void add(std::size_t element);

    KVILT_DECL void divide_at(const std::string& key);

    KVILT_DECL void simplify(Sequence first_reader);

    // Keeps the last one up to `first_reader` and those above.
    KVILT_DECL static void drop_first(std::vector<Sequence>& sequences, Sequence first_reader) noexcept;

    std::vector<RangeTombstone> elements_{};
    std::vector<Piece> pieces_{}; // ascending
};

// Null if no tombstone is live.
using RangeTombstonesPtr = std::shared_ptr<const RangeTombstones>;

// The set of these elements; null if there are none.
KVILT_DECL RangeTombstonesPtr set_of(std::vector<RangeTombstone> elements);

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/storage/range_tombstones.ipp>
#endif
