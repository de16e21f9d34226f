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
    Membership(NodeId self, const SwimOptions& options) : options_(options), self_(self) {
        member(self) = {0, PeerStatus::alive};
    }

    PeerState state(NodeId node) const noexcept {
        return node.number < members_.size() ? members_[node.number] : PeerState{};
    }
    const PeerState& own() const noexcept { return members_[self_.number]; }
    const std::vector<PeerState>& all() const noexcept { return members_; } // by number
    std::size_t running() const noexcept { return running_; }               // nodes not known to be dead, with this one
    UpdateQueue& news() noexcept { return news_; }
    const UpdateQueue& news() const noexcept { return news_; }

    // Equal for two nodes that know the same states.
    std::uint64_t digest() const noexcept {
        std::uint64_t digest = 0;
        for (std::size_t node = 0; node < members_.size(); ++node)
            if (const PeerState& state = members_[node]; state.status != PeerStatus::unknown)
                digest = mix(digest ^ node, state.incarnation << 3 | static_cast<std::uint8_t>(state.status));
        return digest;
    }

    // Takes the node for running until it is found out or heard that it is not.
    void assume(NodeId node, GossipRandom& random) {
        if (state(node).status == PeerStatus::unknown) set_state(node, {0, PeerStatus::alive}, random);
    }

    void announce_self() { news_.add({self_, own(), self_}); }
    void leave() {
        member(self_).status = PeerStatus::left;
        announce_self();
    }

    struct Learning {
        std::uint64_t now_us;
        GossipRandom& random;
        std::vector<PeerChange>& changes;
    };

    // Returns true if the update said that this node has failed, which it now refutes.
    bool learn(const PeerUpdate& update, const Learning& at, bool is_news = true) {
        if (update.node == self_) return refute(update.state);
        const PeerState known = state(update.node);
        if (update.state < known) return false;
        const auto suspicion = std::find_if(suspicions_.begin(), suspicions_.end(),
                                            [&](const Suspicion& each) { return each.node() == update.node; });
        if (update.state == known) {
            if (suspicion != suspicions_.end() && suspicion->confirm(update.by, options_)) news_.add(update);
            return false;
        }
        if (suspicion != suspicions_.end()) suspicions_.erase(suspicion);
        if (update.state.status == PeerStatus::suspect) suspicions_.emplace_back(update.node, update.by, at.now_us);
        set_state(update.node, update.state, at.random);
        if (update.state.status != known.status) at.changes.push_back({update.node, update.state});
        if (is_news) news_.add(update);
        return false;
    }

    // The same for an entry of the list that another node has sent. That node may have been cut off from a node that it
    // lists as dead. So a node that was running for this one is only suspected, and can refute it. What is new only
    // here is not passed on.
    bool learn_from_list(PeerUpdate update, const Learning& at) {
        const PeerState known = state(update.node);
        if (update.state.status == PeerStatus::dead && known.is_running()) update.state.status = PeerStatus::suspect;
        return learn(update, at, known.status != PeerStatus::unknown || update.node == update.by);
    }

    // This node did not get an ack.
    void suspect(NodeId node, const Learning& at) {
        if (state(node).is_running()) learn({node, {state(node).incarnation, PeerStatus::suspect}, self_}, at);
    }

    // Declares the nodes dead that were suspected for long enough.
    void end_suspicions(const Learning& at) {
        for (std::size_t n = 0; n < suspicions_.size();) {
            const NodeId node = suspicions_[n].node();
            if (at.now_us < suspicions_[n].end_us(options_, running_))
                ++n;
            else // removes the suspicion
                learn({node, {state(node).incarnation, PeerStatus::dead}, self_}, at);
        }
    }
    std::uint64_t next_suspicion_end_us() const noexcept {
        std::uint64_t next_us = std::numeric_limits<std::uint64_t>::max();
        for (const Suspicion& suspicion : suspicions_)
            next_us = std::min(next_us, suspicion.end_us(options_, running_));
        return next_us;
    }

    // Time in which this node could not have heard a refutation does not count.
    void prolong_suspicions(std::uint64_t us, std::uint64_t now_us) noexcept {
        for (Suspicion& suspicion : suspicions_) suspicion.prolong(us, now_us);
    }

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
    PeerState& member(NodeId node) {
        if (node.number >= members_.size()) members_.resize(node.number + 1);
        return members_[node.number];
    }

    void set_state(NodeId node, const PeerState& state, GossipRandom& random) {
        PeerState& known = member(node);
        if (known.status == PeerStatus::unknown) order_.add(node, random);
        running_ = running_ - known.is_running() + state.is_running();
        known = state;
    }

    bool refute(const PeerState& claim) {
        PeerState& own = member(self_);
        if (claim <= own || claim.incarnation == incarnation_max) return false;
        own.incarnation = claim.incarnation + 1;
        announce_self();
        return claim.status != PeerStatus::alive;
    }

    SwimOptions options_;
    NodeId self_;
    std::vector<PeerState> members_{};
    std::size_t running_ = 1;
    PeerOrder order_{}; // without this node
    UpdateQueue news_{};
    std::vector<Suspicion> suspicions_{};
};

} // namespace kvilt::cluster
