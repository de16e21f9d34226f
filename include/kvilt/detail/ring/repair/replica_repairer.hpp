// Hinted handoff, anti-entropy and the retry after a fence. This is the part of RepairScheduler that moves data.
// docs/design/quorum_write.md
//
// Callers choose the nodes and decide which errors matter. The loops themselves exist only here.
//
// 1. The caller holds the cluster's operator_mutex(), unless the ring is still being opened. The repairer takes none of
//    the scheduler's locks, so admin calls and membership changes can use it while a maintenance task waits for them.
// 2. The repairer has no state of its own. Work that pauses keeps its position in a Cursor that the caller owns.
// 3. Repair messages bypass the node queues, so a hung disk would block the calling thread. Every loop therefore runs
//    under a Supervisor::ScopedTimeout, which makes the supervisor quarantine such a disk and fail the call.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/detail/ring/repair/throttle.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The limits on some repair work, and the totals of what it has done so far.
struct RepairWork {
    std::uint64_t bytes_max = ~std::uint64_t{0}; // once `bytes` reaches this, an operation pauses after each message
    Throttle* throttle = nullptr;

    std::uint64_t bytes = 0; // requests and replies
    std::uint64_t hints_delivered = 0;
    std::uint64_t comparisons = 0;
    std::uint64_t cells_sent = 0;
    std::uint64_t cells_received = 0;
    std::uint64_t differing_keys = 0;
};

// The direction in which anti-entropy copies the cells that differ.
enum class Exchange : std::uint8_t { both_ways, receive_only, compare_only };

template <class Ring>
class ReplicaRepairer {
    template <class Signature>
    using Callback = detail::FunctionRef<Signature>;

public:
    using Node = Member<Ring>;
    using PairFilter = Callback<bool(NodeId node, NodeId peer)>;

    bool can_communicate(NodeId a, NodeId b) const {
        return is_running(a) && is_running(b) && cluster_.network().connected(a, b);
    }

    // ---- Retry after a fence

    // Repeats attempt() once if it fails with Errc::unavailable. A coordinator that has missed a fence learns the new
    // epoch only from the rejection of its first request.
    // An attempt that can pause keeps `has_retried` between calls, so that resuming it does not earn another retry.
    static Result<void> retry_after_fence(Callback<Result<void>()> attempt, bool* has_retried = nullptr) {
        Result<void> result = attempt();
        if (result || result.error() != Errc::unavailable) return result;
        return has_retried != nullptr && std::exchange(*has_retried, true) ? result : attempt();
    }

    // ---- Hinted handoff

    // Delivers the hints that `from` stores for `to`, where no_node stands for all nodes. Skips nodes that are down,
    // unreachable or congested. Continues after an error and returns the first one.
    Result<void> deliver_hints(NodeId from, NodeId to, RepairWork& work) const {
        return cluster_.nodes().each([&](NodeId sender, Node& member) -> Result<void> {
            if ((from != no_node && sender != from) || is_congested(sender)) return {};
            const auto is_wanted = [&](NodeId target) {
                return (to == no_node || target == to) && cluster_.network().connected(sender, target) &&
                       !is_congested(target);
            };
            return send_hints(member, is_wanted, [](const Error&) { return true; }, work);
        });
    }

    // Delivers all hints of a node that is about to go away, and that may already be detached from its slot. Only
    // targets that are down are skipped. Returns the first error for which is_fatal() holds.
    Result<void> drain_hints(Node& sender, Callback<bool(const Error&)> is_fatal, RepairWork& work) const {
        return send_hints(sender, [this](NodeId target) { return cluster_.known(target); }, is_fatal, work);
    }

    // ---- Anti-entropy

    struct Scope {
        Exchange exchange = Exchange::both_ways;
        bool by_shard = false;    // compares one shard at a time, which takes more messages but keeps each step short
        Node* detached = nullptr; // if set, compares only this node, which is not in its slot, with each of its peers
    };

    // The position within a pass over all pairs of replicas.
    struct Cursor {
        ShardId shard = 0;
        std::uint32_t first = 0; // indexes into the shard's replicas if Scope::by_shard is set, otherwise node numbers
        std::uint32_t second = 1;
        std::unique_ptr<typename Ring::Repair> operation{}; // set between steps if a comparison has paused
        std::uint64_t operation_run = 0; // the NodeRecord::runs of the node that `operation` refers to
        bool has_retried = false;
    };

    struct Comparison {
        NodeId node;
        NodeId peer;
        Result<void> result; // success if the comparison has only paused
    };

    // Reconciles the next pair that passes the filter, or continues the pair that has paused at work.bytes_max. Returns
    // nothing at the end of the pass.
    std::optional<Comparison> reconcile_next(const Scope& scope, Cursor& at, PairFilter is_wanted,
                                             RepairWork& work) const {
        const auto& placement = cluster_.placement();
        const NodeId detached = scope.detached != nullptr ? scope.detached->coordinator().self() : no_node;
        const auto node_at = [&](std::uint32_t index) {
            return scope.by_shard ? placement.replicas(at.shard)[index] : NodeId{index};
        };
        for (; at.shard < (scope.by_shard ? placement.shards() : 1); at = {.shard = at.shard + 1}) {
            const std::size_t count = scope.by_shard ? placement.replicas(at.shard).size() : placement.nodes();
            for (; at.first < count; ++at.first, at.second = at.first + 1)
                for (; at.second < count; next_peer(at)) {
                    NodeId node = node_at(at.first), peer = node_at(at.second);
                    if (peer == detached) std::swap(node, peer);
                    if ((detached != no_node && node != detached) || !is_wanted(node, peer)) continue;
                    Comparison comparison{node, peer, reconcile(scope, at, node, peer, work)};
                    if (at.operation == nullptr) next_peer(at);
                    return comparison;
                }
        }
        return std::nullopt;
    }

    // Runs a whole pass, and stops at the first error that check() returns. check() may start or stop nodes.
    Result<void> reconcile_all(const Scope& scope, PairFilter is_wanted,
                               Callback<Result<void>(const Comparison&)> check, RepairWork& work) const {
        const Supervisor::ScopedTimeout short_timeout(cluster_.nodes().supervisor());
        for (Cursor at; const auto comparison = reconcile_next(scope, at, is_wanted, work);)
            KVILT_TRY(check(*comparison));
        return {};
    }
    Result<void> reconcile_all(const Scope& scope, PairFilter is_wanted, RepairWork& work) const {
        return reconcile_all(scope, is_wanted, [](const Comparison& comparison) { return comparison.result; }, work);
    }

    // Puts every write on all of its replicas. Errc::unavailable: a node is down.
    Result<void> reconcile_members() const {
        RepairWork work;
        return reconcile_all({}, [this](NodeId a, NodeId b) { return cluster_.known(a) && cluster_.known(b); }, work);
    }

    // Anti-entropy for rings with leaders: catches up the followers in the groups of `node`, or in all groups if it is
    // no_node. With `only_node`, it leaves the other followers alone; see FollowerRepair::only_catch_up_node().
    Result<void> repair_followers(NodeId node, RepairWork& work, bool only_node = false) const {
        const Supervisor::ScopedTimeout short_timeout(cluster_.nodes().supervisor());
        typename Ring::RepairFollowers operation(cluster_.front_coordinator(), node);
        if (only_node) operation.only_catch_up_node();
        operation.stop_sweeping_if(cluster_.upkeep().closing);
        Result<void> result = operation.run();
        work.comparisons += operation.repaired_followers();
        work.cells_sent += operation.cells_sent();
        cluster_.nodes().monitor().count(Repaired::cells, operation.cells_sent());
        work.bytes += operation.bytes();
        cluster_.nodes().monitor().count(Repaired::bytes, operation.bytes());
        return result;
    }
    Result<void> catch_up_follower(NodeId node) const {
        RepairWork work;
        return repair_followers(node, work, /*only_node=*/true);
    }

    // Removes tombstones and prunes vector clocks that are identical on all replicas, and returns the number of keys
    // affected. Adds its network traffic to `bytes`. Errc::unavailable: a node is down or has undelivered hints.
    Result<std::uint64_t> purge(std::uint64_t& bytes, ShardId begin = 0, ShardId end = ~ShardId{0}) const {
        KVILT_TRY(cluster_.nodes().check_none_congested());
        std::uint64_t lowest_epoch = cluster_.front_coordinator().fence_epoch(); // the lowest fence epoch of any node
        for (std::uint32_t node = 0; node < cluster_.nodes().placement().nodes(); ++node) {
            bool ready = !cluster_.nodes().known(NodeId{node});
            cluster_.nodes().slot(NodeId{node}).with([&](auto& member) {
                ready = member.hints().count() == 0;
                lowest_epoch = std::min(lowest_epoch, member.metadata().fence_epoch());
                // The purge must pick an unused epoch.
                cluster_.front_coordinator().learn_fence_epoch(member.metadata().fence_epoch());
            });
            if (!ready) return failure(Errc::unavailable, "purge", "a node is down or has undelivered hints");
        }
        // An older backup would resurrect purged keys, so it must be detectable.
        KVILT_TRY(cluster_.lifecycle().begin_generation());
        std::optional<typename Cluster<Ring>::Gate::Closed> closed; // the fence would fail requests in flight
        const auto hold_requests = [&](bool hold) {
            hold ? void(closed.emplace(cluster_.nodes().gate())) : closed.reset();
        };
        typename Ring::Purge operation(cluster_.front_coordinator(), begin, end, hold_requests, lowest_epoch);
        cluster_.upkeep().has_tombstones.store(false);
        // A purge may stop after any request, so close() need not wait for it.
        while (!operation.run_part(1) && !cluster_.upkeep().closing.load()) {
        }
        const Result<void> purged =
            operation.done() ? operation.result() : failure(Errc::closed, "purge", "the ring is closing");
        closed.reset();
        bytes += operation.bytes();
        if (!purged) cluster_.upkeep().has_tombstones.store(true);
        KVILT_TRY(purged);
        return operation.purged_keys();
    }

private:
    friend class RepairScheduler<Ring>;
    explicit ReplicaRepairer(Cluster<Ring>& cluster) : cluster_(cluster) {}

    bool is_running(NodeId node) const { return cluster_.node_slot(node).is_running(); }
    bool is_congested(NodeId node) const { return cluster_.node_slot(node).is_congested(); }

    // Runs the operation until it is done or the budget is used up. The latter counts as success.
    Result<void> advance(SequentialOperation<typename Ring::CoordinatorBase>& operation, RepairWork& work) const {
        constexpr std::uint64_t slice_bytes = 256 * 1024;
        do {
            const std::uint64_t before = operation.bytes();
            operation.run_part(std::min(slice_bytes, work.bytes_max - std::min(work.bytes_max, work.bytes)));
            work.bytes += operation.bytes() - before;
            cluster_.nodes().monitor().count(Repaired::bytes, operation.bytes() - before);
            KVILT_TRY(operation.result());
            if (work.throttle != nullptr) KVILT_TRY(work.throttle->pace());
        } while (!operation.done() && work.bytes < work.bytes_max);
        return {};
    }

    Result<void> send_hints(Node& sender, Callback<bool(NodeId)> is_wanted, Callback<bool(const Error&)> is_fatal,
                            RepairWork& work) const {
        const Supervisor::ScopedTimeout short_timeout(cluster_.nodes().supervisor());
        Result<void> first_error;
        for (NodeId to{0}; to.number < cluster_.placement().nodes() && sender.hints().count() != 0; ++to.number) {
            if (to == sender.coordinator().self() || !is_running(to) || !is_wanted(to)) continue;
            Result<void> result = retry_after_fence([&] {
                auto operation = sender.deliver_hints_to(to);
                Result<void> advanced = advance(operation, work);
                work.hints_delivered += operation.hints_delivered();
                cluster_.nodes().monitor().count(Repaired::hints, operation.hints_delivered());
                return advanced;
            });
            if (!result && result.error() == Errc::closed) return result;
            if (!result && first_error && is_fatal(result.error())) first_error = std::move(result);
        }
        return first_error;
    }

    std::uint64_t corruption_errors(NodeId node) const {
        std::uint64_t errors = 0;
        cluster_.node_slot(node).with([&](Node& member) { errors = member.corruption_errors(); });
        return errors;
    }

    static void next_peer(Cursor& at) { at = {.shard = at.shard, .first = at.first, .second = at.second + 1}; }

    Result<void> reconcile(const Scope& scope, Cursor& at, NodeId node, NodeId peer, RepairWork& work) const {
        auto& slot = cluster_.node_slot(node);
        if (const std::uint64_t run = slot.record().runs; std::exchange(at.operation_run, run) != run)
            at.operation.reset();
        const auto attempt = [&](Node& member) {
            if (at.operation == nullptr) at.operation.reset(new typename Ring::Repair(start(scope, at, member, peer)));
            Result<void> advanced = advance(*at.operation, work);
            if (advanced && !at.operation->done()) return advanced;
            const auto finished = std::move(at.operation);
            work.cells_sent += finished->sent();
            work.cells_received += finished->received();
            cluster_.nodes().monitor().count(Repaired::cells, finished->sent() + finished->received());
            if (advanced) work.differing_keys += finished->differing();
            return advanced;
        };
        Result<void> result;
        const std::uint64_t peer_errors = corruption_errors(peer);
        const auto run_on = [&](Node& n) { result = retry_after_fence([&] { return attempt(n); }, &at.has_retried); };
        if (scope.detached != nullptr)
            run_on(*scope.detached);
        else if (!slot.with(run_on))
            return failure(Errc::unavailable, "repair", "node " + std::to_string(node.number) + " is down");
        if (!result && corruption_errors(peer) == peer_errors) slot.note_error(result.error());
        work.comparisons += at.operation == nullptr;
        return result;
    }

    static typename Ring::Repair start(const Scope& scope, const Cursor& at, Node& member, NodeId peer) {
        if (scope.by_shard) return member.repair_with(peer, at.shard);
        if (scope.exchange == Exchange::receive_only) return member.receive_from(peer);
        return member.repair_with(peer, scope.exchange == Exchange::compare_only);
    }

    Cluster<Ring>& cluster_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
