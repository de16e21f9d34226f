// The administrative interface of a ring: status, starting and stopping nodes, repair and membership changes.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/ring/fault_injection.hpp>
#include <kvilt/ring/node_status.hpp>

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
/// If the shards do not fit, join(), leave() and set_capacity() move them back and fail with `Errc::full`.
/// The ring persists its membership, so the options must keep listing as many nodes as it was created with.
template <class Ring>
class ClusterAdmin {
public:
    /// @cond
    using Cluster = detail::ring::Cluster<Ring>;

    explicit ClusterAdmin(detail::BackendRef<Cluster> cluster) : cluster_(std::move(cluster)) {}
    /// @endcond

    /// Returns the current status of every node, including nodes that are down, ordered by node number.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    std::vector<NodeStatus> nodes() const {
        const auto call = cluster_.enter();
        call.check().value();
        return cluster_->control().nodes();
    }

    /// Returns the ring's current problems, or an empty list if it is healthy.
    ///
    /// An empty list means that every replica has every write, apart from those in flight. Following the advice of a
    /// problem never loses a write, unless you pass DataLoss::accept.
    ///
    /// It also checks that each node is in the directory that you named, but reads no data, so it is cheap enough to
    /// poll. In a ring with threads, a disk that begins to hang delays one call by 50 ms.
    ///
    /// @throws Exception With `Errc::closed` if the store has been closed.
    std::vector<HealthProblem> health() const {
        const auto call = cluster_.enter();
        call.check().value();
        return cluster_->control().health();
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
    Result<std::vector<PeerView>> view(NodeId observer) const { return run(&Control::view, observer); }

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
    Result<void> stop(NodeId node) { return run(&Control::stop, node); }

    /// Starts a node from the data in its directory and brings it up to date.
    ///
    /// It receives the hints that other nodes have stored for it, and delivers its own. In a ring with leaders, the
    /// node catches up from the leaders instead. Starting a running node does nothing.
    ///
    /// @retval Errc::invalid_argument The ring has no such node.
    /// @retval Errc::not_found The node's data is missing or out of date, or the ring is in memory. See health().
    /// @retval Errc::corruption The node's data is damaged. See health().
    /// @retval Errc::incompatible The directory belongs to another node, ring or composition.
    /// @retval Errc::conflict The node's history has diverged from that of the running nodes. See health().
    /// @retval Errc::locked Another store has the node's directory open.
    /// @retval Errc::unavailable The node started, but its hints could not be delivered.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<void> start(NodeId node) { return run(&Control::start, node); }

    /// Rebuilds a lost or damaged node in its current directory, using the data on the other replicas.
    ///
    /// If the node still has files, all nodes are verified first, and damaged ones are repaired. If that repairs
    /// `node`, the call is done. For an empty disk, the sources are verified as they are copied.
    ///
    /// Otherwise, any data that is readable on the node is sent to the other replicas. The node's files are then
    /// deleted, and it copies its shards from those replicas. It serves no requests until the copy is complete.
    /// Meanwhile, health() reports how much has been copied.
    ///
    /// Other nodes may be lost at the same time. Unless `loss` is DataLoss::accept, the remaining ones must be known to
    /// have every write that was acknowledged at the standard level, so the call is always safe to try. If the node is
    /// down after a failed call, the rebuild is incomplete and you should retry it.
    ///
    /// @retval Errc::invalid_argument The ring has no such node.
    /// @retval Errc::unavailable Another node must be started or rebuilt first, or the rebuild could lose writes; in
    ///   both cases the node's files are left intact. Also returned if a node stops responding during the rebuild.
    /// @retval Errc::not_found The node's disk is not mounted, or the parent of its directory does not exist.
    /// @retval Errc::incompatible The directory belongs to another node, ring or composition.
    /// @retval Errc::locked Another store has the node's directory open. Nothing in that directory is deleted.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space. With leaders, an intact node is also left as it is while another has
    ///   no room to catch up.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<RebuildReport> rebuild(NodeId node, DataLoss loss = DataLoss::refuse) {
        return rebuild(std::vector{node}, loss);
    }

    /// Rebuilds several nodes in turn, each like the other overload. Those that are down come first.
    ///
    /// @retval Errc::invalid_argument One of the nodes is not in the ring.
    /// @retval Errc::unavailable Another node is down and must be started first, the rebuild could lose writes, or
    ///   a node stopped responding.
    /// @retval Errc::not_found A node's disk is not mounted, or the parent of its directory does not exist.
    /// @retval Errc::incompatible A directory belongs to another node, ring or composition.
    /// @retval Errc::locked Another store has the node's directory open. Nothing in that directory is deleted.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<RebuildReport> rebuild(const std::vector<NodeId>& nodes, DataLoss loss = DataLoss::refuse) {
        return run(&Control::rebuild, nodes, loss);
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
    Result<RepairReport> repair() { return run(&Control::repair); }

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
        return cluster_->control().maintain(options);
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
        return run(&Control::maintain_every, interval, options);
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
    Result<std::uint64_t> scrub() { return run(&Control::scrub); }

    /// Compares the replicas without repairing them. A write in flight can count as a difference.
    ///
    /// @return The number of differing keys, summed over every pair of running nodes that can reach each other.
    /// @retval Errc::unavailable A node stopped responding.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::closed The store has been closed.
    Result<std::uint64_t> differences() { return run(&Control::differences); }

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
    /// @retval Errc::not_found The parent of the directory does not exist, or its former disk is not mounted.
    /// @retval Errc::incompatible The directory belongs to another ring.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> join(const NodeSpec& spec = {}, const MoveProgress& progress = {}) {
        return change_members(&Control::join, spec, progress);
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
        return change_members(&Control::change, Change{Change::Kind::leave, node}, progress);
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
    /// @retval Errc::unavailable The node may have the only copy of some writes (see DataLoss), or another node is
    ///   down and must be started first.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<MoveReport> remove(NodeId node, const MoveProgress& progress = {}) {
        return remove(node, DataLoss::refuse, progress);
    }

    /// Like the other overload, and with its errors. With DataLoss::accept, it also removes a node that may have the
    /// only copy of some writes, as long as each of its shards has another replica.
    /// @retval Errc::unavailable A shard has no other running replica, or another node must be started first.
    Result<MoveReport> remove(NodeId node, DataLoss loss, const MoveProgress& progress = {}) {
        return change_members(&Control::remove, node, loss, progress);
    }

    /// Rebuilds a node in the new directory given by `spec`, typically because its disk has failed or filled up.
    ///
    /// The node keeps its number and its shards. The files in its old directory stay until you delete them or destroy()
    /// the ring. Other nodes may be lost or full at the same time.
    ///
    /// If the call fails before the ring has recorded the new directory, a running node keeps running. If it fails
    /// later, or the process crashes, the node stays down until maintenance or another call has rebuilt it.
    ///
    /// @retval Errc::invalid_argument The ring has no such node, the node already uses this directory, or the capacity
    ///   is not between 1e-9 and 1e9.
    /// @retval Errc::unavailable The node may have the only copy of some writes (see DataLoss), or another node is
    ///   down and must be started first.
    /// @retval Errc::exists The directory is not empty, or overlaps another node's directory.
    /// @retval Errc::not_found The parent of the directory does not exist, or its former disk is not mounted.
    /// @retval Errc::incompatible The new directory belongs to another node or ring.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<RebuildReport> replace(NodeId node, const NodeSpec& spec, DataLoss loss = DataLoss::refuse) {
        return change_members(&Control::replace, node, spec, loss);
    }

    /// Changes the weight of a node, and moves shards until every node has its proportional share.
    /// This cancels an interrupted leave() of the node.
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
        return change_members(&Control::change, Change{Change::Kind::specify, node, {.capacity = capacity}}, progress);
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
        KVILT_TRY(detail::check_no_row_key(key));
        return change_members(&Control::change, Change{.kind = Change::Kind::split, .keys = {std::string(key)}},
                              progress);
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
        return change_members(&Control::change, Change(), progress);
    }

    /// Returns the handle that injects crashes, network partitions and slow disks, for tests and drills.
    FaultInjection<Ring> faults() const { return FaultInjection<Ring>(cluster_); }

private:
    using Control = detail::ring::ControlPlane;
    using Change = detail::ring::MemberChange;
    using Pass = typename Cluster::Gate::Pass; // holding a Pass blocks membership changes

    template <class Call, class... Args>
    std::invoke_result_t<Call, Control&, const Args&...> run(Call function, const Args&... args) const {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        const detail::RunningCallback running(&*cluster_); // a MoveProgress cannot close the store
        return detail::ring::with_ring_advice((cluster_->control().*function)(args...));
    }
    auto change_members(const auto&... args) const {
        static_assert(detail::ring::members_can_change<Ring>,
                      "kvilt: membership changes require partition::Single, Ring, Slots or Range, and either "
                      "replication::Quorum or "
                      "LeaderFollower<N> with N >= 3 and without Ack::async. Use these policies, or copy the data into "
                      "a new store with the nodes that you want. A custom partition policy needs Map::shard_sizes().");
        return run(args...);
    }

    detail::BackendRef<Cluster> cluster_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
