// Injects crashes, network partitions and slow disks into a running ring.
// docs/guides/replication.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/ring/cluster.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI {

/// Injects faults into a replicated store, for tests and drills. `store.cluster().faults()` returns it.
///
/// It has the lifetime and the thread safety of ClusterAdmin, whose operations undo a crash.
template <class Ring>
class FaultInjection {
public:
    /// @cond
    explicit FaultInjection(detail::BackendRef<detail::ring::Cluster<Ring>> cluster) : cluster_(std::move(cluster)) {}
    /// @endcond

    /// Simulates a process crash on one node by stopping it without writing or syncing anything. Unlike a node stopped
    /// with ClusterAdmin::stop(), it is restarted by ClusterAdmin::maintain(), and by background maintenance after five
    /// seconds.
    ///
    /// @retval Errc::invalid_argument The ring has no such node.
    /// @retval Errc::unavailable An unsynced write to the node is stuck in the kernel. The node keeps running.
    /// @retval Errc::closed The store has been closed.
    Result<void> crash(NodeId node) {
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        return cluster_->control().crash(node);
    }

    /// Simulates a network partition by dropping all messages from `from` to `to`. Messages in the opposite direction
    /// are still delivered.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    void cut(NodeId from, NodeId to) {
        const auto call = cluster_.enter();
        call.check().value();
        const Pass pass(cluster_->nodes().gate());
        cluster_->network().cut(from, to);
        for (const NodeId node : {from, to})
            if (cluster_->known(node)) cluster_->node_slot(node).report()->on_missed_write();
    }

    /// Restores the link from `from` to `to` after cut().
    /// @throws Exception With `Errc::closed` if the store has been closed.
    void heal(NodeId from, NodeId to) {
        const auto call = cluster_.enter();
        call.check().value();
        const Pass pass(cluster_->nodes().gate());
        cluster_->network().heal(from, to);
    }

    /// Restores every link that has been cut.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    void heal_all() {
        const auto call = cluster_.enter();
        call.check().value();
        const Pass pass(cluster_->nodes().gate());
        cluster_->network().heal_all();
    }

    /// Simulates a slow or hung disk, by adding `delay` to each of the node's calls that reach the device.
    ///
    /// Syncs, reads that miss the page cache and changes to the directory are delayed. Buffered writes and page faults
    /// are not. Pass `kvilt::never` to make the disk hang, and zero to end the drill, which also releases the calls
    /// that are waiting. The delay outlasts a restart of the node. Compiles only for on-disk rings with
    /// `threads::Many`.
    ///
    /// @retval Errc::invalid_argument The ring has no such node, or its executor does not dedicate threads.
    /// @retval Errc::closed The store has been closed.
    Result<void> delay_disk(NodeId node, Duration delay) {
        static_assert(detail::ring::isolates_disks<Ring>,
                      "kvilt: delay_disk() requires an on-disk ring with threads::Many. "
                      "Use crash() or cut() to simulate failures in other rings.");
        const auto call = cluster_.enter();
        KVILT_TRY(cluster_.check(call));
        const Pass pass(cluster_->nodes().gate());
        KVILT_TRY(cluster_->nodes().check_known(node));
        if (cluster_->nodes().supervisor() == nullptr)
            return failure(Errc::invalid_argument, "delay disk", "the store's executor does not dedicate threads");
        cluster_->nodes().disks()->inject_delay(cluster_->node_slot(node).read_state().directory(),
                                                detail::to_us(delay));
        return {};
    }

private:
    using Pass = typename detail::ring::Cluster<Ring>::Gate::Pass;

    detail::BackendRef<detail::ring::Cluster<Ring>> cluster_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
