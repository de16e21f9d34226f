// The members of a ring that has changed: all nodes that it ever had, the replicas of each shard, and the shards that
// are moving.
// docs/decisions/0042-a-shard-moves-by-a-fence.md
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/shards/stored_shards.hpp>

#include <algorithm>
#include <bit>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

enum class MemberState : std::uint8_t {
    present,
    leaving, // its shards move to other nodes; until then it serves them
    dead,    // it will never answer again; its shards move, but it cannot send them
    gone,    // it has no shard any more
    unused,  // no node ever had this number: the store's own coordinator has it
};

// `to` has taken the place of `from` in the replicas of `shard`, but may still lack data that `from` has.
struct ShardMove {
    ShardId shard = 0;
    NodeId from{};
    NodeId to{};
    friend bool operator==(const ShardMove&, const ShardMove&) = default;
};

// A plain value. A ring that has never changed has no table: its partition policy computes the replicas. Each node
// keeps the latest table that it knows; the one with the highest version is valid.
struct MemberTable {
    struct Member {
        NodeSpec spec{};
        MemberState state = MemberState::present;
    };

    std::uint64_t version = 0;       // the fence epoch that began with this table; 0: there is no table
    std::uint64_t moves_version = 0; // the version in which the present moves were first listed
    std::size_t copies = 1;
    std::vector<Member> members{};    // the index is the number of the node, which is never used again
    std::vector<NodeId> replicas{};   // `copies` for each shard
    std::vector<ShardMove> moves{};   // at most one for each shard, ascending
    std::vector<ShardSplit> splits{}; // in the order in which they were made

    std::size_t shards() const noexcept { return replicas.size() / copies; }
    std::span<const NodeId> replicas_of(ShardId shard) const noexcept {
        return {replicas.data() + shard * copies, copies};
    }
    // The shard with a number below `shards_then` that once had the keys of this one.
    ShardId origin(ShardId shard, std::size_t shards_then) const noexcept {
        while (shard >= shards_then) shard = splits[shard - (shards() - splits.size())].shard;
        return shard;
    }
    bool is_replica(ShardId shard, NodeId node) const noexcept {
        const auto of_shard = replicas_of(shard);
        return std::find(of_shard.begin(), of_shard.end(), node) != of_shard.end();
    }
    const ShardMove* move_of(ShardId shard) const noexcept {
        const auto at = std::lower_bound(moves.begin(), moves.end(), shard,
                                         [](const ShardMove& move, ShardId wanted) { return move.shard < wanted; });
        return at != moves.end() && at->shard == shard ? &*at : nullptr;
    }
    // Whether the node has the data of the shard: as a replica, or because another node still takes the data from it.
    bool holds(ShardId shard, NodeId node) const noexcept {
        if (is_replica(shard, node)) return true;
        const ShardMove* const move = move_of(shard);
        return move != nullptr && move->from == node;
    }
    // Whether the node takes part in the ring, and so must know every table.
    bool is_member(NodeId node) const noexcept {
        if (node.number >= members.size()) return false;
        const MemberState state = members[node.number].state;
        return state == MemberState::present || state == MemberState::leaving;
    }

    // docs/formats/stamps.md
    std::string text() const {
        std::string text;
        coding::append_varint(text, version);
        coding::append_varint(text, moves_version);
        coding::append_varint(text, copies);
        coding::append_varint(text, members.size());
        for (const Member& member : members) {
            coding::append(text, static_cast<std::uint8_t>(member.state));
            coding::append(text, std::bit_cast<std::uint64_t>(member.spec.capacity));
            coding::append_length_prefixed(text, member.spec.directory);
            coding::append_length_prefixed(text, member.spec.rack);
            coding::append_length_prefixed(text, member.spec.site);
        }
        coding::append_varint(text, shards());
        for (const NodeId replica : replicas) coding::append_varint(text, replica.number);
        coding::append_varint(text, moves.size());
        for (const ShardMove& move : moves) {
            coding::append_varint(text, move.shard);
            coding::append_varint(text, move.from.number);
            coding::append_varint(text, move.to.number);
        }
        coding::append_varint(text, splits.size());
        for (const ShardSplit& split : splits) {
            coding::append_varint(text, split.shard);
            coding::append_length_prefixed(text, split.key);
        }
        return text;
    }

    // Returns nothing if the text is malformed or contradicts itself.
    static std::optional<MemberTable> read(Bytes text) {
        coding::Reader reader(text);
        MemberTable table;
        table.version = reader.varint();
        table.moves_version = reader.varint();
        table.copies = reader.varint();
        const std::uint64_t count = reader.varint();
        if (table.version == 0 || table.copies == 0 || table.copies > copies_max || count > 2 * nodes_max) return {};
        for (std::uint64_t number = 0; number < count && reader.ok(); ++number) {
            Member member;
            const auto state = reader.fixed<std::uint8_t>();
            if (state > static_cast<std::uint8_t>(MemberState::unused)) return {};
            member.state = static_cast<MemberState>(state);
            member.spec.capacity = std::bit_cast<double>(reader.fixed<std::uint64_t>());
            if (!(member.spec.capacity > 0 && member.spec.capacity < capacity_max)) return {};
            member.spec.directory = reader.length_prefixed();
            member.spec.rack = reader.length_prefixed();
            member.spec.site = reader.length_prefixed();
            table.members.push_back(std::move(member));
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

private:
    static constexpr std::size_t copies_max = 16; // as replication::Quorum
    static constexpr double capacity_max = 1e100; // sums of capacities stay finite

    static NodeId read_node(coding::Reader& reader) noexcept {
        const std::uint64_t number = reader.varint();
        return number < no_node.number ? NodeId{static_cast<std::uint32_t>(number)} : no_node;
    }

    // Each shard has different replicas, which are nodes that may have data; the receiver of a move is one of them, and
    // its source is none.
    bool is_consistent() const noexcept {
        for (std::size_t at = 0; at < replicas.size(); ++at) {
            if (!may_hold(replicas[at])) return false;
            for (std::size_t other = at - at % copies; other < at; ++other)
                if (replicas[other] == replicas[at]) return false;
        }
        for (std::size_t at = 0; at < moves.size(); ++at) {
            const ShardMove& move = moves[at];
            if (at != 0 && moves[at - 1].shard >= move.shard) return false;
            if (!may_hold(move.from) || is_replica(move.shard, move.from) || !is_replica(move.shard, move.to))
                return false;
        }
        return true;
    }
    bool may_hold(NodeId node) const noexcept {
        return is_member(node) || (node.number < members.size() && members[node.number].state == MemberState::dead);
    }
};

} // namespace kvilt::cluster
