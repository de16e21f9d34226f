// Frees the space of expired values that no client reads.
// docs/decisions/0076-support-ttls-with-leaders-and-vector-clocks.md
#pragma once

#include <kvilt/detail/ring/maintenance/node_recovery.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>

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
// Not thread-safe. The caller holds members_mutex(), but not operator_mutex().
class ExpiryReclaimer : ControlContext {
public:
    explicit ExpiryReclaimer(const ControlContext& context) : ControlContext(context) {}

    // Sweeps the next batch of keys, and returns false if no sweep is due. Calls request_purge() at the end of a sweep
    // that has found or written tombstones.
    bool step(MaintainReport& report, detail::FunctionRef<void()> request_purge) {
        if (compact_next_node()) return true;
        if (!sweep_ && !start_sweep_if_due()) return false;
        const std::uint64_t begin_us = ring_.now_us();
        std::vector<std::string> expired;
        const bool more = scan_batch(expired);
        report.expired_keys += remove(expired);
        sweep_->busy_us += ring_.now_us() - begin_us;
        if (!more && finish_sweep()) request_purge();
        return true;
    }

private:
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

    void retry_later() { ring_.ttl_state().note_deadline(ring_.wall_us() + retry_us); }

    bool start_sweep_if_due() {
        auto& state = ring_.ttl_state();
        if (!state.in_use() || ring_.now_us() < paused_until_us_) return false;
        // This number grows whenever a replica may have received values other than by a client's write.
        std::uint64_t events = ring_.placement().members_version();
        for (const ReplicaSlot* const slot : ring_.all_slots()) events += slot->report()->catch_ups();
        if (ring_.wall_us() < state.earliest_deadline() && events == replica_events_) return false;
        replica_events_ = events;
        state.reset_earliest_deadline(ring_.wall_us() + interval_max_us);
        sweep_.emplace(Sweep{});
        return true;
    }

    // Collects the expired keys of the next batch. Returns false after the last shard.
    bool scan_batch(std::vector<std::string>& expired) {
        const std::lock_guard lock(ring_.operator_mutex());
        const Deadline now = ring_.wall_us();
        Sweep& sweep = *sweep_;
        for (std::size_t bytes = 0; sweep.shard < ring_.placement().shards(); bytes += overhead_bytes) {
            if (bytes >= batch_bytes) return true;
            std::optional<std::string> next;
            scan_any_replica(sweep.shard, sweep.from, [&](Bytes key, const Cell& cell) {
                if (bytes >= batch_bytes) {
                    next.emplace(key);
                    return false;
                }
                bytes += overhead_bytes + key.size() + cell.value.size();
                ++sweep.scanned_keys;
                const auto [has_value, deadline, position] = protocol_.describe(cell);
                sweep.has_tombstones = sweep.has_tombstones || !has_value;
                (deadline <= now ? expired_bytes_ : sweep.live_bytes) += key.size() + cell.value.size();
                if (deadline <= now)
                    expired.emplace_back(key);
                else
                    ring_.ttl_state().note_deadline(deadline);
                return true;
            });
            if (!next) ++sweep.shard;
            sweep.from = next.value_or(std::string());
        }
        return false;
    }

    void scan_any_replica(ShardId shard, Bytes from, VisitCell visit) {
        for (const NodeId replica : ring_.placement().replicas(shard)) {
            if (ring_.placement().may_lack(shard, replica) || !ring_.is_running(replica)) continue;
            bool more = true;
            const auto use = [&](const Record& record) -> Result<void> {
                more = visit(StoredKey::key_of_data(record.key), record.cell);
                return more ? Result<void>() : failure(Errc::full, "sweep", "the batch is complete");
            };
            const Range range = stored_range(ring_.placement().stored_shards(), shard, from);
            if (ring_.slot(replica).replica()->storage().scan(range, use) || !more) return;
        }
        retry_later();
    }

    // Reads the keys, which removes their expired values. Returns the number of successful reads.
    std::uint64_t remove(const std::vector<std::string>& expired) {
        std::uint64_t removed = 0;
        for (const std::string& key : expired)
            if (const Result<Deadline> next = protocol_.remove_expired(key); next.ok()) {
                ring_.ttl_state().note_deadline(*next); // a sibling may expire later
                ++removed;
            }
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
        paused_until_us_ = ring_.now_us() + std::max(static_cast<std::uint64_t>(pause_us), purges ? second_us : 0);
        if (purges) ring_.upkeep().has_tombstones.store(true); // if a node is down, purge after its repair
        if (sweep.expired_keys != 0 && expired_bytes_ >= std::max(sweep.live_bytes, compact_after_bytes)) {
            expired_bytes_ = 0;
            next_compacted_ = 0;
        }
        sweep_.reset();
        return purges;
    }

    // Returns false if no compaction is due. An error makes the node read-only, which health() reports.
    bool compact_next_node() {
        if (next_compacted_ >= ring_.placement().nodes()) {
            next_compacted_ = no_node.number;
            return false;
        }
        if (const auto replica = ring_.slot(NodeId{next_compacted_++}).enter()) (void)replica->storage().compact();
        return true;
    }

    std::optional<Sweep> sweep_{};
    std::uint64_t expired_bytes_ = 0; // of one replica, since the last compaction
    std::uint32_t next_compacted_ = no_node.number;
    std::uint64_t paused_until_us_ = 0;
    std::uint64_t replica_events_ = 0; // at the start of the last sweep
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
