// The membership protocol of one node: nodes learn from one another which nodes join, leave, fail and return.
// A. Das, I. Gupta, A. Motivala: SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol,
// 2002; with the additions of Lifeguard (membership.hpp).
// docs/scale.md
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
    void join(std::span<const NodeId> contacts, std::uint64_t now_us) {
        for (const NodeId contact : contacts)
            if (contact != self_) members_.assume(contact, random_);
        must_join_ = true;
        members_.announce_self();
        next_exchange_us_ = now_us;
    }

    // Tells that this node stops. Go on with tick() for some intervals, or until has_news() is false; otherwise the
    // others find out by probes, and think that it has failed.
    void leave(std::uint64_t now_us) {
        members_.leave();
        next_gossip_us_ = now_us;
    }

    // Tells that a dead node will not return, so that nobody asks for it any more.
    void remove(NodeId node, std::uint64_t now_us, SwimOutput& output) {
        members_.learn({node, {state(node).incarnation, PeerStatus::left}, self_}, at(now_us, output));
    }

    std::uint64_t next_us() const noexcept {
        return has_news() ? std::min(next_gossip_us_, next_timer_us()) : next_timer_us();
    }

    void tick(std::uint64_t now_us, SwimOutput& output) {
        if (now_us > next_probe_us_ + to_us(options_.probe_timeout)) forgive_pause(now_us);
        if (probe_.needs_help() && now_us >= probe_.help_us) ask_helpers(output);
        if (now_us >= next_probe_us_) {
            finish_probe(now_us, output);
            begin_probe(now_us, output);
        }
        members_.end_suspicions(at(now_us, output));
        end_relays(now_us, output);
        if (has_news() && now_us >= next_gossip_us_) gossip(now_us, output);
        if (now_us >= next_exchange_us_) exchange(now_us, output);
    }

    // A packet that is damaged or not for this node changes nothing, and old news neither.
    void receive(Bytes bytes, std::uint64_t now_us, SwimOutput& output) {
        const std::optional<GossipPacket> packet = read_gossip_packet(bytes, options_.ring, self_);
        if (!packet || packet->header.from == self_) {
            ++refused_;
            return;
        }
        const GossipHeader& header = packet->header;
        if (header.data_version != 0 && header.data_version >= newest_.version)
            newest_ = {header.data_version, header.from};
        for (const PeerUpdate& update : packet->updates) {
            const Membership::Learning learning = at(now_us, output);
            if (packet->lists_members() ? members_.learn_from_list(update, learning) : members_.learn(update, learning))
                worsen_health(1);
        }
        answer(header, now_us, output);
    }

    // ---- the version of data that all nodes should agree on, such as the member table of a ring

    // The node now has this version. All its packets say so: whoever has an older one can get the data from it.
    void hold(std::uint64_t version, std::uint64_t now_us) {
        if (version <= held_version_) return;
        held_version_ = version;
        if (version >= newest_.version) newest_ = {version, self_};
        version_news_ = options_.transmissions_of(running());
        next_gossip_us_ = std::max(next_gossip_us_, now_us);
    }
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

    Membership::Learning at(std::uint64_t now_us, SwimOutput& output) noexcept {
        return {now_us, random_, output.changes};
    }

    // When something is due whether or not there is news.
    std::uint64_t next_timer_us() const noexcept {
        std::uint64_t next_us = std::min({next_probe_us_, next_exchange_us_, members_.next_suspicion_end_us()});
        if (probe_.needs_help()) next_us = std::min(next_us, probe_.help_us);
        for (const Relay& relay : relays_) next_us = std::min(next_us, relay.end_us);
        return next_us;
    }

    // ---- probes

    void begin_probe(std::uint64_t now_us, SwimOutput& output) {
        next_probe_us_ = now_us + to_us(options_.probe_interval) * (health_ + 1);
        if (members_.own().status == PeerStatus::left) return;
        if (must_join_) request_members(output);
        const NodeId target = members_.next_in_turn(random_, &is_running);
        if (target == no_node) return;
        probe_ = {
            .target = target, .number = ++number_, .help_us = now_us + to_us(options_.probe_timeout) * (health_ + 1)};
        send({.kind = GossipKind::ping, .number = probe_.number}, target, output);
    }

    void ask_helpers(SwimOutput& output) {
        probe_.helped = true;
        for (const NodeId helper : members_.draw(options_.helpers + 1, random_, &is_alive)) {
            if (helper == probe_.target || probe_.helpers == options_.helpers) continue;
            ++probe_.helpers;
            send({.kind = GossipKind::ping_request, .number = probe_.number, .target = probe_.target}, helper, output);
        }
    }

    // If the helpers did not even say that they have no ack, the fault is probably on this side.
    void finish_probe(std::uint64_t now_us, SwimOutput& output) {
        const NodeId target = std::exchange(probe_.target, no_node);
        if (target == no_node) return;
        worsen_health(probe_.helpers == 0 ? 1 : probe_.helpers - std::min(probe_.nacks, probe_.helpers));
        members_.suspect(target, at(now_us, output));
    }

    void answer(const GossipHeader& header, std::uint64_t now_us, SwimOutput& output) {
        switch (header.kind) {
        case GossipKind::ping:
            return send({.kind = GossipKind::ack, .number = header.number}, header.from, output);
        case GossipKind::ping_request:
            return begin_relay(header, now_us, output);
        case GossipKind::ack:
            return accept_ack(header, output);
        case GossipKind::nack:
            probe_.nacks += header.number == probe_.number;
            return;
        case GossipKind::compare:
            if (header.number != members_.digest()) send_members(GossipKind::members_request, header.from, output);
            return;
        case GossipKind::members_request:
            send_members(GossipKind::members, header.from, output);
            [[fallthrough]];
        case GossipKind::members:
            must_join_ = false;
            return;
        case GossipKind::news:
            return;
        }
    }

    void accept_ack(const GossipHeader& header, SwimOutput& output) {
        if (probe_.target != no_node && header.number == probe_.number) {
            probe_.target = no_node;
            health_ -= health_ != 0;
            return;
        }
        const auto relay = std::find_if(relays_.begin(), relays_.end(),
                                        [&](const Relay& each) { return each.number == header.number; });
        if (relay == relays_.end()) return;
        send({.kind = GossipKind::ack, .number = relay->asked_number}, relay->asker, output);
        relays_.erase(relay);
    }

    void begin_relay(const GossipHeader& request, std::uint64_t now_us, SwimOutput& output) {
        if (relays_.size() == relays_max || request.target == self_) return;
        relays_.push_back({request.from, request.number, ++number_, now_us + to_us(options_.probe_timeout) / 5 * 4});
        send({.kind = GossipKind::ping, .number = number_}, request.target, output);
    }
    void end_relays(std::uint64_t now_us, SwimOutput& output) {
        std::erase_if(relays_, [&](const Relay& relay) {
            if (now_us < relay.end_us) return false;
            send({.kind = GossipKind::nack, .number = relay.asked_number}, relay.asker, output);
            return true;
        });
    }

    void worsen_health(std::size_t by) noexcept { health_ = std::min(health_ + by, options_.health_max - 1); }

    // This node did nothing for a while, up to one interval before its next probe was due. It blames no other node for
    // acks and refutations that it did not hear.
    void forgive_pause(std::uint64_t now_us) {
        worsen_health(1);
        probe_.target = no_node;
        relays_.clear();
        members_.prolong_suspicions(now_us - next_probe_us_ + to_us(options_.probe_interval), now_us);
    }

    // ---- packets

    void send(GossipHeader header, NodeId to, SwimOutput& output) {
        header.from = self_;
        header.data_version = held_version_;
        GossipWriter packet(header, options_.packet_bytes_max);
        if (const PeerState known = state(to); known.status > PeerStatus::alive) packet.add({to, known, self_});
        members_.news().write_to(packet, options_.transmissions_of(running()));
        output.packets.push_back({to, std::move(packet).finish(options_.ring, to)});
    }

    void gossip(std::uint64_t now_us, SwimOutput& output) {
        next_gossip_us_ = now_us + to_us(options_.gossip_interval);
        version_news_ -= version_news_ != 0;
        for (const NodeId node : members_.draw(options_.gossip_nodes, random_, &is_running))
            send({.kind = GossipKind::news}, node, output);
    }

    // Compares all that is known with that of another node, so that no lost packet matters for long. Also with a node
    // that seems to be dead: after a network cut has ended, somebody must begin to speak.
    void exchange(std::uint64_t now_us, SwimOutput& output) {
        next_exchange_us_ =
            now_us + to_us(options_.exchange_interval) / 2 + random_.below(to_us(options_.exchange_interval) + 1);
        if (must_join_) return request_members(output);
        for (const auto wanted : {&is_running, &is_dead})
            for (const NodeId node : members_.draw(1, random_, wanted))
                send({.kind = GossipKind::compare, .number = members_.digest()}, node, output);
    }
    void request_members(SwimOutput& output) {
        for (const NodeId node : members_.draw(1, random_, &is_running))
            send_members(GossipKind::members_request, node, output);
    }

    void send_members(GossipKind kind, NodeId to, SwimOutput& output) {
        const std::vector<PeerState>& all = members_.all();
        for (std::size_t next = 0; next < all.size();) {
            GossipWriter packet({.kind = kind, .from = self_, .data_version = held_version_},
                                options_.packet_bytes_max);
            packet.begin_members(NodeId{static_cast<std::uint32_t>(next)});
            while (next < all.size()) {
                std::size_t end = next + 1;
                while (end < all.size() && all[end] == all[next]) ++end;
                if (!packet.add_run(end - next, all[next])) break;
                next = end;
            }
            output.packets.push_back({to, std::move(packet).finish(options_.ring, to)});
            kind = GossipKind::members; // one answer is enough
        }
    }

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
