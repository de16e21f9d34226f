// Tests the rules of the SWIM membership protocol on a single node.
#include <kvilt/detail/ring/gossip/failure_detector.hpp>
#include <kvilt/detail/ring/gossip/swim_protocol.hpp>

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <set>

using namespace kvilt;
using namespace kvilt::detail::ring;

namespace {

constexpr std::uint64_t second = 1'000'000;
constexpr NodeId self{0};
constexpr NodeId target{1};

// One node; the test plays all others.
struct OneNode {
    explicit OneNode(std::uint32_t nodes, const SwimOptions& with = {}) : options(with), protocol(self, with, 7, 0) {
        std::vector<NodeId> contacts;
        for (std::uint32_t node = 1; node < nodes; ++node) contacts.push_back(NodeId{node});
        protocol.join(contacts, 0);
        run_until(0);
        hear(NodeId{nodes - 1}, GossipKind::members); // ends the join
    }

    // What the node sends while time passes; packets that only tell news are left out.
    std::vector<SwimOutput::Packet> run_until(std::uint64_t time_us) {
        output.packets.clear();
        while (protocol.next_us() <= time_us) {
            now_us = std::max(now_us, protocol.next_us());
            protocol.tick(now_us, output);
        }
        now_us = std::max(now_us, time_us);
        return output.packets;
    }
    void hear(NodeId from, GossipKind kind, std::uint64_t probe = 0, const std::vector<PeerUpdate>& updates = {}) {
        GossipWriter packet({.kind = kind, .from = from, .number = probe}, options.packet_bytes_max);
        if (kind == GossipKind::members) packet.begin_members(NodeId{0});
        for (const PeerUpdate& update : updates) REQUIRE(packet.add(update));
        protocol.receive(std::move(packet).finish(options.ring, self), now_us, output);
    }
    void hear_news(NodeId from, const PeerUpdate& update) { hear(from, GossipKind::news, 0, {update}); }

    GossipPacket read(const SwimOutput::Packet& packet) const {
        return read_gossip_packet(packet.bytes, options.ring, packet.to).value();
    }
    // Waits for the next ping, and returns it.
    std::pair<NodeId, GossipHeader> next_ping() {
        for (;;)
            for (const auto& packet : run_until(protocol.next_us()))
                if (const GossipHeader header = read(packet).header; header.kind == GossipKind::ping)
                    return {packet.to, header};
    }
    PeerStatus status(NodeId node) const { return protocol.state(node).status; }
    std::uint64_t incarnation() const { return protocol.state(self).incarnation; }

    SwimOptions options;
    SwimProtocol protocol;
    SwimOutput output{};
    std::uint64_t now_us = 0;
};

PeerUpdate update_of(NodeId node, std::uint64_t incarnation, PeerStatus status, NodeId by = NodeId{2}) {
    return {node, {incarnation, status}, by};
}

} // namespace

TEST_CASE("a node's view of a peer does not depend on the order of updates") {
    std::vector<PeerUpdate> updates;
    for (std::uint64_t incarnation = 0; incarnation < 2; ++incarnation)
        for (const auto status : {PeerStatus::alive, PeerStatus::suspect, PeerStatus::dead})
            updates.push_back(update_of(target, incarnation, status));
    std::vector<std::size_t> order{0, 1, 2, 3, 4, 5};
    do {
        OneNode node(3);
        PeerState greatest{};
        for (const std::size_t n : order) {
            node.hear_news(NodeId{2}, updates[n]);
            greatest = std::max(greatest, updates[n].state);
            CHECK(node.protocol.state(target) == greatest);
        }
    } while (std::next_permutation(order.begin(), order.end()));
}

TEST_CASE("a node refutes being suspect or dead with a higher incarnation") {
    OneNode node(3);
    for (const auto status : {PeerStatus::suspect, PeerStatus::dead}) {
        const std::uint64_t before = node.incarnation();
        node.hear_news(target, update_of(self, before + 3, status));
        CHECK(node.incarnation() == before + 4);
        CHECK(node.status(self) == PeerStatus::alive);
        node.hear_news(target, update_of(self, before + 3, status)); // is old now
        CHECK(node.incarnation() == before + 4);
    }
    CHECK(node.protocol.health() == 2); // it answers too slowly, or it would not have been suspected
    node.output.packets.clear();
    node.hear(target, GossipKind::ping, 5);
    const GossipPacket ack = node.read(node.output.packets.at(0));
    CHECK(ack.header.kind == GossipKind::ack);
    CHECK(ack.header.number == 5);
    CHECK(ack.updates.at(0).node == self);
    CHECK(ack.updates.at(0).state == node.protocol.state(self));
}

TEST_CASE("an unhealthy node keeps calling itself suspect, and refutes only once it is healthy") {
    OneNode node(3);
    node.protocol.set_healthy(false, node.now_us);
    node.hear_news(target, update_of(self, node.incarnation() + 3, PeerStatus::dead));
    CHECK(node.status(self) == PeerStatus::suspect);
    const std::uint64_t before = node.incarnation();
    node.run_until(node.now_us + 30 * second);
    CHECK(node.status(self) == PeerStatus::suspect);
    CHECK(node.incarnation() > before); // which restarts the others' timers, so they do not declare it dead
    node.protocol.set_healthy(true, node.now_us);
    CHECK(node.status(self) == PeerStatus::alive);
}

TEST_CASE("an unresponsive node goes from suspect to dead and is revived by its own late reply") {
    OneNode node(2);
    const std::uint64_t pinged_us = (node.next_ping(), node.now_us);
    node.run_until(pinged_us + second - 1);
    CHECK(node.status(target) == PeerStatus::alive);
    node.run_until(pinged_us + second);
    CHECK(node.status(target) == PeerStatus::suspect);
    node.run_until(pinged_us + 5 * second - 1);
    CHECK(node.status(target) == PeerStatus::suspect);
    node.run_until(pinged_us + 5 * second);
    CHECK(node.status(target) == PeerStatus::dead);
    CHECK(node.protocol.running() == 1);
    node.hear(target, GossipKind::ping, 5);
    const GossipPacket ack = node.read(node.output.packets.back());
    CHECK(ack.updates.at(0).node == target); // tells it that it is thought dead
    CHECK(ack.updates.at(0).state.status == PeerStatus::dead);
    node.hear(target, GossipKind::ping, 6, {update_of(target, 1, PeerStatus::alive)});
    CHECK(node.status(target) == PeerStatus::alive);
    CHECK(node.output.changes.size() == 3);
}

TEST_CASE("an indirect ack prevents suspicion but the ack of a different probe does not") {
    for (const bool right : {false, true}) {
        OneNode node(6);
        const auto [pinged, ping] = node.next_ping();
        const auto packets = node.run_until(node.now_us + second / 2);
        std::set<NodeId> helpers;
        for (const auto& packet : packets)
            if (const GossipHeader header = node.read(packet).header; header.kind == GossipKind::ping_request) {
                CHECK(header.target == pinged);
                helpers.insert(packet.to);
            }
        CHECK(helpers.size() == 3);
        CHECK(!helpers.contains(pinged));
        node.hear(*helpers.begin(), GossipKind::ack, right ? ping.number : ping.number + 1);
        node.run_until(node.now_us + second / 2);
        CHECK((node.status(pinged) == PeerStatus::alive) == right);
    }
}

TEST_CASE("a node probes on behalf of a peer and forwards the ack or sends a nack") {
    OneNode node(4);
    const auto ask = [&] {
        GossipWriter request({.kind = GossipKind::ping_request, .from = target, .number = 77, .target = NodeId{2}},
                             500);
        node.output.packets.clear();
        node.protocol.receive(std::move(request).finish(0, self), node.now_us, node.output);
        CHECK(node.output.packets.at(0).to == NodeId{2});
        const GossipHeader ping = node.read(node.output.packets.at(0)).header;
        CHECK(ping.kind == GossipKind::ping);
        return ping.number;
    };
    const std::uint64_t number = ask();
    node.hear(NodeId{2}, GossipKind::ack, number);
    CHECK(node.output.packets.back().to == target);
    CHECK(node.read(node.output.packets.back()).header.kind == GossipKind::ack);
    CHECK(node.read(node.output.packets.back()).header.number == 77);
    const std::size_t sent = node.output.packets.size();
    node.hear(NodeId{2}, GossipKind::ack, number); // a duplicate
    CHECK(node.output.packets.size() == sent);
    ask();
    std::size_t nacks = 0;
    for (const auto& packet : node.run_until(node.now_us + second / 2))
        nacks += packet.to == target && node.read(packet).header.kind == GossipKind::nack;
    CHECK(nacks == 1);
}

TEST_CASE("a node slows its probes when even its helpers are silent because the fault is likely local") {
    for (const std::size_t nacks : {0u, 3u}) {
        OneNode node(6);
        const GossipHeader ping = node.next_ping().second;
        node.run_until(node.now_us + second / 2);
        for (std::uint32_t n = 0; n < nacks; ++n) node.hear(NodeId{n + 1}, GossipKind::nack, ping.number);
        node.run_until(node.now_us + second / 2);
        CHECK(node.protocol.health() == 3 - nacks);
        const std::uint64_t before_us = node.now_us;
        node.hear(target, GossipKind::ack, ping.number + 1); // of the ping that was sent just now
        node.next_ping();
        CHECK(node.now_us - before_us == (nacks == 0 ? 4 : 1) * second);
        CHECK(node.protocol.health() == (nacks == 0 ? 2 : 0));
    }
}

TEST_CASE("the more nodes suspect a peer the sooner it is declared dead") {
    const SwimOptions options;
    CHECK(log10_thousandths(1) == 0);
    CHECK(log10_thousandths(2) == 301);
    CHECK(log10_thousandths(1'000) == 3'000);
    CHECK(log10_thousandths(~std::uint64_t{0}) == 19'266);
    CHECK(options.suspicion_us(1'000, 0) == 72 * second); // 4 * log10(1000) intervals, times 6
    CHECK(options.suspicion_us(1'000, 1) == doctest::Approx(34.1 * second).epsilon(0.01));
    CHECK(options.suspicion_us(1'000, 2) == 12 * second);
    CHECK(options.suspicion_us(3, 0) == 4 * second); // too few for confirmations
    const auto seconds_until_death = [&](const std::vector<std::uint32_t>& by) {
        OneNode node(100, {.probe_interval = 1'000s}); // no probes of its own
        for (const std::uint32_t each : by)
            node.hear_news(NodeId{9}, update_of(target, 0, PeerStatus::suspect, {each}));
        const std::uint64_t began_us = node.now_us;
        while (node.status(target) == PeerStatus::suspect) node.run_until(node.protocol.next_us());
        return (node.now_us - began_us) / second;
    };
    CHECK(seconds_until_death({2}) == 48'000);
    CHECK(seconds_until_death({2, 2, 2}) == 48'000); // one node counts once
    CHECK(seconds_until_death({2, 3, 4}) == 8'000);
}

TEST_CASE("a paused node does not suspect peers for messages it missed") {
    OneNode node(2);
    node.next_ping();
    node.run_until(node.now_us + 2 * second);
    CHECK(node.status(target) == PeerStatus::suspect);
    node.now_us += 100 * second;
    node.protocol.tick(node.now_us, node.output);
    CHECK(node.status(target) == PeerStatus::suspect);
    CHECK(node.protocol.health() != 0);
    node.run_until(node.now_us + 5 * second);
    CHECK(node.status(target) == PeerStatus::dead);
}

TEST_CASE("every node is probed once per round and a new node in the current round") {
    GossipRandom random(3);
    PeerOrder order;
    constexpr std::uint32_t nodes = 50;
    for (std::uint32_t node = 0; node < nodes; ++node) order.add(NodeId{node}, random);
    std::map<NodeId, int> last;
    int longest = 0;
    std::set<std::vector<NodeId>> rounds;
    for (int call = 0; call < 100 * static_cast<int>(nodes);) {
        std::vector<NodeId> round;
        for (std::uint32_t n = 0; n < nodes; ++n, ++call) {
            round.push_back(order.next(random, [](NodeId) { return true; }));
            if (last.contains(round.back())) longest = std::max(longest, call - last[round.back()]);
            last[round.back()] = call;
        }
        CHECK(std::set<NodeId>(round.begin(), round.end()).size() == nodes);
        rounds.insert(round);
    }
    CHECK(longest < 2 * static_cast<int>(nodes));
    CHECK(rounds.size() == 100); // each in another order
    for (std::uint32_t n = 0; n < 20; ++n) order.next(random, [](NodeId) { return true; });
    order.add(NodeId{nodes}, random);
    bool met = false;
    for (std::uint32_t n = 20; n <= nodes; ++n)
        met = order.next(random, [](NodeId) { return true; }) == NodeId{nodes} || met;
    CHECK(met);
    CHECK(order.next(random, [](NodeId) { return false; }) == no_node);
    CHECK(order.draw(9, random, [](NodeId node) { return node.number < 5; }).size() == 5);
}

TEST_CASE("updates are retransmitted a bounded number of times and newest first in bounded packets") {
    const SwimOptions options;
    CHECK(options.transmissions_of(3) == 3);
    CHECK(options.transmissions_of(999) == 12);
    UpdateQueue queue;
    constexpr std::uint32_t updates = 100;
    for (std::uint32_t node = 0; node < updates; ++node) queue.add(update_of(NodeId{node}, 0, PeerStatus::alive));
    queue.add(update_of(NodeId{5}, 0, PeerStatus::dead)); // replaces the older one
    std::map<NodeId, int> sent;
    while (!queue.empty()) {
        GossipWriter packet({}, 150);
        queue.write_to(packet, 7);
        const std::string bytes = std::move(packet).finish(0, self);
        CHECK(bytes.size() <= 150);
        const auto read = read_gossip_packet(bytes, 0, self).value();
        if (sent.empty()) CHECK(read.updates.at(0).node == NodeId{5});
        for (const PeerUpdate& update : read.updates) {
            ++sent[update.node];
            CHECK((update.state.status == PeerStatus::dead) == (update.node == NodeId{5}));
        }
        const auto [least, most] =
            std::minmax_element(sent.begin(), sent.end(), [](auto& a, auto& b) { return a.second < b.second; });
        if (sent.size() == updates) CHECK(most->second - least->second <= 1);
    }
    CHECK(sent.size() == updates);
    for (const auto& [node, times] : sent) CHECK(times == 7);
}

TEST_CASE("a coordinator avoids nodes that gossip does not consider alive") {
    SwimProtocol protocol(self, {}, 1, 0);
    const std::vector<NodeId> contacts{target};
    protocol.join(contacts, 0);
    const auto seen = [&](NodeId node) { return liveness_of(protocol.state(node).status); };
    CHECK(seen(self) == Liveness::alive);
    CHECK(seen(target) == Liveness::alive);
    CHECK(seen(NodeId{9}) == Liveness::alive); // nobody has said anything bad about it
    SwimOutput output;
    for (std::uint64_t now_us = 0; now_us < 3 * second; now_us += second / 10) protocol.tick(now_us, output);
    CHECK(seen(target) == Liveness::suspect);
}
