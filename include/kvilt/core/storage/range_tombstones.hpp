// Erased ranges of keys, as long as there are records that they hide.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/core/storage/record.hpp>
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
    explicit RangeTombstones(std::vector<RangeTombstone> elements) : elements_(std::move(elements)) {
        for (std::size_t at = 0; at < elements_.size(); ++at) add(at);
    }
    // An older set and one more. Nobody reads below `first_reader`, neither now nor later. So of the tombstones up to
    // there a piece needs only the newest, and many ranges that contain each other have few pieces.
    RangeTombstones(const RangeTombstones& older, RangeTombstone newest, Sequence first_reader)
        : pieces_(older.pieces_) {
        elements_.reserve(older.elements_.size() + 1);
        elements_ = older.elements_;
        elements_.push_back(std::move(newest));
        simplify(first_reader);
        add(elements_.size() - 1);
    }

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

    void add(std::size_t element) {
        const RangeTombstone& one = elements_[element];
        divide_at(one.from);
        if (!one.to.empty()) divide_at(one.to);
        for (std::size_t at = pieces_up_to(one.from) - 1; at < pieces_.size() && one.ends_above(pieces_[at].from); ++at)
            pieces_[at].sequences.push_back(one.sequence);
    }

    // Here and below only push_back() and pop_back(): every program with a store compiles this.
    void divide_at(const std::string& key) {
        const std::size_t at = pieces_up_to(key);
        if (at != 0 && pieces_[at - 1].from == key) return;
        pieces_.push_back({key, at == 0 ? std::vector<Sequence>() : pieces_[at - 1].sequences});
        for (std::size_t last = pieces_.size() - 1; last > at; --last) std::swap(pieces_[last], pieces_[last - 1]);
    }

    void simplify(Sequence first_reader) {
        std::size_t kept = 0;
        for (Piece& piece : pieces_) {
            drop_first(piece.sequences, first_reader);
            if (kept == 0 || piece.sequences != pieces_[kept - 1].sequences) std::swap(pieces_[kept++], piece);
        }
        while (pieces_.size() > kept) pieces_.pop_back();
    }

    // Keeps the last one up to `first_reader` and those above.
    static void drop_first(std::vector<Sequence>& sequences, Sequence first_reader) noexcept {
        const std::size_t later =
            first_index(sequences.size(), [&](std::size_t n) { return sequences[n] > first_reader; });
        if (later < 2) return;
        for (std::size_t n = later - 1; n < sequences.size(); ++n) sequences[n - (later - 1)] = sequences[n];
        for (std::size_t n = 1; n < later; ++n) sequences.pop_back();
    }

    std::vector<RangeTombstone> elements_{};
    std::vector<Piece> pieces_{}; // ascending
};

// Null if no tombstone is live.
using RangeTombstonesPtr = std::shared_ptr<const RangeTombstones>;

// The set of these elements; null if there are none.
inline RangeTombstonesPtr set_of(std::vector<RangeTombstone> elements) {
    RangeTombstonesPtr set;
    if (!elements.empty()) set.reset(new RangeTombstones(std::move(elements)));
    return set;
}

} // namespace kvilt
