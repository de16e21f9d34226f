// Runs sync(), flush() and compact() on the engines of a ring, and decides whether enough of them have taken part.
// docs/decisions/0088-keep-clients-out-of-blocking-system-calls.md
//
// Such a call succeeds if both of these hold for every shard:
// 1. A write quorum of its replicas has completed the call.
// 2. No acknowledged write can exist only on the other nodes, unsynced. Either those nodes are too few to have
//    acknowledged a write, or a replica that has missed no write has completed the call.
#pragma once

#include <kvilt/detail/ring/control/in_parallel.hpp>
#include <kvilt/detail/ring/control/ring_core.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Serves one call.
class EngineCalls {
public:
    using Act = detail::FunctionRef<Result<void>(NodeEngine&)>;

    explicit EngineCalls(const RingCore& nodes) : nodes_(nodes) {
        const Pass pass(nodes_.gate());
        for (NodeId node{0}; node.number < nodes_.slot_count(); ++node.number)
            parts_.push_back({.slot = nodes_.known(node) ? &nodes_.slot(node) : nullptr});
    }

    // Calls act() concurrently. Waits for suspects only if the other nodes may lack a write.
    Result<void> run(const char* operation, Act act) {
        const Supervisor::ScopedTimeout short_timeout(nodes_.supervisor());
        call_nodes(act, false);
        if (!every_shard([&](const Tally& tally) { return tally.current >= plan_.needed; })) call_nodes(act, true);
        if (every_shard([&](const Tally& tally) { return tally.done >= plan_.needed && is_covered(tally); })) return {};
        KVILT_TRY(with_ring_advice(first_error_));
        return too_many_down(operation);
    }

    // Like run(), for a sync. Once it has succeeded, later calls need not account for the nodes that were
    // already down, unless a request that they had acknowledged was still on its way to the other replicas.
    Result<void> sync() {
        bool is_any_down = false;
        for (Part& part : parts_) {
            if (part.slot != nullptr) part.crashed_run = part.slot->crashed_run();
            is_any_down = is_any_down || part.crashed_run != 0;
        }
        const bool may_lose_late_writes = nodes_.traits().has_leader && plan_.needed == 1; // as any failover does
        const bool covers_crashes = is_any_down && (may_lose_late_writes || !nodes_.traits().has_threads ||
                                                    nodes_.gate().wait_for_earlier_requests());
        KVILT_TRY(run("sync", [](NodeEngine& engine) { return engine.sync(); }));
        for (const Part& part : parts_)
            if (covers_crashes && part.crashed_run != 0) part.slot->note_synced_elsewhere(part.crashed_run);
        return {};
    }

    // Checks condition 2 for a caller that is about to sync all running nodes itself.
    Result<void> check_running_nodes_suffice(const char* operation) {
        for (Part& part : parts_) part.is_done = part.slot != nullptr && find_missed_writes(part);
        if (every_shard([&](const Tally& tally) { return is_covered(tally); })) return {};
        return too_many_down(operation);
    }

private:
    using Pass = RequestGate::Pass;

    struct Part {
        ReplicaSlot* slot; // null unless the node is a member
        bool is_done = false;
        bool is_current = false; // it had missed no write, except in `groups_behind`
        std::vector<GroupId> groups_behind{};
        std::uint64_t crashed_run = 0;
    };
    struct Tally {
        std::size_t done = 0;
        std::size_t current = 0;
        std::size_t unsynced = 0;
    };

    bool is_covered(const Tally& tally) const noexcept { return tally.unsynced < acks_min_ || tally.current != 0; }

    // Returns false if the node is down.
    bool find_missed_writes(Part& part) const {
        const Pass pass(nodes_.gate());
        const auto replica = part.slot->enter();
        if (!replica) return false;
        part.is_current = part.slot->read_state().has_all(Writes::unsynced);
        part.groups_behind = replica->groups_behind();
        return true;
    }
    bool has_all_writes(NodeId replica, ShardId shard) const {
        const Part& part = parts_[replica.number];
        const GroupId group = nodes_.placement().group_of(shard);
        if (std::binary_search(part.groups_behind.begin(), part.groups_behind.end(), group)) return false;
        return part.is_current && !nodes_.placement().may_lack(shard, replica);
    }

    void call_nodes(Act act, bool includes_suspects) {
        const auto call_node = [&](std::size_t number) {
            Part& part = parts_[number];
            Result<void> result;
            if (part.slot == nullptr || part.is_done) return result;
            if (part.slot->isolated() != nullptr && !part.slot->isolated()->drain(includes_suspects)) return result;
            if (!find_missed_writes(part)) return result;
            if (const auto replica = part.slot->enter()) part.is_done = (result = act(replica->storage())).has_value();
            return result;
        };
        for (Result<void>& result : ring::in_parallel(executor_, parts_.size(), call_node))
            if (first_error_) first_error_ = std::move(result);
    }

    bool every_shard(detail::FunctionRef<bool(const Tally&)> holds) const {
        const auto count = [](const Part& part, Tally& tally) {
            tally.done += part.is_done;
            tally.unsynced += !part.is_done && part.slot != nullptr && part.slot->may_have_unsynced_writes();
        };
        Tally of_ring;
        std::size_t members = 0;
        for (const Part& part : parts_) {
            count(part, of_ring);
            members += part.slot != nullptr;
        }
        if (of_ring.done == members) return true;
        const Pass pass(nodes_.gate());
        for (ShardId shard = 0; shard < nodes_.placement().shards(); ++shard) {
            Tally tally = plan_.uses_fallback_nodes ? of_ring : Tally(); // any node can acknowledge a sloppy write
            for (const NodeId replica : nodes_.placement().replicas(shard)) {
                if (replica.number >= parts_.size()) continue; // it has joined during the call
                const Part& part = parts_[replica.number];
                if (!plan_.uses_fallback_nodes) count(part, tally);
                tally.current += part.is_done && has_all_writes(replica, shard);
            }
            if (!holds(tally)) return false;
        }
        return true;
    }

    Result<void> too_many_down(const char* operation) const {
        std::string down;
        for (std::size_t number = 0; number < parts_.size(); ++number)
            if (parts_[number].slot != nullptr && !parts_[number].is_done)
                down.append(down.empty() ? "node " : ", node ").append(std::to_string(number));
        return failure(Errc::unavailable, operation,
                       "acknowledged writes may not be durable, because nodes that hold them are down (" + down +
                           "): start or replace these nodes");
    }

    const RingCore& nodes_;
    Executor* executor_ = nodes_.supervisor() != nullptr ? nodes_.environment().executor : nullptr;
    WritePlan plan_ = nodes_.traits().write;
    std::size_t acks_min_ = nodes_.upkeep().has_weak_writes.load() ? 1 : plan_.needed; // of any unsynced write
    std::vector<Part> parts_{};
    Result<void> first_error_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
