// Definitions for member_plan.hpp.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/ring/placement/member_plan.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL Neighbours neighbours(const MemberTable& table, std::span<const NodeId> replicas, NodeId from, NodeId node) {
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

KVILT_DECL MovePlan::MovePlan(const MemberTable& table, std::span<const double> sizes)
    : table_(table), load_(table.members.size()), target_(table.members.size()) {
    KVILT_ASSERT(sizes.empty() || sizes.size() == table.shards());
    constexpr std::size_t weight_min = 4; // exceeds the rounding error of the targets
    for (const double size : sizes) weights_.push_back(static_cast<std::size_t>(size * 0x1p24) + weight_min);
    std::vector<ShardId> shards;
    for (ShardId shard = 0; shard < table.shards(); ++shard) {
        shards.push_back(shard);
        for (const NodeId replica : table.replicas_of(shard)) load_[replica.number] += weight(shard);
    }
    compute_targets();
    if (weights_.empty()) {
        for (const ShardId shard : shards) plan(shard, Fit::exact);
        return;
    }
    std::sort(shards.begin(), shards.end(),
              [this](ShardId a, ShardId b) { return weight(a) == weight(b) ? a < b : weight(a) > weight(b); });
    std::vector<ShardId> unmoved;
    for (const ShardId shard : shards)
        if (!plan(shard, Fit::exact)) unmoved.push_back(shard);
    for (const ShardId shard : unmoved) plan(shard, Fit::loose);
}

KVILT_DECL std::ptrdiff_t MovePlan::surplus(std::size_t node) const noexcept {
    return static_cast<std::ptrdiff_t>(load_[node]) - static_cast<std::ptrdiff_t>(target_[node]);
}

KVILT_DECL void MovePlan::compute_targets() {
    std::size_t left = 0;
    for (const std::size_t load : load_) left += load;
    const std::size_t all_shards = left / table_.copies;
    std::vector<std::size_t> open;
    for (std::size_t node = 0; node < load_.size(); ++node)
        if (present(node)) open.push_back(node);
    for (bool again = true; again;) {
        again = false;
        const double sum = capacity_of(open);
        const std::size_t before = left;
        std::erase_if(open, [&](std::size_t node) {
            const double share = static_cast<double>(before) * table_.members[node].spec.capacity / sum;
            if (share < static_cast<double>(all_shards)) return false;
            target_[node] = all_shards;
            left -= all_shards;
            return again = true;
        });
    }
    const double sum = capacity_of(open);
    const std::size_t total = left;
    for (const std::size_t node : open) {
        target_[node] = static_cast<std::size_t>(static_cast<double>(total) * table_.members[node].spec.capacity / sum);
        left -= target_[node];
    }
    std::ranges::sort(open, {}, [this](std::size_t node) { return std::pair(-surplus(node), node); });
    for (std::size_t at = 0; left != 0 && !open.empty(); at = (at + 1) % open.size(), --left) ++target_[open[at]];
}

KVILT_DECL double MovePlan::capacity_of(const std::vector<std::size_t>& nodes) const noexcept {
    double sum = 0;
    for (const std::size_t node : nodes) sum += table_.members[node].spec.capacity;
    return sum;
}

KVILT_DECL bool MovePlan::plan(ShardId shard, Fit fit) {
    ShardMove best{shard, no_node, no_node};
    for (const NodeId replica : table_.replicas_of(shard)) {
        if (present(replica.number) && surplus(replica.number) <= 0) continue;
        if (best.from != no_node && !is_more_urgent(replica, best.from)) continue;
        if (const NodeId to = receiver(shard, replica, fit); to != no_node) best = {shard, replica, to};
    }
    if (best.from == no_node) return false;
    load_[best.from.number] -= weight(shard);
    load_[best.to.number] += weight(shard);
    moves_.push_back(best);
    return true;
}

KVILT_DECL bool MovePlan::is_more_urgent(NodeId a, NodeId b) const noexcept {
    const auto urgency = [this](NodeId node) {
        const MemberState state = table_.members[node.number].state;
        const int rank = state == MemberState::present ? 0 : state == MemberState::leaving ? 1 : 2;
        return std::pair(rank, surplus(node.number));
    };
    return urgency(a) > urgency(b);
}

KVILT_DECL NodeId MovePlan::receiver(ShardId shard, NodeId from, Fit fit) const {
    const bool must_move = !present(from.number);
    const auto crowd = [&](NodeId node) { return neighbours(table_, table_.replicas_of(shard), from, node); };
    const auto cost = [&](NodeId node) { return std::pair(crowd(node), surplus(node.number)); };
    NodeId to = no_node;
    for (NodeId node{0}; node.number < load_.size(); ++node.number) {
        if (!present(node.number) || table_.is_replica(shard, node)) continue;
        if (!must_move && (!improves_balance(shard, from, node, fit) || crowd(node) > crowd(from))) continue;
        if (to == no_node || cost(node) < cost(to)) to = node;
    }
    return to;
}

KVILT_DECL bool MovePlan::improves_balance(ShardId shard, NodeId from, NodeId to, Fit fit) const noexcept {
    const std::ptrdiff_t excess = surplus(from.number), room = -surplus(to.number);
    if (weights_.empty()) return room > 0;
    const bool shrinks = table_.members[from.number].is_resizing, grows = table_.members[to.number].is_resizing;
    if (!shrinks && !grows) return false;
    const auto size = static_cast<std::ptrdiff_t>(weight(shard)) - 1; // the targets are rounded
    if (fit == Fit::exact || (shrinks && grows)) return size <= excess && size <= room;
    return size <= (shrinks ? excess : room);
}

inline void replace_replica(MemberTable& table, ShardId shard, NodeId from, NodeId to) {
    NodeId* const replicas = &table.replicas[shard * table.copies];
    *std::find(replicas, replicas + table.copies, from) = to;
}

KVILT_DECL void list_move(MemberTable& table, const ShardMove& move) {
    const auto at = std::ranges::find_if(table.moves, [&](const ShardMove& other) { return other.shard > move.shard; });
    table.moves.insert(at, move);
    replace_replica(table, move.shard, move.from, move.to);
}

KVILT_DECL void begin_moves(MemberTable& table, std::size_t moves_max, std::span<const double> sizes) {
    std::vector<bool> gives(table.members.size()), receives(table.members.size());
    const MovePlan plan(table, sizes);
    if (plan.moves().empty())
        for (MemberTable::Member& member : table.members) member.is_resizing = false;
    for (const ShardMove& move : plan.moves()) {
        if (table.moves.size() == moves_max) break;
        if (receives[move.from.number] || gives[move.to.number]) continue;
        gives[move.from.number] = receives[move.to.number] = true;
        list_move(table, move);
    }
}

KVILT_DECL void end_moves(MemberTable& table) {
    table.moves.clear();
    std::vector<bool> holds(table.members.size());
    for (const NodeId replica : table.replicas) holds[replica.number] = true;
    for (std::size_t node = 0; node < table.members.size(); ++node) {
        MemberState& state = table.members[node].state;
        if (!holds[node] && (state == MemberState::leaving || state == MemberState::dead)) state = MemberState::gone;
    }
}

KVILT_DECL void undo_moves(MemberTable& table, NodeId node) {
    std::erase_if(table.moves, [&](const ShardMove& move) {
        if (move.from != node && !table.is_replica(move.shard, node)) return false;
        replace_replica(table, move.shard, move.to, move.from);
        return true;
    });
}

KVILT_DECL void reverse_moves_to(MemberTable& table, NodeId dead) {
    std::erase_if(table.moves, [&](ShardMove& move) {
        if (move.to != dead) return false;
        if (!table.is_member(move.from)) return true; // the source is dead too: the shard moves again later
        replace_replica(table, move.shard, dead, move.from);
        std::swap(move.from, move.to);
        return false;
    });
}

KVILT_DECL void reverse_moves(MemberTable& table, bool has_leader) {
    for (ShardMove& move : table.moves) {
        if (!has_leader && !table.is_member(move.from)) continue;
        replace_replica(table, move.shard, move.to, move.from);
        std::swap(move.from, move.to);
    }
    if (has_leader) table.moves.clear();
}

KVILT_DECL Result<void> split(const MemberChange& change, MemberTable& table) {
    if (table.shards() + change.splits.size() > shards::shards_max)
        return failure(Errc::invalid_argument, "split shard",
                       "a ring can have at most " + std::to_string(shards::shards_max) +
                           " shards, and this one already has " + std::to_string(table.shards()));
    for (const shards::ShardSplit& split : change.splits) {
        table.splits.push_back(split);
        for (std::size_t copy = 0; copy < table.copies; ++copy)
            table.replicas.push_back(table.replicas[split.shard * table.copies + copy]);
    }
    return {};
}

KVILT_DECL Result<void> move_next(const MemberChange& change, MemberTable& table) {
    for (const ShardMove& move : change.moves) {
        if (move.shard >= table.shards() || !table.is_member(move.to))
            return failure(Errc::invalid_argument, "move shard", "there is no such shard or node");
        if (!table.is_replica(move.shard, move.from) || table.is_replica(move.shard, move.to)) continue;
        if (std::ranges::all_of(table.replicas_of(move.shard), [&](NodeId node) { return table.is_member(node); }))
            list_move(table, move);
        return {};
    }
    return {};
}

KVILT_DECL void drop_replicas(MemberTable& table, std::size_t copies) {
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

KVILT_DECL void add_replicas(MemberTable& table, std::size_t copies, NodeId fresh) {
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
        for (const NodeId replica : table.replicas_of(shard)) replicas.push_back(replica);
        replicas.insert(replicas.end(), dead.begin(), dead.end());
    }
    table.replicas = std::move(replicas);
    table.copies = copies;
}

KVILT_DECL bool is_complete(const MemberChange& change, const MemberTable& table) noexcept {
    return std::none_of(change.moves.begin(), change.moves.end(), [&](const ShardMove& move) {
        return table.is_replica(move.shard, move.from) && !table.is_replica(move.shard, move.to);
    });
}

KVILT_DECL Result<void> apply(const MemberChange& change, MemberTable& table, bool is_weighted) {
    using Kind = MemberChange::Kind;
    const auto refuse = [](const std::string& why) { return failure(Errc::invalid_argument, "change members", why); };
    if (change.kind == Kind::none || change.kind == Kind::reverse) return {};
    if (change.kind == Kind::split) return ring::split(change, table);
    if (change.kind == Kind::move) return ring::move_next(change, table);
    std::size_t nodes = 0;
    for (const MemberTable::Member& member : table.members) nodes += member.state == MemberState::present;
    if (change.kind == Kind::copies) {
        if (nodes < change.copies)
            return refuse(std::to_string(change.copies) +
                          " replicas per key require at least that many nodes, but the ring has " +
                          std::to_string(nodes) + ": add nodes with join() first");
        if (change.copies < table.copies) ring::drop_replicas(table, change.copies);
        if (change.copies > table.copies) ring::add_replicas(table, change.copies, change.node);
        return {};
    }
    const std::uint32_t number = change.node.number;
    const std::string name = name_of(change.node);
    if (change.kind == Kind::join) {
        if (table.is_member(change.node)) return {};
        if (number < table.members.size())
            return refuse(name + " has left the ring, and node numbers cannot be reused");
        if (number >= 2 * nodes_max)
            return refuse("a ring can have at most " + std::to_string(2 * nodes_max) +
                          " nodes, including those that have left: copy() this ring into a new one");
        table.members.resize(number, {.state = MemberState::unused});
        table.members.push_back({change.spec, MemberState::present, is_weighted});
        return {};
    }
    if (number >= table.members.size() || table.members[number].state == MemberState::unused)
        return refuse("there is no " + name);
    MemberTable::Member& member = table.members[number];
    if (change.kind == Kind::specify || change.kind == Kind::replace) {
        if (!table.is_member(change.node))
            return refuse(name + " has left the ring: remove() it if nodes() still lists it");
        if (change.kind == Kind::specify || change.spec.capacity != member.spec.capacity)
            member.is_resizing = is_weighted;
        member.spec = change.spec;
        if (change.cancels_leave) member.state = MemberState::present;
        return {};
    }
    if (member.state == MemberState::gone || member.state == MemberState::dead) return {};
    const std::size_t others = nodes - (member.state == MemberState::present);
    if (others < table.copies)
        return refuse("each key has " + std::to_string(table.copies) + " replicas, but without " + name +
                      " the ring would have only " + std::to_string(others) +
                      " nodes: replace() the node, or join() another one first");
    member.state = change.kind == Kind::leave ? MemberState::leaving : MemberState::dead;
    if (change.kind == Kind::remove) ring::reverse_moves_to(table, change.node);
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
