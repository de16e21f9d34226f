// Range tombstones, which are kept for as long as they cover any record. See
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/search.hpp>

#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::detail {

// A key range, and the newest range tombstone that covers it. An empty `to` is unbounded.
struct ErasedFragment {
    Bytes from;
    Bytes to;
    Sequence sequence;
};

} // namespace kvilt::inline KVILT_ABI::detail
/// @endcond

namespace kvilt::inline KVILT_ABI::ext {

/// Marks the key range [`from`, `to`) as deleted. It hides every record in the range that has a lower sequence number.
struct RangeTombstone {
    std::string from{};    ///< The first key of the range.
    std::string to{};      ///< The exclusive end of the range, or empty if the range is unbounded.
    Sequence sequence = 0; ///< The sequence number of the deletion.

    /// Creates a tombstone that spans all keys but, with sequence number 0, hides nothing.
    RangeTombstone() = default;
    /// Copies the range from a WAL record of kind RecordKind::range_tombstone.
    explicit RangeTombstone(const LogRecord& record)
        : from(record.key()), to(record.value()), sequence(record.sequence()) {}

    /// Returns whether `key` is before the end of the range.
    bool ends_above(Bytes key) const noexcept { return to.empty() || key < to; }
    /// Returns whether `key` is in the range.
    bool contains(Bytes key) const noexcept { return from <= key && ends_above(key); }
    /// Returns whether the range overlaps the closed interval [`first`, `last`].
    bool overlaps(Bytes first, Bytes last) const noexcept { return from <= last && ends_above(first); }
    /// Returns whether the range contains the whole closed interval [`first`, `last`].
    bool covers(Bytes first, Bytes last) const noexcept { return from <= first && ends_above(last); }

    /// Compares the bounds and the sequence number.
    friend bool operator==(const RangeTombstone&, const RangeTombstone&) = default;
};

/// An immutable set of range tombstones.
///
/// The key space is split into non-overlapping fragments wherever a range begins or ends, so a lookup finds the
/// tombstones that cover a key by binary search.
class RangeTombstones {
public:
    /// Builds a set from `elements`, which must be non-empty and sorted by ascending sequence number.
    KVILT_DECL explicit RangeTombstones(std::vector<RangeTombstone> elements);
    /// Builds a copy of `older` with `newest` added.
    ///
    /// `readers` is ascending and not empty. Every current and future reader must be at one of these sequence numbers,
    /// or after the last. Each fragment keeps only the newest tombstone that each reader sees, which limits the number
    /// of fragments when many ranges are nested. A tombstone that no fragment needs any more is left out if its
    /// sequence number is at least `first_removable`.
    KVILT_DECL RangeTombstones(const RangeTombstones& older, RangeTombstone newest, std::span<const Sequence> readers,
                               Sequence first_removable = sequence_max);

    /// Returns the tombstones in ascending order of sequence number.
    const std::vector<RangeTombstone>& elements() const noexcept { return elements_; }
    /// Returns the highest sequence number in the set.
    Sequence newest() const noexcept { return elements_.back().sequence; }

    /// Returns whether the record with this `key` and `sequence` is deleted for a reader whose snapshot is `at`.
    [[KVILT_NOINLINE]] bool hides(Bytes key, Sequence sequence, Sequence at) const noexcept {
        const std::size_t pieces = pieces_up_to(key);
        if (pieces == 0) return false;
        const std::vector<Sequence>& sequences = pieces_[pieces - 1].sequences;
        const std::size_t newer =
            detail::first_index(sequences.size(), [&](std::size_t n) { return sequences[n] > sequence; });
        return newer != sequences.size() && sequences[newer] <= at;
    }

    /// @cond
    // Copies the set except for its oldest tombstone. A new set would grow with the square of its nested ranges.
    KVILT_DECL std::shared_ptr<const RangeTombstones> without_oldest() const;

    // Returns, in key order, the fragments that overlap [first, last] and have a tombstone newer than `sequence`.
    KVILT_DECL detail::LeanVector<detail::ErasedFragment> fragments(Bytes first, Bytes last, Sequence sequence) const;

    // Returns a bound, at most `end`, such that no tombstone covers a key from `from` up to the bound.
    Bytes uncovered_until(Bytes from, Bytes end) const noexcept {
        const std::size_t next = pieces_up_to(from);
        if (next != 0 && !pieces_[next - 1].sequences.empty()) return from;
        return next != pieces_.size() && pieces_[next].from < end ? Bytes(pieces_[next].from) : end;
    }
    /// @endcond

private:
    // One fragment of the key space, which extends from `from` to the start of the next Piece. `sequences` lists the
    // tombstones that cover the fragment, by ascending sequence number.
    struct Piece {
        std::string from{};
        std::vector<Sequence> sequences{};
    };

    // Counts the pieces that begin at or before `key`.
    std::size_t pieces_up_to(Bytes key) const noexcept {
        return detail::first_index(pieces_.size(), [&](std::size_t n) { return pieces_[n].from > key; });
    }

    KVILT_DECL void add(std::size_t element);

    KVILT_DECL void divide_at(const std::string& key);

    KVILT_DECL void simplify(std::span<const Sequence> readers);

    std::vector<RangeTombstone> elements_{};
    detail::LeanVector<Piece> pieces_{}; // ascending
};

/// A shared set of range tombstones. A null pointer represents the empty set.
using RangeTombstonesPtr = std::shared_ptr<const RangeTombstones>;

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

/// Builds a set from `elements`, which must be sorted by ascending sequence number. Returns null if `elements` is
/// empty.
KVILT_DECL RangeTombstonesPtr set_of(std::vector<RangeTombstone> elements);

/// Like set_of(), for tombstones from a WAL, which every reader sees. Except for the first `listed` elements, it leaves
/// out those that it finds within a newer one, because a set grows with the square of its nested ranges.
KVILT_DECL RangeTombstonesPtr set_of_recovered(std::vector<RangeTombstone> elements, std::size_t listed = 0);

/// Counts the tombstones that are older than `sequence`. They must be sorted by ascending sequence number.
KVILT_DECL std::size_t count_before(const std::vector<RangeTombstone>& tombstones, Sequence sequence) noexcept;

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/storage/range_tombstones.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
