// What nodes tell one another about a node: its status, and the incarnation in which it had that status.
#pragma once

#include <kvilt/core/node_id.hpp>

#include <compare>
#include <cstdint>

namespace kvilt::cluster {

enum class PeerStatus : std::uint8_t {
    unknown, // nobody has mentioned the node
    alive,
    suspect, // did not answer a probe; it is dead unless it refutes this in time
    dead,
    left, // said itself that it stops, or was removed
};

// Only the node itself raises its incarnation, to refute what others say about it. Of two states the greater one
// counts: that of the later incarnation, and within one incarnation the later status. So nodes that have heard the same
// states believe the same, whatever the order was and however often they heard them.
struct PeerState {
    std::uint64_t incarnation = 0;
    PeerStatus status = PeerStatus::unknown;

    bool is_running() const noexcept { return status == PeerStatus::alive || status == PeerStatus::suspect; }
    friend auto operator<=>(const PeerState&, const PeerState&) = default;
};

// A state as one node tells it to another. `by` is the node that suspects, and has no meaning for other states.
struct PeerUpdate {
    NodeId node{};
    PeerState state{};
    NodeId by{};
};

} // namespace kvilt::cluster
