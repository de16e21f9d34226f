// Merges several sorted sources into one: the memtables and runs that a scan reads, or the runs that a compaction
// reads.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <utility>
#include <vector>

namespace kvilt::detail {

// What the tree of a merge compares: the first sixteen bytes of a source's key. They decide nearly every match, without
// access to the source itself; eight bytes would often be equal, as in decimal numbers or keys with a common prefix.
// Backwards the bits are inverted. A source at its end has the highest value.
struct Player {
    static constexpr std::uint64_t highest = ~std::uint64_t{0};
    static constexpr std::size_t no_source = ~std::size_t{0};

    std::uint64_t first = highest;
    std::uint64_t second = highest;
    std::size_t source = no_source;

    bool ties(const Player& other) const noexcept { return ((first ^ other.first) | (second ^ other.second)) == 0; }
};

// A loser tree (tournament tree) over cursors. Forwards it yields all records by ascending key, and those of one key by
// descending sequence. Of equal records it yields first that of the source with the lower index, so pass the newest
// source first. Backwards it yields exactly the reverse order. Only a seek changes the direction.
//
// A Source is movable and has seek(key), seek_first(), next(), seek_before(key), seek_last(), previous(), valid(),
// record() and status(), as table/concept.hpp describes them. Its record must stay valid until the source moves.
// If one source fails the merge ends, because records of the other sources may be hidden by some that cannot be read.
// A step costs log2(k) comparisons for k sources, none for a single source. For one thread at a time.
template <class Source>
class Merge {
public:
    explicit Merge(std::vector<Source> sources)
        : sources_(std::move(sources)), count_(sources_.size()), leaves_(std::bit_ceil(count_)),
          losers_(count_ > 1 ? leaves_ : 0), next_players_(losers_.size()), winner_(sources_.data()) {}

    Merge(Merge&&) noexcept = default; // no copies: winner_ would point into the original
    Merge& operator=(Merge&&) noexcept = default;

    // If the sources can seek in three steps (see table/concept.hpp), each step is done for all of them before the next
    // one: so their cache misses overlap.
    void seek(Bytes key) {
        if constexpr (requires(Source& source) { source.seek_index(key); }) {
            for (std::size_t at = 0; at < count_; ++at) sources_[at].seek_index(key);
            for (std::size_t at = 0; at < count_; ++at) sources_[at].seek_block(key);
            for (std::size_t at = 0; at < count_; ++at) sources_[at].seek_entry(key);
        } else {
            for (std::size_t at = 0; at < count_; ++at) sources_[at].seek(key);
        }
        build(true);
    }
    void seek_first() {
        for (std::size_t at = 0; at < count_; ++at) sources_[at].seek_first();
        build(true);
    }
    void seek_before(Bytes key) {
        for (std::size_t at = 0; at < count_; ++at) sources_[at].seek_before(key);
        build(false);
    }
    void seek_last() {
        for (std::size_t at = 0; at < count_; ++at) sources_[at].seek_last();
        build(false);
    }

    // Both need a valid() merge: next() one that seek() or seek_first() has positioned, previous() one that
    // seek_before() or seek_last() has.
    [[gnu::always_inline]] void next() {
        winner_->next();
        replay();
    }
    void previous() {
        winner_->previous();
        replay();
    }

    bool valid() const noexcept { return valid_; }
    decltype(auto) record() const { return std::as_const(*winner_).record(); } // valid until the merge moves
    std::size_t source() const noexcept { return winner_index(); } // the index of the source that has the record
    const Result<void>& status() const noexcept { return status_; }

private:
    using Player = detail::Player;
    static constexpr std::uint64_t highest = Player::highest;
    static constexpr std::size_t no_source = Player::no_source;

    // The player of a source at its current record. Leaves beyond the last source are always at their end.
    Player player(std::size_t at) {
        if (has_record(at)) return player(at, sources_[at].record().key);
        if (at < count_)
            if (auto status = sources_[at].status(); !status && status_) status_ = std::move(status);
        return {.source = at};
    }
    [[gnu::always_inline]] Player player(std::size_t at, Bytes key) const noexcept {
        const std::uint64_t inverted = forwards_ ? 0 : highest;
        const std::uint64_t second = key.size() > 8 ? coding::head({key.data() + 8, key.size() - 8}) : 0;
        return {coding::head(key) ^ inverted, second ^ inverted, at};
    }

    // After a source has moved we already compute its next player, so that the next match does not wait for its memory.
    void peek_next(std::size_t at) {
        if constexpr (requires(Source& source) { source.peek_next(true); }) {
            const Record* const record = sources_[at].valid() ? sources_[at].peek_next(forwards_) : nullptr;
            next_players_[at] = record == nullptr ? Player{.source = no_source} : player(at, record->key);
        }
    }

    // Leaves are numbered from `leaves_` on, and node n has the children 2n and 2n+1. Each inner node stores the loser
    // of its match, and the winner moves up. The number of leaves is a power of two, so that all paths to the root have
    // one length.
    void build(bool forwards) {
        forwards_ = forwards;
        status_ = {};
        if (count_ > 1) {
            std::fill(next_players_.begin(), next_players_.end(), Player{});
            set_winner(play(1));
        } else if (count_ == 1) {
            set_winner();
        }
    }
    Player play(std::size_t node) {
        if (node >= leaves_) return player(node - leaves_);
        Player winner = play(2 * node);
        losers_[node] = play(2 * node + 1);
        match(losers_[node], winner);
        return winner;
    }

    [[gnu::always_inline]] void replay() { count_ == 1 ? set_winner() : replay_path(); }
    // The winner has moved: it plays against the losers on its path to the root.
    void replay_path() {
        const std::size_t moved = winner_index();
        Player winner = next_players_[moved];
        if (winner.source == no_source) [[unlikely]]
            winner = player(moved);
        for (std::size_t node = (moved + leaves_) / 2; node > 0; node /= 2) match(losers_[node], winner);
        set_winner(winner);
        peek_next(moved);
    }
    // Without branches: where the sources hold equally many records the result is random, and a branch would be
    // mispredicted.
    [[gnu::always_inline]] void match(Player& loser, Player& winner) const {
        std::uint64_t swaps = static_cast<std::uint64_t>(loser.first < winner.first) |
                              (static_cast<std::uint64_t>(loser.first == winner.first) &
                               static_cast<std::uint64_t>(loser.second < winner.second));
        if (loser.ties(winner)) [[unlikely]]
            swaps = precedes(loser.source, winner.source) ? 1 : 0;
        const std::uint64_t mask = 0 - swaps;
        conditional_swap(loser.first, winner.first, mask);
        conditional_swap(loser.second, winner.second, mask);
        conditional_swap(loser.source, winner.source, mask);
    }
    template <class Word> // std::size_t is another type than std::uint64_t on macOS
    static void conditional_swap(Word& a, Word& b, std::uint64_t mask) noexcept {
        const Word bits = (a ^ b) & mask;
        a ^= bits;
        b ^= bits;
    }

    void set_winner(const Player& winner) {
        const bool at_end = (winner.first & winner.second) == highest && !has_record(winner.source);
        if (!at_end) [[likely]]
            winner_ = sources_.data() + winner.source;
        valid_ = !at_end && status_.has_value();
    }
    [[gnu::always_inline]] void set_winner() { // for a single source
        valid_ = winner_->valid();
        if (!valid_) [[unlikely]]
            status_ = winner_->status();
    }
    std::size_t winner_index() const noexcept { return static_cast<std::size_t>(winner_ - sources_.data()); }

    bool has_record(std::size_t at) const { return at < count_ && sources_[at].valid(); }

    // Compares two sources whose players are equal: true if `a` comes first.
    bool precedes(std::size_t a, std::size_t b) const {
        if (!has_record(a) || !has_record(b)) return has_record(a);
        const Record& left = sources_[a].record();
        const Record& right = sources_[b].record();
        if (const int order = left.key.compare(right.key); order != 0) return (order < 0) == forwards_;
        if (left.sequence != right.sequence) return (left.sequence > right.sequence) == forwards_;
        return (a < b) == forwards_;
    }

    std::vector<Source> sources_;
    std::size_t count_; // number of sources
    std::size_t leaves_;
    std::vector<Player> losers_; // indexed by node, from 1 on; empty for a single source
    std::vector<Player>
        next_players_; // indexed by source: its player after its next step, or no source if that is not known
    Source* winner_;   // points into sources_
    bool forwards_ = true;
    bool valid_ = false;
    Result<void> status_{};
};

} // namespace kvilt::detail
