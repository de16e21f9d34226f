// Maintenance of a ring in one process: some at the operator's request, some automatic because writes depend on it.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/ring/maintenance/throttle.hpp>
#include <kvilt/detail/ring/node/long_stamps.hpp>
#include <kvilt/detail/ring/node/node_members.hpp>
#include <kvilt/detail/ring/placement/member_plan.hpp>
#include <kvilt/ring/reports.hpp>

#include <algorithm>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// Delivers the hints that `from` stores for `to`. Calls see(const DeliverHints&) after each attempt. It tries twice,
// because the node may learn of a fence only by a refusal.
template <class Member, class See>
Result<void> deliver_hints(Member& from, NodeId to, See see, Throttle& throttle) {
    for (int attempt = 0;; ++attempt) {
        auto operation = from.deliver_hints_to(to);
        const Result<void> result = run_throttled(operation, throttle);
        see(operation);
        if (result || attempt == 1 || result.error() != Errc::unavailable) return result;
    }
}
template <class Member, class See>
Result<void> deliver_hints(Member& from, NodeId to, See see) {
    Throttle none;
    return deliver_hints(from, to, see, none);
}

// Removes tombstones and prunes stamps that are the same on all replicas, and returns for how many keys. Adds the size
// of all messages to `bytes`. Errc::unavailable if a node is down or stores hints. The caller must hold
// cluster.operator_mutex().
template <class Cluster>
Result<std::uint64_t> purge(Cluster& cluster, std::uint64_t& bytes, ShardId begin = 0, ShardId end = ~ShardId{0}) {
    std::uint64_t entered = cluster.front_coordinator().fence_epoch(); // the least fence epoch of all nodes
    for (std::uint32_t node = 0; node < cluster.placement().nodes(); ++node) {
        bool ready = !cluster.known(NodeId{node});
        cluster.node_slot(NodeId{node}).with([&](auto& member) {
            ready = member.hints().count() == 0;
            entered = std::min(entered, member.metadata().fence_epoch());
            cluster.front_coordinator().learn_fence_epoch(member.metadata().fence_epoch()); // the next one is new
        });
        if (!ready) return failure(Errc::unavailable, "purge", "a node is down, or stores hints");
    }
    KVILT_TRY(cluster.begin_generation()); // so that an older backup of a node is recognised: it has the purged keys
    std::optional<typename Cluster::Gate::Closed> closed; // no request may run into the fence
    const auto hold_requests = [&](bool hold) {
        if (hold)
            closed.emplace(cluster.nodes().gate());
        else
            closed.reset();
    };
    typename Cluster::Ring::Purge operation(cluster.front_coordinator(), begin, end, hold_requests, entered);
    cluster.upkeep().has_tombstones.store(false);
    const Result<void> purged = operation.run();
    closed.reset();
    bytes += operation.bytes();
    if (!purged) cluster.upkeep().has_tombstones.store(true);
    KVILT_TRY(purged);
    return operation.purged_keys();
}

// Repairs every two nodes, so that each write is on all its replicas. All nodes must be running.
template <class Cluster>
Result<void> exchange_all_pairs(Cluster& cluster) {
    Result<void> repaired;
    const auto nodes = static_cast<std::uint32_t>(cluster.placement().nodes());
    for (std::uint32_t a = 0; a < nodes && repaired; ++a)
        for (std::uint32_t b = a + 1; b < nodes && repaired; ++b)
            if (cluster.known(NodeId{a}) && cluster.known(NodeId{b}) &&
                !cluster.node_slot(NodeId{a}).with([&](auto& node) { repaired = node.repair_with(NodeId{b}).run(); }))
                repaired = failure(Errc::unavailable, "repair", "node " + std::to_string(a) + " is down");
    return repaired;
}

// The same when a ring is opened whose former program has made writes with too few replicas.
template <class Cluster>
Result<void> repair_all_pairs(Cluster& cluster) {
    const Result<void> repaired = exchange_all_pairs(cluster);
    if (repaired) return {};
    return failure(Errc::unavailable, "open store",
                   "earlier writes have fewer replicas than reads rely on now, and all nodes must be running to repair "
                   "that (" +
                       repaired.error().message() +
                       "): open the store with its former policies, and repair or rebuild the nodes first");
}

// Delivers hints that were stored before the ring was opened, and prunes long stamps. repair() does later what fails
// here.
template <class Cluster>
void deliver_hints_after_opening(Cluster& cluster) {
    bool must_prune = false;
    for (std::uint32_t from = 0; from < cluster.placement().nodes(); ++from) {
        cluster.node_slot(NodeId{from}).with([&](auto& member) {
            must_prune = must_prune || member.hints().has_long_stamps();
            for (std::uint32_t to = 0; member.hints().count() != 0 && to < cluster.placement().nodes(); ++to)
                if (from != to && cluster.node_slot(NodeId{to}).is_running())
                    (void)deliver_hints(member, NodeId{to}, [](const auto&) {});
        });
    }
    std::uint64_t bytes = 0;
    if (must_prune && cluster.placement().copies() == Cluster::Ring::Replication::replication_factor)
        (void)purge(cluster, bytes);
}

// After a change of the members that has reached only some nodes, the others refuse all requests, because these name
// the new table. This lets all running nodes but `except` record it. The gate must be closed.
template <class Cluster>
Result<void> catch_up_with_members(Cluster& cluster, NodeId except = no_node) {
    Result<void> first;
    for (std::uint32_t node = 0; node < cluster.placement().nodes(); ++node)
        if (NodeId{node} != except && cluster.known(NodeId{node}))
            cluster.node_slot(NodeId{node}).with([&](auto& member) {
                if (auto done = member.catch_up_with_members(); !done && first) first = std::move(done);
            });
    return first;
}

// The same for a ring in use, where a node may have missed a change because it accepted no writes.
template <class Cluster>
Result<void> catch_up_if_behind(Cluster& cluster) {
    const std::lock_guard lock(cluster.operator_mutex());
    bool behind = false;
    (void)cluster.nodes().each([&](NodeId, auto& member) -> Result<void> {
        behind = behind || !member.knows_members();
        return {};
    });
    if (!behind) return {};
    const typename Cluster::Gate::Closed closed(cluster.nodes().gate());
    return catch_up_with_members(cluster);
}

// Call it before a node starts with this engine. A change may have reached only that node: then the others follow it,
// except those that cannot write now. If the table is that of another ring, the node refuses to start.
template <class Cluster>
Result<void> follow_members_of(Cluster& cluster, typename Cluster::Engine& engine) {
    using Members = NodeMembers<typename Cluster::P, typename Cluster::Ring::Placement>;
    KVILT_TRY_ASSIGN(table, Members::read_own(NodeMetadata<typename Cluster::P>(engine)));
    if (!table || table->version <= cluster.placement().members_version() || !cluster.placement().accepts(*table))
        return {};
    const typename Cluster::Gate::Closed closed(cluster.nodes().gate());
    cluster.nodes().grow(table->members.size());
    cluster.nodes().placement().adopt(*table);
    cluster.front_coordinator().learn_fence_epoch(table->version);
    (void)catch_up_with_members(cluster);
    return {};
}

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

// Whether a change of the members has yet to end. In a ring with leaders no shard moves between two batches.
template <class Cluster>
bool members_are_changing(const Cluster& cluster) {
    const auto& placement = cluster.placement();
    if constexpr (Cluster::Ring::has_leader && Cluster::Ring::has_member_table)
        if (placement.members_version() != 0 && !placement.is_moving()) return remaining_moves(placement) != 0;
    return placement.is_moving();
}

// The next table of members, and what it contains.
struct ChangedMembers {
    MemberTable table{};
    bool applied = false; // the change
    bool settled = false; // no shard has to move any more
};

// Replaces the table of members: see MemberTableOperation. Tries twice, because the store's coordinator may learn of a
// fence only by a refusal.
template <class Cluster>
Result<ChangedMembers> change_members(Cluster& cluster, const MemberChange& change, std::size_t moves_max,
                                      const std::vector<NodeId>& lost = {}) {
    ChangedMembers changed;
    {
        const typename Cluster::Gate::Closed closed(cluster.nodes().gate());
        for (int attempt = 0;; ++attempt) {
            typename Cluster::Ring::ChangeMembers operation(cluster.front_coordinator(), change, moves_max, lost);
            const Result<void>& done = operation.run();
            if (done) {
                changed = {operation.table(), operation.applied(), operation.settled()};
                break;
            }
            if (attempt == 0 && done.error() == Errc::unavailable) continue;
            (void)catch_up_with_members(cluster); // the other nodes go on without the one that has failed
            return std::unexpected(done.error());
        }
    }
    if (changed.table.version != 0) KVILT_TRY(cluster.opener().save_members(changed.table));
    return changed;
}

// Lets nodes receive the shards that are moving to them, one after the other. Calls see(const Operation&, moves) after
// each.
template <class Cluster, class See>
Result<void> receive_shards(Cluster& cluster, See see) {
    return cluster.nodes().each([&](NodeId, auto& member) -> Result<void> {
        if (!member.receives_shards()) return {};
        const std::size_t moves = member.received_moves();
        auto operation = member.receive_shards();
        const Result<void>& done = operation.run();
        see(operation, done ? moves : 0);
        KVILT_TRY(done);
        return member.finish_receiving(operation);
    });
}

// The same, and then ends the moves in a ring with leaders: until then the receivers count for nothing.
template <class Cluster, class See>
Result<void> complete_moves(Cluster& cluster, See see) {
    KVILT_TRY(receive_shards(cluster, see));
    if constexpr (Cluster::Ring::has_leader)
        if (cluster.placement().is_moving()) KVILT_TRY(change_members(cluster, {}, 0));
    return {};
}

} // namespace kvilt::cluster
