// The engine's TTL component. It starts and persists the clock, and reclaims the space of expired records even when the
// store is idle.
// docs/decisions/0031-treat-records-with-an-expired-ttl-as-tombstones.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/compaction/maintenance_scheduler.hpp>
#include <kvilt/detail/engine/expiry/expiring_snapshots.hpp>
#include <kvilt/detail/engine/expiry/expiry_sweeper.hpp>
#include <kvilt/detail/engine/gc/cleaning_sizes.hpp>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// TTL expiry. A record stores its deadline in its stamp, and nothing is written when that deadline passes. Instead,
// reads, flushes, compactions and the cleaner all ask ExpiringSnapshots whether the record has expired.
//
// 1. An expired record behaves exactly like a tombstone. It hides older versions, and it is dropped only when a
//    tombstone could be.
// 2. Time never moves back past an expiry that has taken effect (see ExpiryClock), so the record never reappears.
// 3. A snapshot reads at a fixed time, and a record is kept until it has expired for every snapshot.
// 4. All engines of a store share one clock. In a sharded store, the first shard holds the CLOCK file and the `expiry`
//    format marker.
// 5. The file and the marker are both durable before the first record with a deadline is written; see enable().
// 6. The clock's final time is saved only after every engine has closed, because closing may still read the time.
// 7. An engine with a worker thread checks for expired records once a second. In a log-only store without a worker,
//    writers sweep in proportion to the bytes that they write.
// 8. A replica has neither a CLOCK file nor a timer. Its ring persists the clock, and calls reclaim().
template <class P>
class Expiry {
    using Clock = ExpiryClockOf<P>;
    static constexpr bool has_timer = MaintenanceScheduler<P>::has_worker && !P::is_replica;

public:
    // Creates the clock that all engines opened with `options` will share. An in-memory store does not need enable().
    static void add_clock(EngineOptions<P>& options) {
        const auto* const chosen = options.expiry.chosen.clock;
        options.expiry.clock = std::make_shared<Clock>(chosen == nullptr ? P::Conflict::system_clock() : *chosen);
        options.expiry.clock->start();
    }
    static void add_clock(EngineOptions<P>& options, const Environment& environment) {
        options.expiry.clock = std::make_shared<Clock>(*environment.clock);
    }

    Expiry(State<P>& state, Writer<P>& writer, MaintenanceScheduler<P>& maintenance)
        : state_(state), writer_(writer), maintenance_(maintenance) {}

    // Must be called after all shards have joined their ShardGroup, because cleaning one shard syncs the others.
    Result<void> start() {
        if constexpr (P::on_disk) {
            if (state_.options.read_only) return {};
            clock().publish();
            // Recovery counts expired records as live data, so drop them now.
            if (make_room()) maintenance_.catch_up();
        }
        // A store without TTLs saves the thread until enable(). Shards cannot, because only the first one sees that
        // call.
        if (enabled() || state_.shard_group != nullptr) return start_timer();
        return {};
    }
    void stop() noexcept { timer_.reset(); }

    // ---- the clock

    // Returns true if the store may contain records with a deadline.
    bool enabled() const noexcept { return clock().started(); }

    // Marks the manifest so that builds without TTL support refuse to open the store, and starts persisting the time.
    // Both changes are durable when the call returns.
    Result<void> enable() {
        if constexpr (P::on_disk) {
            KVILT_TRY(state_.health.check_writable());
            const detail::MutexLock lock(state_.maintainer);
            if (enabled()) return {};
            KVILT_TRY(start_timer());
            KVILT_TRY(clock().create_file(*state_.disk.environment.files, state_.disk.directory));
            ManifestState next = state_.manifest().state();
            next.formats.emplace_back(expiry_format, "1");
            KVILT_TRY(state_.manifest().rewrite(std::move(next)));
            state_.options.formats.emplace_back(expiry_format, "1");
            clock().start();
        }
        return {};
    }

    void settle_clock() { clock().settle(); }

    // Freezes the time that maintenance uses to drop expired records, until the returned guard is destroyed.
    auto hold_time() { return typename SnapshotsOf<P>::TimeHold(state_.snapshots); }

    // ---- reclaiming space

    // Calls `write`, which writes roughly `bytes`. If the store is full, drops expired records and tries once more.
    template <class Write>
    auto write(std::size_t bytes, Write write) -> decltype(write()) {
        auto written = write();
        if constexpr (!P::tables) {
            if (!written && written.error() == Errc::full && make_room()) written = write();
            after_write(bytes);
        }
        return written;
    }

    // make_room() and after_write() are the two halves of write(), exposed for cross-shard batches. make_room() returns
    // true if it dropped any records.
    bool make_room() {
        if constexpr (P::tables)
            return false;
        else
            return sweep(~std::size_t{0});
    }
    void after_write([[maybe_unused]] std::size_t bytes) {
        if constexpr (!P::tables && !has_timer)
            if (enabled() && owed_bytes_.fetch_add(bytes) + bytes >= quantum_bytes) sweep(8 * owed_bytes_.exchange(0));
    }

    // Reclaims space although nothing is written. Returns true if the engine has no worker, and more is due.
    bool reclaim() {
        if (!state_.health.healthy()) return false;
        if constexpr (!P::tables)
            if (sweep(~std::size_t{0}) || P::is_replica) clean(); // the writers of a replica sweep too
        maintenance_.wake();                                      // to compact SSTables or free segments
        if constexpr (P::is_replica && P::on_disk && !MaintenanceScheduler<P>::has_worker)
            return maintenance_.run_slice();
        return false;
    }

    // Returns the latest time up to `limit` at which expiry makes a file worth rewriting, or 0. An engine that
    // `is_busy` rewrites files for other reasons too, and may run out of space, so any expired record counts.
    Deadline latest_due(Deadline limit, bool is_busy) {
        Deadline latest = 0;
        if constexpr (P::tables) {
            const typename Epochs<typename P::Threads>::Pin pin(state_.epochs);
            for (const TableFile& file : state_.current_view().tables->files())
                if (is_busy && file.deadlines.any_expired(limit))
                    return limit;
                else if (file.deadlines.quarter <= limit)
                    latest = std::max(latest, file.deadlines.quarter);
        } else {
            const detail::MutexLock lock(state_.writer);
            latest = sweeper_.latest_due(limit, is_busy);
        }
        return latest;
    }

private:
    static constexpr Duration tick_interval = 1s;
    static constexpr std::size_t quantum_bytes = 64 << 10;
    static constexpr std::size_t slice_bytes = 256 << 10; // bytes scanned per hold of the writer lock

    Clock& clock() const noexcept { return state_.snapshots.clock(); }

    Result<void> start_timer() {
        if constexpr (has_timer) {
            KVILT_TRY(detail::start_worker(timer_, *state_.disk.environment.executor, [this] { tick(); }));
            timer_->tick_every(tick_interval);
        }
        return {};
    }

    void tick() {
        if (!enabled() || !state_.health.healthy()) return;
        clock().tick();
        reclaim();
    }

    // Scans roughly `bytes` of the segments that are due. Returns true if any records were dropped.
    bool sweep(std::size_t bytes)
        requires(!P::tables)
    {
        if (!enabled()) return false;
        std::size_t dropped = 0;
        for (bool more = true; more && bytes > 0;) {
            const std::size_t slice = std::min(bytes, slice_bytes);
            if (!detail::lock_unless_stuck(state_.writer)) break;
            detail::UniqueLock lock(state_.writer, std::adopt_lock);
            more = sweeper_.sweep(slice);
            dropped += sweeper_.take_dropped_bytes();
            const Deadline awaited = sweeper_.awaited();
            lock.unlock();
            if (clock().is_durable(awaited)) bytes -= slice;
            clock().persist(awaited);
        }
        return dropped != 0;
    }

    // Cleans the log on behalf of idle writers until it is within its limit, scanning each segment at most once.
    void clean()
        requires(!P::tables)
    {
        const CleaningSizes<P> sizes(state_);
        for (std::size_t left = state_.log->memory_bytes(); left > 0; left -= std::min(left, slice_bytes)) {
            const detail::MutexLock lock(state_.writer);
            if (!sizes.over(sizes.limit()) || !writer_.cleaner().step(slice_bytes)) return;
        }
    }

    struct NoSweeper {
        NoSweeper(State<P>&, Cleaner<P>&) noexcept {}
    };
    template <class Policies>
    struct SweeperOf {
        using type = ExpirySweeper<Policies>;
    };
    template <class Policies>
        requires Policies::tables
    struct SweeperOf<Policies> {
        using type = NoSweeper;
    };

    State<P>& state_;
    Writer<P>& writer_;
    MaintenanceScheduler<P>& maintenance_;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename SweeperOf<P>::type sweeper_{state_, writer_.cleaner()};
    typename P::Threads::template Atomic<std::size_t> owed_bytes_{0};
    std::unique_ptr<Worker> timer_{}; // destroyed first
};

// Takes the place of Expiry in an engine without TTLs.
struct NoExpiry {
    explicit NoExpiry(const auto&...) noexcept {}
};

template <class P>
using ExpiryOf = std::conditional_t<P::drops_expired, Expiry<P>, NoExpiry>;

} // namespace kvilt::inline KVILT_ABI::detail::engine
