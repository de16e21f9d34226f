// In-memory state that an open ring keeps about each node, for the admin interface and for maintenance.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/ring/control/repair_outage.hpp>
#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/env/environment.hpp>

#include <atomic>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Times are from the monotonic clock. The dirty epoch advances whenever the node's replicas may have diverged: the node
// was down, was partitioned, or was not closed cleanly.
struct NodeRecord {
    std::string directory{};                 // actual or expected location
    std::optional<Error> down_reason{};      // set if the node failed to start
    std::uint64_t down_since_us = 0;         // valid while the node is down
    bool stopped = false;                    // stopped by the operator, so never restarted automatically
    bool stalled = false;                    // down because its disk was quarantined; restarts automatically
    std::uint64_t runs = 0;                  // number of starts
    std::uint64_t dirty_epoch = 0;           // the node is clean while this equals `settled_epoch`
    std::uint64_t settled_epoch = 0;         // `dirty_epoch` before the last anti-entropy with all other replicas
    std::uint64_t inherited_epoch = 0;       // `dirty_epoch` when the ring opened, which concerns no write made since
    std::uint64_t settled_refusals = 0;      // refused hints before that anti-entropy round
    std::uint64_t settled_failed_writes = 0; // failed writes before that anti-entropy round
    std::uint64_t settled_corruptions = 0;   // corruption errors before the last scrub
    std::optional<Error> damage{};           // found outside a request, and not yet repaired or disproved by a scrub
    std::uint64_t epoch_after_repair =
        0;                              // `dirty_epoch`, if the node has missed writes only while it was being repaired
    std::uint64_t dirtied_by_moves = 0; // version of the moves in which it has taken on its sources' dirtiness
    std::uint64_t next_attempt_us = 0;  // earliest time of the next attempt to heal the node
    std::uint64_t attempts = 0;         // failed attempts since the last success
    std::optional<Error> why_not_mended{}; // error of the latest failed attempt
    std::uint64_t failing_since_us = 0;    // time of the first of those attempts
    std::uint64_t next_catch_up_us = 0;    // earliest time at which to repeat a failed catch-up with its leaders
    // The node may lack writes although it is clean, because the nodes that would know were down or were killed.
    bool is_unconfirmed = false;
    // Its dirty epoch was settled without a node that may hold the only, unsynced copy of a write.
    bool may_lack_unsynced_writes = false;
    bool is_down_with_hints = false; // which may be the only copies of acknowledged writes
    // Set if the node has every write in this placement, unless it has become dirty or has failed writes. Settling
    // those is not enough while any node is absent, because that node may have acknowledged a write alone.
    std::optional<PlacementVersion> complete_in{};

    bool is_down_with_damage() const noexcept { return down_reason && is_damage(*down_reason); }
};

// The maintenance tasks that concern no single node.
enum class MaintenanceTask : std::uint8_t { anti_entropy, move_shards, store_directory };

// Ring-wide state shared by repair and membership changes.
template <ThreadsTag Threads>
struct RingUpkeep {
    Environment environment{};
    typename Threads::template Atomic<bool> has_tombstones{false}; // a key was erased since the last purge
    mutable std::atomic<std::uint64_t> skipped_tombstones{0};      // by the scans of snapshots, since the last purge
    std::atomic<bool> closing{false};                              // cancels long-running work
    typename Threads::template Atomic<std::uint32_t> changes{0};   // membership changes in progress
    // Held by maintenance and membership changes for one unit of work. Locked before the operator's mutex.
    [[KVILT_NO_UNIQUE_ADDRESS]] typename Threads::Mutex members_mutex{};
    RepairOutage repair_outage{};

    // The result of each task's latest run, for health().
    void note_outcome(MaintenanceTask task, const Result<void>& result) {
        const std::lock_guard lock(outcomes_mutex);
        outcomes[static_cast<std::size_t>(task)] = result;
    }
    Result<void> outcome(MaintenanceTask task) {
        const std::lock_guard lock(outcomes_mutex);
        return outcomes[static_cast<std::size_t>(task)];
    }
    typename Threads::Mutex outcomes_mutex{};
    Result<void> outcomes[3]{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
