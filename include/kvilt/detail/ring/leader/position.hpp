// A replica's position in its group's write order (Raft's term and log index), and the history of terms.
// docs/decisions/0011-apply-rafts-rules-to-the-replicas.md
#pragma once

#include <kvilt/detail/core/coding.hpp>

#include <algorithm>
#include <compare>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A group's writes are numbered without gaps, and a term has at most one leader. A position therefore identifies one
// write and all writes before it.
struct Position {
    std::uint64_t term = 0;
    std::uint64_t sequence = 0;

    static constexpr std::size_t bytes = 16;

    Position next() const noexcept { return {term, sequence + 1}; }
    void append_to(auto& to) const {
        char encoded[bytes];
        coding::store(encoded, term);
        coding::store(encoded + sizeof term, sequence);
        to.append(encoded, bytes);
    }
    std::string encode() const {
        std::string encoded;
        append_to(encoded);
        return encoded;
    }
    static Position decode(coding::Reader& from) noexcept {
        const auto term = from.fixed<std::uint64_t>();
        return {term, from.fixed<std::uint64_t>()};
    }

    friend auto operator<=>(const Position&, const Position&) = default;
};

// The terms from which a replica has writes, each with its first sequence number. Encoded as u64 term | u64 first
// sequence number, in ascending order.
class TermHistory {
public:
    static constexpr std::uint64_t doubtful_max = 4'096; // see shared_until()

    void begin(std::uint64_t term, std::uint64_t first) {
        if (terms_.empty() || terms_.back().term < term) terms_.push_back({term, first});
        if (terms_.size() > terms_max) terms_.erase(terms_.begin());
    }

    // Returns whether this history, which ends at `end`, includes the write at `at`.
    bool contains(Position at, Position end) const noexcept {
        if (at == Position{}) return true;
        for (std::size_t n = 0; n < terms_.size(); ++n)
            if (terms_[n].term == at.term) return terms_[n].sequence <= at.sequence && at.sequence <= last(n, end);
        return false;
    }

    std::uint64_t start_of_last_term() const noexcept { return terms_.empty() ? 0 : terms_.back().sequence; }

    // Returns whether a term after that of `at` has begun without the write at `at`.
    bool has_replaced(Position at) const noexcept {
        const auto later = std::ranges::upper_bound(terms_, at.term, {}, &Position::term);
        if (at == Position{} || later == terms_.end()) return false;
        return later->sequence <= at.sequence || (later != terms_.begin() && std::prev(later)->term != at.term);
    }

    // Returns the last position shared by two replicas that are at `end` and `other_end`, or nullopt if it is too old
    // for the histories to show.
    std::optional<Position> common(Position end, const TermHistory& other, Position other_end) const noexcept {
        for (std::size_t n = terms_.size(); n-- != 0;)
            for (std::size_t m = other.terms_.size(); m-- != 0;)
                if (terms_[n].term == other.terms_[m].term)
                    return Position{terms_[n].term, std::min(last(n, end), other.last(m, other_end))};
        if (from_the_beginning() && other.from_the_beginning()) return Position{};
        return std::nullopt;
    }

    // Returns the sequence number of `end`, less the trailing terms that consist only of their start.
    std::uint64_t last_write(Position end) const noexcept {
        for (std::size_t n = terms_.size(); n-- != 0 && terms_[n].sequence == end.sequence;) --end.sequence;
        return end.sequence;
    }

    // Returns the sequence number after which another replica may lack this one's writes, given the result of common().
    // If that is unknown, nearly all of them have survived, so only the last ones of the last term count.
    std::uint64_t shared_until(Position end, std::optional<Position> common) const noexcept {
        if (common) return common->sequence;
        const std::uint64_t last = last_write(end);
        const auto later = std::ranges::upper_bound(terms_, last, {}, &Position::sequence);
        return std::max(later == terms_.begin() ? 0 : std::prev(later)->sequence, last - std::min(last, doubtful_max));
    }

    // Returns the position with this sequence number, or the earliest that the history still shows.
    Position position_of(std::uint64_t sequence) const noexcept {
        for (std::size_t n = terms_.size(); n-- != 0;)
            if (terms_[n].sequence <= sequence) return {terms_[n].term, sequence};
        return sequence == 0 || terms_.empty() ? Position() : terms_.front();
    }

    // Removes the terms that began after `end`.
    void truncate(Position end) {
        while (!terms_.empty() && terms_.back().sequence > end.sequence) terms_.pop_back();
    }

    std::string encode() const {
        std::string encoded;
        for (const Position& start : terms_) start.append_to(encoded);
        return encoded;
    }
    // Returns false if `encoded` is malformed.
    bool decode(Bytes encoded) {
        terms_.clear();
        coding::Reader reader(encoded);
        while (!reader.rest().empty()) {
            const Position read = Position::decode(reader);
            if (!reader.ok() || (!terms_.empty() && terms_.back().term >= read.term)) return false;
            terms_.push_back(read);
        }
        return true;
    }

private:
    static constexpr std::size_t terms_max = 1024; // a follower that missed more terms gets a full copy

    std::uint64_t last(std::size_t n, Position end) const noexcept {
        return n + 1 < terms_.size() ? terms_[n + 1].sequence - 1 : end.sequence;
    }
    bool from_the_beginning() const noexcept { return terms_.empty() || terms_.front().sequence == 1; }

    std::vector<Position> terms_{}; // the first position of each
};

// A node's status in a group. Included in every reply that concerns the group.
struct GroupStatus {
    bool done = false;              // whether the node carried out the request
    std::uint64_t current_term = 0; // the highest term in which it has voted or accepted a leader
    std::uint32_t leader = 0;       // the leader of that term, or the node that it voted for
    Position position{};
    bool is_leader = false;  // whether this node leads in that term
    bool incomplete = false; // whether it has some of the writes after `position`, but not all
    bool is_torn = false;    // whether it is incomplete and cannot roll those writes back

    // u8 flags | u64 current_term | u32 leader | position
    void append_to(auto& encoded) const {
        encoded.push_back(
            static_cast<char>((done ? 1 : 0) | (is_leader ? 2 : 0) | (incomplete ? 4 : 0) | (is_torn ? 8 : 0)));
        coding::append(encoded, current_term);
        coding::append(encoded, leader);
        position.append_to(encoded);
    }
    std::string encode() const {
        std::string encoded;
        append_to(encoded);
        return encoded;
    }
    static std::optional<GroupStatus> decode(Bytes encoded) {
        coding::Reader reader(encoded);
        const auto flags = reader.fixed<std::uint8_t>();
        GroupStatus status{.done = (flags & 1) != 0, .is_leader = (flags & 2) != 0, .incomplete = (flags & 4) != 0};
        status.is_torn = (flags & 8) != 0;
        status.current_term = reader.fixed<std::uint64_t>();
        status.leader = reader.fixed<std::uint32_t>();
        status.position = Position::decode(reader);
        if (!reader.done()) return std::nullopt;
        return status;
    }

    // Returns whether the node was complete and in the same term from this status until `later`.
    bool is_consistent_until(const GroupStatus& later) const noexcept {
        return !incomplete && !later.incomplete && position.term == later.position.term;
    }

    // Returns whether the node has all writes up to `at` from the leader of `at.term`.
    bool has(Position at) const noexcept {
        return !incomplete && position.term == at.term && current_term == at.term && position.sequence >= at.sequence;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
