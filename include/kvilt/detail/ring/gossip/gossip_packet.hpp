// The packets of the membership protocol as bytes. Damaged packets, and those of another ring or for another node, are
// recognised by their checksum.
#pragma once

#include <kvilt/detail/core/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/ring/gossip/peer_state.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

enum class GossipKind : std::uint8_t {
    ping,            // asks for an ack
    ping_request,    // asks the receiver to ping `target`, and to send its ack on
    ack,             // has the number of the ping or request that it answers
    nack,            // the receiver of a request has no ack yet: the asker's own network works
    compare,         // asks for a members_request if the receiver knows other states
    news,            // only updates
    members,         // the states of all nodes, or of a part of them if they need several packets
    members_request, // the same; asks for the states that the receiver knows
};

struct GossipHeader {
    GossipKind kind = GossipKind::news;
    NodeId from{};
    std::uint64_t data_version = 0; // of the sender's data: see SwimProtocol::hold()
    std::uint64_t number = 0;       // of a ping, request, ack or nack; in a comparison the digest of all states
    NodeId target{};                // in a request
};

// A state is one varint: eight times the incarnation, plus the status.
inline constexpr std::uint64_t incarnation_max = std::uint64_t{1}
                                                 << 48; // so that nobody can make a node's own overflow

// The bytes: checksum (4), 16 + kind (1), and as varints sender, version of its data, then what the header's comments
// say, then to the end of the packet either updates (node, state, and if the node is suspected, by whom) or, for all
// nodes from a first number on, runs of equal states (first number; length and state of each run).
class GossipWriter {
public:
    static constexpr std::size_t bytes_min = 128; // room for any header and a few updates

    GossipWriter(const GossipHeader& header, std::size_t bytes_max) : bytes_max_(std::max(bytes_max, bytes_min)) {
        coding::append(bytes_, std::uint32_t{0});
        bytes_.push_back(static_cast<char>(format | static_cast<std::uint8_t>(header.kind)));
        coding::append_varint(bytes_, header.from.number);
        coding::append_varint(bytes_, header.data_version);
        if (header.kind <= GossipKind::compare) coding::append_varint(bytes_, header.number);
        if (header.kind == GossipKind::ping_request) coding::append_varint(bytes_, header.target.number);
    }

    // Returns false if there is no room for it.
    bool add(const PeerUpdate& update) {
        const std::size_t before = bytes_.size();
        coding::append_varint(bytes_, update.node.number);
        append_state(update.state);
        if (update.state.status == PeerStatus::suspect) coding::append_varint(bytes_, update.by.number);
        return keep_if_it_fits(before);
    }

    // Before the first run of a packet that lists members.
    void begin_members(NodeId first) { coding::append_varint(bytes_, first.number); }
    bool add_run(std::size_t length, const PeerState& state) {
        const std::size_t before = bytes_.size();
        coding::append_varint(bytes_, length);
        append_state(state);
        return keep_if_it_fits(before);
    }

    // `ring` is a number that the nodes of a ring have in common, and no other ring.
    std::string finish(std::uint64_t ring, NodeId to) && {
        coding::store(bytes_.data(), checksum(Bytes(bytes_).substr(sizeof(std::uint32_t)), ring, to));
        return std::move(bytes_);
    }

    static constexpr std::uint8_t format = 0x10; // in the high bits of the byte that has the kind
    static std::uint32_t checksum(Bytes bytes, std::uint64_t ring, NodeId to) noexcept {
        return static_cast<std::uint32_t>(checksum64(bytes, mix(ring, to.number)));
    }

private:
    void append_state(const PeerState& state) {
        coding::append_varint(bytes_, state.incarnation << 3 | static_cast<std::uint8_t>(state.status));
    }
    bool keep_if_it_fits(std::size_t before) {
        if (bytes_.size() <= bytes_max_) return true;
        bytes_.resize(before);
        return false;
    }

    std::string bytes_{};
    std::size_t bytes_max_;
};

// A packet that was read. `updates` also has the members that a packet lists; the sender counts as the one who
// suspects.
struct GossipPacket {
    GossipHeader header{};
    std::vector<PeerUpdate> updates{};

    bool lists_members() const noexcept {
        return header.kind == GossipKind::members || header.kind == GossipKind::members_request;
    }
};

namespace detail {

// Returns false if the state has an unknown status or an impossible incarnation.
inline bool read_state(coding::Reader& reader, PeerState& state) noexcept {
    const std::uint64_t bits = reader.varint();
    state = {bits >> 3, static_cast<PeerStatus>(bits & 7)};
    return reader.ok() && state.status <= PeerStatus::left && state.incarnation <= incarnation_max;
}

inline bool read_node(coding::Reader& reader, NodeId& node) noexcept {
    const std::uint64_t number = reader.varint();
    node.number = static_cast<std::uint32_t>(number);
    return reader.ok() && number < nodes_max;
}

inline bool read_members(coding::Reader& reader, GossipPacket& packet) {
    std::uint64_t node = reader.varint();
    while (reader.ok() && !reader.rest().empty()) {
        const std::uint64_t length = reader.varint();
        PeerState state;
        if (!read_state(reader, state) || node > nodes_max || length > nodes_max - node) return false;
        for (const std::uint64_t end = node + length; node < end; ++node)
            if (state.status != PeerStatus::unknown)
                packet.updates.push_back({NodeId{static_cast<std::uint32_t>(node)}, state, packet.header.from});
    }
    return reader.done();
}

inline bool read_updates(coding::Reader& reader, GossipPacket& packet) {
    while (reader.ok() && !reader.rest().empty()) {
        PeerUpdate update;
        if (!read_node(reader, update.node) || !read_state(reader, update.state)) return false;
        if (update.state.status == PeerStatus::unknown) return false;
        if (update.state.status == PeerStatus::suspect && !read_node(reader, update.by)) return false;
        packet.updates.push_back(update);
    }
    return reader.done();
}

} // namespace detail

// Returns nothing if a single byte is wrong, or if the packet is not for `self` in this ring.
inline std::optional<GossipPacket> read_gossip_packet(Bytes bytes, std::uint64_t ring, NodeId self) {
    coding::Reader reader(bytes);
    const auto checksum = reader.fixed<std::uint32_t>();
    if (!reader.ok() || checksum != GossipWriter::checksum(reader.rest(), ring, self)) return std::nullopt;
    GossipPacket packet;
    const auto kind = reader.fixed<std::uint8_t>();
    packet.header.kind = static_cast<GossipKind>(kind & 0x0f);
    if ((kind & 0xf0) != GossipWriter::format || packet.header.kind > GossipKind::members_request) return std::nullopt;
    if (!detail::read_node(reader, packet.header.from)) return std::nullopt;
    packet.header.data_version = reader.varint();
    if (packet.header.kind <= GossipKind::compare) packet.header.number = reader.varint();
    if (packet.header.kind == GossipKind::ping_request && !detail::read_node(reader, packet.header.target))
        return std::nullopt;
    const bool complete =
        packet.lists_members() ? detail::read_members(reader, packet) : detail::read_updates(reader, packet);
    if (!complete) return std::nullopt;
    return packet;
}

} // namespace kvilt::cluster
