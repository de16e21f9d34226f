// Hinted handoff, anti-entropy, catch-up and purges: the part of maintenance that moves data.
// docs/design/quorum_write.md
//
// Callers choose the nodes and decide which errors matter. The loops themselves exist only here.
//
// 1. The caller holds operator_mutex(), unless the ring is still being opened.
// 2. Work that pauses keeps its position in a Cursor that the caller owns.
// 3. Repair messages bypass the node queues, so a hung disk would block the calling thread. Every loop therefore runs
//    under a Supervisor::ScopedTimeout, which makes the supervisor quarantine such a disk and fail the call.
#pragma once

#include <kvilt/detail/ring/open/node_lifecycle.hpp>
#include <kvilt/detail/ring/repair/change_comparison.hpp>
#include <kvilt/detail/ring/repair/throttle.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The limits on some repair work, and the totals of what it has done so far.
struct RepairWork {
    std::uint64_t bytes_max = ~std::uint64_t{0}; // once `bytes` reaches this, an operation pauses after each message
    Throttle* throttle = nullptr;
    std::uint64_t bytes = 0, hints_delivered = 0, comparisons = 0, cells = 0, differing_keys = 0;
};

// Repeats attempt() once if it fails with Errc::unavailable. A coordinator that has missed a fence learns the new
// epoch only from the rejection of its first request.
// An attempt that can pause keeps `has_retried` between calls, so that resuming it does not earn another retry.
inline Result<void> retry_after_fence(detail::FunctionRef<Result<void>()> attempt, bool* has_retried = nullptr) {
    Result<void> result = attempt();
    if (result || result.error() != Errc::unavailable) return result;
    return has_retried != nullptr && std::exchange(*has_retried, true) ? result : attempt();
}

class ReplicaRepairer : ControlContext {
public:
    using PairFilter = detail::FunctionRef<bool(NodeId node, NodeId peer)>;

    explicit ReplicaRepairer(const ControlContext& context) : ControlContext(context) {}

    // Runs the operation until it is done or the budget is used up. The latter counts as success. health() shows the
    // progress for the `receivers`.
    Result<void> advance(Operation& operation, RepairWork& work, const std::vector<NodeId>& receivers = {}) const {
        const auto short_timeout = ring_.scoped_timeout();
        do {
            const RepairTotals before = operation.totals();
            operation.run_part(std::min<std::uint64_t>(256_KiB, work.bytes_max - std::min(work.bytes_max, work.bytes)));
            const std::uint64_t bytes = operation.totals().bytes - before.bytes,
                                cells = operation.totals().cells - before.cells;
            work.bytes += bytes;
            work.cells += cells;
            for (const NodeId node : receivers) ring_.slot(node).report()->on_copied(cells, bytes);
            ring_.monitor().count(Repaired::bytes, bytes);
            ring_.monitor().count(Repaired::cells, cells);
            KVILT_TRY(operation.result());
            if (work.throttle != nullptr) KVILT_TRY(work.throttle->pace());
        } while (!operation.done() && work.bytes < work.bytes_max);
        return {};
    }

    // Starts a node that is down, and sends it the writes that it has missed, as far as they are known. It also
    // delivers its own hints, which may be the only copies of their writes.
    Result<void> restart(NodeId node) const {
        KVILT_TRY(lifecycle_.start(node));
        RepairWork work;
        if (ring_.traits().has_leader) // or else after its group's next election
            (void)repair_followers(node, work, /*only_node=*/!ring_.check_none_congested());
        (void)deliver_hints(node, no_node, work); // a failure would be another node's
        return deliver_hints(no_node, node, work);
    }

    // ---- Hinted handoff

    // Delivers the hints that `from` stores for `to`, where no_node stands for all nodes. Skips nodes that are down,
    // unreachable or congested. Continues after an error and returns the first one.
    Result<void> deliver_hints(NodeId from, NodeId to, RepairWork& work) const {
        return ring_.each([&](NodeId sender, Replica& replica) {
            Result<void> first;
            if ((from != no_node && sender != from) || ring_.slot(sender).is_congested()) return first;
            for (NodeId target{0}; target.number < ring_.placement().nodes() && replica.counters().hints != 0;
                 ++target.number) {
                if (target == sender || (to != no_node && target != to)) continue;
                if (!ring_.can_communicate(sender, target) || ring_.slot(target).is_congested()) continue;
                if (auto sent = retry_after_fence([&] { return send_hints(replica, target, work); }); first)
                    first = std::move(sent);
            }
            return first;
        });
    }
    // Ignores errors, because the hints remain stored until the next maintain() or repair().
    void deliver_all_hints(Throttle* throttle = nullptr) const {
        RepairWork work{.throttle = throttle};
        (void)deliver_hints(no_node, no_node, work);
    }

    // ---- Anti-entropy

    // The position within a pass over all pairs of replicas.
    struct Cursor {
        Exchange exchange = Exchange::both_ways;
        bool by_shard = false;  // compares one shard at a time, which takes more messages but keeps each step short
        bool uses_logs = false; // prefers the change logs to the Merkle trees, which alone verify all cells
        ShardId shard = 0;
        std::uint32_t first = 0, second = 1; // indexes into the shard's replicas if `by_shard`, otherwise node numbers
        AnyOperation operation{};            // set between steps if a comparison has paused
        std::uint64_t operation_run = 0;     // of the node that `operation` refers to
        bool has_retried = false;

        void next_peer() { ++second, operation.reset(), has_retried = false; }
    };

    // Reconciles the next pair that passes the filter, or continues the pair that has paused at work.bytes_max. Returns
    // nothing at the end of the pass.
    std::optional<Result<void>> reconcile_next(Cursor& at, PairFilter is_wanted, RepairWork& work) const {
        const PlacementBase& placement = ring_.placement();
        const auto node_at = [&](std::uint32_t index) {
            return at.by_shard ? placement.replicas(at.shard)[index] : NodeId{index};
        };
        const std::size_t count = at.by_shard ? placement.copies() : placement.nodes();
        for (; at.shard < (at.by_shard ? placement.shards() : 1); ++at.shard, at.first = 0, at.second = 1)
            for (; at.first < count; ++at.first, at.second = at.first + 1)
                for (; at.second < count; at.next_peer()) {
                    if (!is_wanted(node_at(at.first), node_at(at.second))) continue;
                    Result<void> result = reconcile(at, node_at(at.first), node_at(at.second), work);
                    if (at.operation == nullptr) at.next_peer();
                    return result;
                }
        return std::nullopt;
    }

    // Runs a whole pass, and stops at the first error.
    Result<void> reconcile_all(PairFilter is_wanted, RepairWork& work, Exchange exchange = Exchange::both_ways,
                               bool uses_logs = false) const {
        for (Cursor at{.exchange = exchange, .uses_logs = uses_logs};
             const auto result = reconcile_next(at, is_wanted, work);)
            KVILT_TRY(*result);
        return {};
    }
    // Reconciles one key among those of the running `nodes` that hold its shard.
    Result<void> reconcile_key(Bytes key, const std::vector<NodeId>& nodes) const {
        const ShardId shard = ring_.placement().shard_of(key);
        const std::vector<RepairKey> keys{{shard, std::string(key)}};
        const auto holders = nodes_where(nodes, [&](NodeId node) { return ring_.placement().holds(shard, node); });
        RepairWork work;
        for (const NodeId a : holders)
            for (const NodeId b : holders) {
                const auto exchange = [&] {
                    return advance(*ring_.slot(a).replica()->exchange_with(b, keys, keys), work);
                };
                if (a < b) KVILT_TRY(retry_after_fence(exchange));
            }
        return {};
    }
    // Puts every write on all of its replicas. Errc::unavailable: a node is down.
    Result<void> reconcile_members() const {
        RepairWork work;
        return reconcile_all([this](NodeId a, NodeId b) { return ring_.known(a) && ring_.known(b); }, work);
    }

    // Clears the change logs that are void, or in the way of user data.
    void clear_change_logs() const {
        for (const ReplicaSlot* const slot : ring_.all_slots())
            if (slot->is_running() && !slot->is_congested() && slot->replica()->change_log().must_give_way())
                (void)slot->replica()->change_log().clear();
    }

    // For a full node without leaders, on which hints and anti-entropy stop at the first value. Copies those tombstones
    // of its peers that replace one of its values. Errors are left to the next call.
    //
    // `for_purge` instead copies a few of any tombstones that the node lacks, even if they free no space.
    void send_missed_erases(NodeId node, bool for_purge = false) const {
        const engine::ReserveScope reserve(for_purge ? engine::ReserveScope::like_erases : engine::ReserveScope::none);
        std::size_t bytes = 0;
        const auto short_timeout = ring_.scoped_timeout();
        Replica& full = *ring_.slot(node).replica();
        if (!full.knows_members() || ring_.is_current(node, Writes::reachable)) return;
        const auto merge = [&](const Record& record) -> Result<void> {
            const Bytes key = StoredKey::key_of_data(record.key);
            const ShardId shard = ring_.placement().shard_of(key);
            if (record.cell.value.empty() && ring_.placement().is_replica(shard, node)) {
                KVILT_TRY_ASSIGN(is_new, full.merge(shard, key, record.cell));
                if (is_new) bytes += key.size() + 32, ring_.upkeep().has_tombstones.store(true);
            }
            return {};
        };
        for (const NodeId peer : ring_.members(node)) {
            if (!ring_.can_communicate(node, peer)) continue;
            const NodeEngine& source = ring_.slot(peer).replica()->storage();
            (void)source.scan(prefix(Bytes(&StoredKey::purgeable_space, 1)), [&](const Record& entry) -> Result<void> {
                const std::string stored = StoredKey::data_space + std::string(entry.key.substr(1));
                if (for_purge && bytes >= 16_KiB) return std::unexpected(Error());
                bool has_value = false;
                KVILT_TRY(full.storage().view(stored, [&](Bytes value) { has_value = !value.empty(); }));
                return has_value || for_purge ? source.scan({stored, stored + '\0'}, merge) : Result<void>();
            });
        }
    }

    // Anti-entropy for rings with leaders: catches up the followers in the groups of `node`, or in all groups if it is
    // no_node. With `only_node`, it leaves the other followers alone; see FollowerRepair::limit().
    Result<void> repair_followers(NodeId node, RepairWork& work, bool only_node = false) const {
        std::vector<IsolatedNode*> lagging;
        for (const NodeId each : ring_.members())
            if ((node == no_node || each == node) && ring_.is_lagging(each))
                lagging.emplace_back(ring_.slot(each).isolated())->begin_catch_up();
        const AnyOperation operation = protocol_.repair_followers(node, only_node);
        const auto is_behind = [&](NodeId at) {
            return (at == node || !only_node) && lifecycle_.is_working(at) &&
                   !ring_.slot(at).replica()->groups_behind().empty();
        };
        // The log would outgrow a catch-up that kept to the budget. close() waits for a short one only.
        RepairWork part = work;
        Result<void> done;
        for (const std::uint64_t began_us = ring_.now_us(); done && !operation->done();) {
            if (ring_.upkeep().closing.load() &&
                (part.bytes - work.bytes >= 16_MiB || ring_.now_us() - began_us >= Supervisor::short_timeout_us))
                return failure(Errc::closed, "catch up", "the store is being closed");
            part.bytes_max = part.bytes + 256_KiB;
            done = advance(*operation, part, nodes_where(ring_.members(), is_behind));
        }
        for (const NodeId each : ring_.members())
            if (ring_.is_running(each)) ring_.slot(each).report()->on_copy_ended();
        KVILT_TRY(done);
        work.bytes = part.bytes, work.cells = part.cells;
        work.comparisons += operation->totals().items;
        for (IsolatedNode* const follower : lagging) follower->end_catch_up();
        for (const NodeId each : ring_.members())
            if (ReplicaSlot& slot = ring_.slot(each);
                (node == no_node || each == node) && slot.is_running() && !slot.read_state().missed_peers().empty()) {
                slot.report()->on_missed_peers({});
                (void)slot.replica()->metadata().write_own("missed", {}); // or else it catches up again after a restart
            }
        return {};
    }

    // Removes tombstones and prunes vector clocks that are identical on all replicas, and returns the number of keys
    // affected. Adds its network traffic to `bytes`. Errc::unavailable: a node is down or has undelivered hints.
    // See PurgeOperation for `batch_bytes`.
    Result<std::uint64_t> purge(std::uint64_t& bytes, ShardId begin = 0, ShardId end = ~ShardId{0},
                                std::uint32_t batch_bytes = 0) const {
        KVILT_TRY(ring_.check_none_congested());
        const bool is_any_full = give_up_hints_for_full_nodes(); // clients may keep adding to them
        std::uint64_t lowest_epoch = protocol_.fence_epoch();    // the lowest fence epoch of any node
        for (const NodeId node : ring_.members()) {
            Replica* const replica = ring_.slot(node).replica();
            if (replica == nullptr || (replica->counters().hints != 0 && !is_any_full))
                return failure(Errc::unavailable, "purge", "a node is down or has undelivered hints");
            lowest_epoch = std::min(lowest_epoch, replica->metadata().fence_epoch());
            protocol_.fence_epoch(replica->metadata().fence_epoch()); // the purge must pick an unused epoch
        }
        // An older backup would resurrect purged keys, so it must be detectable.
        KVILT_TRY(lifecycle_.begin_generation());
        if (ring_.traits().has_leader) return 0; // its erases leave no cells
        if (batch_bytes == 0)                    // a scan also removes the values that have expired by the durable time
            (void)ring_.persist_clock(ring_.ttl_state().clock->ring_time());
        std::optional<RequestGate::Closed> closed; // the fence would fail requests in flight
        bool is_dropping = false;
        const auto hold_requests = [&](bool hold) {
            if (hold) // shortens the syncs of the fence, for which requests wait
                (void)ring_.each([](NodeId, Replica& replica) { return replica.storage().make_durable(); });
            (is_dropping = !hold) ? closed.reset() : void(closed.emplace(ring_.gate()));
            if (hold) give_up_hints_for_full_nodes();
        };
        const AnyOperation operation = protocol_.purge(begin, end, hold_requests, lowest_epoch, batch_bytes);
        ring_.upkeep().has_tombstones.store(false);
        // A purge may stop after any request, so close() need not wait for it.
        while (!operation->done() && !ring_.upkeep().closing.load()) operation->run_part(1);
        const Result<void> purged =
            operation->done() ? operation->result() : failure(Errc::closed, "purge", "the ring is closing");
        closed.reset();
        bytes += operation->totals().bytes;
        if (!purged) ring_.upkeep().has_tombstones.store(true);
        for (const NodeId node : ring_.members())
            if (!purged && is_dropping) ring_.slot(node).report()->on_partial_write();
        KVILT_TRY(purged);
        return operation->totals().items;
    }

    // Like purge(), for a batch of the keys in the nodes' indexes.
    static constexpr std::uint32_t purge_batch_bytes = 256_KiB;
    Result<std::uint64_t> purge_indexed(std::uint64_t& bytes) const {
        Result<std::uint64_t> purged = purge(bytes, 0, ~ShardId{0}, purge_batch_bytes);
        const auto full = nodes_where(ring_.members(), [this](NodeId node) { return ring_.may_be_full(node); });
        if (!purged.ok() || full.empty()) return purged;
        if (*purged == 0) { // full nodes may have refused the tombstones that the others need to purge
            for (const NodeId node : full) send_missed_erases(node, /*for_purge=*/true);
            if (ring_.upkeep().has_tombstones.load()) purged = purge(bytes, 0, ~ShardId{0}, purge_batch_bytes);
        }
        if (purged.value_or(0) != 0) ring_.upkeep().has_tombstones.store(true); // there may be more of those
        return purged;
    }

private:
    // A full node may need a purge to make room, while the purge waits for it to take its hints. Those are therefore
    // left to anti-entropy, once a write quorum of replicas has them. Returns whether there was a full node to help.
    bool give_up_hints_for_full_nodes() const {
        const auto full = nodes_where(ring_.members(), [this](NodeId node) { return ring_.may_be_full(node); });
        if (full.empty() || !ring_.down_nodes().empty() || ring_.network().any_cut() || ring_.placement().is_moving())
            return false;
        const auto short_timeout = ring_.scoped_timeout();
        const auto store = [this](Bytes cells) {
            Result<void> stored;
            payload::for_each_cell(cells, [&](const payload::Entry& entry) {
                if (stored) stored = store_on_quorum(entry);
            });
            for (const NodeId node : ring_.members())
                if (stored) stored = ring_.slot(node).replica()->storage().make_durable();
            return stored;
        };
        for (const NodeId holder : ring_.members()) // the gate may be closed, so each() would block
            for (const NodeId node : full)
                if (!ring_.slot(holder).replica()->give_up_hints(node, store)) return false;
        return true;
    }

    // Full replicas use their reserves only if the quorum needs them, as for any write that has been admitted.
    Result<void> store_on_quorum(const payload::Entry& entry) const {
        const ShardId shard = ring_.placement().shard_of(entry.key);
        for (const auto use : {engine::ReserveScope::none, engine::ReserveScope::like_erases}) {
            const engine::ReserveScope reserve(use);
            std::size_t copies = 0;
            for (const NodeId node : ring_.placement().replicas(shard)) {
                if (!ring_.known(node)) continue;
                Replica& replica = *ring_.slot(node).replica();
                if (replica.knows_members() && replica.merge(shard, entry.key, entry.cell).ok())
                    ++copies;
                else
                    ring_.slot(node).report()->on_missed_write();
            }
            if (copies >= ring_.traits().write.needed) return {};
        }
        return failure(Errc::full, "deliver hints", "too few replicas have room");
    }

    Result<void> send_hints(Replica& sender, NodeId to, RepairWork& work) const {
        const AnyOperation operation = sender.deliver_hints_to(to);
        Result<void> sent = advance(*operation, work);
        work.hints_delivered += operation->totals().items;
        ring_.monitor().count(Repaired::hints, operation->totals().items);
        return sent;
    }

    Result<void> reconcile(Cursor& at, NodeId node, NodeId peer, RepairWork& work) const {
        ReplicaSlot& slot = ring_.slot(node);
        if (const std::uint64_t run = slot.report()->run(); std::exchange(at.operation_run, run) != run)
            at.operation.reset();
        if (!slot.is_running()) return failure(Errc::unavailable, "repair", name_of(node) + " is down");
        const auto shard = at.by_shard ? std::optional(at.shard) : std::nullopt;
        const auto stale =
            nodes_where({node, peer}, [&](NodeId each) { return !ring_.is_current(each, Writes::reachable); });
        const auto attempt = [&]() -> Result<void> {
            if (at.operation == nullptr && at.uses_logs)
                if (const auto marks = ChangeComparison::common_marks(ring_, node, peer))
                    at.operation.reset(new ChangeComparison(ring_, node, peer, *marks));
            if (at.operation == nullptr && at.uses_logs &&
                work.bytes_max != RepairWork().bytes_max) // the next round takes short steps
                return failure(Errc::unavailable, "repair", "a change log no longer reaches back far enough");
            if (at.operation == nullptr) at.operation = slot.replica()->compare_with(peer, at.exchange, shard);
            Result<void> advanced = advance(*at.operation, work, stale);
            if (advanced && at.operation->done()) work.differing_keys += at.operation->totals().items;
            if (!advanced || at.operation->done()) at.operation.reset();
            return advanced;
        };
        const auto peer_errors = [&] {
            return ring_.is_running(peer) ? ring_.slot(peer).replica()->counters().damage_errors() : 0;
        };
        const std::uint64_t errors_before = peer_errors();
        Result<void> result = retry_after_fence(attempt, &at.has_retried);
        if (!result && peer_errors() == errors_before) slot.report()->on_error(result.error());
        work.comparisons += at.operation == nullptr;
        return result;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
