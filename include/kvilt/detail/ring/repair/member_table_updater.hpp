// The steps of a membership change: replaces the member table on the running nodes, and has them copy their shards.
#pragma once

#include <kvilt/detail/ring/control/ring_nodes.hpp>
#include <kvilt/detail/ring/node/node_members.hpp>
#include <kvilt/detail/ring/placement/member_plan.hpp>
#include <kvilt/detail/ring/repair/dirty_replicas.hpp>

#include <cstdint>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

template <class Ring>
class Cluster;

// The result of MemberTableUpdater::change_members().
struct ChangedMembers {
    MemberTable table{};
    bool applied = false; // the table includes the requested change
    bool settled = false; // no shards remain to be moved
};

// Has no state of its own. MemberChanges, rebuilds and the start of a node are made of these steps.
template <class Ring>
class MemberTableUpdater {
    using P = typename Ring::P;
    using Engine = engine::EngineOf<P>;
    using Gate = typename RingNodes<Ring>::Gate;

public:
    explicit MemberTableUpdater(Cluster<Ring>& cluster) : cluster_(cluster), nodes_(cluster.nodes()) {}

    // Returns true while a membership change is unfinished. With leaders, no shard is marked as moving between batches,
    // so the remaining moves must be counted.
    bool members_are_changing() const {
        if constexpr (Ring::has_leader && Ring::has_member_table)
            if (nodes_.placement().members_version() != 0 && !nodes_.placement().is_moving())
                return remaining_moves(nodes_.placement()) != 0;
        return nodes_.placement().is_moving();
    }

    // Replaces the member table; see MemberTableOperation.
    Result<ChangedMembers> change_members(const MemberChange& change, std::size_t moves_max,
                                          const std::vector<NodeId>& lost = {}) {
        if constexpr (Ring::has_leader) {
            const std::vector<ShardMove> moves = nodes_.placement().members().moves;
            auto changed = replace_table(change, moves_max, lost);
            catch_up_receivers(moves, changed.has_value() && lost.empty());
            return changed;
        } else {
            return replace_table(change, moves_max, lost);
        }
    }

    // Has each node in turn copy the shards that are moving to it. Calls see(const Operation&, moves) after each node.
    template <class See>
    Result<void> receive_shards(See see) {
        return nodes_.each([&](NodeId node, auto& member) -> Result<void> {
            if (!member.receives_shards()) return {};
            if constexpr (!Ring::has_leader) inherit_dirtiness(node, member);
            const std::size_t moves = member.received_moves();
            auto operation = member.receive_shards();
            const Result<void>& done = operation.run();
            see(operation, done ? moves : 0);
            if constexpr (!Ring::has_leader)
                if (!done) member.copy_working_sources();
            KVILT_TRY(done);
            return member.finish_receiving(operation);
        });
    }

    // Like receive_shards(), but in a ring with leaders it also commits the moves. A new replica votes only after that.
    // Until then its group cannot do without another replica, so moves that a bad disk holds up are rolled back.
    template <class See>
    Result<void> complete_moves(See see) {
        Result<void> done = receive_shards(see);
        if constexpr (Ring::has_leader) {
            if (done && nodes_.placement().is_moving())
                if (auto committed = change_members({}, 0); !committed) done = std::unexpected(committed.error());
            if (const NodeId bad = done ? no_node : only_bad_node(); bad != no_node) (void)undo_moves_of(bad, {});
        }
        return done;
    }

    // In a ring with leaders, rolls back the moves of the groups that involve `node`. That node and those in `lost` are
    // not asked, and get the new table when they recover.
    Result<void> undo_moves_of(NodeId node, const std::vector<NodeId>& lost) {
        if (!nodes_.placement().is_moving()) return {};
        const NodeSpec spec = nodes_.placement().members().members[node.number].spec;
        KVILT_TRY(change_members({MemberChange::Kind::replace, node, spec}, 0, lost));
        return {};
    }

    // Stores the current member table on all running nodes other than `except`. A node that has missed a change rejects
    // all requests until then, because they carry the new version. The gate must be closed.
    Result<void> catch_up_with_members(NodeId except = no_node) {
        Result<void> first;
        for (std::uint32_t node = 0; node < nodes_.placement().nodes(); ++node)
            if (NodeId{node} != except && nodes_.known(NodeId{node}))
                nodes_.slot(NodeId{node}).with([&](auto& member) {
                    if (auto done = member.catch_up_with_members(); !done && first) first = std::move(done);
                });
        return first;
    }

    // Like catch_up_with_members(), but closes the gate, and only if a node is behind. Requires operator_mutex().
    Result<void> catch_up_if_behind() {
        bool behind = false;
        (void)nodes_.each([&](NodeId, auto& member) -> Result<void> {
            behind = behind || !member.knows_members();
            return {};
        });
        if (!behind) return {};
        const typename Gate::Closed closed(nodes_.gate());
        return catch_up_with_members();
    }

    // Call this before starting a node with `engine`. If an interrupted change reached only that node, the other nodes
    // adopt its newer member table, unless they cannot write. A table from another ring is ignored here, and makes the
    // node refuse to start.
    Result<void> adopt_newer_members(Engine& engine) {
        KVILT_TRY_ASSIGN(table, read_member_table(NodeMetadata<P>(engine)));
        if (!table || table->version <= nodes_.placement().members_version() || !nodes_.placement().accepts(*table))
            return {};
        const typename Gate::Closed closed(nodes_.gate());
        nodes_.grow(table->members.size());
        nodes_.placement().adopt(*table);
        cluster_.front_coordinator().learn_fence_epoch(table->version);
        (void)catch_up_with_members();
        return {};
    }

private:
    Result<ChangedMembers> replace_table(const MemberChange& change, std::size_t moves_max,
                                         const std::vector<NodeId>& lost) {
        ChangedMembers changed;
        {
            const typename Gate::Closed closed(nodes_.gate());
            const Result<void> done = cluster_.scheduler().repairer().retry_after_fence([&]() -> Result<void> {
                typename Ring::ChangeMembers operation(cluster_.front_coordinator(), change, moves_max, lost);
                KVILT_TRY(operation.run());
                changed = {operation.table(), operation.applied(), operation.settled()};
                return {};
            });
            // A node may have adopted the table although it reported an error.
            cluster_.front_coordinator().learn_fence_epoch(nodes_.placement().members_version());
            if (!done) (void)catch_up_with_members(); // so that the other nodes continue without the failed one
            KVILT_TRY(done);
        }
        if (changed.table.version != 0) KVILT_TRY(cluster_.opener().save_members(changed.table));
        return changed;
    }

    // With leaders, a receiver gets no writes between copying a group and the commit of its move. If it cannot catch up
    // now, anti-entropy has to find it.
    void catch_up_receivers(const std::vector<ShardMove>& moves, bool tries_now) {
        std::set<NodeId> receivers;
        for (const ShardMove& move : moves)
            if (nodes_.placement().is_replica(move.shard, move.to) && !nodes_.placement().may_lack(move.shard, move.to))
                receivers.insert(move.to);
        for (const NodeId node : receivers)
            if (!tries_now || !cluster_.scheduler().repairer().catch_up_follower(node))
                nodes_.slot(node).change_record([](NodeRecord& record) { ++record.dirty_epoch; });
    }

    // Returns the member that is down or cannot write, or no_node unless there is exactly one.
    NodeId only_bad_node() const {
        NodeId bad = no_node;
        for (NodeId node{0}; node.number < nodes_.placement().nodes(); ++node.number) {
            if (!nodes_.known(node)) continue;
            const auto& slot = nodes_.slot(node);
            if (slot.is_running() && !slot.is_congested() && !slot.is_failing()) continue;
            if (std::exchange(bad, node) != no_node) return no_node;
        }
        return bad;
    }

    // A receiver may lack whatever its sources had missed when the moves began. From then on, it gets the writes
    // itself.
    void inherit_dirtiness(NodeId receiver, const Member<Ring>& member) {
        auto& slot = nodes_.slot(receiver);
        if (slot.record().dirtied_by_moves == member.moves_version()) return;
        const DirtyReplicas dirty(cluster_);
        for (const auto& [source, shards] : member.shards_by_source()) {
            const NodeRecord from = nodes_.slot(source).record();
            const bool is_dirty = dirty.may_lack_writes(source);
            slot.change_record([&](NodeRecord& record) {
                record.dirty_epoch += is_dirty;
                record.is_unconfirmed |= from.is_unconfirmed;
                record.may_lack_unsynced_writes |= from.may_lack_unsynced_writes;
                record.dirtied_by_moves = member.moves_version();
            });
        }
    }

    Cluster<Ring>& cluster_;
    RingNodes<Ring>& nodes_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
