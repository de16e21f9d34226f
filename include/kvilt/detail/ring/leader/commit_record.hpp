// Stores a replica's commit index, which is used to detect that the other replicas have lost committed writes.
// docs/decisions/0119-identify-a-disk-before-writing-to-it.md
#pragma once

#include <kvilt/detail/ring/leader/position.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A lower bound on a commit index. It follows the replica's position at a distance, so that most writes need not store
// it again.
struct CommitBound {
    static constexpr std::uint64_t fixed = ~std::uint64_t{0};

    Position base{};
    std::uint64_t distance = fixed;

    Position at(Position position) const noexcept {
        if (position.term != base.term || position.sequence < distance) return base;
        return {base.term, std::max(base.sequence, position.sequence - distance)};
    }

    // Call when the replica moves between two positions. `committed` is at most `to`, or zero if nothing is known.
    // Returns whether the bound has changed, and must be stored atomically with the new position. It is exact if the
    // two are equal.
    bool follow(Position from, Position to, Position committed) noexcept {
        const Position known = std::max(at(from), committed), claimed = at(to);
        const bool is_near = known.term == to.term && to.sequence - known.sequence <= slack;
        const bool is_recent = distance != fixed && known.term == base.term && known.sequence - base.sequence < slack;
        if (claimed == known || (claimed < known && is_near && is_recent && from != to)) return false;
        *this = {known, is_near ? to.sequence - known.sequence : fixed};
        return true;
    }
    // Like follow(), but the bound stays where it is from now on.
    bool freeze(Position from) noexcept {
        base = at(from);
        return std::exchange(distance, fixed) != fixed;
    }

private:
    static constexpr std::uint64_t slack = 16; // concurrent writers would change the distance with every write
};

// The record committed/G. A leader that lacks one of these writes was elected with a disk that has lost it.
struct CommitRecord {
    CommitBound synced{};
    CommitBound written{}; // may be lost legitimately once the machine has restarted
    std::uint64_t boot_id = 0;

    // The latest write that every later leader must have, for a replica with this position and history.
    Position binding(Position position, const TermHistory& history, std::uint64_t current_boot_id) const noexcept {
        const auto valid = [&](const CommitBound& bound) {
            return history.contains(bound.at(position), position) ? bound.at(position) : Position();
        };
        return std::max(valid(synced), boot_id != 0 && boot_id == current_boot_id ? valid(written) : Position());
    }

    // For each bound: position | u64 distance. Then u64 boot id.
    std::string encode() const {
        std::string encoded;
        for (const CommitBound& bound : {synced, written}) {
            bound.base.append_to(encoded);
            coding::append(encoded, bound.distance);
        }
        coding::append(encoded, boot_id);
        return encoded;
    }
    // A malformed record claims nothing.
    static CommitRecord decode(Bytes encoded) noexcept {
        coding::Reader reader(encoded);
        CommitRecord record;
        for (CommitBound* const bound : {&record.synced, &record.written})
            *bound = {Position::decode(reader), reader.fixed<std::uint64_t>()};
        record.boot_id = reader.fixed<std::uint64_t>();
        return reader.done() ? record : CommitRecord();
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
