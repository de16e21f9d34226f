// Frees the space of expired values that no client reads.
// docs/decisions/0076-support-ttls-with-leaders-and-vector-clocks.md
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/replication/concept.hpp>

#include <algorithm>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A sweep scans one replica of each shard and reads every expired key through the ring. The read removes the value from
// all reachable replicas, exactly as a client's read would, so the sweep needs no protocol of its own.
//
// 1. A sweep starts once the earliest deadline in TtlState has passed. Until then, step() reads no data.
// 2. A sweep also starts after nodes have restarted, been repaired or exchanged shards, and at least once a day,
//    because the replica that it scanned may have been missing a value.
// 3. The less a sweep has freed, the longer the pause before the next one, up to 20 times its own duration. A large
//    ring with a trickle of expiring keys is therefore not scanned continuously.
// 4. Once more data has expired than is left, every node is compacted, because an idle engine would keep the space. The
//    cost of that is therefore bounded by the amount of expired data.
//
// Not thread-safe. The caller must not hold the operator's mutex.
template <class Ring>
class ExpiryReclaimer {
public:
    explicit ExpiryReclaimer(Cluster<Ring>& cluster) : cluster_(cluster) {}

    // Sweeps the next batch of keys, and returns false if no sweep is due. Calls request_purge() at the end of a sweep
    // that has found or written tombstones.
    bool step([[maybe_unused]] MaintainReport& report, [[maybe_unused]] detail::FunctionRef<void()> request_purge) {
        if constexpr (HasDeadlines<C>) {
            if (compact_next_node()) return true;
            if (!sweep_ && !start_sweep_if_due()) return false;
            const std::uint64_t begin_us = now_us();
            std::vector<std::string> expired;
            const bool more = scan_batch(expired);
            report.expired_keys += remove(expired);
            sweep_->busy_us += now_us() - begin_us;
            if (!more && finish_sweep()) request_purge();
            return true;
        }
        return false;
    }

private:
    using C = typename Ring::Conflict;
    static constexpr std::uint64_t second_us = 1'000'000;
    static constexpr std::uint64_t retry_us = 60 * second_us;
    static constexpr std::uint64_t interval_max_us = 24 * 3'600 * second_us;
    static constexpr double pause_factor_max = 20;
    static constexpr std::uint64_t compact_after_bytes = 8_MiB;
    static constexpr std::size_t batch_bytes = 1_MiB;
    static constexpr std::size_t overhead_bytes = 1_KiB; // charged to the batch for each key and each shard

    struct Sweep {
        ShardId shard = 0;
        std::string from{}; // the next key in `shard`
        std::uint64_t scanned_keys = 0;
        std::uint64_t expired_keys = 0;
        std::uint64_t live_bytes = 0;
        std::uint64_t busy_us = 0;
        bool has_tombstones = false;
    };

    std::uint64_t now_us() const { return to_us(cluster_.upkeep().environment.clock->monotonic_time()); }
    Deadline wall_us() const { return to_us(cluster_.upkeep().environment.clock->wall_time()); }
    void retry_later() { cluster_.ttl_state().note_deadline(wall_us() + retry_us); }

    bool start_sweep_if_due() {
        auto& state = cluster_.ttl_state();
        if (!state.in_use() || now_us() < paused_until_us_) return false;
        const std::uint64_t events = count_replica_events();
        if (wall_us() < state.earliest_deadline() && events == replica_events_) return false;
        replica_events_ = events;
        state.reset_earliest_deadline(wall_us() + interval_max_us);
        sweep_.emplace(Sweep{});
        return true;
    }

    // Returns a number that grows whenever a replica may have received values other than by a client's write.
    std::uint64_t count_replica_events() const {
        const typename Cluster<Ring>::Gate::Pass pass(cluster_.nodes().gate());
        std::uint64_t events = cluster_.placement().members_version();
        for (std::uint32_t node = 0; node < cluster_.placement().nodes(); ++node) {
            const NodeRecord record = cluster_.node_slot(NodeId{node}).record();
            events += record.runs + record.settled_epoch + record.settled_failed_writes + record.settled_refusals;
        }
        return events;
    }

    // Collects the expired keys of the next batch. Returns false after the last shard.
    bool scan_batch(std::vector<std::string>& expired) {
        const std::lock_guard lock(cluster_.operator_mutex());
        const Deadline now = wall_us();
        Sweep& sweep = *sweep_;
        for (std::size_t bytes = 0; sweep.shard < cluster_.placement().shards(); bytes += overhead_bytes) {
            if (bytes >= batch_bytes) return true;
            std::optional<std::string> next;
            scan_any_replica(sweep.shard, sweep.from, [&](Bytes key, const Cell& cell) {
                if (bytes >= batch_bytes) {
                    next.emplace(key);
                    return false;
                }
                bytes += overhead_bytes + key.size() + cell.value.size();
                ++sweep.scanned_keys;
                sweep.has_tombstones = sweep.has_tombstones || C::values(cell) == 0;
                const Deadline deadline = C::deadline(cell);
                (deadline <= now ? expired_bytes_ : sweep.live_bytes) += key.size() + cell.value.size();
                if (deadline <= now)
                    expired.emplace_back(key);
                else
                    cluster_.ttl_state().note_deadline(deadline);
                return true;
            });
            if (!next) ++sweep.shard;
            sweep.from = next.value_or(std::string());
        }
        return false;
    }

    void scan_any_replica(ShardId shard, Bytes from, VisitCell visit) {
        for (const NodeId replica : cluster_.placement().replicas(shard)) {
            if (cluster_.placement().may_lack(shard, replica)) continue;
            bool scanned = false;
            cluster_.node_slot(replica).with([&](Member<Ring>& member) {
                scanned = member.replica_store().walk(shard, from, false, visit).has_value();
            });
            if (scanned) return;
        }
        retry_later();
    }

    // Reads the keys, which removes their expired values. Returns the number of successful reads.
    std::uint64_t remove(const std::vector<std::string>& expired) {
        const auto note_remaining = [this](const std::optional<Cell>& cell, const ReadSummary&) {
            if (cell) cluster_.ttl_state().note_deadline(C::deadline(*cell)); // a sibling may expire later
        };
        std::uint64_t removed = 0;
        for (const std::string& key : expired)
            removed += cluster_.read(key, ConsistencyLevel::standard, cluster_.front(), note_remaining).has_value();
        if (removed != expired.size()) retry_later();
        sweep_->expired_keys += removed;
        return removed;
    }

    // Returns whether there are tombstones to purge.
    bool finish_sweep() {
        const Sweep& sweep = *sweep_;
        const double freed = static_cast<double>(sweep.expired_keys) / static_cast<double>(sweep.scanned_keys + 1);
        const double pause_us = static_cast<double>(sweep.busy_us) * pause_factor_max * (1 - freed);
        const bool purges = sweep.has_tombstones || sweep.expired_keys != 0;
        // A purge syncs and fences every node, so it must not run for each key in a stream of short TTLs.
        paused_until_us_ = now_us() + std::max(static_cast<std::uint64_t>(pause_us), purges ? second_us : 0);
        if (purges) cluster_.upkeep().has_tombstones.store(true); // if a node is down, purge after its repair
        if (sweep.expired_keys != 0 && expired_bytes_ >= std::max(sweep.live_bytes, compact_after_bytes)) {
            expired_bytes_ = 0;
            next_compacted_ = 0;
        }
        sweep_.reset();
        return purges;
    }

    // Returns false if no compaction is due. An error makes the node read-only, which health() reports.
    bool compact_next_node() {
        if (next_compacted_ >= cluster_.placement().nodes()) {
            next_compacted_ = no_node.number;
            return false;
        }
        cluster_.node_slot(NodeId{next_compacted_++}).with([](Member<Ring>& member) {
            (void)member.engine().compact();
        });
        return true;
    }

    Cluster<Ring>& cluster_;
    std::optional<Sweep> sweep_{};
    std::uint64_t expired_bytes_ = 0; // of one replica, since the last compaction
    std::uint32_t next_compacted_ = no_node.number;
    std::uint64_t paused_until_us_ = 0;
    std::uint64_t replica_events_ = 0; // at the start of the last sweep
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
