// The member table of a ring whose membership has changed: every node that it ever had, the replicas of each shard, and
// the moves in progress.
// docs/decisions/0042-move-shards-with-a-versioned-member-table-and-a-fence.md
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

namespace kvilt::inline KVILT_ABI::detail::ring {

inline std::string name_of(NodeId node) { return "node " + std::to_string(node.number); }

inline bool among(const std::vector<NodeId>& nodes, NodeId node) noexcept {
    return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

enum class MemberState : std::uint8_t {
    present,
    leaving, // serves its shards until they have moved to other nodes
    dead,    // will never answer again; its shards move, but it cannot supply their data
    gone,    // no longer holds any shard
    unused,  // never assigned to a node: the store's own coordinator uses this number
};

// `to` has taken the place of `from` in the replicas of `shard`, but may still lack data that `from` has.
struct ShardMove {
    ShardId shard = 0;
    NodeId from{};
    NodeId to{};
    friend bool operator==(const ShardMove&, const ShardMove&) = default;
};

// A plain value. A ring whose membership has never changed has no table; its partition policy computes the replicas.
// Each node keeps the latest table that it has seen, and the highest version is authoritative.
struct MemberTable {
    struct Member {
        NodeSpec spec{};
        MemberState state = MemberState::present;
        bool is_resizing = false; // has joined or changed its capacity, and does not have its share yet: see MovePlan
    };

    std::uint64_t version = 0;       // the fence epoch that began with this table; 0: there is no table
    std::uint64_t moves_version = 0; // the version that first listed the current moves
    std::size_t copies = 1;
    std::vector<Member> members{};            // indexed by node number; numbers are never reused
    std::vector<NodeId> replicas{};           // `copies` entries per shard
    std::vector<ShardMove> moves{};           // at most one per shard, ascending
    std::vector<shards::ShardSplit> splits{}; // oldest first

    std::size_t shards() const noexcept { return replicas.size() / copies; }
    std::span<const NodeId> replicas_of(ShardId shard) const noexcept {
        return {replicas.data() + shard * copies, copies};
    }
    // Returns the ancestor that held the keys of `shard` when the ring had `shards_then` shards.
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
    // Returns whether the node stores the shard, as a replica or as the source of a move.
    bool holds(ShardId shard, NodeId node) const noexcept {
        if (is_replica(shard, node)) return true;
        const ShardMove* const move = move_of(shard);
        return move != nullptr && move->from == node;
    }
    // Returns whether the node takes part in the ring, and so must learn every table.
    bool is_member(NodeId node) const noexcept {
        if (node.number >= members.size()) return false;
        const MemberState state = members[node.number].state;
        return state == MemberState::present || state == MemberState::leaving;
    }

    // docs/formats/stamps.md
    KVILT_DECL std::string encode() const;

    // Returns nullopt if the encoding is malformed or inconsistent.
    KVILT_DECL static std::optional<MemberTable> decode(Bytes encoded);

private:
    static constexpr unsigned resizing_bit = 0x80; // in the encoding of a member's state
    static constexpr std::size_t copies_max = 16;  // matches replication::Quorum
    static constexpr double capacity_max = 1e100;  // sums of capacities stay finite

    KVILT_DECL static NodeId read_node(coding::Reader& reader) noexcept;

    // Checks that each shard's replicas are distinct nodes that may hold data, and that each move's receiver is a
    // replica while its source is not.
    KVILT_DECL bool is_consistent() const noexcept;
    bool may_hold(NodeId node) const noexcept {
        return is_member(node) || (node.number < members.size() && members[node.number].state == MemberState::dead);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/placement/member_table.ipp>
#endif
