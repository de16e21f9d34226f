// Replaces the engine of a lost or damaged node with an empty one, and fills it from the other replicas.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/detail/ring/operations/fence_operation.hpp>
#include <kvilt/detail/ring/repair/replica_repairer.hpp>
#include <kvilt/detail/ring/restore/replica_rescue.hpp>
#include <kvilt/ring/reports.hpp>

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The data loss that the operator accepts, beyond the disk of the node being rebuilt.
enum class AcceptedLoss : std::uint8_t {
    none,        // all other nodes must be running
    some_writes, // other disks may be lost, but every key must have a surviving replica
    everything,  // keys with no surviving replica are lost
};

// Returns the nodes other than `except` that are down and cannot be started. Fails with Errc::unavailable if a node
// that is down could be started, because it may hold the only copy of a write. Requires operator_mutex().
template <class Ring>
Result<std::vector<NodeId>> lost_nodes(Cluster<Ring>& cluster, NodeId except) {
    std::vector<NodeId> lost;
    for (std::uint32_t number = 0; number < cluster.placement().nodes(); ++number) {
        const NodeId other{number};
        if (other == except || !cluster.known(other) || cluster.node_slot(other).is_running()) continue;
        if (const NodeRecord record = cluster.node_slot(other).record(); record.stalled && !record.stopped)
            return failure(Errc::unavailable, "find lost nodes",
                           "node " + std::to_string(number) +
                               " has a hung disk and may hold data that no other node has: wait until it returns, or "
                               "stop() it to accept the loss");
        const auto startable = cluster.lifecycle().check_startable(other);
        if (startable || startable.error() == Errc::locked || startable.error() == Errc::incompatible)
            return failure(Errc::unavailable, "find lost nodes",
                           "node " + std::to_string(number) + " is down and may hold data that no other node has: " +
                               (startable ? "start it first" : startable.error().message()));
        lost.push_back(other);
    }
    return lost;
}

// Verifies all files of a running node, or checks that a node that is down could start. Reports damage to health().
template <class Ring>
Result<void> verify_node([[maybe_unused]] Cluster<Ring>& cluster, [[maybe_unused]] NodeId node) {
    Result<void> result;
    if constexpr (Ring::P::on_disk) {
        auto& slot = cluster.node_slot(node);
        const bool is_running = slot.with([&](Member<Ring>& member) {
            if (const auto verified = member.engine().verify(); !verified.ok())
                result = std::unexpected(verified.error());
        });
        if (!is_running) result = cluster.lifecycle().check_startable(node);
        if (!result) slot.note_error(result.error());
    }
    return result;
}

// A rebuild salvages what it can from the old node, deletes its files, fences requests in flight, and then copies the
// shards into a new engine. The new node stays out of its slot until it is complete. Requires operator_mutex().
template <class Ring>
class Rebuild {
public:
    Rebuild(Cluster<Ring>& cluster, AcceptedLoss accepted) : cluster_(cluster), accepted_(accepted) {}

    // Rebuilds the node in place. Errc::unavailable: another node must be started or rebuilt first, and nothing has
    // changed. If the node is down after any other error, the rebuild is incomplete and must be repeated.
    Result<void> run(NodeId node) { return run(node, nullptr); }

    // If `change_directory` is set, the old files are kept, and that function assigns the node a new, empty directory.
    // It receives the other nodes that are lost.
    Result<void> run(NodeId node, const std::function<Result<void>(const std::vector<NodeId>&)>& change_directory) {
        const auto reserve = cluster_.opener().use_reserve();
        KVILT_TRY(cluster_.nodes().check_none_congested(node));
        KVILT_TRY(cluster_.lifecycle().check_stoppable(node));
        if (!change_directory) KVILT_TRY(cluster_.nodes().check_none_congested());
        if (!change_directory) KVILT_TRY(cluster_.opener().check_not_hung(node));
        cluster_.nodes().drain();
        KVILT_TRY_ASSIGN(lost, lost_nodes(cluster_, node));
        lost_ = std::move(lost);
        RebuildReport report = report_;
        const std::size_t survivors = count_survivors(node, report);
        KVILT_TRY(check_accepted(node, report));
        // If one more failure would lose data, finishing quickly matters more than request latency.
        const bool sleeps = Ring::Threads::many && survivors >= 2;
        throttle_.begin(sleeps ? cluster_.upkeep().environment.clock : nullptr, cluster_.upkeep().closing);
        if constexpr (Ring::has_member_table) {
            const typename Cluster<Ring>::Gate::Closed closed(cluster_.nodes().gate());
            KVILT_TRY(cluster_.members().catch_up_with_members(node));
        }
        KVILT_TRY_ASSIGN(unsaved, retire_old_node(node, change_directory, report));
        auto filled = change_directory ? Result<void>() : cluster_.opener().remove_files(node);
        if (filled) filled = fill_new_node(node, unsaved.get(), report);
        if (!filled) return leave_incomplete(node, std::move(filled).error());
        report.rebuilt.push_back(node);
        cluster_.nodes().monitor().count(Repaired::nodes, 1);
        report_ = std::move(report);
        return cluster_.lifecycle().share_generations();
    }

    RebuildReport report() const {
        RebuildReport report = report_;
        report.lost.clear();
        for (const NodeId node : lost_)
            if (!cluster_.node_slot(node).is_running()) report.lost.push_back(node);
        return report;
    }

    // Lets follow-up work, such as hint delivery, run at the pace of the rebuild.
    Throttle& throttle() noexcept { return throttle_; }

private:
    using Node = Member<Ring>;
    using Comparison = typename ReplicaRepairer<Ring>::Comparison;

    const ReplicaRepairer<Ring>& repairer() const noexcept { return cluster_.scheduler().repairer(); }
    std::uint32_t nodes() const noexcept { return static_cast<std::uint32_t>(cluster_.placement().nodes()); }
    std::string name_of(NodeId node) const { return "node " + std::to_string(node.number); }

    auto peer_is_running() const {
        return [this](NodeId, NodeId peer) { return cluster_.node_slot(peer).is_running(); };
    }

    // Adds the node's shards to the report. Returns the smallest number of surviving replicas that any of them has.
    std::size_t count_survivors(NodeId node, RebuildReport& report) const {
        const auto& placement = cluster_.placement();
        const auto plan =
            Ring::Replication::write_plan(ConsistencyLevel::standard, cluster_.front_coordinator().replication());
        const std::size_t written = plan ? plan->needed : 1;
        std::size_t fewest = ~std::size_t{0};
        for (ShardId shard = 0; shard < placement.shards(); ++shard) {
            if (!placement.holds(shard, node)) continue;
            std::size_t left = 0;
            for (const NodeId replica : placement.replicas(shard))
                left += replica != node && cluster_.node_slot(replica).is_running();
            ++report.shards;
            report.shards_short += left != 0 && left + written <= placement.replicas(shard).size();
            report.shards_empty += left == 0;
            fewest = std::min(fewest, left);
        }
        return fewest;
    }

    Result<void> check_accepted(NodeId node, const RebuildReport& report) const {
        if (accepted_ == AcceptedLoss::none && !lost_.empty())
            return failure(Errc::unavailable, "rebuild node",
                           name_of(lost_.front()) + " is also lost: rebuild() it first");
        if (accepted_ != AcceptedLoss::everything && report.shards_empty != report_.shards_empty)
            return failure(Errc::unavailable, "rebuild node",
                           "no other running node has a replica of " +
                               std::to_string(report.shards_empty - report_.shards_empty) + " shards of " +
                               name_of(node) +
                               ": restore a lost disk, or accept the data loss with rebuild({...}), which deletes any "
                               "data that remains on the lost nodes");
        return {};
    }

    // Stops the node and sends the data that only it has to the other replicas. If they are full and the old files are
    // being kept, returns the stopped node so that its replacement can copy from it instead. On error, a node that was
    // running is put back, unless the ring has already recorded its new directory.
    template <class ChangeDirectory>
    Result<std::unique_ptr<Node>> retire_old_node(NodeId node, const ChangeDirectory& change_directory,
                                                  RebuildReport& report) {
        auto& node_slot = cluster_.node_slot(node);
        const bool was_running = node_slot.is_running();
        const std::string directory = node_slot.record().directory;
        KVILT_TRY_ASSIGN(old, take_old_node(node));
        // With leaders there is nothing to salvage: unless other disks are lost, a majority has every acknowledged
        // write.
        Result<void> done;
        if constexpr (!Ring::has_leader)
            if (old != nullptr) done = rescue(*old, was_running, report);
        const bool unsaved = !done && done.error() == Errc::full && change_directory;
        if (done && !change_directory) done = check_replaceable(node, old != nullptr);
        if (done || unsaved) done = undo_moves_of(node);
        if (done && change_directory) done = change_directory(lost_);
        if (done) return unsaved ? std::move(old) : nullptr;
        if (node_slot.record().directory != directory) return leave_incomplete(node, std::move(done).error());
        if (was_running) node_slot.reattach(std::move(old));
        return std::unexpected(std::move(done).error());
    }

    // Files that hold data are deleted only if the node's peers can read all of their own data.
    Result<void> check_replaceable(NodeId node, bool could_open) {
        if (accepted_ == AcceptedLoss::everything) return {};
        if (!could_open)
            if (const auto own = verify_node(cluster_, node); own || own.error() != Errc::corruption) return {};
        for (NodeId peer{0}; peer.number < nodes(); ++peer.number) {
            if (peer == node || !cluster_.known(peer)) continue;
            const bool is_running = cluster_.node_slot(peer).is_running();
            Result<void> ready =
                cluster_.placement().common(node, peer).empty() ? Result<void>() : verify_node(cluster_, peer);
            if (ready && is_running &&
                (cluster_.node_slot(peer).is_failing() || !cluster_.network().connected(node, peer)))
                ready = failure(Errc::unavailable, "rebuild node", "it is unreachable or cannot write");
            if (!ready && (is_running || ready.error() == Errc::corruption))
                return failure(Errc::unavailable, "rebuild node",
                               name_of(node) + " keeps its files, because " + name_of(peer) + " could not refill it (" +
                                   ready.error().reason() +
                                   "): fix that node first, or accept data loss with rebuild({...})");
        }
        return {};
    }

    // Makes health() report the node as lost rather than just down.
    std::unexpected<Error> leave_incomplete(NodeId node, Error why) {
        cluster_.node_slot(node).set_down_reason(
            {Errc::not_found, 0, "rebuild node", "the rebuild did not finish: " + why.message()});
        return std::unexpected(std::move(why));
    }

    // Returns null if the node's files cannot be opened.
    Result<std::unique_ptr<Node>> take_old_node(NodeId node) {
        auto& node_slot = cluster_.node_slot(node);
        if (Ring::has_leader && node_slot.is_running() && !lost_.empty() && accepted_ != AcceptedLoss::everything)
            return failure(Errc::unavailable, "rebuild node",
                           name_of(node) + " is running and may hold data that no other node has: rebuild " +
                               name_of(lost_.front()) + " first");
        if constexpr (Ring::has_leader) // without a majority acknowledgement, only a leader has its latest writes
            if (RepairWork work; node_slot.is_running() && !node_slot.is_congested())
                (void)repairer().repair_followers(node, work);
        if (node_slot.is_running()) return node_slot.detach();
        auto reopened = cluster_.lifecycle().open_existing(node);
        // Files that belong to another node, or that another store has open, are not lost.
        if (reopened || reopened.error() == Errc::incompatible || reopened.error() == Errc::locked) return reopened;
        return std::unique_ptr<Node>();
    }

    Result<void> fill_new_node(NodeId node, Node* unsaved, RebuildReport& report) {
        KVILT_TRY_ASSIGN(member, cluster_.lifecycle().create_empty(node));
        // With leaders, this also invalidates the votes that the node cast before it lost its data.
        KVILT_TRY(fence_old_requests(*member));
        if (unsaved != nullptr) KVILT_TRY(copy_to_successor(*unsaved, *member, report));
        KVILT_TRY(gather(*member, report));
        KVILT_TRY(cluster_.lifecycle().mark_complete(node, *member));
        cluster_.node_slot(node).attach(std::move(member));
        if (std::exchange(has_skipped_damage_, false)) // so that it does not vouch for the keys that it lacks
            cluster_.node_slot(node).change_record([](NodeRecord& record) { ++record.dirty_epoch; });
        return {};
    }

    // Copies the old node's data, and the hints that their targets had no room for.
    Result<void> copy_to_successor(Node& old, Node& successor, RebuildReport& report) {
        ReplicaRescue<Ring> cells(old, successor, throttle_);
        KVILT_TRY(cells.run());
        report.cells_saved += cells.cells();
        auto& coordinator = successor.coordinator();
        for (std::uint32_t other = 0; other < nodes(); ++other)
            for (std::vector<Hint> hints;;) {
                KVILT_TRY_ASSIGN(next, old.hints().next(NodeId{other}, hints.empty() ? nullptr : &hints.back(), 1_MiB));
                if (next.empty()) break;
                hints = std::move(next);
                for (const auto& hint : hints)
                    KVILT_TRY(
                        successor.hints().store_moved({NodeId{other}, hint.shard, hint.key, coordinator.fence_epoch()},
                                                      hint.cell(), coordinator.wall_us()));
            }
        return {};
    }

    Result<void> rescue(Node& old, bool was_running, RebuildReport& report) {
        // A hint may be the only copy of an acknowledged write, so a target that rejects it stops the rebuild. Hints
        // that the damaged node cannot read are lost in any case.
        const auto is_rejection = [](const Error& error) { return error == Errc::unavailable || error == Errc::full; };
        RepairWork work{.throttle = &throttle_};
        KVILT_TRY(repairer().drain_hints(old, is_rejection, work));
        if (was_running && send_differences(old, report)) return {};
        ReplicaRescue<Ring> cells(old, lost_, throttle_);
        KVILT_TRY(cells.run());
        report.cells_saved += cells.cells();
        return {};
    }

    // With leaders, cancels the pending moves that involve the node. The node and a move's receiver each need a
    // majority of the other replicas to copy from, so they would wait for each other forever.
    Result<void> undo_moves_of(NodeId node) {
        if constexpr (Ring::has_leader && Ring::has_member_table) return cluster_.members().undo_moves_of(node, lost_);
        return {};
    }

    // Uses anti-entropy to send only the cells that the peers lack, and syncs them there. Returns false if the node is
    // too damaged for that or a peer does not respond.
    bool send_differences(Node& old, RebuildReport& report) {
        const auto sync_peer = [this](const Comparison& compared) {
            Result<void> sent = compared.result;
            if (sent)
                cluster_.node_slot(compared.peer).with([&](Node& peer) { sent = peer.metadata().make_durable(); });
            return sent;
        };
        RepairWork work{.throttle = &throttle_};
        const bool sent = repairer().reconcile_all({.detached = &old}, peer_is_running(), sync_peer, work).has_value();
        report.cells_saved += work.cells_sent;
        return sent;
    }

    // Starts a new fence epoch, so that acknowledgements from the lost replica no longer count towards any write in
    // flight. This also advances the new node's clock past every purged tombstone.
    Result<void> fence_old_requests(Node& member) {
        auto& front = cluster_.front_coordinator();
        const typename Cluster<Ring>::Gate::Closed closed(
            cluster_.nodes().gate()); // the fence would fail requests in flight
        FenceOperation<typename Ring::CoordinatorBase> fence(member.coordinator(), lost_);
        const Result<void>& fenced = fence.run();
        front.learn_fence_epoch(fence.new_fence_epoch()); // even a failed fence may have reached some nodes
        KVILT_TRY(fenced);
        KVILT_TRY(member.enter_fence_epoch(fence.new_fence_epoch()));
        KVILT_TRY(front.observe(member.coordinator().stamp().time));
        return {};
    }

    Result<void> gather(Node& member, RebuildReport& report) {
        if constexpr (Ring::has_leader) {
            auto operation = member.gather(lost_);
            const Result<void>& gathered = operation.run();
            report.cells += operation.cells_sent();
            report.bytes += operation.bytes();
            return gathered;
        } else {
            RepairWork work{.throttle = &throttle_};
            const auto check = [&](const Comparison& compared) {
                return recover_from_peer_error(member, compared, work);
            };
            KVILT_TRY(repairer().reconcile_all({.detached = &member}, peer_is_running(), check, work));
            report.cells += work.cells_received;
            report.bytes += work.bytes;
            return {};
        }
    }

    // A full peer can still send its data. A damaged peer sends what it can read, and must be rebuilt next.
    Result<void> recover_from_peer_error(Node& member, const Comparison& compared, RepairWork& work) {
        Result<void> result = compared.result;
        const auto is_same_peer = [&](NodeId, NodeId peer) { return peer == compared.peer; };
        if (!result && result.error() == Errc::full)
            result =
                repairer().reconcile_all({.exchange = Exchange::receive_only, .detached = &member}, is_same_peer, work);
        const bool is_unreadable = !result && (result.error() == Errc::corruption || result.error() == Errc::io);
        if (is_unreadable && accepted_ != AcceptedLoss::none)
            cluster_.node_slot(compared.peer).with([&](Node& damaged) {
                has_skipped_damage_ = true;
                result = ReplicaRescue<Ring>(damaged, member, throttle_).run();
            });
        return result;
    }

    Cluster<Ring>& cluster_;
    AcceptedLoss accepted_;
    Throttle throttle_{};
    std::vector<NodeId> lost_{}; // the other nodes that could not be started during the last run()
    RebuildReport report_{};
    bool has_skipped_damage_ = false; // a peer could not deliver all of its keys to the new node
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
