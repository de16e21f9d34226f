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
inline Neighbours neighbours(const MemberTable& table, std::span<const NodeId> replicas, NodeId from, NodeId node) {
    Neighbours neighbours;
    const NodeSpec& spec = table.members[node.number].spec;
    for (const NodeId replica : replicas) {
        const NodeSpec& other = table.members[replica.number].spec;
        if (replica == from || other.site != spec.site) continue;
        ++neighbours.on_site;
        neighbours.in_rack += other.rack == spec.rack;
    }
    return neighbours;
}

// Computes moves from a table alone, so that a change can be continued from any point. Each node should hold replicas
// in proportion to its capacity; only nodes that have too many give some away, and only nodes that have too few get
// some. So a join moves the share of the new node and nothing else, and a leave that of the leaving node.
class MovePlan {
public:
    explicit MovePlan(const MemberTable& table)
        : table_(table), load_(table.members.size()), wanted_(table.members.size()) {
        for (const NodeId replica : table.replicas) ++load_[replica.number];
        compute_wanted();
        for (ShardId shard = 0; shard < table.shards(); ++shard) plan(shard);
    }

    // At most one for each shard, ascending. There may be more to move afterwards.
    const std::vector<ShardMove>& moves() const noexcept { return moves_; }

private:
    bool present(std::size_t node) const noexcept { return table_.members[node].state == MemberState::present; }
    std::ptrdiff_t surplus(std::size_t node) const noexcept {
        return static_cast<std::ptrdiff_t>(load_[node]) - static_cast<std::ptrdiff_t>(wanted_[node]);
    }

    // In proportion to the capacities, but no node can have more than one replica of each shard. Of nodes with equal
    // claims to what remains, the one with the highest load keeps it, so that nothing moves without need.
    void compute_wanted() {
        std::size_t left = table_.replicas.size();
        std::vector<std::size_t> open;
        for (std::size_t node = 0; node < load_.size(); ++node)
            if (present(node)) open.push_back(node);
        for (bool again = true; again;) {
            again = false;
            const double sum = capacity_of(open);
            const std::size_t before = left;
            std::erase_if(open, [&](std::size_t node) {
                if (static_cast<double>(before) * table_.members[node].spec.capacity / sum <
                    static_cast<double>(table_.shards()))
                    return false;
                wanted_[node] = table_.shards();
                left -= table_.shards();
                return again = true;
            });
        }
        const double sum = capacity_of(open);
        const std::size_t total = left;
        for (const std::size_t node : open) {
            wanted_[node] =
                static_cast<std::size_t>(static_cast<double>(total) * table_.members[node].spec.capacity / sum);
            left -= wanted_[node];
        }
        std::sort(open.begin(), open.end(), [this](std::size_t a, std::size_t b) {
            return surplus(a) == surplus(b) ? a < b : surplus(a) > surplus(b);
        });
        for (std::size_t at = 0; left != 0 && !open.empty(); at = (at + 1) % open.size(), --left) ++wanted_[open[at]];
    }
    double capacity_of(const std::vector<std::size_t>& nodes) const noexcept {
        double sum = 0;
        for (const std::size_t node : nodes) sum += table_.members[node].spec.capacity;
        return sum;
    }

    // Moves the replica that most needs to move, of those that another node can take. A dead one comes first: a leaving
    // node may have the only copy of a write that the dead one had acknowledged, too, and a receiver in a ring with
    // leaders does not ask its source.
    void plan(ShardId shard) {
        ShardMove best{shard, no_node, no_node};
        for (const NodeId replica : table_.replicas_of(shard)) {
            if (present(replica.number) && surplus(replica.number) <= 0) continue;
            if (best.from != no_node && !needs_more(replica, best.from)) continue;
            if (const NodeId to = receiver(shard, replica); to != no_node) best = {shard, replica, to};
        }
        if (best.from == no_node) return;
        --load_[best.from.number];
        ++load_[best.to.number];
        moves_.push_back(best);
    }

    bool needs_more(NodeId a, NodeId b) const noexcept {
        const int need_of_a = need(a), need_of_b = need(b);
        return need_of_a == need_of_b ? surplus(a.number) > surplus(b.number) : need_of_a > need_of_b;
    }
    int need(NodeId replica) const noexcept {
        const MemberState state = table_.members[replica.number].state;
        return state == MemberState::present ? 0 : state == MemberState::leaving ? 1 : 2;
    }

    // Returns the node that should take the replica of `from`, or no_node.
    NodeId receiver(ShardId shard, NodeId from) const {
        const bool must_move = !present(from.number);
        NodeId to = no_node;
        for (std::uint32_t number = 0; number < load_.size(); ++number) {
            const NodeId node{number};
            if (!present(number) || table_.is_replica(shard, node) || (!must_move && surplus(number) >= 0)) continue;
            if (!must_move && neighbours(shard, from, node) > neighbours(shard, from, from)) continue;
            if (to == no_node || is_better(shard, from, node, to)) to = node;
        }
        return to;
    }

    bool is_better(ShardId shard, NodeId from, NodeId a, NodeId b) const {
        const auto of_a = neighbours(shard, from, a), of_b = neighbours(shard, from, b);
        return of_a == of_b ? surplus(a.number) < surplus(b.number) : of_a < of_b;
    }
    Neighbours neighbours(ShardId shard, NodeId from, NodeId node) const {
        return cluster::neighbours(table_, table_.replicas_of(shard), from, node);
    }

    const MemberTable& table_;
    std::vector<std::size_t> load_;
    std::vector<std::size_t> wanted_;
    std::vector<ShardMove> moves_{};
};

// Lets `to` take the place of `from`. The table must not list a move of this shard.
inline void list_move(MemberTable& table, const ShardMove& move) {
    const auto at = std::find_if(table.moves.begin(), table.moves.end(),
                                 [&](const ShardMove& other) { return other.shard > move.shard; });
    table.moves.insert(at, move);
    const auto replicas = table.replicas.begin() + static_cast<std::ptrdiff_t>(move.shard * table.copies);
    *std::find(replicas, replicas + static_cast<std::ptrdiff_t>(table.copies), move.from) = move.to;
}

// Lists up to `moves_max` of the planned moves in a table that lists none. No node is both source and receiver, so that
// all sources can learn the table before the first receiver does.
inline void begin_moves(MemberTable& table, std::size_t moves_max) {
    std::vector<bool> gives(table.members.size()), receives(table.members.size());
    const MovePlan plan(table);
    for (const ShardMove& move : plan.moves()) {
        if (table.moves.size() == moves_max) break;
        if (receives[move.from.number] || gives[move.to.number]) continue;
        gives[move.from.number] = receives[move.to.number] = true;
        list_move(table, move);
    }
}

// Call it when every receiver has all data: the sources may drop it.
inline void end_moves(MemberTable& table) {
    table.moves.clear();
    std::vector<bool> holds(table.members.size());
    for (const NodeId replica : table.replicas) holds[replica.number] = true;
    for (std::size_t node = 0; node < table.members.size(); ++node) {
        MemberState& state = table.members[node].state;
        if (!holds[node] && (state == MemberState::leaving || state == MemberState::dead)) state = MemberState::gone;
    }
}

// In a ring with leaders a receiver counts for nothing before the moves have ended, so they can be undone until then.
// Call it if `node` has lost its data or is dead, for the shards that it takes part in. A dead source becomes a replica
// again, too: its shard moves again later.
inline void undo_moves(MemberTable& table, NodeId node) {
    std::erase_if(table.moves, [&](const ShardMove& move) {
        if (move.from != node && !table.is_replica(move.shard, node)) return false;
        const auto first = table.replicas.begin() + static_cast<std::ptrdiff_t>(move.shard * table.copies);
        *std::find(first, first + static_cast<std::ptrdiff_t>(table.copies), move.to) = move.from;
        return true;
    });
}

namespace detail {

// What a dead node was to receive goes back to the source, which lacks the writes since then.
inline void give_back(MemberTable& table, NodeId dead) {
    std::erase_if(table.moves, [&](ShardMove& move) {
        if (move.to != dead) return false;
        if (!table.is_member(move.from)) return true; // dead, too: the shard moves again later
        for (std::size_t at = move.shard * table.copies;; ++at)
            if (table.replicas[at] == dead) {
                table.replicas[at] = move.from;
                break;
            }
        std::swap(move.from, move.to);
        return false;
    });
}

inline Result<void> split(const MemberChange& change, MemberTable& table) {
    if (table.shards() + change.splits.size() > shards_max)
        return failure(Errc::invalid_argument, "split shard",
                       "a ring can have " + std::to_string(shards_max) + " shards, and has " +
                           std::to_string(table.shards()));
    for (const ShardSplit& split : change.splits) {
        table.splits.push_back(split);
        for (std::size_t copy = 0; copy < table.copies; ++copy)
            table.replicas.push_back(table.replicas[split.shard * table.copies + copy]);
    }
    return {};
}

// Lists the first of the moves that has yet to be made. Afterwards the next one can follow. A dead replica of its shard
// is replaced before: see MovePlan::plan().
inline Result<void> move_next(const MemberChange& change, MemberTable& table) {
    for (const ShardMove& move : change.moves) {
        if (move.shard >= table.shards() || !table.is_member(move.to))
            return failure(Errc::invalid_argument, "move shard", "there is no such shard or node");
        if (!table.is_replica(move.shard, move.from) || table.is_replica(move.shard, move.to)) continue;
        const auto replicas = table.replicas_of(move.shard);
        if (std::all_of(replicas.begin(), replicas.end(), [&](NodeId node) { return table.is_member(node); }))
            list_move(table, move);
        return {};
    }
    return {};
}

// Each shard keeps the replicas that are farthest from the others, and of these the ones on the nodes with the least
// load. Nodes that are dead or leaving lose theirs first.
inline void drop_replicas(MemberTable& table, std::size_t copies) {
    std::vector<double> load(table.members.size());
    const auto share = [&](NodeId node) { return 1 / table.members[node.number].spec.capacity; };
    for (const NodeId replica : table.replicas) load[replica.number] += share(replica);
    std::vector<NodeId> kept;
    for (ShardId shard = 0; shard < table.shards(); ++shard) {
        const auto before = table.replicas_of(shard);
        std::vector<NodeId> replicas(before.begin(), before.end());
        const auto worth = [&](NodeId node) {
            const bool stays = table.members[node.number].state == MemberState::present;
            return std::tuple(!stays, neighbours(table, replicas, node, node), load[node.number]);
        };
        while (replicas.size() > copies) {
            auto worst = replicas.begin();
            for (auto at = worst + 1; at != replicas.end(); ++at)
                if (worth(*at) >= worth(*worst)) worst = at; // the first replica gets most requests, so it stays
            load[worst->number] -= share(*worst);
            replicas.erase(worst);
        }
        kept.insert(kept.end(), replicas.begin(), replicas.end());
    }
    table.replicas = std::move(kept);
    table.copies = copies;
}

// The new replicas belong to dead nodes at first. So other nodes take their place, as when a node has died.
inline void add_replicas(MemberTable& table, std::size_t copies, NodeId fresh) {
    std::vector<NodeId> dead;
    for (std::uint32_t node = 0; node < table.members.size() && dead.size() < copies - table.copies; ++node)
        if (table.members[node].state == MemberState::gone) dead.push_back({node});
    if (dead.size() < copies - table.copies)
        table.members.resize(std::max<std::size_t>(table.members.size(), fresh.number), {.state = MemberState::unused});
    while (dead.size() < copies - table.copies) {
        dead.push_back({static_cast<std::uint32_t>(table.members.size())});
        table.members.emplace_back();
    }
    for (const NodeId node : dead) table.members[node.number].state = MemberState::dead;
    std::vector<NodeId> replicas;
    for (ShardId shard = 0; shard < table.shards(); ++shard) {
        const auto before = table.replicas_of(shard);
        replicas.insert(replicas.end(), before.begin(), before.end());
        replicas.insert(replicas.end(), dead.begin(), dead.end());
    }
    table.replicas = std::move(replicas);
    table.copies = copies;
}

} // namespace detail

// Whether the table has all of a change that apply() has entered.
inline bool is_complete(const MemberChange& change, const MemberTable& table) noexcept {
    return std::none_of(change.moves.begin(), change.moves.end(), [&](const ShardMove& move) {
        return table.is_replica(move.shard, move.from) && !table.is_replica(move.shard, move.to);
    });
}

// Enters a change in the table. Errc::invalid_argument. A change that the table has already succeeds.
inline Result<void> apply(const MemberChange& change, MemberTable& table) {
    using Kind = MemberChange::Kind;
    const auto refuse = [](std::string why) {
        return failure(Errc::invalid_argument, "change members", std::move(why));
    };
    if (change.kind == Kind::none) return {};
    if (change.kind == Kind::split) return detail::split(change, table);
    if (change.kind == Kind::move) return detail::move_next(change, table);
    if (change.kind == Kind::copies) {
        std::size_t nodes = 0;
        for (const MemberTable::Member& member : table.members) nodes += member.state == MemberState::present;
        if (nodes < change.copies)
            return refuse(std::to_string(change.copies) + " replicas of each key need as many nodes, but there are " +
                          std::to_string(nodes) + ": let other nodes join first");
        if (change.copies < table.copies) detail::drop_replicas(table, change.copies);
        if (change.copies > table.copies) detail::add_replicas(table, change.copies, change.node);
        return {};
    }
    const std::uint32_t number = change.node.number;
    const std::string name = "node " + std::to_string(number);
    if (change.kind == Kind::join) {
        if (number < table.members.size())
            return table.is_member(change.node) ? Result<void>{}
                                                : refuse(name + " has left: a new node needs a new number");
        if (number >= 2 * nodes_max)
            return refuse("a ring can have " + std::to_string(2 * nodes_max) +
                          " nodes in all, with those that have left: copy() this one into a new one");
        table.members.resize(number, {.state = MemberState::unused});
        table.members.push_back({change.spec, MemberState::present});
        return {};
    }
    if (number >= table.members.size() || table.members[number].state == MemberState::unused)
        return refuse("there is no " + name);
    MemberTable::Member& member = table.members[number];
    if (change.kind == Kind::specify || change.kind == Kind::replace) {
        if (!table.is_member(change.node)) return refuse(name + " has left: remove() it if nodes() still lists it");
        member.spec = change.spec;
        return {};
    }
    if (member.state == MemberState::gone || member.state == MemberState::dead) return {};
    std::size_t others = 0;
    for (const MemberTable::Member& other : table.members)
        others += &other != &member && other.state == MemberState::present;
    if (others < table.copies)
        return refuse("each key has " + std::to_string(table.copies) + " replicas, and without " + name +
                      " there would be " + std::to_string(others) +
                      " nodes: replace() it, or let another node join first");
    member.state = change.kind == Kind::leave ? MemberState::leaving : MemberState::dead;
    if (change.kind == Kind::remove) detail::give_back(table, change.node);
    return {};
}

} // namespace kvilt::cluster
