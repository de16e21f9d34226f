// Definitions for member_table.hpp.
#pragma once

#include <kvilt/detail/core/floats.hpp>
#include <kvilt/detail/ring/placement/member_table.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL std::string MemberTable::encode() const {
    std::string encoded;
    const auto append_varints = [&](auto... numbers) { (coding::append_varint(encoded, numbers), ...); };
    append_varints(version, moves_version, copies, members.size());
    for (const Member& member : members) {
        const unsigned flags = member.is_resizing ? resizing_bit : 0;
        coding::append(encoded, static_cast<std::uint8_t>(static_cast<unsigned>(member.state) | flags));
        coding::append(encoded, std::bit_cast<std::uint64_t>(member.spec.capacity));
        coding::append_length_prefixed(encoded, member.spec.directory);
        coding::append_length_prefixed(encoded, member.spec.rack);
        coding::append_length_prefixed(encoded, member.spec.site);
    }
    coding::append_varint(encoded, shards());
    for (const NodeId replica : replicas) coding::append_varint(encoded, replica.number);
    coding::append_varint(encoded, moves.size());
    for (const ShardMove& move : moves) append_varints(move.shard, move.from.number, move.to.number);
    coding::append_varint(encoded, splits.size());
    for (const shards::ShardSplit& split : splits) {
        coding::append_varint(encoded, split.shard);
        coding::append_length_prefixed(encoded, split.key);
    }
    return encoded;
}

KVILT_DECL std::optional<MemberTable> MemberTable::decode(Bytes encoded) {
    coding::Reader reader(encoded);
    MemberTable table{.version = reader.varint(), .moves_version = reader.varint()};
    table.copies = reader.varint();
    const std::uint64_t count = reader.varint();
    if (table.version == 0 || table.copies == 0 || table.copies > copies_max || count > 2 * nodes_max) return {};
    for (std::uint64_t number = 0; number < count && reader.ok(); ++number) {
        Member& member = table.members.emplace_back();
        const unsigned state_and_flags = reader.fixed<std::uint8_t>();
        const unsigned state = state_and_flags & ~resizing_bit;
        member.is_resizing = (state_and_flags & resizing_bit) != 0;
        if (state > static_cast<std::uint8_t>(MemberState::unused)) return {};
        member.state = static_cast<MemberState>(state);
        member.spec.capacity = std::bit_cast<double>(reader.fixed<std::uint64_t>());
        if (detail::is_nan(member.spec.capacity) || member.spec.capacity <= 0 || member.spec.capacity >= capacity_max)
            return {};
        member.spec.directory = reader.length_prefixed();
        member.spec.rack = reader.length_prefixed();
        member.spec.site = reader.length_prefixed();
    }
    const std::uint64_t shards = reader.varint();
    if (shards == 0 || shards > reader.rest().size()) return {}; // each shard takes at least a byte
    for (std::uint64_t at = 0; at < shards * table.copies && reader.ok(); ++at)
        table.replicas.push_back(read_node(reader));
    const std::uint64_t moves = reader.varint();
    for (std::uint64_t at = 0; at < moves && reader.ok(); ++at) {
        const std::uint64_t shard = reader.varint();
        if (shard >= shards) return {};
        const NodeId from = read_node(reader);
        table.moves.push_back({static_cast<ShardId>(shard), from, read_node(reader)});
    }
    const std::uint64_t splits = reader.varint();
    if (splits >= shards) return {};
    for (std::uint64_t at = 0; at < splits && reader.ok(); ++at) {
        const std::uint64_t shard = reader.varint();
        if (shard >= shards - splits + at) return {};
        table.splits.push_back({static_cast<ShardId>(shard), std::string(reader.length_prefixed())});
    }
    if (!reader.done() || !table.is_consistent()) return {};
    return table;
}

KVILT_DECL NodeId MemberTable::read_node(coding::Reader& reader) noexcept {
    const std::uint64_t number = reader.varint();
    return number < no_node.number ? NodeId{static_cast<std::uint32_t>(number)} : no_node;
}

KVILT_DECL bool MemberTable::is_consistent() const noexcept {
    for (std::size_t at = 0; at < replicas.size(); ++at) {
        if (!may_hold(replicas[at])) return false;
        for (std::size_t other = at - at % copies; other < at; ++other)
            if (replicas[other] == replicas[at]) return false;
    }
    for (std::size_t at = 0; at < moves.size(); ++at) {
        const ShardMove& move = moves[at];
        if (at != 0 && moves[at - 1].shard >= move.shard) return false;
        if (!may_hold(move.from) || is_replica(move.shard, move.from) || !is_replica(move.shard, move.to)) return false;
    }
    return true;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
