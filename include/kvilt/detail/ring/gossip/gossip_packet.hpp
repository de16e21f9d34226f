// Wire format of the gossip protocol. The checksum rejects corrupt packets, packets from another ring and packets
// addressed to another node.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/ring/gossip/peer_state.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

enum class GossipKind : std::uint8_t {
    ping,            // requests an ack
    ping_request,    // indirect probe: asks the receiver to ping `target` and relay its ack
    ack,             // echoes the number of the ping or ping_request that it answers
    nack,            // the relay has no ack yet, which shows that the requester's own network works
    compare,         // carries a state digest; a receiver whose digest differs sends a members_request
    news,            // carries only updates
    members,         // the states of all nodes, split over several packets if necessary
    members_request, // like `members`, and asks for the receiver's states in return
};

struct GossipHeader {
    GossipKind kind = GossipKind::news;
    NodeId from{};
    std::uint64_t number = 0; // probe sequence number; in `compare`, the digest of all states
    NodeId target{};          // ping_request only
};

// A state is encoded as one varint, 8 * incarnation + status. The limit keeps a peer from making a node's own
// incarnation overflow.
inline constexpr std::uint64_t incarnation_max = std::uint64_t{1} << 48;

// Packet layout: checksum (4 bytes), 16 + kind (1 byte), then varints: sender, and `number` and `target`
// for the kinds that use them. The rest of the packet is one of:
// - updates: node, state and, for a suspect node, the node that suspects it;
// - a run-length encoded member list: the first node number, then the length and state of each run.
class GossipWriter {
public:
    static constexpr std::size_t bytes_min = 128; // room for any header and a few updates

    KVILT_DECL GossipWriter(const GossipHeader& header, std::size_t bytes_max);

    // Returns false if the update does not fit.
    KVILT_DECL bool add(const PeerUpdate& update);

    // Call before the first run of a member list.
    void begin_members(NodeId first) { coding::append_varint(bytes_, first.number); }
    KVILT_DECL bool add_run(std::size_t length, const PeerState& state);

    // `ring` is the ring's id: shared by its nodes and by no other ring.
    KVILT_DECL std::string finish(std::uint64_t ring, NodeId to) &&;

    static constexpr std::uint8_t format = 0x10; // high four bits of the kind byte
    KVILT_DECL static std::uint32_t checksum(Bytes bytes, std::uint64_t ring, NodeId to) noexcept;

private:
    KVILT_DECL void append_state(const PeerState& state);
    KVILT_DECL bool keep_if_it_fits(std::size_t before);

    std::string bytes_{};
    std::size_t bytes_max_;
};

// A decoded packet. A member list is expanded into `updates`, with the sender as the suspecting node.
struct GossipPacket {
    GossipHeader header{};
    std::vector<PeerUpdate> updates{};

    KVILT_DECL bool lists_members() const noexcept;
};

// Returns false if the state has an unknown status or an impossible incarnation.
KVILT_DECL bool read_state(coding::Reader& reader, PeerState& state) noexcept;

KVILT_DECL bool read_node(coding::Reader& reader, NodeId& node) noexcept;

KVILT_DECL bool read_members(coding::Reader& reader, GossipPacket& packet);

KVILT_DECL bool read_updates(coding::Reader& reader, GossipPacket& packet);

// Returns nullopt if the packet is corrupt or is not addressed to `self` in this ring.
KVILT_DECL std::optional<GossipPacket> read_gossip_packet(Bytes bytes, std::uint64_t ring, NodeId self);

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/gossip/gossip_packet.ipp>
#endif
