// Definitions for swim_protocol.hpp.
#pragma once

#include <kvilt/detail/ring/gossip/swim_protocol.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL void SwimProtocol::join(std::span<const NodeId> contacts, std::uint64_t now_us) {
    for (const NodeId contact : contacts)
        if (contact != self_) members_.assume(contact, random_);
    must_join_ = true;
    members_.announce_self();
    next_exchange_us_ = now_us;
}

KVILT_DECL void SwimProtocol::set_healthy(bool healthy, std::uint64_t now_us) {
    if (healthy == is_healthy()) return;
    members_.declare_self(healthy ? PeerStatus::alive : PeerStatus::suspect);
    next_gossip_us_ = now_us;
}

KVILT_DECL std::uint64_t SwimProtocol::next_us() const noexcept {
    return has_news() ? std::min(next_gossip_us_, next_timer_us()) : next_timer_us();
}

KVILT_DECL void SwimProtocol::tick(std::uint64_t now_us, SwimOutput& output) {
    if (now_us > next_probe_us_ + to_us(options_.probe_timeout)) handle_local_stall(now_us);
    if (probe_.needs_indirect_probe() && now_us >= probe_.indirect_us) probe_indirectly(output);
    if (now_us >= next_probe_us_) {
        finish_probe(now_us, output);
        begin_probe(now_us, output);
    }
    members_.expire_suspicions(at(now_us, output));
    expire_relays(now_us, output);
    if (has_news() && now_us >= next_gossip_us_) gossip(now_us, output);
    if (now_us >= next_exchange_us_) exchange(now_us, output);
}

KVILT_DECL void SwimProtocol::receive(Bytes bytes, std::uint64_t now_us, SwimOutput& output) {
    const std::optional<GossipPacket> packet = read_gossip_packet(bytes, options_.ring, self_);
    if (!packet || packet->header.from == self_) return;
    const GossipHeader& header = packet->header;
    const Membership::MergeContext context = at(now_us, output);
    for (const PeerUpdate& update : packet->updates)
        if (packet->lists_members() ? members_.learn_from_list(update, context) : members_.learn(update, context))
            worsen_health(1);
    answer(header, now_us, output);
}

KVILT_DECL Membership::MergeContext SwimProtocol::at(std::uint64_t now_us, SwimOutput& output) noexcept {
    return {now_us, random_, output.changes};
}

KVILT_DECL std::uint64_t SwimProtocol::next_timer_us() const noexcept {
    std::uint64_t next_us = std::min({next_probe_us_, next_exchange_us_, members_.next_suspicion_end_us()});
    if (probe_.needs_indirect_probe()) next_us = std::min(next_us, probe_.indirect_us);
    for (const Relay& relay : relays_) next_us = std::min(next_us, relay.end_us);
    return next_us;
}

KVILT_DECL void SwimProtocol::begin_probe(std::uint64_t now_us, SwimOutput& output) {
    next_probe_us_ = now_us + to_us(options_.probe_interval) * (health_ + 1);
    if (!is_healthy()) members_.declare_self(PeerStatus::suspect);
    if (must_join_) request_members(output);
    const NodeId target = members_.next_probe_target(random_, &is_running);
    if (target == no_node) return;
    probe_ = {
        .target = target, .number = ++number_, .indirect_us = now_us + to_us(options_.probe_timeout) * (health_ + 1)};
    send({.kind = GossipKind::ping, .number = probe_.number}, target, output);
}

KVILT_DECL void SwimProtocol::probe_indirectly(SwimOutput& output) {
    probe_.sent_indirect = true;
    for (const NodeId helper : members_.draw(options_.helpers + 1, random_, &is_alive)) {
        if (helper == probe_.target || probe_.helpers == options_.helpers) continue;
        ++probe_.helpers;
        send({.kind = GossipKind::ping_request, .number = probe_.number, .target = probe_.target}, helper, output);
    }
}

KVILT_DECL void SwimProtocol::finish_probe(std::uint64_t now_us, SwimOutput& output) {
    const NodeId target = std::exchange(probe_.target, no_node);
    if (target == no_node) return;
    worsen_health(probe_.helpers == 0 ? 1 : probe_.helpers - std::min(probe_.nacks, probe_.helpers));
    members_.suspect(target, at(now_us, output));
}

KVILT_DECL void SwimProtocol::answer(const GossipHeader& header, std::uint64_t now_us, SwimOutput& output) {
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

KVILT_DECL void SwimProtocol::accept_ack(const GossipHeader& header, SwimOutput& output) {
    if (probe_.target != no_node && header.number == probe_.number) {
        probe_.target = no_node;
        health_ -= health_ != 0;
        return;
    }
    const auto relay = std::ranges::find(relays_, header.number, &Relay::number);
    if (relay == relays_.end()) return;
    send({.kind = GossipKind::ack, .number = relay->requested_number}, relay->requester, output);
    relays_.erase(relay);
}

KVILT_DECL void SwimProtocol::begin_relay(const GossipHeader& request, std::uint64_t now_us, SwimOutput& output) {
    if (relays_.size() == relays_max || request.target == self_) return;
    relays_.push_back({request.from, request.number, ++number_, now_us + to_us(options_.probe_timeout) / 5 * 4});
    send({.kind = GossipKind::ping, .number = number_}, request.target, output);
}

KVILT_DECL void SwimProtocol::expire_relays(std::uint64_t now_us, SwimOutput& output) {
    std::erase_if(relays_, [&](const Relay& relay) {
        if (now_us < relay.end_us) return false;
        send({.kind = GossipKind::nack, .number = relay.requested_number}, relay.requester, output);
        return true;
    });
}

KVILT_DECL void SwimProtocol::handle_local_stall(std::uint64_t now_us) {
    worsen_health(1);
    probe_.target = no_node;
    relays_.clear();
    members_.extend_suspicions(now_us - next_probe_us_ + to_us(options_.probe_interval), now_us);
}

KVILT_DECL void SwimProtocol::send(GossipHeader header, NodeId to, SwimOutput& output) {
    header.from = self_;
    GossipWriter packet(header, options_.packet_bytes_max);
    if (const PeerState known = state(to); known.status > PeerStatus::alive) packet.add({to, known, self_});
    members_.news().write_to(packet, options_.transmissions_of(running()));
    output.packets.push_back({to, std::move(packet).finish(options_.ring, to)});
}

KVILT_DECL void SwimProtocol::gossip(std::uint64_t now_us, SwimOutput& output) {
    next_gossip_us_ = now_us + to_us(options_.gossip_interval);
    for (const NodeId node : members_.draw(options_.gossip_nodes, random_, &is_running))
        send({.kind = GossipKind::news}, node, output);
}

KVILT_DECL void SwimProtocol::exchange(std::uint64_t now_us, SwimOutput& output) {
    next_exchange_us_ =
        now_us + to_us(options_.exchange_interval) / 2 + random_.below(to_us(options_.exchange_interval) + 1);
    if (must_join_) return request_members(output);
    for (const auto wanted : {&is_running, &is_dead})
        for (const NodeId node : members_.draw(1, random_, wanted))
            send({.kind = GossipKind::compare, .number = members_.digest()}, node, output);
}

KVILT_DECL void SwimProtocol::request_members(SwimOutput& output) {
    for (const NodeId node : members_.draw(1, random_, &is_running))
        send_members(GossipKind::members_request, node, output);
}

KVILT_DECL void SwimProtocol::send_members(GossipKind kind, NodeId to, SwimOutput& output) {
    const std::vector<PeerState>& all = members_.all();
    for (std::size_t next = 0; next < all.size();) {
        GossipWriter packet({.kind = kind, .from = self_}, options_.packet_bytes_max);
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

} // namespace kvilt::inline KVILT_ABI::detail::ring
