// Builds sets of range tombstones.
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/assert.hpp>

namespace kvilt::inline KVILT_ABI::ext {

KVILT_DECL RangeTombstones::RangeTombstones(std::vector<RangeTombstone> elements) : elements_(std::move(elements)) {
    for (std::size_t at = 0; at < elements_.size(); ++at) add(at);
}

KVILT_DECL RangeTombstones::RangeTombstones(const RangeTombstones& older, RangeTombstone newest, Sequence first_reader)
    : pieces_(older.pieces_) {
    KVILT_ASSERT(older.elements_.empty() || older.elements_.back().sequence < newest.sequence);
    elements_.reserve(older.elements_.size() + 1);
    elements_ = older.elements_;
    elements_.push_back(std::move(newest));
    simplify(first_reader);
    add(elements_.size() - 1);
}

KVILT_DECL void RangeTombstones::add(std::size_t element) {
    const RangeTombstone& one = elements_[element];
    divide_at(one.from);
    if (!one.to.empty()) divide_at(one.to);
    for (std::size_t at = pieces_up_to(one.from) - 1; at < pieces_.size() && one.ends_above(pieces_[at].from); ++at)
        pieces_[at].sequences.push_back(one.sequence);
}

// The functions below use only push_back() and pop_back() to save compile time, since every user of a store compiles
// them.
KVILT_DECL void RangeTombstones::divide_at(const std::string& key) {
    const std::size_t at = pieces_up_to(key);
    if (at != 0 && pieces_[at - 1].from == key) return;
    pieces_.push_back({key, at == 0 ? std::vector<Sequence>() : pieces_[at - 1].sequences});
    for (std::size_t last = pieces_.size() - 1; last > at; --last) std::swap(pieces_[last], pieces_[last - 1]);
}

KVILT_DECL void RangeTombstones::simplify(Sequence first_reader) {
    std::size_t kept = 0;
    for (Piece& piece : pieces_) {
        drop_first(piece.sequences, first_reader);
        if (kept == 0 || piece.sequences != pieces_[kept - 1].sequences) std::swap(pieces_[kept++], piece);
    }
    while (pieces_.size() > kept) pieces_.pop_back();
}

KVILT_DECL void RangeTombstones::drop_first(std::vector<Sequence>& sequences, Sequence first_reader) noexcept {
    const std::size_t later =
        detail::first_index(sequences.size(), [&](std::size_t n) { return sequences[n] > first_reader; });
    if (later < 2) return;
    for (std::size_t n = later - 1; n < sequences.size(); ++n) sequences[n - (later - 1)] = sequences[n];
    for (std::size_t n = 1; n < later; ++n) sequences.pop_back();
}

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL RangeTombstonesPtr set_of(std::vector<RangeTombstone> elements) {
    RangeTombstonesPtr set;
    if (!elements.empty()) set.reset(new RangeTombstones(std::move(elements)));
    return set;
}

} // namespace kvilt::inline KVILT_ABI::detail
