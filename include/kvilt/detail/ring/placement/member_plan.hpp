// Decides which shards move when the members of a ring change.
// docs/decisions/0042-a-shard-moves-by-a-fence.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/ring/placement/member_table.hpp>

#include <algorithm>
#include <compare>
#include <span>
#include <string>
#include <tuple>
#include <vector>

namespace kvilt::cluster {

// What an operator wants to change.
struct MemberChange {
    enum class Kind : std::uint8_t {
        none,    // only continue with the moves
        join,    // the node runs already, is empty, and has a number that no node has had
        leave,   // the node serves its shards until others have them
        remove,  // the node is dead: it must never answer again
        specify, // the node gets another capacity, rack or site
        replace, // the node is down, and will start with an empty disk in the directory of `spec`
        split,   // new shards begin with `keys`; see ShardPlacement::splits_at() for `splits`
        move,    // the replicas of `moves` move, one after the other
        copies,  // each shard gets `copies` replicas. No node has had the number of `node`, nor a greater one
    };
    Kind kind = Kind::none;
    NodeId node = no_node;
    NodeSpec spec{}; // for join, specify and replace
    std::vector<std::string> keys{};
    std::vector<ShardSplit> splits{};
    std::vector<ShardMove> moves{};
    std::size_t copies = 0;
};

// How near other replicas are to a node: how many are on its site, and how many of them in its rack.
struct Neighbours {
    std::size_t on_site = 0;
    std::size_t in_rack = 0;
    friend auto operator<=>(const Neighbours&, const Neighbours&) = default;
};

// Of `node`, if it had the replica of `from`.
KVILT_DECL Neighbours neighbours(const MemberTable& table, std::span<const NodeId> replicas, NodeId from, NodeId node);

// Computes moves from a table alone, so that a change can be continued from any point. Each node should hold replicas
// in proportion to its capacity; only nodes that have too many give some away, and only nodes that have too few get
// some. So a join moves the share of the new node and nothing else, and a leave that of the leaving node.
class MovePlan {
public:
    KVILT_DECL explicit MovePlan(const MemberTable& table);

    // At most one for each shard, ascending. There may be more to move afterwards.
    const std::vector<ShardMove>& moves() const noexcept { return moves_; }

private:
    bool present(std::size_t node) const noexcept { return table_.members[node].state == MemberState::present; }
    KVILT_DECL std::ptrdiff_t surplus(std::size_t node) const noexcept;

    // In proportion to the capacities, but no node can have more than one replica of each shard. Of nodes with equal
    // claims to what remains, the one with the highest load keeps it, so that nothing moves without need.
    KVILT_DECL void compute_wanted();
    KVILT_DECL double capacity_of(const std::vector<std::size_t>& nodes) const noexcept;

    // Moves the replica that most needs to move, of those that another node can take. A dead one comes first: a leaving
    // node may have the only copy of a write that the dead one had acknowledged, too, and a receiver in a ring with
    // leaders does not ask its source.
    KVILT_DECL void plan(ShardId shard);

    KVILT_DECL bool needs_more(NodeId a, NodeId b) const noexcept;
    KVILT_DECL int need(NodeId replica) const noexcept;

    // Returns the node that should take the replica of `from`, or no_node.
    KVILT_DECL NodeId receiver(ShardId shard, NodeId from) const;

    KVILT_DECL bool is_better(ShardId shard, NodeId from, NodeId a, NodeId b) const;
    KVILT_DECL Neighbours neighbours(ShardId shard, NodeId from, NodeId node) const;

    const MemberTable& table_;
    std::vector<std::size_t> load_;
    std::vector<std::size_t> wanted_;
    std::vector<ShardMove> moves_{};
};

// Lets `to` take the place of `from`. The table must not list a move of this shard.
KVILT_DECL void list_move(MemberTable& table, const ShardMove& move);

// Lists up to `moves_max` of the planned moves in a table that lists none. No node is both source and receiver, so that
// all sources can learn the table before the first receiver does.
KVILT_DECL void begin_moves(MemberTable& table, std::size_t moves_max);

// Call it when every receiver has all data: the sources may drop it.
KVILT_DECL void end_moves(MemberTable& table);

// In a ring with leaders a receiver counts for nothing before the moves have ended, so they can be undone until then.
// Call it if `node` has lost its data or is dead, for the shards that it takes part in. A dead source becomes a replica
// again, too: its shard moves again later.
KVILT_DECL void undo_moves(MemberTable& table, NodeId node);

namespace detail {

// What a dead node was to receive goes back to the source, which lacks the writes since then.
KVILT_DECL void give_back(MemberTable& table, NodeId dead);

KVILT_DECL Result<void> split(const MemberChange& change, MemberTable& table);

// Lists the first of the moves that has yet to be made. Afterwards the next one can follow. A dead replica of its shard
// is replaced before: see MovePlan::plan().
KVILT_DECL Result<void> move_next(const MemberChange& change, MemberTable& table);

// Each shard keeps the replicas that are farthest from the others, and of these the ones on the nodes with the least
// load. Nodes that are dead or leaving lose theirs first.
KVILT_DECL void drop_replicas(MemberTable& table, std::size_t copies);

// The new replicas belong to dead nodes at first. So other nodes take their place, as when a node has died.
KVILT_DECL void add_replicas(MemberTable& table, std::size_t copies, NodeId fresh);

} // namespace detail

// Whether the table has all of a change that apply() has entered.
KVILT_DECL bool is_complete(const MemberChange& change, const MemberTable& table) noexcept;

// Enters a change in the table. Errc::invalid_argument. A change that the table has already succeeds.
KVILT_DECL Result<void> apply(const MemberChange& change, MemberTable& table);

// How many replicas have yet to move until each node has its share.
template <class Placement>
std::uint64_t remaining_moves(const Placement& placement) {
    const MemberTable table = placement.members();
    if constexpr (requires { placement.by_group(table); }) {
        const MemberTable groups = placement.by_group(table);
        std::uint64_t remaining = 0;
        const MovePlan plan(groups);
        for (const ShardMove& move : plan.moves()) remaining += placement.shards_in_unit(move.shard);
        return remaining;
    } else {
        return MovePlan(table).moves().size();
    }
}

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/placement/member_plan.ipp>
#endif
