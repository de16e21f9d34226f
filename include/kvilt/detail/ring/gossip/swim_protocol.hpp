// The membership protocol of one node: nodes learn from one another which nodes join, leave, fail and return.
// A. Das, I. Gupta, A. Motivala: SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol,
// 2002; with the additions of Lifeguard (membership.hpp).
// docs/design/scaling.md
#pragma once

#include <kvilt/detail/ring/gossip/membership.hpp>

#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// What a call wants to be done, and what the node has learned in it. Calls append to it.
struct SwimOutput {
    struct Packet {
        NodeId to{};
        std::string bytes{};
    };
    std::vector<Packet> packets{};     // to send; each may be lost, late or arrive twice
    std::vector<PeerChange> changes{}; // nodes whose status is another one now, in order
};

// Sends nothing and has no clock: give it the packets that arrive, and call tick() when next_us() has come. Times are
// those of a monotonic clock. After a pause first give it the packets that have waited. For one thread; see Swim.
//
// In each interval a node probes another one. If there is no ack it asks others to probe that node, and if they get
// none either the node is suspected, which everybody hears. The suspected node refutes it by a higher incarnation, or
// is declared dead after a while. A packet to a node that is thought to be suspect or dead says so. So even a node that
// everybody thinks dead finds out, and refutes it.
class SwimProtocol {
public:
    // `seed` should differ between nodes and between restarts.
    SwimProtocol(NodeId self, const SwimOptions& options, std::uint64_t seed, std::uint64_t now_us)
        : options_(options), self_(self), members_(self, options), random_(mix(seed, self.number)),
          number_(random_.below(std::size_t{1} << 20)),
          next_probe_us_(now_us + random_.below(to_us(options.probe_interval) +
                                                1)), // nodes that start together spread their packets
          next_exchange_us_(now_us + random_.below(to_us(options.exchange_interval) + 1)) {}

    // Names nodes that may be running. One that answers tells about all others; until then they are asked again.
    KVILT_DECL void join(std::span<const NodeId> contacts, std::uint64_t now_us);

    // Tells that this node stops. Go on with tick() for some intervals, or until has_news() is false; otherwise the
    // others find out by probes, and think that it has failed.
    KVILT_DECL void leave(std::uint64_t now_us);

    // Reports the local health of this node. While it is unhealthy, the node calls itself suspect instead of refuting
    // suspicions. It renews that claim in every interval, so it is declared dead only if it also becomes unreachable.
    KVILT_DECL void set_healthy(bool healthy, std::uint64_t now_us);
    bool is_healthy() const noexcept { return members_.own().status != PeerStatus::suspect; }

    // Tells that a dead node will not return, so that nobody asks for it any more.
    KVILT_DECL void remove(NodeId node, std::uint64_t now_us, SwimOutput& output);

    KVILT_DECL std::uint64_t next_us() const noexcept;

    KVILT_DECL void tick(std::uint64_t now_us, SwimOutput& output);

    // A packet that is damaged or not for this node changes nothing, and old news neither.
    KVILT_DECL void receive(Bytes bytes, std::uint64_t now_us, SwimOutput& output);

    // ---- the version of data that all nodes should agree on, such as the member table of a ring

    // The node now has this version. All its packets say so: whoever has an older one can get the data from it.
    KVILT_DECL void hold(std::uint64_t version, std::uint64_t now_us);
    struct DataHolder {
        std::uint64_t version = 0;
        NodeId node = no_node; // the last one that was heard to have it
    };
    DataHolder newest() const noexcept { return newest_; }

    // ---- what is known

    PeerState state(NodeId node) const noexcept { return members_.state(node); }
    std::size_t running() const noexcept { return members_.running(); }
    bool has_news() const noexcept { return !members_.news().empty() || version_news_ != 0; }
    std::size_t health() const noexcept { return health_; }     // 0: good; else the node probes more slowly
    std::uint64_t refused() const noexcept { return refused_; } // packets

private:
    struct Probe {
        NodeId target = no_node; // no_node: none is waiting for an ack
        std::uint64_t number = 0;
        std::uint64_t help_us = 0; // when others are asked
        bool helped = false;
        std::size_t helpers = 0;
        std::size_t nacks = 0;

        bool needs_help() const noexcept { return target != no_node && !helped; }
    };
    // A probe for another node, which asked for it.
    struct Relay {
        NodeId asker{};
        std::uint64_t asked_number = 0;
        std::uint64_t number = 0;
        std::uint64_t end_us = 0;
    };
    static constexpr std::size_t relays_max = 256; // more than a ring asks for, unless something floods this node

    static bool is_running(const PeerState& member) noexcept { return member.is_running(); }
    static bool is_alive(const PeerState& member) noexcept { return member.status == PeerStatus::alive; }
    static bool is_dead(const PeerState& member) noexcept { return member.status == PeerStatus::dead; }

    KVILT_DECL Membership::Learning at(std::uint64_t now_us, SwimOutput& output) noexcept;

    // When something is due whether or not there is news.
    KVILT_DECL std::uint64_t next_timer_us() const noexcept;

    // ---- probes

    KVILT_DECL void begin_probe(std::uint64_t now_us, SwimOutput& output);

    KVILT_DECL void ask_helpers(SwimOutput& output);

    // If the helpers did not even say that they have no ack, the fault is probably on this side.
    KVILT_DECL void finish_probe(std::uint64_t now_us, SwimOutput& output);

    KVILT_DECL void answer(const GossipHeader& header, std::uint64_t now_us, SwimOutput& output);

    KVILT_DECL void accept_ack(const GossipHeader& header, SwimOutput& output);

    KVILT_DECL void begin_relay(const GossipHeader& request, std::uint64_t now_us, SwimOutput& output);
    KVILT_DECL void end_relays(std::uint64_t now_us, SwimOutput& output);

    void worsen_health(std::size_t by) noexcept { health_ = std::min(health_ + by, options_.health_max - 1); }

    // This node did nothing for a while, up to one interval before its next probe was due. It blames no other node for
    // acks and refutations that it did not hear.
    KVILT_DECL void forgive_pause(std::uint64_t now_us);

    // ---- packets

    KVILT_DECL void send(GossipHeader header, NodeId to, SwimOutput& output);

    KVILT_DECL void gossip(std::uint64_t now_us, SwimOutput& output);

    // Compares all that is known with that of another node, so that no lost packet matters for long. Also with a node
    // that seems to be dead: after a network cut has ended, somebody must begin to speak.
    KVILT_DECL void exchange(std::uint64_t now_us, SwimOutput& output);
    KVILT_DECL void request_members(SwimOutput& output);

    KVILT_DECL void send_members(GossipKind kind, NodeId to, SwimOutput& output);

    SwimOptions options_;
    NodeId self_;
    Membership members_;
    GossipRandom random_;
    Probe probe_{};
    std::vector<Relay> relays_{};
    std::uint64_t number_; // of the last probe or relay
    std::size_t health_ = 0;
    bool must_join_ = false;
    std::uint64_t held_version_ = 0;
    DataHolder newest_{};
    std::size_t version_news_ = 0; // how often the version is still told without another reason
    std::uint64_t next_probe_us_;
    std::uint64_t next_exchange_us_;
    std::uint64_t next_gossip_us_ = 0;
    std::uint64_t refused_ = 0;
};

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/gossip/swim_protocol.ipp>
#endif
