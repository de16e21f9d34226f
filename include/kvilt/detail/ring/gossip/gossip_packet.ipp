// Definitions for gossip_packet.hpp.
#pragma once

#include <kvilt/detail/ring/gossip/gossip_packet.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL GossipWriter::GossipWriter(const GossipHeader& header, std::size_t bytes_max)
    : bytes_max_(std::max(bytes_max, bytes_min)) {
    coding::append(bytes_, std::uint32_t{0});
    bytes_.push_back(static_cast<char>(format | static_cast<std::uint8_t>(header.kind)));
    coding::append_varint(bytes_, header.from.number);
    if (header.kind <= GossipKind::compare) coding::append_varint(bytes_, header.number);
    if (header.kind == GossipKind::ping_request) coding::append_varint(bytes_, header.target.number);
}

KVILT_DECL bool GossipWriter::add(const PeerUpdate& update) {
    const std::size_t before = bytes_.size();
    coding::append_varint(bytes_, update.node.number);
    append_state(update.state);
    if (update.state.status == PeerStatus::suspect) coding::append_varint(bytes_, update.by.number);
    return keep_if_it_fits(before);
}

KVILT_DECL bool GossipWriter::add_run(std::size_t length, const PeerState& state) {
    const std::size_t before = bytes_.size();
    coding::append_varint(bytes_, length);
    append_state(state);
    return keep_if_it_fits(before);
}

KVILT_DECL std::string GossipWriter::finish(std::uint64_t ring, NodeId to) && {
    coding::store(bytes_.data(), checksum(Bytes(bytes_).substr(sizeof(std::uint32_t)), ring, to));
    return std::move(bytes_);
}

KVILT_DECL std::uint32_t GossipWriter::checksum(Bytes bytes, std::uint64_t ring, NodeId to) noexcept {
    return static_cast<std::uint32_t>(checksum64(bytes, mix(ring, to.number)));
}

KVILT_DECL void GossipWriter::append_state(const PeerState& state) {
    coding::append_varint(bytes_, state.incarnation << 3 | static_cast<std::uint8_t>(state.status));
}

KVILT_DECL bool GossipWriter::keep_if_it_fits(std::size_t before) {
    if (bytes_.size() <= bytes_max_) return true;
    bytes_.resize(before);
    return false;
}

KVILT_DECL bool GossipPacket::lists_members() const noexcept {
    return header.kind == GossipKind::members || header.kind == GossipKind::members_request;
}

KVILT_DECL bool read_state(coding::Reader& reader, PeerState& state) noexcept {
    const std::uint64_t bits = reader.varint();
    state = {bits >> 3, static_cast<PeerStatus>(bits & 7)};
    return reader.ok() && state.status <= PeerStatus::dead && state.incarnation <= incarnation_max;
}

KVILT_DECL bool read_node(coding::Reader& reader, NodeId& node) noexcept {
    const std::uint64_t number = reader.varint();
    node.number = static_cast<std::uint32_t>(number);
    return reader.ok() && number < nodes_max;
}

KVILT_DECL bool read_members(coding::Reader& reader, GossipPacket& packet) {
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

KVILT_DECL bool read_updates(coding::Reader& reader, GossipPacket& packet) {
    while (reader.ok() && !reader.rest().empty()) {
        PeerUpdate update;
        if (!read_node(reader, update.node) || !read_state(reader, update.state)) return false;
        if (update.state.status == PeerStatus::unknown) return false;
        if (update.state.status == PeerStatus::suspect && !read_node(reader, update.by)) return false;
        packet.updates.push_back(update);
    }
    return reader.done();
}

KVILT_DECL std::optional<GossipPacket> read_gossip_packet(Bytes bytes, std::uint64_t ring, NodeId self) {
    coding::Reader reader(bytes);
    const auto checksum = reader.fixed<std::uint32_t>();
    if (!reader.ok() || checksum != GossipWriter::checksum(reader.rest(), ring, self)) return std::nullopt;
    GossipPacket packet;
    const auto kind = reader.fixed<std::uint8_t>();
    packet.header.kind = static_cast<GossipKind>(kind & 0x0f);
    if ((kind & 0xf0) != GossipWriter::format || packet.header.kind > GossipKind::members_request) return std::nullopt;
    if (!read_node(reader, packet.header.from)) return std::nullopt;
    if (packet.header.kind <= GossipKind::compare) packet.header.number = reader.varint();
    if (packet.header.kind == GossipKind::ping_request && !read_node(reader, packet.header.target)) return std::nullopt;
    const bool complete = packet.lists_members() ? read_members(reader, packet) : read_updates(reader, packet);
    if (!complete) return std::nullopt;
    return packet;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
