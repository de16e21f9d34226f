// The operator's interface to a ring: status of the nodes, start and stop, repair and rebuild.
#pragma once

#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/ring/maintenance/dirty_replicas.hpp>
#include <kvilt/detail/ring/maintenance/health.hpp>
#include <kvilt/detail/ring/maintenance/member_changes.hpp>
#include <kvilt/detail/ring/maintenance/rebuild.hpp>
#include <kvilt/detail/ring/maintenance/repair_scheduler.hpp>
#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/ring/node_status.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// All functions may be called while the store is in use, with threads::Many by any thread. Once the store is closed or
// destroyed they fail with Errc::closed, which those without a Result throw as kvilt::Exception.
template <class Ring>
class ClusterAdmin {
public:
    using Cluster = cluster::Cluster<Ring>;
    using Member = cluster::Member<Ring>;

    explicit ClusterAdmin(detail::BackendRef<Cluster> cluster) : cluster_(std::move(cluster)) {}

    std::vector<NodeStatus> nodes() const {
        const Pass pass(cluster_->nodes().gate());
        std::vector<NodeStatus> list;
        for (std::uint32_t node = 0; node < cluster_->placement().nodes(); ++node)
            if (cluster_->known(NodeId{node})) list.push_back(status(NodeId{node}));
        return list;
    }

    // What is wrong, in one sentence for each problem; none if the ring is healthy. Reads only what is known, so call
    // it as often as you like.
    std::vector<Problem> health() const {
        const Pass pass(cluster_->nodes().gate());
        return cluster::HealthCheck<Cluster>(*cluster_).run();
    }

    // The replicas of a key, the first choice first.
    std::vector<NodeId> owners(KeyView key) const {
        const Pass pass(cluster_->nodes().gate());
        const auto& placement = cluster_->placement();
        const auto replicas = placement.replicas(placement.shard_of(key));
        return {replicas.begin(), replicas.end()};
    }

    // The requests by shard, and the hottest keys. The first call begins to measure, and returns nothing yet.
    RingLoad load() const { return cluster_->load(); }

    // Stops a node orderly: everything that it has acknowledged is durable, as far as its log can sync. A node that is
    // down already stays down until you start it.
    Result<void> stop(NodeId node) {
        KVILT_TRY(cluster_.check());
        const std::lock_guard lock(cluster_->operator_mutex());
        KVILT_TRY(check(node));
        const auto reserve = cluster_->opener().use_reserve();
        if (cluster_->node_slot(node).is_running())
            (void)cluster_->begin_generation(node); // if it fails, closing the node reports the error
        const auto stopped = cluster_->node_slot(node).detach();
        cluster_->node_slot(node).change_record([](auto& record) { record.stopped = true; });
        return stopped == nullptr ? Result<void>{} : stopped->close();
    }

    // Stops a node as if its process had died: nothing is written or synced.
    Result<void> crash(NodeId node) {
        KVILT_TRY(cluster_.check());
        const std::lock_guard lock(cluster_->operator_mutex());
        KVILT_TRY(check(node));
        (void)cluster_->node_slot(node).detach();
        return {};
    }

    // Starts a node with the data on its disk, and delivers the hints that other nodes have stored for it. A node in
    // memory has no data any more: use rebuild(). Errc::not_found or corruption: the disk is lost or damaged: use
    // rebuild().
    Result<void> start(NodeId node) {
        KVILT_TRY(cluster_.check());
        const std::lock_guard lock(cluster_->operator_mutex());
        KVILT_TRY(check(node));
        cluster_->node_slot(node).change_record([](auto& record) { record.stopped = false; });
        return start_unless_stopped(node);
    }

    // Replaces a lost or damaged node by an empty one and fills it. First it sends what can still be read of the old
    // engine to the other replicas; then it collects everything from them. The node answers when it is complete. Other
    // disks may be lost at the same time, if each key has a replica left; the report says where acknowledged writes may
    // be missing. Errc::unavailable: first start another node; the old files are still there.
    OwningResult<RebuildReport> rebuild(NodeId node) { return rebuild({node}, cluster::AcceptedLoss::some_writes); }

    // Rebuilds several nodes, even if keys are lost because no other node has them. The report says how many shards are
    // affected.
    OwningResult<RebuildReport> rebuild(const std::vector<NodeId>& nodes) {
        return rebuild(nodes, cluster::AcceptedLoss::everything);
    }

    // Drops all messages from `from` to `to`, but not those in the other direction.
    void cut(NodeId from, NodeId to) {
        const Pass pass(cluster_->nodes().gate());
        cluster_->network().cut(from, to);
        for (const NodeId node : {from, to})
            if (cluster_->known(node)) cluster_->node_slot(node).change_record([](auto& record) { ++record.doubts; });
    }
    void heal(NodeId from, NodeId to) {
        const Pass pass(cluster_->nodes().gate());
        cluster_->network().heal(from, to);
    }
    void heal_all() {
        const Pass pass(cluster_->nodes().gate());
        cluster_->network().heal_all();
    }

    // Repairs all running nodes once: delivers hints, exchanges what differs between every two nodes, rebuilds nodes
    // with damaged files, and removes tombstones that all replicas have, if all nodes are running. Afterwards all
    // replicas are equal, except for writes that came in the meantime. The report names the skipped nodes.
    // Errc::unavailable: no node is running.
    OwningResult<RepairReport> repair() {
        KVILT_TRY(cluster_.check());
        const std::lock_guard lock(cluster_->operator_mutex());
        RepairReport report;
        cluster::DirtyReplicas dirty(*cluster_);
        const std::uint32_t nodes = static_cast<std::uint32_t>(cluster_->placement().nodes());
        bool any = false;
        for (std::uint32_t node = 0; node < nodes; ++node) {
            const bool runs = cluster_->node_slot(NodeId{node}).is_running();
            any = any || runs;
            if (!runs && cluster_->known(NodeId{node})) report.skipped.push_back(NodeId{node});
        }
        if (!any) return failure(Errc::unavailable, "repair", "no node is running: start or rebuild one first");
        for (std::uint32_t from = 0; from < nodes; ++from)
            for (std::uint32_t to = 0; to < nodes; ++to) (void)deliver_hints(NodeId{from}, NodeId{to}, &report);
        if constexpr (Ring::has_leader)
            KVILT_TRY(repair_followers(no_node, report));
        else
            for (std::uint32_t a = 0; a < nodes; ++a)
                for (std::uint32_t b = a + 1; b < nodes; ++b) KVILT_TRY(exchange(NodeId{a}, NodeId{b}, report));
        dirty.settle();
        report.purged_keys = cluster_->purge(report.bytes).value_or(0); // if it fails, the tombstones stay
        return report;
    }

    // Does the next pieces of all work that keeps the ring healthy, and returns when it has used its time or nothing is
    // due. It starts nodes that are down unless you have stopped them, delivers hints, compares replicas, purges
    // tombstones, and checks files. Call it periodically, or let maintain_every() do that.
    MaintainReport maintain(const MaintainOptions& options = {}) { return maintenance().run(options); }

    // From now on a thread of the ring calls maintain() at this interval, until the store is closed. Zero stops it.
    void maintain_every(Duration interval, const MaintainOptions& options = {}) {
        static_assert(
            Ring::Threads::many && Ring::P::on_disk,
            "kvilt: only a ring on disk with threads::Many has a thread for maintenance: call maintain() from "
            "time to time instead.");
        maintenance().run_every(interval, options);
    }

    // Reads and checks every byte of every running node, and rebuilds damaged nodes. Returns how many.
    Result<std::uint64_t> scrub() {
        KVILT_TRY(cluster_.check());
        const std::lock_guard lock(cluster_->operator_mutex());
        std::uint64_t rebuilt = 0;
        for (std::uint32_t node = 0; node < cluster_->placement().nodes(); ++node) {
            KVILT_TRY_ASSIGN(mended, rebuild_if_damaged(NodeId{node}));
            rebuilt += mended;
        }
        return rebuilt;
    }

    // Counts for each two running nodes the keys that differ between them.
    Result<std::uint64_t> differences() {
        KVILT_TRY(cluster_.check());
        const std::lock_guard lock(cluster_->operator_mutex());
        std::uint64_t differing = 0;
        for (std::uint32_t a = 0; a < cluster_->placement().nodes(); ++a)
            for (std::uint32_t b = a + 1; b < cluster_->placement().nodes(); ++b) {
                Result<void> compared;
                if (!both_live(NodeId{a}, NodeId{b})) continue;
                cluster_->node_slot(NodeId{a}).with([&](Member& member) {
                    auto operation = member.repair_with(NodeId{b}, true);
                    compared = operation.run();
                    differing += operation.differing();
                });
                KVILT_TRY(compared);
            }
        return differing;
    }

    // ---- nodes that join and leave: only in rings with partition::Slots or Range, and not with LeaderFollower<2>,
    // Ack::async or several sites
    //
    // Shards move in batches, in the calling thread, while the store is in use. All other nodes must be running,
    // except that remove() and replace() also work while others are lost. If a
    // call fails or the program ends, the ring works with what has moved so far, and continue_moves() moves the rest;
    // so do maintain() and any other of these calls. Afterwards open the store with the options that it was made with:
    // it knows its nodes and their directories.

    // Adds a node, and gives it its share of the shards. The report names it: its number may not be the next one,
    // because no number is used twice, and the store itself has the one after those of the first nodes.
    Result<MoveReport> join(const NodeSpec& spec = {}, const MoveProgress& progress = {}) {
        KVILT_TRY(cluster_.check());
        return changes().join(spec, progress);
    }
    // Moves all shards of a running node to others, and then removes the node and its files.
    Result<MoveReport> leave(NodeId node, const MoveProgress& progress = {}) {
        KVILT_TRY(cluster_.check());
        return changes().leave(node, progress);
    }
    /// Removes a node that is down and will not come back. Its shards are copied from their other replicas.
    ///
    /// If other nodes are lost too, nothing is copied yet, and `MoveReport::remaining` is not zero. Removing the last
    /// lost node makes all missing copies; after replacing it instead, call continue_moves().
    ///
    /// @retval Errc::unavailable Some keys have no other running replica, or a node that is down could be started.
    /// @retval Errc::invalid_argument The node is running, or fewer nodes than replicas would remain.
    Result<MoveReport> remove(NodeId node, const MoveProgress& progress = {}) {
        KVILT_TRY(cluster_.check());
        return changes().remove(node, progress);
    }
    /// Replaces the disk of a node, which may be lost or full: the node gets the same shards again, in another
    /// directory. The files in the previous directory stay. The disks of other nodes may be lost or full too.
    ///
    /// If the call fails before the ring has recorded the new directory, a running node keeps running. After that, the
    /// node is down until it is rebuilt or replaced again, and health() says so.
    ///
    /// @retval Errc::unavailable Some keys have no other running replica, or a node that is down could be started.
    /// @retval Errc::exists The directory is not empty, or overlaps that of another node.
    OwningResult<RebuildReport> replace(NodeId node, const NodeSpec& spec) {
        KVILT_TRY(cluster_.check());
        return changes().replace(node, spec);
    }
    // Gives a node more or fewer shards.
    Result<MoveReport> set_capacity(NodeId node, double capacity, const MoveProgress& progress = {}) {
        KVILT_TRY(cluster_.check());
        return changes().set_capacity(node, capacity, progress);
    }
    // Splits a shard: its keys from `key` on become a shard of their own. This moves no data, but other nodes may then
    // get shards from those that have more than their share. Only with partition::Range.
    Result<MoveReport> split(KeyView key, const MoveProgress& progress = {}) {
        static_assert(
            cluster::shards_can_split<Ring>,
            "kvilt: only a ring with partition::Range splits shards, and only if its nodes can join and leave: choose "
            "that, or partition::Slots with more slots.");
        KVILT_TRY(cluster_.check());
        KVILT_TRY(check_no_row_key(key));
        return changes().split({std::string(key)}, progress);
    }
    // Continues a change that was interrupted, and makes missing copies. Does nothing if nothing has to move.
    Result<MoveReport> continue_moves(const MoveProgress& progress = {}) {
        KVILT_TRY(cluster_.check());
        return changes().go_on(progress);
    }

private:
    friend class cluster::RepairScheduler<Ring>;
    using Pass = typename Cluster::Gate::Pass; // no node joins or leaves meanwhile

    // Maintenance must not start what the operator has stopped in the meantime.
    Result<void> start_unless_stopped(NodeId node) {
        if (cluster_->node_slot(node).is_running() || cluster_->node_slot(node).record().stopped) return {};
        const auto reserve = cluster_->opener().use_reserve();
        auto member = Ring::P::on_disk ? cluster_->open_existing(node) : data_lost();
        if (!member) {
            cluster_->node_slot(node).set_down_reason(member.error());
            return std::unexpected(std::move(member).error());
        }
        cluster_->node_slot(node).attach(std::move(*member));
        KVILT_TRY(cluster_->share_generations());
        for (std::uint32_t other = 0; other < cluster_->placement().nodes(); ++other)
            KVILT_TRY(deliver_hints(NodeId{other}, node, nullptr));
        if constexpr (Ring::has_leader) {
            RepairReport report;
            (void)repair_followers(node, report); // if a group has no leader now, the node catches up when there is one
        }
        return {};
    }

    cluster::RepairScheduler<Ring>& maintenance() {
        const std::lock_guard lock(cluster_->operator_mutex());
        auto& present = cluster_->upkeep().maintenance;
        if (present == nullptr) present = std::make_shared<cluster::RepairScheduler<Ring>>(*cluster_);
        return *static_cast<cluster::RepairScheduler<Ring>*>(present.get());
    }

    auto changes() const {
        static_assert(
            cluster::members_can_change<Ring>,
            "kvilt: nodes can join and leave only a ring with partition::Slots or Range, and with replication::Quorum "
            "or LeaderFollower<N>, where N is at least 3 and a majority acknowledges writes: choose these, or copy the "
            "store into a new one with other nodes.");
        if constexpr (cluster::members_can_change<Ring>)
            return cluster::MemberChanges<Ring>(*cluster_);
        else
            return cluster::NoMemberChanges();
    }

    Result<void> check(NodeId node) const {
        const Pass pass(cluster_->nodes().gate());
        if (cluster_->known(node)) return {};
        return failure(Errc::invalid_argument, "name node",
                       "there is no node " + std::to_string(node.number) + ": nodes() lists them");
    }

    static Result<std::unique_ptr<Member>> data_lost() {
        return failure(Errc::not_found, "start node", "its data was only in memory: use rebuild()");
    }

    bool both_live(NodeId a, NodeId b) const {
        return cluster_->node_slot(a).is_running() && cluster_->node_slot(b).is_running() &&
               cluster_->network().reachable(a, b) && cluster_->network().reachable(b, a);
    }

    NodeStatus status(NodeId node) const {
        NodeStatus status{.node = node};
        const auto& placement = cluster_->placement();
        for (ShardId shard = 0; shard < placement.shards(); ++shard) status.shards += placement.is_replica(shard, node);
        auto& node_slot = cluster_->node_slot(node);
        status.is_up = node_slot.with([&](Member& member) {
            const Stats stats = member.engine().stats();
            status.memtable_keys = stats.memtable_keys;
            status.disk_bytes = stats.disk_bytes();
            status.memory_bytes = stats.memory_bytes();
            status.hints = member.hints().count();
            status.hint_bytes = member.hints().bytes();
            status.hints_dropped = member.hints().dropped();
            status.superseded_writes = member.superseded_writes();
            status.corruption_errors = member.corruption_errors();
        });
        cluster::NodeRecord record = node_slot.record();
        status.directory = std::move(record.directory);
        if (!status.is_up) status.down_reason = std::move(record.down_reason);
        return status;
    }

    Result<void> deliver_hints(NodeId from, NodeId to, RepairReport* report) {
        if (from == to || !both_live(from, to)) return {};
        Result<void> delivered;
        cluster_->node_slot(from).with([&](Member& member) {
            delivered = cluster::deliver_hints(member, to, [report](const auto& operation) {
                if (report == nullptr) return;
                report->hints_delivered += operation.hints_delivered();
                report->bytes += operation.bytes();
            });
        });
        return delivered;
    }

    // Tries twice at most: a node with damaged files is rebuilt after the first attempt, and a node may learn of a
    // fence only by a refusal.
    Result<void> exchange(NodeId a, NodeId b, RepairReport& report) {
        for (int attempt = 0;; ++attempt) {
            Result<void> result;
            if (!both_live(a, b)) {
                skip(a, b, report);
                return {};
            }
            cluster_->node_slot(a).with([&](Member& member) {
                auto operation = member.repair_with(b);
                result = operation.run();
                ++report.exchanges;
                report.cells += operation.received() + operation.sent();
                report.bytes += operation.bytes();
            });
            if (result || attempt == 1) return result;
            if (result.error() == Errc::unavailable) continue;
            if (result.error() != Errc::corruption) return result;
            for (const NodeId node : {a, b}) {
                KVILT_TRY_ASSIGN(mended, rebuild_if_damaged(node));
                report.rebuilt += mended;
            }
        }
    }

    // Reports two running nodes that are cut off from each other.
    void skip(NodeId a, NodeId b, RepairReport& report) const {
        if (!cluster_->node_slot(a).is_running() || !cluster_->node_slot(b).is_running()) return; // reported already
        for (const NodeId node : {a, b})
            if (std::find(report.skipped.begin(), report.skipped.end(), node) == report.skipped.end())
                report.skipped.push_back(node);
    }

    // In rings with leaders: brings the followers of all groups, or of those of one node, up to date.
    Result<void> repair_followers(NodeId node, RepairReport& report) {
        typename Ring::RepairFollowers operation(cluster_->front_coordinator(), node);
        auto result = operation.run();
        report.exchanges += operation.repaired_followers();
        report.cells += operation.cells_sent();
        report.bytes += operation.bytes();
        return result;
    }

    Result<bool> rebuild_if_damaged(NodeId node) {
        Result<std::uint64_t> verified = 0;
        cluster_->node_slot(node).with([&](Member& member) {
            if constexpr (Ring::P::on_disk) verified = member.engine().verify();
            if (verified)
                cluster_->node_slot(node).change_record(
                    [&](auto& record) { record.settled_corruptions = member.corruption_errors(); });
        });
        if (verified) return false;
        if (!cluster::is_damage(verified.error())) return std::unexpected(std::move(verified).error());
        KVILT_TRY(cluster::Rebuild<Ring>(*cluster_, cluster::AcceptedLoss::none).run(node));
        return true;
    }

    // Rebuilds lost nodes first, because damaged ones may still have data for them.
    OwningResult<RebuildReport> rebuild(const std::vector<NodeId>& nodes, cluster::AcceptedLoss accepted) {
        KVILT_TRY(cluster_.check());
        const std::lock_guard lock(cluster_->operator_mutex());
        for (const NodeId node : nodes) KVILT_TRY(check(node));
        cluster::Rebuild<Ring> rebuild(*cluster_, accepted);
        std::vector<NodeId> damaged;
        for (const NodeId node : nodes)
            if (cluster_->node_slot(node).is_running())
                damaged.push_back(node);
            else
                KVILT_TRY(rebuild.run(node));
        for (const NodeId node : damaged) KVILT_TRY(rebuild.run(node));
        for (const NodeId node : nodes)
            for (std::uint32_t other = 0; other < cluster_->placement().nodes(); ++other)
                (void)deliver_hints(NodeId{other}, node, nullptr); // if it fails, the next repair() delivers them
        return rebuild.report();
    }

    detail::BackendRef<Cluster> cluster_;
};

} // namespace kvilt
