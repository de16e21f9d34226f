// The packets of the membership protocol as bytes. Damaged packets, and those of another ring or for another node, are
// recognised by their checksum.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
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

    KVILT_DECL GossipWriter(const GossipHeader& header, std::size_t bytes_max);

    // Returns false if there is no room for it.
    KVILT_DECL bool add(const PeerUpdate& update);

    // Before the first run of a packet that lists members.
    void begin_members(NodeId first) { coding::append_varint(bytes_, first.number); }
    KVILT_DECL bool add_run(std::size_t length, const PeerState& state);

    // `ring` is a number that the nodes of a ring have in common, and no other ring.
    KVILT_DECL std::string finish(std::uint64_t ring, NodeId to) &&;

    static constexpr std::uint8_t format = 0x10; // in the high bits of the byte that has the kind
    KVILT_DECL static std::uint32_t checksum(Bytes bytes, std::uint64_t ring, NodeId to) noexcept;

private:
    KVILT_DECL void append_state(const PeerState& state);
    KVILT_DECL bool keep_if_it_fits(std::size_t before);

    std::string bytes_{};
    std::size_t bytes_max_;
};

// A packet that was read. `updates` also has the members that a packet lists; the sender counts as the one who
// suspects.
struct GossipPacket {
    GossipHeader header{};
    std::vector<PeerUpdate> updates{};

    KVILT_DECL bool lists_members() const noexcept;
};

namespace detail {

// Returns false if the state has an unknown status or an impossible incarnation.
KVILT_DECL bool read_state(coding::Reader& reader, PeerState& state) noexcept;

KVILT_DECL bool read_node(coding::Reader& reader, NodeId& node) noexcept;

KVILT_DECL bool read_members(coding::Reader& reader, GossipPacket& packet);

KVILT_DECL bool read_updates(coding::Reader& reader, GossipPacket& packet);

} // namespace detail

// Returns nothing if a single byte is wrong, or if the packet is not for `self` in this ring.
KVILT_DECL std::optional<GossipPacket> read_gossip_packet(Bytes bytes, std::uint64_t ring, NodeId self);

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/gossip/gossip_packet.ipp>
#endif
