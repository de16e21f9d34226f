// The administrative interface of a ring: status, starting and stopping nodes, repair and membership changes.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/ring/maintenance/health.hpp>
#include <kvilt/detail/ring/maintenance/repair_scheduler.hpp>
#include <kvilt/detail/ring/membership/member_changes.hpp>
#include <kvilt/detail/ring/restore/rebuild.hpp>
#include <kvilt/ring/fault_injection.hpp>
#include <kvilt/ring/node_status.hpp>

#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// The administrative interface of a replicated store, returned by `store.cluster()`.
///
/// Use it to monitor the nodes, start and stop them, repair their data and change the membership of the ring. Every
/// operation can be called while the store is in use, and from any thread with `threads::Many`. Operations run on the
/// calling thread and return when they have finished.
///
/// The handle remains valid if the store is moved. Once the store is closed or destroyed, operations fail with
/// `Errc::closed`; those that do not return a `Result` throw the error as a kvilt::Exception.
///
/// **Membership changes.** join(), leave(), remove(), replace(), set_capacity(), split() and continue_moves() compile
/// only for rings that use partition::Single, Ring, Slots or Range together with replication::Quorum or
/// replication::LeaderFollower. With LeaderFollower, the ring must have at least three replicas and must not use
/// `Ack::async`. A custom partition policy needs `shard_sizes()`; see PartitionPolicy.
///
/// Shards move in batches while the store continues to serve requests. All other nodes must be running, except that
/// remove() and replace() tolerate nodes whose data is lost. If a change fails or the process exits partway through,
/// the ring remains usable, and continue_moves(), maintain() or the next membership change moves the remaining shards.
/// The ring persists its membership, so always reopen it with the options that you created it with.
template <class Ring>
class ClusterAdmin {
public:
    /// @cond
    using Cluster = detail::ring::Cluster<Ring>;
    using Member = detail::ring::Member<Ring>;

    explicit ClusterAdmin(detail::BackendRef<Cluster> cluster) : cluster_(std::move(cluster)) {}
    /// @endcond

    /// Returns the current status of every node, including nodes that are down, ordered by node number.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    std::vector<NodeStatus> nodes() const {
        const auto call = cluster_.enter();
        call.check().value();
        const ScopedTimeout short_timeout(cluster_->nodes().supervisor());
        const Pass pass(cluster_->nodes().gate());
        std::vector<NodeStatus> list;
        for (std::uint32_t node = 0; node < cluster_->placement().nodes(); ++node)
            if (cluster_->known(NodeId{node})) list.push_back(status(NodeId{node}));
        return list;
    }

    /// Returns the ring's current problems, or an empty list if it is healthy.
    ///
    /// This only reports what the ring already knows and does not scan any data, so it is cheap enough to poll.
    ///
    /// @throws Exception With `Errc::closed` if the store has been closed.
    std::vector<HealthProblem> health() const {
        const auto call = cluster_.enter();
        call.check().value();
        const Pass pass(cluster_->nodes().gate());
        return detail::ring::HealthCheck<Cluster>(*cluster_).run();
    }

    /// Returns the status of every node as seen by `observer`, including its own, ordered by node number.
    ///
    /// In a ring that isolates slow disks, the nodes gossip, so a view follows an event within about a second, and a
    /// node that is unreachable is `suspect` before it is `dead`. During a network partition, each side has its own
    /// view. In other rings, a node is `alive` exactly if it is running and its links to the observer are intact.
    ///
    /// @retval Errc::invalid_argument The ring has no node `observer`.
    /// @retval Errc::unavailable The observer is down.
    /// @retval Errc::closed The store has been closed.
    Result<std::vector<PeerView>> view(NodeId observer) const {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        const Pass pass(cluster_->nodes().gate());
        KVILT_TRY(cluster_->check_known(observer));
        if (!cluster_->node_slot(observer).is_running())
            return failure(Errc::unavailable, "show view", "node " + std::to_string(observer.number) + " is down");
        std::vector<PeerView> peers;
        for (std::uint32_t number = 0; number < cluster_->placement().nodes(); ++number) {
            const NodeId node{number};
            if (!cluster_->known(node)) continue;
            std::optional<Liveness> heard;
            if (const auto* const supervisor = cluster_->nodes().supervisor()) heard = supervisor->view(observer, node);
            const bool is_reachable = cluster_->scheduler().repairer().can_communicate(observer, node);
            const Liveness liveness = heard.value_or(is_reachable ? Liveness::alive : Liveness::dead);
            const bool is_failing = liveness == Liveness::alive && cluster_->node_slot(node).is_failing();
            peers.push_back({node, is_failing ? Liveness::suspect : liveness});
        }
        return peers;
    }

    /// Returns the nodes that hold the replicas of `key`, in order of preference.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    std::vector<NodeId> owners(KeyView key) const {
        const auto call = cluster_.enter();
        call.check().value();
        const Pass pass(cluster_->nodes().gate());
        const auto& placement = cluster_->placement();
        const auto replicas = placement.replicas(placement.shard_of(key));
        return {replicas.begin(), replicas.end()};
    }

    /// Returns the estimated number of requests per shard, and the hottest keys.
    ///
    /// The first call turns on sampling and returns zero counts. To compute a rate, subtract the results of two calls.
    ///
    /// @throws Exception With `Errc::closed` if the store has been closed.
    RingLoad load() const {
        const auto call = cluster_.enter();
        call.check().value();
        return cluster_->load();
    }

    /// Shuts a node down cleanly, syncing its log if the log policy supports that.
    ///
    /// maintain() does not restart a stopped node, so it stays down until you call start(). You can also stop a node
    /// that is already down, to keep it from being restarted. If closing the node fails, it is stopped regardless.
    ///
    /// @retval Errc::invalid_argument The ring has no such node.
    /// @retval Errc::unavailable An unsynced write to the node is stuck in the kernel. The node keeps running.
    /// @retval Errc::io A system call failed or timed out while closing the node.
    /// @retval Errc::full The node ran out of space while closing.
    /// @retval Errc::corruption The node's data is damaged.
    /// @retval Errc::read_only The node had stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<void> stop(NodeId node) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        const auto short_timeout = cluster_->lifecycle().before_stopping(node, detail::ring::NodeFiles::needed);
        const std::lock_guard lock(cluster_->operator_mutex());
        KVILT_TRY(cluster_->check_known(node));
        KVILT_TRY(cluster_->lifecycle().check_stoppable(node));
        cluster_->nodes().drain();
        const auto reserve = cluster_->opener().use_reserve();
        if (cluster_->node_slot(node).is_running())
            (void)cluster_->lifecycle().begin_generation(node); // on failure, closing the node reports the error
        const auto stopped = cluster_->node_slot(node).detach();
        cluster_->node_slot(node).change_record([](auto& record) { record.stopped = true; });
        return stopped == nullptr ? Result<void>{} : cluster_->lifecycle().close_detached(node, *stopped);
    }

    /// Starts a node from the data in its directory and brings it up to date.
    ///
    /// Other nodes deliver the hints that they have stored for it. In a ring with leaders, the node catches up from the
    /// leaders instead. Starting a running node does nothing.
    ///
    /// @retval Errc::invalid_argument The ring has no such node.
    /// @retval Errc::not_found The node's data is missing or out of date, or the ring is in memory. Call rebuild().
    /// @retval Errc::corruption The node's data is damaged. Call rebuild().
    /// @retval Errc::incompatible The directory belongs to another node, ring or composition.
    /// @retval Errc::locked Another store has the node's directory open.
    /// @retval Errc::unavailable The node started, but its hints could not be delivered.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<void> start(NodeId node) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        const std::lock_guard lock(cluster_->operator_mutex());
        KVILT_TRY(cluster_->check_known(node));
        cluster_->node_slot(node).change_record([](auto& record) { record.stopped = false; });
        cluster_->nodes().drain();
        return cluster_->scheduler().start_unless_stopped(node);
    }

    /// Rebuilds a lost or damaged node in its current directory, using the data on the other replicas.
    ///
    /// All nodes are verified first, and damaged ones are repaired, even from replicas that may have missed writes. If
    /// that repairs `node`, the call is done. Its data is never deleted while a node that must refill it is damaged.
    ///
    /// Otherwise, any data that is readable on the node is sent to the other replicas. The node's files are then
    /// deleted, and it copies its shards from those replicas. It serves no requests until the copy is complete.
    ///
    /// Other nodes may be lost at the same time, as long as every shard has a surviving replica.
    /// RebuildReport::shards_short counts the shards that may have lost acknowledged writes. If the node is down after
    /// a failed call, the rebuild is incomplete and you should retry it.
    ///
    /// @retval Errc::invalid_argument The ring has no such node.
    /// @retval Errc::unavailable Another node must be started or rebuilt first, or a shard has no other running
    ///   replica; in both cases the node's files are left intact. Also returned if a node stops responding during the
    ///   rebuild.
    /// @retval Errc::incompatible The directory belongs to another node, ring or composition.
    /// @retval Errc::locked Another store has the node's directory open. Nothing in that directory is deleted.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<RebuildReport> rebuild(NodeId node) { return rebuild({node}, detail::ring::AcceptedLoss::some_writes); }

    /// Rebuilds several nodes, **accepting the loss of any shard that has no surviving replica**.
    ///
    /// Apart from that, this works like rebuild(NodeId). RebuildReport::shards_empty counts the shards that were lost.
    ///
    /// @retval Errc::invalid_argument One of the nodes is not in the ring.
    /// @retval Errc::unavailable Another node is down and must be started first, or a node stopped responding.
    /// @retval Errc::incompatible A directory belongs to another node, ring or composition.
    /// @retval Errc::locked Another store has the node's directory open. Nothing in that directory is deleted.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<RebuildReport> rebuild(const std::vector<NodeId>& nodes) {
        return rebuild(nodes, detail::ring::AcceptedLoss::everything);
    }

    /// Runs a full anti-entropy pass over all running nodes.
    ///
    /// The pass delivers hints, reconciles every pair of nodes, and repairs nodes that turn out to be damaged. If all
    /// nodes are running, it also purges the tombstones that every replica has seen. Afterwards the replicas are
    /// identical, except for concurrent writes and the nodes listed in RepairReport::skipped. To spread this work over
    /// time, use maintain().
    ///
    /// In a ring that isolates slow disks, a disk that hangs during the pass is quarantined after two seconds, and its
    /// node restarts by itself once the disk recovers.
    ///
    /// @retval Errc::unavailable No node is running, a node has a slow or hung disk or stopped responding, or a damaged
    ///   node could not be rebuilt because another node is down.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<RepairReport> repair() {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return cluster_->scheduler().repair();
    }

    /// Performs a bounded amount of routine maintenance, continuing where the previous call left off.
    ///
    /// Maintenance restarts crashed nodes, delivers hints, runs anti-entropy, purges tombstones, scrubs files and
    /// resumes interrupted membership changes. The call returns when it has used the budget in `options` or no work is
    /// due. Call it periodically, unless the ring has a MaintenanceSchedule. Failed tasks do not produce an error;
    /// check health() for problems that remain. It also reclaims the space of values whose TTL has run out.
    ///
    /// @throws Exception With `Errc::closed` if the store has been closed.
    MaintainReport maintain(const MaintainOptions& options = {}) {
        const auto call = cluster_.enter();
        call.check().value();
        return cluster_->scheduler().run(options);
    }

    /// Runs `maintain(options)` on a background thread every `interval` until the store is closed.
    ///
    /// This replaces the MaintenanceSchedule, and an interval of zero turns maintenance off. It compiles only for
    /// on-disk rings with `threads::Many`.
    ///
    /// @retval Errc::io The thread cannot be created (`EAGAIN`). The previous schedule stays in effect.
    /// @retval Errc::closed The store has been closed.
    [[nodiscard]] Result<void> maintain_every(Duration interval, const MaintainOptions& options = {}) {
        static_assert(Ring::Threads::many && Ring::P::on_disk, "kvilt: maintain_every() requires an on-disk ring with "
                                                               "threads::Many. Call maintain() periodically instead.");
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return cluster_->scheduler().run_every(interval, options);
    }

    /// Verifies the checksums of all data on every running node, and repairs the nodes that are damaged.
    ///
    /// @return The number of nodes that were repaired.
    /// @retval Errc::unavailable A damaged node could not be rebuilt because another node is down or a shard has no
    ///   other replica.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<std::uint64_t> scrub() {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return cluster_->scheduler().scrub();
    }

    /// Compares the replicas without repairing them.
    ///
    /// @return The number of differing keys, summed over every pair of running nodes that can reach each other.
    /// @retval Errc::unavailable A node stopped responding.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::closed The store has been closed.
    Result<std::uint64_t> differences() {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return cluster_->scheduler().count_differences();
    }

    // ---- Membership changes

    /// Adds a node to the ring and moves its share of the shards to it.
    ///
    /// MoveReport::node identifies the new node. Do not assume that node numbers are consecutive: they are never
    /// reused, and the first number after the initial nodes is reserved for the store's own coordinator.
    ///
    /// @param spec The directory, capacity and location of the node. By default, it gets a subdirectory of the store.
    /// @param progress An optional callback, invoked after each batch of shards.
    /// @retval Errc::invalid_argument The capacity is not between 1e-9 and 1e9, or the ring has used all 8,192 node
    ///   numbers.
    /// @retval Errc::unavailable A node is down or unreachable, or another node is joining.
    /// @retval Errc::exists The directory is not empty, or overlaps another node's directory.
    /// @retval Errc::not_found The parent of the directory does not exist.
    /// @retval Errc::incompatible The directory belongs to another ring.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> join(const NodeSpec& spec = {}, const MoveProgress& progress = {}) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return changes().join(spec, progress);
    }

    /// Decommissions a running node: moves its shards to the other nodes, then removes it and deletes its data.
    ///
    /// @param node The node to decommission. If it is permanently down, use remove() instead.
    /// @param progress An optional callback, invoked after each batch of shards.
    /// @retval Errc::invalid_argument The ring has no such node, or would be left with fewer nodes than replicas.
    /// @retval Errc::unavailable A node is down or unreachable.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> leave(NodeId node, const MoveProgress& progress = {}) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return changes().leave(node, progress);
    }

    /// Removes a node that is permanently down, and re-replicates its shards from the surviving replicas.
    ///
    /// If other nodes are also lost, nothing is copied yet and MoveReport::remaining is nonzero. The missing replicas
    /// are created when you remove the last of the lost nodes. If you replace() the last lost node instead of removing
    /// it, call continue_moves() afterwards to create them.
    ///
    /// @param node The node to remove. If it is still running and its disk is not hung, use leave() instead.
    /// @param progress An optional callback, invoked after each batch of shards.
    /// @retval Errc::invalid_argument The node is running or unknown, or the ring would be left with fewer nodes than
    ///   replicas.
    /// @retval Errc::unavailable A shard has no other running replica, or another node is down and must be started
    ///   first.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> remove(NodeId node, const MoveProgress& progress = {}) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return changes().remove(node, progress);
    }

    /// Rebuilds a node in the new directory given by `spec`, typically because its disk has failed or filled up.
    ///
    /// The node keeps its number and its shards, and the files in its old directory are left in place. Other nodes may
    /// be lost or full at the same time.
    ///
    /// If the call fails before the ring has recorded the new directory, a running node keeps running. If it fails
    /// later, the node stays down until you rebuild or replace it again, and health() reports it as lost.
    ///
    /// @retval Errc::invalid_argument The ring has no such node, the node already uses this directory, or the capacity
    ///   is not between 1e-9 and 1e9.
    /// @retval Errc::unavailable A shard has no other running replica, or another node is down and must be started
    ///   first.
    /// @retval Errc::exists The directory is not empty, or overlaps another node's directory.
    /// @retval Errc::not_found The parent of the directory does not exist.
    /// @retval Errc::incompatible The old or the new directory belongs to another node or ring.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<RebuildReport> replace(NodeId node, const NodeSpec& spec) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return changes().replace(node, spec);
    }

    /// Changes the weight of a node, and moves shards until every node has its proportional share.
    ///
    /// @param node The node to change.
    /// @param capacity The node's new weight relative to the other nodes, from 1e-9 to 1e9.
    /// @param progress An optional callback, invoked after each batch of shards.
    /// @retval Errc::invalid_argument The ring has no such node, or `capacity` is out of range.
    /// @retval Errc::unavailable A node is down or unreachable.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> set_capacity(NodeId node, double capacity, const MoveProgress& progress = {}) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return changes().set_capacity(node, capacity, progress);
    }

    /// Splits the shard that contains `key` in two. Requires partition::Range.
    ///
    /// The split itself copies no data, but shards may then move away from nodes that have more than their share.
    /// Splits are permanent.
    ///
    /// @param key The first key of the new shard.
    /// @param progress An optional callback, invoked after each batch of shards.
    /// @retval Errc::invalid_argument The key is empty, exceeds 64 KiB or has the prefix reserved for maps and tables,
    ///   or the ring already has the maximum of 4,096 shards.
    /// @retval Errc::unavailable A node is down or unreachable.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> split(KeyView key, const MoveProgress& progress = {}) {
        static_assert(detail::ring::shards_can_split<Ring>,
                      "kvilt: split() requires a ring that uses partition::Range and supports membership changes. Use "
                      "such a ring, or use partition::Slots with more slots.");
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        KVILT_TRY(detail::check_no_row_key(key));
        return changes().split({std::string(key)}, progress);
    }

    /// Finishes an interrupted membership change and creates any missing replicas. Does nothing if no shard needs to
    /// move.
    ///
    /// @param progress An optional callback, invoked after each batch of shards.
    /// @retval Errc::unavailable A node is down or unreachable.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> continue_moves(const MoveProgress& progress = {}) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return changes().continue_moves(progress);
    }

    /// Returns the handle that injects crashes, network partitions and slow disks, for tests and drills.
    FaultInjection<Ring> faults() const { return FaultInjection<Ring>(cluster_); }

private:
    using ScopedTimeout = detail::ring::Supervisor::ScopedTimeout;
    using Pass = typename Cluster::Gate::Pass; // holding a Pass blocks membership changes

    auto changes() const {
        static_assert(detail::ring::members_can_change<Ring>,
                      "kvilt: membership changes require partition::Single, Ring, Slots or Range, and either "
                      "replication::Quorum or "
                      "LeaderFollower<N> with N >= 3 and without Ack::async. Use these policies, or copy the data into "
                      "a new store with the nodes that you want. A custom partition policy needs Map::shard_sizes().");
        if constexpr (detail::ring::members_can_change<Ring>)
            return detail::ring::MemberChanges<Ring>(*cluster_);
        else
            return detail::ring::NoMemberChanges();
    }

    NodeStatus status(NodeId node) const {
        NodeStatus status{.node = node};
        const auto& placement = cluster_->placement();
        for (ShardId shard = 0; shard < placement.shards(); ++shard) status.shards += placement.is_replica(shard, node);
        auto& node_slot = cluster_->node_slot(node);
        status.liveness = node_slot.is_failing() ? Liveness::suspect : node_slot.liveness();
        if (const detail::ring::IsolatedNode* const isolated = node_slot.isolated()) {
            status.disk_latency = detail::from_us(isolated->latency_us());
            status.queued_bytes = isolated->queue().bytes();
        }
        status.is_up = node_slot.with([&](Member& member) {
            Clock* const clock = node_slot.isolated() != nullptr ? cluster_->environment().clock : nullptr;
            const Stats stats = node_slot.is_congested() ? Stats() : member.engine().stats(clock);
            status.memtable_keys = stats.memtable_keys;
            status.disk_bytes = stats.disk_bytes();
            status.memory_bytes = stats.memory_bytes();
            status.hints = member.hints().count();
            status.hint_bytes = member.hints().bytes();
            status.hints_dropped = member.hints().dropped();
            status.superseded_writes = member.superseded_writes();
            status.corruption_errors = member.corruption_errors();
        });
        detail::ring::NodeRecord record = node_slot.record();
        status.directory = std::move(record.directory);
        if (!status.is_up) status.down_reason = std::move(record.down_reason);
        return status;
    }

    // Rebuilds lost nodes before damaged ones, because a damaged node may still hold data that a lost node needs.
    Result<RebuildReport> rebuild(const std::vector<NodeId>& nodes, detail::ring::AcceptedLoss accepted) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        const std::lock_guard lock(cluster_->operator_mutex());
        for (const NodeId node : nodes) KVILT_TRY(cluster_->check_known(node));
        detail::ring::Rebuild<Ring> rebuild(*cluster_, accepted);
        std::vector<NodeId> damaged;
        const RebuildReport repairs = cluster_->scheduler().repair_before_rebuilding(nodes, accepted);
        const std::vector<NodeId>& repaired = repairs.rebuilt;
        for (const NodeId node : nodes)
            if (std::find(repaired.begin(), repaired.end(), node) != repaired.end())
                continue;
            else if (cluster_->node_slot(node).is_running())
                damaged.push_back(node);
            else
                KVILT_TRY(rebuild.run(node));
        for (const NodeId node : damaged) KVILT_TRY(rebuild.run(node));
        for (const NodeId node : nodes) cluster_->scheduler().deliver_hints_to(node);
        RebuildReport report = rebuild.report();
        report.rebuilt.insert(report.rebuilt.begin(), repaired.begin(), repaired.end());
        report.shards_short += repairs.shards_short;
        return report;
    }

    detail::BackendRef<Cluster> cluster_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
