// Tells a coordinator which nodes are probably slow, unable to write, or down.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/ring/gossip/peer_state.hpp>
#include <kvilt/ring/node_status.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Coordinators send nothing to a dead node. They still send writes to a suspect, but rely on it only if they have no
// alternative, so a false suspicion never fails a request. Safety does not depend on any of these answers.
class FailureDetector {
public:
    virtual Liveness liveness(NodeId node) const = 0;
    // Called by a node whose storage has failed a request, so that the next request already avoids it.
    virtual void note_storage_failure(NodeId) const {}
    // Whether the node is short of space, so that it may reject a write.
    virtual bool may_be_full(NodeId) const { return false; }
    // Whether the node's disk is slow or hangs.
    virtual bool is_slow(NodeId) const { return false; }
    // Whether the second node may have acknowledged writes alone while the first, which has not caught up, was down.
    virtual bool has_missed(NodeId, NodeId) const { return false; }

protected:
    ~FailureDetector() = default;
};

// A node that gossip has not mentioned yet is assumed to be alive.
constexpr Liveness liveness_of(PeerStatus status) noexcept {
    if (status <= PeerStatus::alive) return Liveness::alive;
    return status == PeerStatus::suspect ? Liveness::suspect : Liveness::dead;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
