// What one node knows about all nodes, and the rules by which it believes what others say.
#pragma once

#include <kvilt/detail/ring/gossip/peer_order.hpp>
#include <kvilt/detail/ring/gossip/suspicion.hpp>
#include <kvilt/detail/ring/gossip/update_queue.hpp>

#include <limits>
#include <vector>

namespace kvilt::cluster {

struct PeerChange {
    NodeId node{};
    PeerState state{};
};

// For one thread.
class Membership {
public:
    KVILT_DECL Membership(NodeId self, const SwimOptions& options);

    KVILT_DECL PeerState state(NodeId node) const noexcept;
    const PeerState& own() const noexcept { return members_[self_.number]; }
    const std::vector<PeerState>& all() const noexcept { return members_; } // by number
    std::size_t running() const noexcept { return running_; }               // nodes not known to be dead, with this one
    UpdateQueue& news() noexcept { return news_; }
    const UpdateQueue& news() const noexcept { return news_; }

    // Equal for two nodes that know the same states.
    KVILT_DECL std::uint64_t digest() const noexcept;

    // Takes the node for running until it is found out or heard that it is not.
    KVILT_DECL void assume(NodeId node, GossipRandom& random);

    void announce_self() { news_.add({self_, own(), self_}); }
    KVILT_DECL void leave();

    struct Learning {
        std::uint64_t now_us;
        GossipRandom& random;
        std::vector<PeerChange>& changes;
    };

    // Returns true if the update said that this node has failed, which it now refutes.
    KVILT_DECL bool learn(const PeerUpdate& update, const Learning& at, bool is_news = true);

    // The same for an entry of the list that another node has sent. That node may have been cut off from a node that it
    // lists as dead. So a node that was running for this one is only suspected, and can refute it. What is new only
    // here is not passed on.
    KVILT_DECL bool learn_from_list(PeerUpdate update, const Learning& at);

    // This node did not get an ack.
    KVILT_DECL void suspect(NodeId node, const Learning& at);

    // Declares the nodes dead that were suspected for long enough.
    KVILT_DECL void end_suspicions(const Learning& at);
    KVILT_DECL std::uint64_t next_suspicion_end_us() const noexcept;

    // Time in which this node could not have heard a refutation does not count.
    KVILT_DECL void prolong_suspicions(std::uint64_t us, std::uint64_t now_us) noexcept;

    // ---- choice of nodes; wanted(const PeerState&) says which

    template <class Wanted>
    NodeId next_in_turn(GossipRandom& random, Wanted wanted) {
        return order_.next(random, [&](NodeId node) { return wanted(state(node)); });
    }
    template <class Wanted>
    std::vector<NodeId> draw(std::size_t count, GossipRandom& random, Wanted wanted) {
        return order_.draw(count, random, [&](NodeId node) { return wanted(state(node)); });
    }

private:
    KVILT_DECL PeerState& member(NodeId node);

    KVILT_DECL void set_state(NodeId node, const PeerState& state, GossipRandom& random);

    KVILT_DECL bool refute(const PeerState& claim);

    SwimOptions options_;
    NodeId self_;
    std::vector<PeerState> members_{};
    std::size_t running_ = 1;
    PeerOrder order_{}; // without this node
    UpdateQueue news_{};
    std::vector<Suspicion> suspicions_{};
};

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/gossip/membership.ipp>
#endif
