// Decides which shards move when the members of a ring change.
// docs/decisions/0042-move-shards-with-a-versioned-member-table-and-a-fence.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/ring/placement/member_table.hpp>

#include <algorithm>
#include <compare>
#include <span>
#include <string>
#include <tuple>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A change requested by an operator.
struct MemberChange {
    enum class Kind : std::uint8_t {
        none,    // only continue the pending moves
        join,    // the node is already running, is empty, and has a number that was never used
        leave,   // the node serves its shards until they have moved
        remove,  // the node is dead: it must never answer again
        specify, // changes the node's capacity, rack or site
        replace, // the node is down, and will start with an empty disk in the directory of `spec`
        split,   // new shards start at `keys`; see ShardPlacement::splits_at() for `splits`
        move,    // performs `moves`, one at a time
        copies,  // sets the replication factor to `copies`; node numbers from `node` upward are unused
        reverse, // gives the moving shards back to their sources
    };
    Kind kind = Kind::none;
    NodeId node = no_node;
    NodeSpec spec{}; // for join, specify and replace
    std::vector<std::string> keys{};
    std::vector<shards::ShardSplit> splits{};
    std::vector<ShardMove> moves{};
    std::size_t copies = 0;
    bool cancels_leave = false; // for specify
};

// Number of other replicas that share a node's failure domains: its site, and within the site its rack.
struct Neighbours {
    std::size_t on_site = 0;
    std::size_t in_rack = 0;
    friend auto operator<=>(const Neighbours&, const Neighbours&) = default;
};

// Returns the neighbours that `node` would have if it took over the replica on `from`.
KVILT_DECL Neighbours neighbours(const MemberTable& table, std::span<const NodeId> replicas, NodeId from, NodeId node);

// Computes moves from the table alone, so that an interrupted change can resume at any point. Each node's target
// replica count is proportional to its capacity, and replicas move only from nodes above their target to nodes below
// it. A join therefore moves only the new node's share, and a leave only the leaving node's.
//
// Shards of unequal size (the arcs of partition::Ring) are weighed instead of counted, and placed largest first. The
// targets cannot be met exactly then, and the initial placement misses them, so two more rules apply:
//
// 1. A replica moves between two nodes that stay only if one of them is resizing. A change therefore causes no traffic
//    between other nodes.
// 2. Such a move takes a resizing node towards its target, and never past it. A join therefore moves at most the new
//    node's share, and repeated planning terminates.
class MovePlan {
public:
    // `sizes` holds the fraction of all keys in each shard, or is empty if the shards are equal.
    KVILT_DECL MovePlan(const MemberTable& table, std::span<const double> sizes);

    // At most one move per shard. Further moves may be needed afterwards.
    const std::vector<ShardMove>& moves() const noexcept { return moves_; }

private:
    // Whether the partner of a resizing node must also stay on its side of its target.
    enum class Fit : std::uint8_t { exact, loose };

    std::size_t weight(ShardId shard) const noexcept { return weights_.empty() ? 1 : weights_[shard]; }
    bool present(std::size_t node) const noexcept { return table_.members[node].state == MemberState::present; }
    KVILT_DECL std::ptrdiff_t surplus(std::size_t node) const noexcept;

    // Computes targets proportional to capacity, capped at one replica per shard. The rounding remainder goes to the
    // nodes with the largest surplus, which avoids needless moves.
    KVILT_DECL void compute_targets();
    KVILT_DECL double capacity_of(const std::vector<std::size_t>& nodes) const noexcept;

    // Plans the most urgent move among the shard's replicas for which there is a receiver. Dead replicas come first: a
    // leaving node may hold the only remaining copy of a write that the dead node also acknowledged, and in a ring with
    // leaders the receiver does not read from its source. Returns whether it planned a move.
    KVILT_DECL bool plan(ShardId shard, Fit fit);

    KVILT_DECL bool is_more_urgent(NodeId a, NodeId b) const noexcept;

    // Returns the node that should take the replica of `from`, or no_node.
    KVILT_DECL NodeId receiver(ShardId shard, NodeId from, Fit fit) const;
    // Returns whether a move from a node that stays, and is above its target, is worthwhile.
    KVILT_DECL bool improves_balance(ShardId shard, NodeId from, NodeId to, Fit fit) const noexcept;

    const MemberTable& table_;
    std::vector<std::size_t> weights_{}; // by shard; empty if the shards are equal
    std::vector<std::size_t> load_;
    std::vector<std::size_t> target_;
    std::vector<ShardMove> moves_{};
};

// Replaces `from` with `to` and records the move. The table must not already list a move of this shard.
KVILT_DECL void list_move(MemberTable& table, const ShardMove& move);

// Adds up to `moves_max` planned moves to a table that has none. No node is both a source and a receiver, so all
// sources can learn the table before any receiver does. Resizing ends when nothing is left to move.
KVILT_DECL void begin_moves(MemberTable& table, std::size_t moves_max, std::span<const double> sizes = {});

// Commits the moves. Call once every receiver has all the data; the sources may then drop it.
KVILT_DECL void end_moves(MemberTable& table);

// Rolls back the moves of the shards that `node` takes part in. Call when it is dead or has lost its data. This is safe
// in a ring with leaders, where a receiver does not count until its move commits. A dead source also becomes a replica
// again, and its shard is moved later.
KVILT_DECL void undo_moves(MemberTable& table, NodeId node);

// Reverses the moves to a dead node. The original source becomes the receiver, since it lacks the writes made since the
// move began.
KVILT_DECL void reverse_moves_to(MemberTable& table, NodeId dead);

// With leaders, rolls back all moves. Otherwise, each receiver swaps roles with its source, unless that is dead. The
// source still has its old data, and copies the writes that the receiver has accepted in its place.
KVILT_DECL void reverse_moves(MemberTable& table, bool has_leader);

KVILT_DECL Result<void> split(const MemberChange& change, MemberTable& table);

// Lists the first outstanding move of `change`; the next can follow once it is complete. A dead replica of the shard is
// replaced first: see MovePlan::plan().
KVILT_DECL Result<void> move_next(const MemberChange& change, MemberTable& table);

// Lowers the replication factor. Replicas on dead or leaving nodes are dropped first. Otherwise each shard keeps the
// replicas that share the fewest failure domains, and among those the ones on the least loaded nodes.
KVILT_DECL void drop_replicas(MemberTable& table, std::size_t copies);

// Raises the replication factor. The new replicas are assigned to dead placeholder nodes, so the ordinary replacement
// of dead nodes moves them to live ones.
KVILT_DECL void add_replicas(MemberTable& table, std::size_t copies, NodeId fresh);

// Returns whether the table reflects all of a change that apply() has started.
KVILT_DECL bool is_complete(const MemberChange& change, const MemberTable& table) noexcept;

// Applies a change to the table. Idempotent. Returns Errc::invalid_argument if the change is not allowed.
// `is_weighted` says that the shards differ in size, in which case the table records which nodes are resizing.
KVILT_DECL Result<void> apply(const MemberChange& change, MemberTable& table, bool is_weighted = false);

// With leaders, this change rolls back the moves of the groups that involve `node`, without asking that node.
inline MemberChange undo_moves_change(const MemberTable& table, NodeId node) {
    return {MemberChange::Kind::replace, node, table.members[node.number].spec};
}

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/placement/member_plan.ipp>
#endif
