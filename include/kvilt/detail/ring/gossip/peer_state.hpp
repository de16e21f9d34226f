// The gossiped state of a node: its status and the incarnation that the status applies to.
#pragma once

#include <kvilt/core/node_id.hpp>

#include <compare>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::ring {

enum class PeerStatus : std::uint8_t {
    unknown, // never heard of
    alive,
    suspect, // failed a probe; declared dead unless it refutes the suspicion in time
    dead,
};

// Only the node itself increments its incarnation, in order to refute claims about it. States are ordered by
// incarnation and then by status, and the greater one wins. Merging is therefore commutative and idempotent: nodes that
// have received the same states converge, regardless of order and duplicates.
struct PeerState {
    std::uint64_t incarnation = 0;
    PeerStatus status = PeerStatus::unknown;

    bool is_running() const noexcept { return status == PeerStatus::alive || status == PeerStatus::suspect; }
    friend auto operator<=>(const PeerState&, const PeerState&) = default;
};

// A state as it is gossiped. `by` is the suspecting node, and is meaningful only for PeerStatus::suspect.
struct PeerUpdate {
    NodeId node{};
    PeerState state{};
    NodeId by{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
