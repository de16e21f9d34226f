// A k-way merge of sorted sources: the memtables and sorted runs of a scan, or the input runs of a compaction.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#ifdef KVILT_ENABLE_ASSERTS
#include <atomic>
#endif

namespace kvilt::inline KVILT_ABI::detail {

#ifdef KVILT_ENABLE_ASSERTS
// The records that all scans and compactions have stepped over. Only tests read it; see docs/design/soak.md.
inline std::atomic<std::uint64_t> merge_steps{0};
#endif

// A source's entry in the loser tree: the first 16 bytes of its current key. They decide nearly every comparison (a
// "match") without touching the source. Eight bytes would tie too often, for example on decimal numbers or keys with a
// common prefix. In a backward merge, the bits are inverted. An exhausted source has the highest value.
struct Player {
    static constexpr std::uint64_t highest = ~std::uint64_t{0};
    static constexpr std::size_t no_source = ~std::size_t{0};

    std::uint64_t first = highest;
    std::uint64_t second = highest;
    std::size_t source = no_source;

    bool is_below(const Player& other) const noexcept {
        return detail::is_less_128(first, second, other.first, other.second);
    }
    bool ties(const Player& other) const noexcept { return ((first ^ other.first) | (second ^ other.second)) == 0; }
};

// A loser tree (tournament tree) over cursors. Moving forward, it yields records by ascending key and then by
// descending sequence number. Ties go to the source with the lower index, so pass the newest source first. Moving
// backward yields exactly the reverse order. Only a seek can change the direction.
//
// A Source is movable and has seek(key), seek_first(), next(), seek_before(key), seek_last(), previous(), valid(),
// record() and status(), as described in detail/table/tables.hpp. Its record must stay valid until the source moves.
//
// If one source fails, the merge ends, because the unreadable records might shadow records in the other sources. A step
// costs log2(k) comparisons for k sources. Not thread-safe.
//
// Runs often hold disjoint stretches of keys. Once a source has won many forward steps in a row, it is therefore only
// compared with the runner-up, until it reaches that key. The tree stays valid meanwhile, because it holds no winner.
template <class Source>
class Merge {
public:
    explicit Merge(LeanVector<Source> sources)
        : sources_(std::move(sources)), count_(sources_.size()), leaves_(std::bit_ceil(count_)),
          losers_(count_ > 1 ? leaves_ : 0), next_players_(losers_.size()), winner_(sources_.data()) {}

    Merge(Merge&&) noexcept = default; // not copyable: winner_ points into sources_
    Merge& operator=(Merge&&) noexcept = default;

    // If the sources support a three-phase seek (see detail/table/tables.hpp), each phase runs on all sources before
    // the next one starts, so that their cache misses overlap.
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

    // Both require valid(). next() must follow seek() or seek_first(), and previous() must follow seek_before() or
    // seek_last().
    [[KVILT_ALWAYS_INLINE]] void next() {
        winner_->next();
        replay();
    }
    [[KVILT_ALWAYS_INLINE]] void previous() {
        winner_->previous();
        replay();
    }

    // Lets `move(Source&)` advance the source of the current record by any distance. Requires valid().
    template <class Move>
    void advance_source(Move move) {
        move(*winner_);
        if (count_ > 1) next_players_[winner_index_] = {};
        replay();
    }

    // Ends the merge until the next seek.
    void stop() noexcept { valid_ = false; }

    // Lets the current source of a forward merge pass the records that precede both `end` and all other sources.
    // skip(Source&, Bytes end) returns the number of steps that it has taken, which is also the result.
    template <class Skip>
    std::uint64_t skip_in_source(Bytes end, Skip skip) {
        if (count_ > 1 && streak_ != streak_max) return 0;
        const std::uint64_t steps = skip(*winner_, runner_up_ ? std::min(end, *runner_up_) : end);
        if (!winner_->valid()) replay();
        return steps;
    }

    bool valid() const noexcept { return valid_; }
    decltype(auto) record() const { return std::as_const(*winner_).record(); } // valid until the merge moves
    std::size_t source() const noexcept { return winner_index_; } // the index of the source that has the record
    const Source& current_source() const noexcept { return *winner_; }
    const Result<void>& status() const noexcept { return status_; }

private:
    using Player = detail::Player;
    static constexpr std::uint64_t highest = Player::highest;
    static constexpr std::size_t no_source = Player::no_source;
    static constexpr unsigned streak_max = 12;

    // Returns the player for a source's current record. Padding leaves beyond the last source are always exhausted.
    Player player(std::size_t at) {
        if (has_record(at)) return player(at, sources_[at].record().key);
        if (at < count_)
            if (auto status = sources_[at].status(); !status && status_) status_ = std::move(status);
        return {.source = at};
    }
    [[KVILT_ALWAYS_INLINE]] Player player(std::size_t at, Bytes key) const noexcept {
        const std::uint64_t inverted = forwards_ ? 0 : highest;
        const std::uint64_t second = key.size() > 8 ? coding::head({key.data() + 8, key.size() - 8}) : 0;
        return {coding::head(key) ^ inverted, second ^ inverted, at};
    }

    // Precomputes a source's next player right after it moves, so that the next match does not stall on a cache miss.
    void peek_next(std::size_t at) {
        if constexpr (requires(Source& source) { source.peek_next(true); }) {
            const Record* const record = sources_[at].valid() ? sources_[at].peek_next(forwards_) : nullptr;
            next_players_[at] = record == nullptr ? Player{.source = no_source} : player(at, record->key);
        }
    }

    // Leaves are numbered from `leaves_`, and node n has the children 2n and 2n+1. Each inner node stores the loser of
    // its match, and the winner moves up. The number of leaves is a power of two, so all paths have the same length.
    void build(bool forwards) {
        forwards_ = forwards;
        streak_ = 0;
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

    [[KVILT_ALWAYS_INLINE]] void replay() {
#ifdef KVILT_ENABLE_ASSERTS
        merge_steps.fetch_add(1, std::memory_order_relaxed);
#endif
        if (count_ == 1) return set_winner();
        streak_ == streak_max ? continue_streak() : replay_path();
    }
    [[KVILT_NOINLINE]] void begin_streak() {
        runner_up_.reset();
        for (std::size_t at = 0; at < count_; ++at)
            if (at != winner_index_ && has_record(at) && (!runner_up_ || sources_[at].record().key < *runner_up_))
                runner_up_ = sources_[at].record().key;
        next_players_[winner_index_] = {};
    }
    [[KVILT_NOINLINE]] void continue_streak() {
        if (winner_->valid() && (!runner_up_ || coding::compare_keys(record().key, *runner_up_) < 0)) return;
        streak_ = 0;
        replay_path();
    }
    // Replays the matches on the path from the previous winner, which has just moved, to the root.
    void replay_path() {
        const std::size_t moved = winner_index_;
        Player winner = next_players_[moved];
        if (winner.source == no_source) [[unlikely]]
            winner = player(moved);
        for (std::size_t node = (moved + leaves_) / 2; node > 0; node /= 2) match(losers_[node], winner);
        set_winner(winner);
        streak_ = (streak_ + unsigned{forwards_}) * unsigned{winner.source == moved}; // branch-free, like match()
        streak_ == streak_max ? begin_streak() : peek_next(moved);
    }
    // Branch-free: with sources of similar size, the outcome is random and a branch would often be mispredicted.
    [[KVILT_ALWAYS_INLINE]] void match(Player& loser, Player& winner) const {
        std::uint64_t mask = 0 - static_cast<std::uint64_t>(loser.is_below(winner));
        if (loser.ties(winner)) [[unlikely]]
            mask = 0 - static_cast<std::uint64_t>(precedes(loser.source, winner.source));
        conditional_swap(loser.first, winner.first, mask);
        conditional_swap(loser.second, winner.second, mask);
        conditional_swap(loser.source, winner.source, mask);
    }
    template <class Word> // std::size_t and std::uint64_t are different types on macOS
    static void conditional_swap(Word& a, Word& b, std::uint64_t mask) noexcept {
        const Word bits = (a ^ b) & mask;
        a ^= bits;
        b ^= bits;
    }

    void set_winner(const Player& winner) {
        const bool at_end = (winner.first & winner.second) == highest && !has_record(winner.source);
        if (!at_end) [[likely]] {
            winner_index_ = winner.source;
            winner_ = sources_.data() + winner.source;
        }
        valid_ = !at_end && status_.has_value();
    }
    [[KVILT_ALWAYS_INLINE]] void set_winner() { // for a single source
        valid_ = winner_->valid();
        if (!valid_) [[unlikely]]
            status_ = winner_->status();
    }

    bool has_record(std::size_t at) const { return at < count_ && sources_[at].valid(); }

    // Breaks a tie between two players. Returns true if `a` comes first.
    bool precedes(std::size_t a, std::size_t b) const {
        if (!has_record(a) || !has_record(b)) return has_record(a);
        const Record& left = sources_[a].record();
        const Record& right = sources_[b].record();
        if (const int order = left.key.compare(right.key); order != 0) return (order < 0) == forwards_;
        if (left.sequence != right.sequence) return (left.sequence > right.sequence) == forwards_;
        return (a < b) == forwards_;
    }

    LeanVector<Source> sources_;
    std::size_t count_; // number of sources
    std::size_t leaves_;
    LeanVector<Player> losers_; // indexed by node, starting at 1; empty for a single source
    // For each source, the Player that it will have after its next step, or no_source if that is not known yet.
    LeanVector<Player> next_players_;
    Source* winner_;                   // points into sources_
    std::size_t winner_index_ = 0;     // redundant, but deriving it takes a multiplication on each step's critical path
    std::optional<Bytes> runner_up_{}; // the smallest key of the other sources, while streak_ equals streak_max
    unsigned streak_ = 0;              // the forward steps that the winner has won in a row
    bool forwards_ = true;
    bool valid_ = false;
    Result<void> status_{};
};

} // namespace kvilt::inline KVILT_ABI::detail
