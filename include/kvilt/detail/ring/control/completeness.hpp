// Answers the question "does this replica have every write?".
// docs/design/ring_control_plane.md
#pragma once

#include <kvilt/detail/core/assert.hpp>

#include <array>
#include <cstdint>
#include <initializer_list>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The sets of writes about which the ring asks.
enum class Writes : std::uint8_t {
    reachable,     // those that running replicas have. A node that may lack one needs anti-entropy
    promised,      // those acknowledged at the standard level. A node that has them all can stand in for lost ones
    acknowledged,  // those acknowledged at any level, in the current placement: see ReadBarrier
    since_open,    // the promised writes that were made since the ring opened
    unsynced,      // the writes since the ring opened that no node has synced: see EngineCalls
    whole_commits, // the rest of each commit that the replica has a part of
};

// For each set, records the latest event through which the replica may have missed one of its writes.
//
// 1. Only a proof closes a gap, and only a gap that was open when the proof began.
// 2. Until there is a proof, nothing is known about the writes from before the ring opened.
class Completeness {
public:
    Completeness() { open_gaps({Writes::promised, Writes::acknowledged}); }

    bool has_all(Writes writes) const noexcept { return gaps_[static_cast<std::size_t>(writes)] == 0; }

    void open_gaps(std::initializer_list<Writes> sets) noexcept {
        ++events_;
        for (const Writes writes : sets) gaps_[static_cast<std::size_t>(writes)] = events_;
    }
    void open_gaps_of(const Completeness& source) noexcept {
        for (std::size_t set = 0; set < gaps_.size(); ++set)
            if (source.gaps_[set] != 0) gaps_[set] = ++events_;
    }
    // `at_start` is this object as it was when the proof began.
    void close_gap(Writes writes, const Completeness& at_start) noexcept {
        KVILT_ASSERT(at_start.events_ <= events_);
        if (std::uint64_t& gap = gaps_[static_cast<std::size_t>(writes)]; gap <= at_start.events_) gap = 0;
    }
    void close_all_gaps() noexcept { gaps_ = {}; }

private:
    std::uint64_t events_ = 0;
    std::array<std::uint64_t, 6> gaps_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
