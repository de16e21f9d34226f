// Returns the space of expired records as time passes, also if nobody reads or writes.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/engine/cleaning_sizes.hpp>
#include <kvilt/engine/engine.hpp>
#include <kvilt/engine/expiry_sweeper.hpp>

#include <algorithm>
#include <memory>
#include <mutex>

namespace kvilt::engine {

// With a worker thread, a second one wakes it every second. Without, the writers do the work, in proportion to what
// they write.
template <class P>
class ExpiringMaintenance {
    static constexpr bool has_timer = MaintenanceScheduler<P>::has_worker;

public:
    explicit ExpiringMaintenance(Engine<P>& engine) : engine_(engine) {
        if constexpr (P::on_disk) {
            if (state().options.read_only) return;
            if (make_room()) engine_.maintenance().catch_up(); // recovery has counted expired records as live
        }
        if constexpr (has_timer) {
            timer_ = state().disk.environment.executor->start([this] { tick(); });
            timer_->tick_every(tick_us);
        }
    }
    void stop() noexcept { timer_.reset(); }

    // Runs `write`, which writes about `bytes`. If the store is full, expired records make room.
    template <class Write>
    auto write(std::size_t bytes, Write write) -> decltype(write()) {
        auto written = write();
        if constexpr (!P::tables) {
            if (!written && written.error() == Errc::full && make_room()) written = write();
            after_write(bytes);
        }
        return written;
    }

    // The two parts of write(), for a batch over several engines. Returns whether anything had expired.
    bool make_room() {
        if constexpr (P::tables)
            return false;
        else
            return sweep(~std::size_t{0});
    }
    void after_write([[maybe_unused]] std::size_t bytes) {
        if constexpr (!P::tables && !has_timer)
            if (owed_bytes_.fetch_add(bytes) + bytes >= quantum_bytes) sweep(8 * owed_bytes_.exchange(0));
    }

private:
    static constexpr std::uint64_t tick_us = 1'000'000;
    static constexpr std::size_t quantum_bytes = 64 << 10;
    static constexpr std::size_t slice_bytes = 256 << 10; // how much is scanned while writers wait

    State<P>& state() noexcept { return engine_.state(); }

    void tick() {
        if (!state().snapshots.clock().started() || !state().health.healthy()) return;
        if constexpr (!P::tables)
            if (sweep(~std::size_t{0})) clean();
        engine_.maintenance().wake(); // to compact tables or to free segments
    }

    // Scans about `bytes` of what is due. Returns whether anything had expired.
    bool sweep(std::size_t bytes)
        requires(!P::tables)
    {
        if (!state().snapshots.clock().started()) return false;
        std::size_t dropped = 0;
        for (bool more = true; more && bytes > 0;) {
            const std::size_t slice = std::min(bytes, slice_bytes);
            const std::lock_guard lock(state().writer);
            more = sweeper_.sweep(slice);
            dropped += sweeper_.take_dropped_bytes();
            bytes -= slice;
        }
        return dropped != 0;
    }

    // Does what writers do otherwise: cleans the log until it is small enough, but scans each segment at most once.
    void clean()
        requires(!P::tables)
    {
        const CleaningSizes<P> sizes(state());
        for (std::size_t left = state().log->memory_bytes(); left > 0; left -= std::min(left, slice_bytes)) {
            const std::lock_guard lock(state().writer);
            if (!sizes.over(sizes.limit()) || !engine_.writer().cleaner().step(slice_bytes)) return;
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

    Engine<P>& engine_;
    [[no_unique_address]] typename SweeperOf<P>::type sweeper_{engine_.state(), engine_.writer().cleaner()};
    typename P::Threads::template Atomic<std::size_t> owed_bytes_{0};
    std::unique_ptr<Worker> timer_{}; // destroyed first
};

} // namespace kvilt::engine
