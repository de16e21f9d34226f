// Online membership changes: adds and removes nodes, and rebalances their shards.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/core/floats.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/detail/ring/restore/rebuild.hpp>
#include <kvilt/ring/reports.hpp>

#include <algorithm>
#include <functional>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Drives MemberTableOperation for a ring in one process. Client requests do not fail during a change: they wait at the
// gate while a fence is in progress, and a read that needs a replica waits until its shard has arrived.
template <class Ring>
class MemberChanges {
public:
    explicit MemberChanges(Cluster<Ring>& cluster) : cluster_(cluster) {}

    Result<MoveReport> join(NodeSpec spec, const MoveProgress& progress) {
        NodeId node;
        {
            const Lock lock(cluster_);
            KVILT_TRY(check_capacity(spec.capacity));
            KVILT_TRY(check_running(no_node));
            node.number = static_cast<std::uint32_t>(std::max<std::size_t>(placement().nodes(), front() + 1));
            if (node.number < cluster_.nodes().slot_count() && cluster_.node_slot(node).is_running())
                return failure(Errc::unavailable, "join", "another node is joining: try again when it has finished");
            while (spec.directory.empty() && cluster_.opener().is_taken(node, placement())) ++node.number;
            cluster_.opener().keep_path(spec);
            KVILT_TRY(start_empty(node, spec));
        }
        auto joined = run({MemberChange::Kind::join, node, spec}, progress);
        const Lock lock(cluster_);
        if (!placement().is_member(node)) {
            stop(node);
            (void)cluster_.opener().remove_files(node); // on failure, the next join removes them
        }
        (void)cluster_.lifecycle().share_generations(); // lets the ring detect a stale backup of the node
        return joined;
    }

    Result<MoveReport> leave(NodeId node, const MoveProgress& progress) {
        KVILT_TRY(check_member(node));
        return run({.kind = MemberChange::Kind::leave, .node = node}, progress);
    }

    Result<MoveReport> remove(NodeId node, const MoveProgress& progress) {
        KVILT_TRY(check_member(node));
        MemberChange change{.kind = MemberChange::Kind::remove, .node = node};
        {
            const auto short_timeout = cluster_.lifecycle().before_stopping(node, NodeFiles::abandoned);
            const Lock lock(cluster_);
            KVILT_TRY(cluster_.nodes().check_none_congested(node));
            KVILT_TRY_ASSIGN(lost, prepare_removal(change));
            if (!lost.empty()) { // no shard can move yet, because a lost node may be its source or its receiver
                bool settled = false;
                KVILT_TRY(change_table(change, settled, lost));
                return MoveReport{.node = node, .remaining = remaining_moves(placement())};
            }
        }
        return run(std::move(change), progress);
    }

    // The salvaged data reaches the other nodes before the member table changes. If the process exits after that
    // change, the node stays down until it is rebuilt in the new directory.
    Result<RebuildReport> replace(NodeId node, NodeSpec spec) {
        KVILT_TRY(check_member(node));
        KVILT_TRY(check_capacity(spec.capacity));
        const auto short_timeout = cluster_.lifecycle().before_stopping(node, NodeFiles::abandoned);
        const Lock lock(cluster_);
        cluster_.opener().keep_path(spec);
        if (cluster_.opener().is_in(node, spec))
            return failure(Errc::invalid_argument, "replace node",
                           name_of(node) + " is already in this directory: use rebuild(), or choose another directory");
        KVILT_TRY(cluster_.opener().check_directory(node, spec, placement())); // before the node is stopped
        Rebuild<Ring> rebuild(cluster_, AcceptedLoss::some_writes);
        const auto change_directory = [&](const std::vector<NodeId>& lost) -> Result<void> {
            MemberChange change{MemberChange::Kind::replace, node, spec};
            bool settled = false;
            KVILT_TRY(cluster_.opener().prepare_directory(node, spec, placement()));
            auto changed = change_table(change, settled, lost);
            if (!changed) cluster_.opener().find_directory(node, placement());
            if constexpr (Ring::P::on_disk)
                cluster_.node_slot(node).set_directory(cluster_.opener().directory_of(node));
            return changed;
        };
        KVILT_TRY(rebuild.run(node, change_directory));
        cluster_.scheduler().deliver_hints_to(node, &rebuild.throttle());
        return rebuild.report();
    }

    Result<MoveReport> set_capacity(NodeId node, double capacity, const MoveProgress& progress) {
        KVILT_TRY(check_member(node));
        KVILT_TRY(check_capacity(capacity));
        NodeSpec spec = spec_of(node);
        spec.capacity = capacity;
        return run({MemberChange::Kind::specify, node, std::move(spec)}, progress);
    }

    // Starts a new shard at each key. For a table row, the key is the part that determines its placement.
    Result<MoveReport> split(std::vector<std::string> keys, const MoveProgress& progress) {
        for (const std::string& key : keys)
            if (key.empty() || key.size() > key_bytes_max)
                return failure(Errc::invalid_argument, "split shard",
                               "a split key is empty or too long: pass the first key of the new shard");
        return run({.kind = MemberChange::Kind::split, .keys = std::move(keys)}, progress);
    }

    // Performs the given moves in order, and then rebalances until every node has its share again.
    Result<MoveReport> move(std::vector<ShardMove> moves, const MoveProgress& progress) {
        return run({.kind = MemberChange::Kind::move, .moves = std::move(moves)}, progress);
    }

    Result<MoveReport> continue_moves(const MoveProgress& progress) {
        {
            const typename Gate::Pass pass(cluster_.nodes().gate());
            if (placement().members_version() == 0) return MoveReport();
        }
        return run({}, progress);
    }

    // Starts `change`, if any, and moves one batch of shards. Requires members_mutex and operator_mutex().
    Result<void> move_next(MoveReport& report, MemberChange change = {}) {
        bool settled = false;
        KVILT_TRY(move_batch(change, settled, report));
        remove_departed();
        return {};
    }

    // Changes the stored replication factor to the one in the ring's policy. Runs while the ring is being opened. All
    // replicas are reconciled first, because a read quorum under the new factor need not overlap a write quorum under
    // the previous one. Returns as soon as every shard can serve requests; continue_moves() creates the remaining
    // replicas.
    Result<void> change_replication_factor() {
        const std::size_t previous = placement().copies();
        if (previous == copies) (void)move_until_usable({}); // resumes after a crash; health() reports any failure
        const auto changed = previous == copies ? Result<void>() : begin_replication_change();
        if (changed) return {};
        return failure(changed.error().code, "open store",
                       "cannot change the replication factor from " + std::to_string(previous) + " to " +
                           std::to_string(copies) + ", because " + changed.error().reason() +
                           ": open the store with Quorum<" + std::to_string(previous) + ", ...> to do that");
    }

private:
    static constexpr std::size_t copies = Ring::Replication::replication_factor;
    using Node = Member<Ring>;
    using Gate = typename RingNodes<Ring>::Gate;

    struct Lock {
        explicit Lock(Cluster<Ring>& cluster)
            : short_timeout(cluster.nodes().supervisor()), maintenance(cluster.upkeep().members_mutex),
              others(cluster.operator_mutex()), reserve(cluster.opener().use_reserve()) {}
        Supervisor::ScopedTimeout short_timeout; // clients wait for a change, so it must not wait long for a hung disk
        std::lock_guard<typename Ring::Threads::Mutex> maintenance, others;
        engine::ReserveAccess reserve;
    };
    struct ActiveChange { // keeps maintenance from moving shards concurrently
        explicit ActiveChange(Cluster<Ring>& cluster) : changes(cluster.upkeep().changes) { changes.fetch_add(1); }
        ActiveChange(const ActiveChange&) = delete;
        ActiveChange& operator=(const ActiveChange&) = delete;
        ~ActiveChange() { changes.fetch_sub(1); }
        typename Ring::Threads::template Atomic<std::uint32_t>& changes;
    };

    const typename Ring::Placement& placement() const noexcept { return cluster_.placement(); }
    const ReplicaRepairer<Ring>& repairer() const noexcept { return cluster_.scheduler().repairer(); }
    std::uint32_t front() const noexcept { return cluster_.front().number; }
    static std::string name_of(NodeId node) { return "node " + std::to_string(node.number); }

    NodeSpec spec_of(NodeId node) const {
        const typename Gate::Pass pass(cluster_.nodes().gate()); // another thread may be replacing the table
        return placement().members().members[node.number].spec;
    }

    // ---- Validation

    Result<void> check_member(NodeId node) const {
        if (cluster_.nodes().find_slot(node) != nullptr) return {};
        return failure(Errc::invalid_argument, "look up node", "there is no " + name_of(node) + " in this ring");
    }
    static Result<void> check_capacity(double capacity) {
        if (!detail::is_nan(capacity) && capacity >= 1e-9 && capacity <= 1e9) return {};
        return failure(Errc::invalid_argument, "set capacity", "the capacity must be between 1e-9 and 1e9");
    }
    // Every node except `dead` must be running, because each has to store the new member table.
    Result<void> check_running(NodeId dead) const {
        for (std::uint32_t number = 0; number < placement().nodes(); ++number)
            if (const NodeId node{number};
                node != dead && cluster_.known(node) && !cluster_.node_slot(node).is_running())
                return failure(
                    Errc::unavailable, "change members",
                    name_of(node) +
                        " is down: start() it first, or, if it is lost, replace(), rebuild() or remove() it");
        return cluster_.nodes().check_none_congested();
    }
    // Call this under the same lock as the removal itself, or maintenance could restart the node in between.
    Result<void> check_removable(NodeId dead) const {
        if (cluster_.node_slot(dead).is_running())
            return failure(Errc::invalid_argument, "remove node",
                           name_of(dead) + " is running: use leave(), or stop() it first");
        return check_has_other_replicas(dead);
    }
    Result<void> check_has_other_replicas(NodeId dead) const {
        std::uint64_t lost = 0;
        for (ShardId shard = 0; shard < placement().shards(); ++shard) {
            if (!placement().is_replica(shard, dead)) continue;
            bool any = false;
            for (std::uint32_t number = 0; number < placement().nodes() && !any; ++number)
                any = NodeId{number} != dead && placement().holds(shard, NodeId{number}) &&
                      cluster_.known(NodeId{number}) && cluster_.node_slot(NodeId{number}).is_running();
            lost += !any;
        }
        if (lost == 0) return {};
        return failure(Errc::unavailable, "remove node",
                       "no other running node has a replica of " + std::to_string(lost) + " shards of " +
                           name_of(dead) +
                           ": start the other nodes first, or accept the data loss with rebuild({...})");
    }

    // Returns the other nodes that are lost. A node with a hung disk counts as down, and is stopped here once nothing
    // else stands in the way of its removal. It must not restart by itself before the members have changed.
    Result<std::vector<NodeId>> prepare_removal(const MemberChange& change) {
        auto& slot = cluster_.node_slot(change.node);
        const bool is_hung = slot.is_congested();
        KVILT_TRY(is_hung ? check_has_other_replicas(change.node) : check_removable(change.node));
        KVILT_TRY_ASSIGN(lost, lost_nodes(cluster_, change.node));
        if (!is_hung && !slot.record().stalled) return lost;
        MemberTable table = placement().members();
        KVILT_TRY(apply(change, table));
        KVILT_TRY(cluster_.lifecycle().check_stoppable(change.node));
        slot.change_record([](NodeRecord& record) { record.stalled = false; });
        (void)slot.detach();
        return lost;
    }

    // ---- Starting and stopping nodes

    Result<void> start_empty(NodeId node, const NodeSpec& spec) {
        {
            const typename Gate::Closed closed(cluster_.nodes().gate());
            cluster_.nodes().grow(node.number + 1);
        }
        KVILT_TRY(cluster_.opener().prepare_directory(node, spec, placement()));
        auto member = cluster_.lifecycle().create_empty(node);
        Result<void> begun =
            member ? cluster_.lifecycle().mark_complete(node, **member) : std::unexpected(member.error());
        if (begun) {
            cluster_.node_slot(node).attach(std::move(*member));
        } else {
            if (member) member->reset();
            (void)cluster_.opener().remove_files(node); // so that the directory can be used again
        }
        return begun;
    }
    void stop(NodeId node) {
        if (auto member = cluster_.node_slot(node).detach()) (void)member->close();
    }
    // Stops the nodes that have finished leaving, and deletes their files.
    void remove_departed() {
        const MemberTable table = placement().members();
        for (std::uint32_t number = 0; number < table.members.size(); ++number)
            if (table.members[number].state == MemberState::gone && cluster_.node_slot(NodeId{number}).is_running()) {
                stop(NodeId{number});
                (void)cluster_.opener().remove_files(NodeId{number}, table); // leftover files are never read
            }
    }

    // ---- Changing the replication factor

    Result<void> begin_replication_change() {
        const NodeId fresh{static_cast<std::uint32_t>(std::max<std::size_t>(placement().nodes(), front() + 1))};
        MemberChange change{.kind = MemberChange::Kind::copies, .node = fresh, .copies = copies};
        MemberTable table = placement().members();
        KVILT_TRY(apply(change, table)); // checks that there are enough nodes
        KVILT_TRY(check_running(no_node));
        KVILT_TRY(repairer().reconcile_members());
        auto& identity = cluster_.opener().ring_identity();
        identity.set_written(std::max(copies, placement().copies())); // no client writes until the change completes
        KVILT_TRY(cluster_.lifecycle().begin_generation());           // also syncs the reconciled data
        cluster_.nodes().grow(table.members.size());
        KVILT_TRY(move_until_usable(change));
        identity.set_copies(copies);
        cluster_.opener().set_all_written();
        return cluster_.lifecycle().begin_generation();
    }
    Result<void> move_until_usable(MemberChange change) {
        MoveReport report;
        for (bool settled = false; change.kind != MemberChange::Kind::none || !(settled || has_quorums());)
            KVILT_TRY(move_batch(change, settled, report));
        return {};
    }
    // Returns true if every shard has enough complete replicas for the read and write quorums.
    bool has_quorums() const {
        const auto& options = cluster_.front_coordinator().replication();
        const auto read = Ring::Replication::read_plan(ConsistencyLevel::standard, options);
        const auto write = Ring::Replication::write_plan(ConsistencyLevel::standard, options);
        const std::size_t needed =
            std::max({read->needed, read->write_back_needed, write->needed, write->versions_needed});
        for (ShardId shard = 0; shard < placement().shards(); ++shard)
            if (placement().complete_replicas(shard) < needed) return false;
        return true;
    }

    // ---- Shard moves

    // Moves shards in batches until every node has its share. Other admin calls can run between batches. To protect
    // request latency, it sleeps twice as long as each batch took, except when removing a dead node, whose keys are
    // under-replicated until the moves finish.
    Result<MoveReport> run(MemberChange change, const MoveProgress& progress) {
        const bool throttled = Ring::Threads::many && change.kind != MemberChange::Kind::remove;
        Clock& clock = *cluster_.upkeep().environment.clock;
        MoveReport report{.node = change.node};
        const ActiveChange active(cluster_);
        const detail::RunningCallback running(&cluster_);
        for (bool settled = false; !settled;) {
            std::uint64_t began_us = 0;
            {
                const Lock lock(cluster_);
                began_us = to_us(clock.monotonic_time());
                if (Result<void> moved = move_batch(change, settled, report); !moved) {
                    moved.error().subject = without_engine_advice(std::move(moved.error().subject));
                    return std::unexpected(std::move(moved).error());
                }
                remove_departed();
                report.remaining = remaining_moves(placement());
            }
            const std::uint64_t taken_us = to_us(clock.monotonic_time()) - began_us;
            if (progress) progress(report);
            if (throttled && report.remaining != 0) clock.sleep_for(from_us(2 * taken_us));
        }
        return report;
    }

    // Moves one batch. It must not stop a node: requests may be waiting for this batch, and stopping a node waits for
    // the requests inside it.
    Result<void> move_batch(MemberChange& change, bool& settled, MoveReport& report) {
        KVILT_TRY(check_running(change.kind == MemberChange::Kind::remove ? change.node : no_node));
        if (change.kind == MemberChange::Kind::remove) KVILT_TRY(check_removable(change.node));
        const typename Gate::Receiving receiving(cluster_.nodes().gate());
        const auto count = [&report](const auto& operation, std::size_t moves) {
            report.shards += moves;
            report.cells += operation.received();
            report.bytes += operation.bytes();
        };
        (void)cluster_.members().receive_shards(count); // a dead source must not block its own removal
        const Result<void> changed = change_table(change, settled);
        const Result<void> received =
            cluster_.members().complete_moves(count); // a failed change may have reached some nodes
        KVILT_TRY(changed);
        KVILT_TRY(received);
        KVILT_TRY(erase_given_up());
        return deliver_hints_of_leaving();
    }

    // The nodes in `lost` get the new table if they ever restart. While there are any, no new move starts.
    Result<void> change_table(MemberChange& change, bool& settled, const std::vector<NodeId>& lost = {}) {
        if constexpr (Ring::P::on_disk)
            if (placement().members_version() == 0) {
                MemberTable table = placement().members();
                KVILT_TRY(apply(change, table)); // a refused change must not lock out older releases
                if (!placement().shard_sizes().empty()) cluster_.opener().ring_identity().set_moves_weighted_shards();
                // Releases that predate the member table refuse a ring with more generations than initial nodes.
                cluster_.opener().ring_identity().grow(front() + 1);
                KVILT_TRY(cluster_.lifecycle().share_generations());
            }
        const std::size_t moves_max = lost.empty() ? shards_per_batch() : 0;
        if constexpr (Ring::P::durable) // syncing now shortens the sync for which requests have to wait
            (void)cluster_.nodes().each([](NodeId, Node& member) { return member.engine().sync(); });
        KVILT_TRY_ASSIGN(changed, cluster_.members().change_members(change, moves_max, lost));
        if (changed.applied) change.kind = MemberChange::Kind::none;
        settled = changed.settled;
        return {};
    }

    // Keeps batches short, because reads of a moving shard have one replica fewer.
    std::size_t shards_per_batch() const {
        constexpr std::uint64_t batch_bytes = 32 << 20; // disk plus memory; about 5 MB of user data in a small store
        const Stats stats = cluster_.stats();
        const std::uint64_t replicas = placement().shards() * copies;
        const std::uint64_t bytes_per_replica = (stats.disk_bytes() + stats.memory_bytes()) / replicas + 1;
        return std::clamp<std::uint64_t>(batch_bytes / bytes_per_replica, 1, placement().shards());
    }

    // A leaving node remains a member until it has delivered all its hints.
    Result<void> deliver_hints_of_leaving() {
        const MemberTable table = placement().members();
        RepairWork work;
        return cluster_.nodes().each([&](NodeId node, Node& member) -> Result<void> {
            if (node.number >= table.members.size() || table.members[node.number].state != MemberState::leaving)
                return {};
            return repairer().drain_hints(member, [](const Error&) { return true; }, work);
        });
    }

    // Deletes the shards that have moved away. A node with no room for the tombstones keeps the data, unread, until a
    // later change.
    Result<void> erase_given_up() {
        return cluster_.nodes().each([](NodeId, Node& member) {
            auto erased = member.erase_given_up();
            return erased || erased.error() != Errc::full ? erased : Result<void>();
        });
    }

    Cluster<Ring>& cluster_;
};

// Replaces MemberChanges after a failed static_assert, so that the compiler reports no follow-up errors.
struct NoMemberChanges {
    static Result<MoveReport> join(const auto&...) { return MoveReport(); }
    static Result<MoveReport> leave(const auto&...) { return MoveReport(); }
    static Result<MoveReport> remove(const auto&...) { return MoveReport(); }
    static Result<MoveReport> set_capacity(const auto&...) { return MoveReport(); }
    static Result<MoveReport> split(const auto&...) { return MoveReport(); }
    static Result<MoveReport> move(const auto&...) { return MoveReport(); }
    static Result<MoveReport> continue_moves(const auto&...) { return MoveReport(); }
    static Result<RebuildReport> replace(const auto&...) { return RebuildReport(); }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
