// One node's view of the cluster membership, and the rules for merging gossiped updates into it.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/ring/gossip/gossip_packet.hpp>
#include <kvilt/detail/ring/gossip/swim_options.hpp>

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A random number generator whose nth number depends only on the seed and n.
class GossipRandom {
public:
    explicit GossipRandom(std::uint64_t seed) noexcept : seed_(seed) {}
    // Returns 0 to `bound` - 1; `bound` must not be 0.
    std::size_t below(std::size_t bound) noexcept { return static_cast<std::size_t>(mix(seed_, count_++) % bound); }

private:
    std::uint64_t seed_;
    std::uint64_t count_ = 0;
};

// Randomized round-robin selection of probe targets. next() visits all n nodes in random order and then reshuffles, so
// fewer than 2n calls pass between two visits of a node. Independent random choices would give no such bound.
class PeerOrder {
public:
    // The new node is visited in the current round.
    void add(NodeId node, GossipRandom& random) {
        turns_.push_back(node);
        std::swap(turns_.back(), turns_[next_ + random.below(turns_.size() - next_)]);
        draws_.push_back(node);
    }

    // Returns the next node that satisfies `wanted`, or no_node if there is none.
    template <class Wanted>
    NodeId next(GossipRandom& random, Wanted wanted) {
        for (std::size_t left = 2 * turns_.size(); left != 0; --left) {
            if (next_ == turns_.size()) {
                next_ = 0;
                for (std::size_t n = turns_.size(); n > 1; --n) std::swap(turns_[n - 1], turns_[random.below(n)]);
            }
            if (const NodeId node = turns_[next_++]; wanted(node)) return node;
        }
        return no_node;
    }

    // Returns up to `count` distinct random nodes that satisfy `wanted`.
    template <class Wanted>
    std::vector<NodeId> draw(std::size_t count, GossipRandom& random, Wanted wanted) {
        std::vector<NodeId> drawn;
        for (std::size_t n = 0; n < draws_.size() && drawn.size() < count; ++n) {
            std::swap(draws_[n], draws_[n + random.below(draws_.size() - n)]);
            if (wanted(draws_[n])) drawn.push_back(draws_[n]);
        }
        return drawn;
    }

private:
    std::vector<NodeId> turns_{};
    std::size_t next_ = 0;
    std::vector<NodeId> draws_{};
};

// Suspicion timer of a node that failed a probe. Each independent confirmation shortens the timeout.
// A. Dadgar, J. Phillips, J. Currey: Lifeguard: SWIM-ing with situational awareness, 2017.
class Suspicion {
public:
    Suspicion(NodeId node, NodeId by, std::uint64_t now_us) : node_(node), began_us_(now_us), by_{by} {}

    NodeId node() const noexcept { return node_; }

    // Returns false if `by` already suspects the node, or if there are enough confirmations already.
    bool confirm(NodeId by, const SwimOptions& options) {
        if (by_.size() > options.confirmations || std::find(by_.begin(), by_.end(), by) != by_.end()) return false;
        by_.push_back(by);
        return true;
    }

    std::uint64_t end_us(const SwimOptions& options, std::size_t nodes) const noexcept {
        return began_us_ + options.suspicion_us(nodes, by_.size() - 1);
    }

    // Extends the timeout by a period in which the local node could not have received a refutation.
    void prolong(std::uint64_t us, std::uint64_t now_us) noexcept { began_us_ = std::min(began_us_ + us, now_us); }

private:
    NodeId node_;
    std::uint64_t began_us_;
    std::vector<NodeId> by_;
};

// Updates waiting to be disseminated. They are piggybacked on outgoing packets.
class UpdateQueue {
public:
    bool empty() const noexcept { return updates_.empty(); }

    // Drops queued updates that carry an older state of the same node.
    void add(const PeerUpdate& update) {
        std::erase_if(updates_, [&](const Entry& entry) {
            return entry.update.node == update.node && entry.update.state < update.state;
        });
        updates_.insert(updates_.begin(), {update, 0, ++added_});
    }

    // Adds as many updates as fit: the least often sent first, and the newest among equals. An update is dropped once
    // it has been sent `transmissions` times.
    void write_to(GossipWriter& packet, std::size_t transmissions) {
        std::size_t written = 0;
        while (written < updates_.size() && packet.add(updates_[written].update)) ++updates_[written++].sent;
        if (written == 0) return;
        std::erase_if(updates_, [&](const Entry& entry) { return entry.sent >= transmissions; });
        std::sort(updates_.begin(), updates_.end(), [](const Entry& a, const Entry& b) {
            return a.sent != b.sent ? a.sent < b.sent : a.number > b.number;
        });
    }

private:
    struct Entry {
        PeerUpdate update{};
        std::size_t sent = 0;
        std::uint64_t number = 0; // insertion order
    };

    std::vector<Entry> updates_{}; // in sending order
    std::uint64_t added_ = 0;
};

struct PeerChange {
    NodeId node{};
    PeerState state{};
};

// Not thread-safe.
class Membership {
public:
    KVILT_DECL Membership(NodeId self, const SwimOptions& options);

    KVILT_DECL PeerState state(NodeId node) const noexcept;
    const PeerState& own() const noexcept { return members_[self_.number]; }
    const std::vector<PeerState>& all() const noexcept { return members_; } // indexed by node number
    // alive or suspect nodes, including this one
    std::size_t running() const noexcept { return running_; }
    UpdateQueue& news() noexcept { return news_; }
    const UpdateQueue& news() const noexcept { return news_; }

    // Equal on two nodes whose views agree.
    KVILT_DECL std::uint64_t digest() const noexcept;

    // Treats an unknown node as alive until a probe or an update shows otherwise.
    KVILT_DECL void assume(NodeId node, GossipRandom& random);

    void announce_self() { news_.add({self_, own(), self_}); }
    // Announces a new incarnation with this status.
    KVILT_DECL void declare_self(PeerStatus status);

    struct MergeContext {
        std::uint64_t now_us;
        GossipRandom& random;
        std::vector<PeerChange>& changes;
    };

    // Merges an update. Returns true if it claimed that this node has failed, which this node now refutes.
    KVILT_DECL bool learn(const PeerUpdate& update, const MergeContext& at, bool is_news = true);

    // Like learn(), for an entry of a peer's full member list. The peer may have been partitioned from a node that it
    // lists as dead, so a node that is running in the local view is only suspected and can refute that. An entry that
    // is new only to this node is not gossiped further.
    KVILT_DECL bool learn_from_list(PeerUpdate update, const MergeContext& at);

    // Call when a probe of `node` got no ack.
    KVILT_DECL void suspect(NodeId node, const MergeContext& at);

    // Declares nodes dead whose suspicion has timed out.
    KVILT_DECL void expire_suspicions(const MergeContext& at);
    KVILT_DECL std::uint64_t next_suspicion_end_us() const noexcept;

    // Extends all timeouts by a period in which the local node could not have received a refutation.
    KVILT_DECL void extend_suspicions(std::uint64_t us, std::uint64_t now_us) noexcept;

    // ---- peer selection, filtered by wanted(const PeerState&)

    template <class Wanted>
    NodeId next_probe_target(GossipRandom& random, Wanted wanted) {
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
    PeerOrder order_{}; // excludes this node
    UpdateQueue news_{};
    std::vector<Suspicion> suspicions_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/gossip/membership.ipp>
#endif
