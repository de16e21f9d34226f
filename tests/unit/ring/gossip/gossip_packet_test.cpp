// Tests gossip packets. A packet that is malformed or meant for another ring or node must be harmless.
#include <kvilt/detail/ring/gossip/swim_protocol.hpp>

#include <doctest/doctest.h>

#include "../../../from_environment.hpp"

using namespace kvilt;
using namespace kvilt::detail::ring;

namespace {

constexpr NodeId self{3};
constexpr std::uint64_t ring = 42;

std::string example() {
    GossipWriter writer({.kind = GossipKind::ping_request, .from = {1}, .number = 300, .target = {7}}, 500);
    CHECK(writer.add({{4'095}, {1'000, PeerStatus::suspect}, {2}}));
    CHECK(writer.add({{5}, {0, PeerStatus::alive}, {}}));
    return std::move(writer).finish(ring, self);
}

} // namespace

TEST_CASE("a gossip packet round-trips") {
    const std::string bytes = example();
    CHECK(bytes.size() == 16);
    const auto packet = read_gossip_packet(bytes, ring, self).value();
    CHECK(packet.header.kind == GossipKind::ping_request);
    CHECK(packet.header.from == NodeId{1});
    CHECK(packet.header.number == 300);
    CHECK(packet.header.target == NodeId{7});
    REQUIRE(packet.updates.size() == 2);
    CHECK(packet.updates[0].node == NodeId{4'095});
    CHECK(packet.updates[0].state == PeerState{1'000, PeerStatus::suspect});
    CHECK(packet.updates[0].by == NodeId{2});
    CHECK(packet.updates[1].state == PeerState{0, PeerStatus::alive});
}

TEST_CASE("a list of a thousand never-suspected nodes takes 10 bytes") {
    GossipWriter writer({.kind = GossipKind::members, .from = {1}}, 500);
    writer.begin_members({0});
    CHECK(writer.add_run(1'000, {0, PeerStatus::alive}));
    const std::string bytes = std::move(writer).finish(ring, self);
    CHECK(bytes.size() == 10);
    CHECK(read_gossip_packet(bytes, ring, self).value().updates.size() == 1'000);
}

TEST_CASE("a packet that is corrupt or meant for another ring or node is rejected") {
    const std::string bytes = example();
    CHECK(!read_gossip_packet(bytes, ring + 1, self));
    CHECK(!read_gossip_packet(bytes, ring, NodeId{4}));
    for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
        std::string damaged = bytes;
        damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ (1 << bit % 8));
        CHECK(!read_gossip_packet(damaged, ring, self));
    }
    for (std::size_t length = 0; length < bytes.size(); ++length)
        CHECK(!read_gossip_packet(Bytes(bytes).substr(0, length), ring, self));
}

TEST_CASE("arbitrary bytes with a valid checksum do not break a node") {
    const std::uint64_t seed = from_environment("KVILT_SEED", 1);
    MESSAGE("KVILT_SEED=" << seed);
    GossipRandom random(seed);
    std::size_t accepted = 0;
    SwimProtocol protocol(self, {.ring = ring}, seed, 0);
    const std::vector<NodeId> contacts{{1}, {2}};
    protocol.join(contacts, 0);
    SwimOutput output;
    for (std::uint64_t now_us = 0; now_us < 8'000; ++now_us) {
        std::string bytes(5 + random.below(30), '\0');
        for (char& byte : bytes) byte = static_cast<char>(random.below(random.below(2) == 0 ? 256 : 8));
        bytes[4] = static_cast<char>(GossipWriter::format | random.below(9));
        detail::coding::store(bytes.data(), GossipWriter::checksum(Bytes(bytes).substr(4), ring, self));
        protocol.receive(bytes, now_us, output);
        protocol.tick(now_us, output);
        accepted += read_gossip_packet(bytes, ring, self).has_value();
        for (const SwimOutput::Packet& packet : output.packets) {
            CHECK(packet.bytes.size() <= 1'400);
            CHECK(packet.to != self);
            CHECK(read_gossip_packet(packet.bytes, ring, packet.to));
        }
        output = {};
    }
    CHECK(accepted > 200);
    CHECK(accepted < 7'800);
    CHECK(protocol.state(self).status == PeerStatus::alive);
    CHECK(protocol.running() >= 1);
    CHECK(protocol.running() <= nodes_max);
}
