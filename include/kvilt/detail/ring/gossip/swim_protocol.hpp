// One node's side of the membership protocol, through which nodes learn of joins, departures, failures and recoveries.
// A. Das, I. Gupta, A. Motivala: SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol,
// 2002; with the additions of Lifeguard (membership.hpp).
// docs/design/scaling.md
#pragma once

#include <kvilt/detail/ring/gossip/membership.hpp>

#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Packets to send and membership changes observed. Calls append to it.
struct SwimOutput {
    struct Packet {
        NodeId to{};
        std::string bytes{};
    };
    std::vector<Packet> packets{};     // may be lost, delayed or duplicated
    std::vector<PeerChange> changes{}; // status changes, in order
};

// A state machine without I/O or a clock. Pass it incoming packets, and call tick() once the monotonic clock reaches
// next_us(). After a pause, deliver the queued packets before calling tick(). Not thread-safe.
//
// In each interval a node probes one peer. Without an ack it asks other nodes to probe the peer indirectly. If that
// fails too, it marks the peer suspect and gossips the suspicion. The peer either refutes it with a higher incarnation
// or is declared dead after a timeout. Every packet to a suspect or dead node carries that state, so even a node that
// everyone considers dead finds out and refutes it.
class SwimProtocol {
public:
    // `seed` should differ between nodes and between restarts. Nodes that start together spread their packets.
    SwimProtocol(NodeId self, const SwimOptions& options, std::uint64_t seed, std::uint64_t now_us)
        : options_(options), self_(self), members_(self, options), random_(mix(seed, self.number)),
          number_(random_.below(std::size_t{1} << 20)),
          next_probe_us_(now_us + random_.below(to_us(options.probe_interval) + 1)),
          next_exchange_us_(now_us + random_.below(to_us(options.exchange_interval) + 1)) {}

    // Supplies seed nodes. Any seed that answers sends its full member list; until one does, the request is repeated.
    KVILT_DECL void join(std::span<const NodeId> contacts, std::uint64_t now_us);

    // Reports the local health of this node. While it is unhealthy, the node calls itself suspect instead of refuting
    // suspicions. It renews that claim in every interval, so it is declared dead only if it also becomes unreachable.
    KVILT_DECL void set_healthy(bool healthy, std::uint64_t now_us);
    bool is_healthy() const noexcept { return members_.own().status != PeerStatus::suspect; }

    KVILT_DECL std::uint64_t next_us() const noexcept;

    KVILT_DECL void tick(std::uint64_t now_us, SwimOutput& output);

    // Corrupt or misaddressed packets and stale updates have no effect.
    KVILT_DECL void receive(Bytes bytes, std::uint64_t now_us, SwimOutput& output);

    // ---- local view

    PeerState state(NodeId node) const noexcept { return members_.state(node); }
    std::size_t running() const noexcept { return members_.running(); }
    bool has_news() const noexcept { return !members_.news().empty(); }
    std::size_t health() const noexcept { return health_; } // Lifeguard score: 0 is healthy; higher slows probes

private:
    struct Probe {
        NodeId target = no_node; // no_node: no probe is outstanding
        std::uint64_t number = 0;
        std::uint64_t indirect_us = 0; // when the indirect probes start
        bool sent_indirect = false;
        std::size_t helpers = 0;
        std::size_t nacks = 0;

        bool needs_indirect_probe() const noexcept { return target != no_node && !sent_indirect; }
    };
    // An indirect probe on behalf of another node.
    struct Relay {
        NodeId requester{};
        std::uint64_t requested_number = 0;
        std::uint64_t number = 0;
        std::uint64_t end_us = 0;
    };
    static constexpr std::size_t relays_max = 256; // reached only if this node is being flooded

    static bool is_running(const PeerState& member) noexcept { return member.is_running(); }
    static bool is_alive(const PeerState& member) noexcept { return member.status == PeerStatus::alive; }
    static bool is_dead(const PeerState& member) noexcept { return member.status == PeerStatus::dead; }

    KVILT_DECL Membership::MergeContext at(std::uint64_t now_us, SwimOutput& output) noexcept;

    // Returns the earliest deadline other than the gossip timer.
    KVILT_DECL std::uint64_t next_timer_us() const noexcept;

    // ---- probes

    KVILT_DECL void begin_probe(std::uint64_t now_us, SwimOutput& output);

    KVILT_DECL void probe_indirectly(SwimOutput& output);

    // Missing nacks from the helpers suggest a local fault, so they worsen the local health score.
    KVILT_DECL void finish_probe(std::uint64_t now_us, SwimOutput& output);

    KVILT_DECL void answer(const GossipHeader& header, std::uint64_t now_us, SwimOutput& output);

    KVILT_DECL void accept_ack(const GossipHeader& header, SwimOutput& output);

    KVILT_DECL void begin_relay(const GossipHeader& request, std::uint64_t now_us, SwimOutput& output);
    KVILT_DECL void expire_relays(std::uint64_t now_us, SwimOutput& output);

    void worsen_health(std::size_t by) noexcept { health_ = std::min(health_ + by, options_.health_max - 1); }

    // Handles a local stall, which may have begun up to one interval before the next probe was due. Peers are not
    // blamed for acks and refutations that this node missed meanwhile.
    KVILT_DECL void handle_local_stall(std::uint64_t now_us);

    // ---- packets

    KVILT_DECL void send(GossipHeader header, NodeId to, SwimOutput& output);

    KVILT_DECL void gossip(std::uint64_t now_us, SwimOutput& output);

    // Membership anti-entropy: compares the full state with a random peer, which bounds the effect of lost packets.
    // Also contacts a node that appears dead, because otherwise neither side would notice that a partition has healed.
    KVILT_DECL void exchange(std::uint64_t now_us, SwimOutput& output);
    KVILT_DECL void request_members(SwimOutput& output);

    KVILT_DECL void send_members(GossipKind kind, NodeId to, SwimOutput& output);

    SwimOptions options_;
    NodeId self_;
    Membership members_;
    GossipRandom random_;
    Probe probe_{};
    std::vector<Relay> relays_{};
    std::uint64_t number_; // sequence number of the latest probe or relay
    std::size_t health_ = 0;
    bool must_join_ = false;
    std::uint64_t next_probe_us_;
    std::uint64_t next_exchange_us_;
    std::uint64_t next_gossip_us_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/gossip/swim_protocol.ipp>
#endif
