// Builds sets of range tombstones.
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <cstdlib>
#include <map>

namespace kvilt::inline KVILT_ABI::ext {

KVILT_DECL RangeTombstones::RangeTombstones(std::vector<RangeTombstone> elements) : elements_(std::move(elements)) {
    // Dividing in key order only appends. std::qsort() compiles much faster than std::sort().
    detail::LeanVector<const std::string*> bounds;
    for (const RangeTombstone& one : elements_) {
        bounds.push_back(&one.from);
        if (!one.to.empty()) bounds.push_back(&one.to);
    }
    if (bounds.empty()) return;
    std::qsort(bounds.data(), bounds.size(), sizeof(const std::string*), [](const void* a, const void* b) {
        return (*static_cast<const std::string* const*>(a))->compare(**static_cast<const std::string* const*>(b));
    });
    for (const std::string* const bound : bounds) divide_at(*bound);
    for (std::size_t at = 0; at < elements_.size(); ++at) add(at);
}

KVILT_DECL RangeTombstones::RangeTombstones(const RangeTombstones& older, RangeTombstone newest,
                                            std::span<const Sequence> readers, Sequence first_removable)
    : pieces_(older.pieces_) {
    KVILT_ASSERT(older.elements_.empty() || older.elements_.back().sequence < newest.sequence);
    elements_.reserve(older.elements_.size() + 1);
    simplify(readers);
    detail::LeanVector<bool> needed(older.elements_.size());
    for (const Piece& piece : pieces_)
        for (const Sequence sequence : piece.sequences)
            if (sequence >= first_removable) needed[detail::count_before(older.elements_, sequence)] = true;
    for (std::size_t at = 0; at < needed.size(); ++at)
        if (needed[at] || older.elements_[at].sequence < first_removable) elements_.push_back(older.elements_[at]);
    elements_.push_back(std::move(newest));
    add(elements_.size() - 1);
}

KVILT_DECL detail::LeanVector<detail::ErasedFragment> RangeTombstones::fragments(Bytes first, Bytes last,
                                                                                 Sequence sequence) const {
    detail::LeanVector<detail::ErasedFragment> found;
    std::size_t at = pieces_up_to(first);
    for (at -= at != 0; at < pieces_.size() && pieces_[at].from <= last; ++at) {
        const Piece& piece = pieces_[at];
        if (piece.sequences.empty() || piece.sequences.back() <= sequence) continue;
        const Bytes to = at + 1 == pieces_.size() ? Bytes("") : Bytes(pieces_[at + 1].from);
        if (!found.empty() && found.back().sequence == piece.sequences.back() && found.back().to == piece.from)
            found.back().to = to;
        else
            found.push_back({piece.from, to, piece.sequences.back()});
    }
    return found;
}

KVILT_DECL RangeTombstonesPtr RangeTombstones::without_oldest() const {
    auto* const rest = new RangeTombstones(*this);
    RangeTombstonesPtr owner(rest);
    for (Piece& piece : rest->pieces_) std::erase(piece.sequences, elements_.front().sequence);
    rest->elements_.erase(rest->elements_.begin());
    rest->simplify({});
    return owner;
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

KVILT_DECL void RangeTombstones::simplify(std::span<const Sequence> readers) {
    std::size_t kept = 0;
    for (Piece& piece : pieces_) {
        std::vector<Sequence>& all = piece.sequences;
        std::size_t seen = 0;
        for (std::size_t at = 0; at < all.size(); ++at) {
            const std::size_t reader =
                detail::first_index(readers.size(), [&](std::size_t n) { return readers[n] >= all[at]; });
            if (at + 1 == all.size() || reader == readers.size() || readers[reader] < all[at + 1])
                all[seen++] = all[at];
        }
        while (all.size() > seen) all.pop_back();
        if (kept == 0 || piece.sequences != pieces_[kept - 1].sequences) std::swap(pieces_[kept++], piece);
    }
    while (pieces_.size() > kept) pieces_.pop_back();
}

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL RangeTombstonesPtr set_of(std::vector<RangeTombstone> elements) {
    RangeTombstonesPtr set;
    if (!elements.empty()) set.reset(new RangeTombstones(std::move(elements)));
    return set;
}

KVILT_DECL RangeTombstonesPtr set_of_recovered(std::vector<RangeTombstone> elements, std::size_t listed) {
    std::map<Bytes, Bytes> newer; // the ends of the kept ranges, by their starts
    for (std::size_t at = elements.size(); at-- > listed;) {
        RangeTombstone& one = elements[at];
        auto other = newer.upper_bound(one.from);
        if (other != newer.begin() && ((--other)->second.empty() || !one.ends_above(other->second)))
            one.sequence = 0;
        else
            newer[one.from] = one.to;
    }
    std::vector<RangeTombstone> kept;
    for (RangeTombstone& one : elements)
        if (one.sequence != 0) kept.push_back(std::move(one));
    return set_of(std::move(kept));
}

KVILT_DECL std::size_t count_before(const std::vector<RangeTombstone>& tombstones, Sequence sequence) noexcept {
    return first_index(tombstones.size(), [&](std::size_t n) { return tombstones[n].sequence >= sequence; });
}

} // namespace kvilt::inline KVILT_ABI::detail
