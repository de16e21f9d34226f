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
    KVILT_DECL std::string text() const;

    // Returns nothing if the text is malformed or contradicts itself.
    KVILT_DECL static std::optional<MemberTable> read(Bytes text);

private:
    static constexpr std::size_t copies_max = 16; // as replication::Quorum
    static constexpr double capacity_max = 1e100; // sums of capacities stay finite

    KVILT_DECL static NodeId read_node(coding::Reader& reader) noexcept;

    // Each shard has different replicas, which are nodes that may have data; the receiver of a move is one of them, and
    // its source is none.
    KVILT_DECL bool is_consistent() const noexcept;
    bool may_hold(NodeId node) const noexcept {
        return is_member(node) || (node.number < members.size() && members[node.number].state == MemberState::dead);
    }
};

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/placement/member_table.ipp>
#endif
