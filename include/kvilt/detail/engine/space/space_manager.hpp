// Decides which writes of an LSM store may use the remaining disk space, and when space must be reclaimed first.
// docs/decisions/0080-let-reclamation-follow-the-free-space.md
#pragma once

#include <kvilt/detail/engine/space/reserved_space.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A write that finds no room takes the store from `available` or `full` through `wanted` and `reclaiming`. It retries
// in `full` if that freed enough space, and otherwise in `exhausted`.
enum class SpaceState : std::uint8_t {
    available,  // every write may use the active segment
    full,       // the rest of the active segment is kept for erases, so a put needs a new segment
    wanted,     // a write is waiting for space to be reclaimed
    reclaiming, // maintenance needs all of the free space, so every write waits
    exhausted,  // nothing more can be reclaimed, so the next write that finds no room fails
};

// 1. Memtables and SSTables are limited to small fractions of the budget: the store's own size plus the free space.
// 2. A put starts a segment only if the disk keeps its headroom, which is enough free space to flush the whole WAL
//    during an incremental merge. The headroom is checked but not allocated, so flushes and compactions can use it.
// 3. A write fails for lack of space only in the state `exhausted`, and so never because of garbage that is worth
//    reclaiming.
// 4. The file system's estimate of the free space can be too low, for example for root, so it never fails a write by
//    itself. Before the write fails, the headroom is allocated for a moment.
// 5. Erases may also use a small reserve, which is allocated and so is safe from other programs.
// 6. Erases of single keys leave the last part of the reserve alone, because they may never free a whole file. The
//    store can therefore still open, erase a range and drop a collection.
// 7. The nodes of a ring reclaim space independently, so each leaves headroom for all that share its device.
// 8. A node must write in order to start. Its erases therefore stay out of the segments in the last part of the
//    reserve, which Recovery can then free, and no segment takes the room for the manifest.
//
// The caller holds the writer lock, except where noted.
class SpaceManager {
public:
    static constexpr std::size_t unlimited = ~std::size_t{0};

    // The files of the write-ahead log. See log_interface.hpp and log::WithHistory for the last three functions.
    class Wal {
    public:
        // Starts a segment of at most `segment_bytes`, unless a frame of `body_bytes` needs more.
        virtual Result<void> start_segment(std::size_t body_bytes, std::size_t segment_bytes) = 0;
        virtual void limit_spare_bytes(std::size_t bytes) = 0;
        virtual void remove_freed() = 0;
        virtual std::size_t drop_history() = 0; // returns the bytes deleted

    protected:
        ~Wal() = default;
    };

    struct Options {
        bool has_reserve = true;
        std::size_t memtable_bytes_max = 0;
        std::size_t memtable_bytes_min = 0; // if set, a larger memtable is limited to a quarter of the SSTables
        std::size_t shards = 1;             // the number of engines that share the free space
        const NodeDevice* node_device = nullptr;
    };

    // The disk space that the store takes.
    struct Usage {
        std::size_t table_bytes = 0;
        std::size_t largest_table_bytes = 0;
        std::size_t log_bytes = 0;       // all WAL files, including their unused parts
        std::size_t unflushed_bytes = 0; // the frames in those files
        std::size_t manifest_bytes = 0;  // see State::manifest_reserve_bytes()
    };

    SpaceManager(const Options& options, const StoreDirectory& disk, ReservedSpace& reserve) noexcept
        : options_(options), disk_(disk), reserve_(reserve) {}

    // ---- callable from any thread

    SpaceState state() const noexcept { return state_.load(std::memory_order_relaxed); }
    bool is_short() const noexcept { return state() != SpaceState::available; }
    // Whether a put has failed for lack of space, and none has succeeded since.
    bool rejects_puts() const noexcept { return rejects_puts_.load(std::memory_order_relaxed); }
    bool is_underestimated() const noexcept { return estimate_ == Estimate::too_low; }
    bool has_waiting_writes() const noexcept {
        return state() == SpaceState::wanted || state() == SpaceState::reclaiming;
    }

    // Updates the budget of a store that takes `own_bytes`, and returns the free space, which may be `unlimited`.
    KVILT_DECL std::size_t measure(std::size_t own_bytes);

    // Whether invariants 2 to 5 apply. On a disk of unknown size, a small unreplicated store is exempt.
    bool keeps_headroom() const noexcept { return keeps_headroom_.load(std::memory_order_relaxed); }

    // Lets the next segment use the last part of the reserve. Call it before a range erase or a catalogue update.
    void announce_drop() noexcept { drops_.store(true, std::memory_order_relaxed); }

    // These are as of the last measure().
    std::size_t free_share_bytes() const noexcept { return free_share_bytes_.load(std::memory_order_relaxed); }
    KVILT_DECL std::size_t memtable_bytes_max() const noexcept;
    KVILT_DECL std::size_t segment_bytes_max() const noexcept;
    KVILT_DECL std::size_t table_bytes_max() const noexcept;

    // ---- writes

    // Starts a segment for a frame of `body_bytes`, which contains a put if `grows` is set. Returns false if the write
    // must wait for space to be reclaimed and then retry.
    KVILT_DECL Result<bool> start_segment(Wal& wal, const Usage& usage, std::size_t body_bytes, bool grows);

    // Replaces start_segment() while no further memtable can be frozen. The write normally waits for the flush. If that
    // has no room even after reclaiming space, a put fails, and an erase continues in the full memtable.
    KVILT_DECL Result<bool> handle_full_memtables(Wal& wal, const Usage& usage, std::size_t body_bytes, bool grows);

    // Whether the current thread's write, which adds no data, may use the space that is kept from puts.
    KVILT_DECL bool admits_erase() const;

    // Starts the first segment after resume(), which must work without the headroom.
    KVILT_DECL Result<void> start_segment_to_resume(Wal& wal);

    // Allocates as much of the reserve for erases as fits.
    void refill_reserve(const Usage& usage) { reserve_.refill(erase_reserve_bytes(usage), disk_); }

    // ---- reclamation; the caller also holds the maintainer lock

    // Asks for all garbage to be reclaimed, because a flush had no room.
    void note_flush_failed() noexcept { want(unlimited, 0, true); }

    // The free space at which reclamation for the waiting writes may stop.
    std::size_t wanted_bytes() const noexcept { return wanted_bytes_; }

    bool has_waiting_erase() const noexcept { return has_waiting_erase_; }

    // Makes all writes wait until end_reclaiming(), which restores the previous state and as much of the reserve as
    // fits.
    KVILT_DECL void begin_reclaiming() noexcept;
    KVILT_DECL void end_reclaiming(const Usage& usage);

    // Whether the waiting writes are known to fit now. This takes less than wanted_bytes(), which includes a margin.
    KVILT_DECL bool has_enough(const Usage& usage) const;

    // Lets the waiting writes retry. With `has_enough`, they wait again if something else takes the space first.
    KVILT_DECL void release_waiting_writes(bool has_enough) noexcept;

    // ---- ring nodes

    // Allocates the reserve, and finds out whether the disk is full. The segment that recovery has reopened may come
    // from the reserve, and must then be kept from puts.
    KVILT_DECL void open_node(const Usage& usage);

    // Starts a small segment without reclaiming any space, in the reserve if necessary.
    bool start_segment_despite_damage(Wal& wal, std::size_t body_bytes) {
        return wal.start_segment(body_bytes, 16_KiB) || start_in_reserve(wal, body_bytes, 16_KiB, 0);
    }

private:
    static constexpr std::size_t small_store_bytes = 8_MiB;

    // How the file system's estimate of the free space compares with what can be allocated.
    enum class Estimate : std::uint8_t { right, too_low, too_high };

    // The size of the next segment, and the free space that must remain beside it.
    struct Plan {
        std::size_t segment_bytes;
        std::size_t headroom_bytes;
        std::size_t free_bytes_min; // for both, and for the part of the reserve that is missing
    };

    // An attempt to start a segment that has failed as the estimate predicted.
    struct Refusal {
        std::size_t headroom_bytes;
        std::size_t free_bytes;
        std::size_t table_bytes;
        Duration until;
    };

    void enter(SpaceState next) noexcept { state_.store(next, std::memory_order_relaxed); }
    void note_verdict(bool fits) noexcept {
        enter(fits ? SpaceState::available : SpaceState::full);
        rejects_puts_.store(!fits, std::memory_order_relaxed);
    }
    std::size_t nodes() const noexcept { return options_.node_device ? options_.node_device->engines.load() : 1; }
    KVILT_DECL void want(std::size_t free_bytes, std::size_t body_bytes, bool grows) noexcept;

    KVILT_DECL Plan plan(const Usage& usage, std::size_t free_bytes, std::size_t body_bytes) const noexcept;
    KVILT_DECL Result<void> start_as_planned(Wal& wal, const Usage& usage, const Plan& next, std::size_t free,
                                             std::size_t body_bytes);
    KVILT_DECL bool start_segment_for_erase(Wal& wal, const Usage& usage, std::size_t body_bytes);
    KVILT_DECL bool start_in_reserve(Wal& wal, std::size_t body_bytes, std::size_t step, std::size_t kept_bytes);

    std::size_t last_part_bytes() const noexcept { return std::max<std::size_t>(reserve_bytes_ / 8, 48_KiB); }
    static std::size_t erase_reserve_bytes(const Usage& usage) noexcept {
        return ReservedSpace::bytes_for_erases(usage.table_bytes + usage.unflushed_bytes) + usage.manifest_bytes;
    }

    const Options options_;
    const StoreDirectory& disk_;
    ReservedSpace& reserve_;
    std::atomic<SpaceState> state_{SpaceState::available};
    SpaceState before_reclaiming_ = SpaceState::available;
    std::atomic<bool> keeps_headroom_{options_.has_reserve && options_.node_device != nullptr};
    std::atomic<bool> rejects_puts_{false};
    std::atomic<bool> drops_{false};                  // see announce_drop()
    std::atomic<Estimate> estimate_{Estimate::right}; // as of the last attempt to start a segment
    std::atomic<std::size_t> free_share_bytes_{unlimited};
    std::atomic<std::size_t> fitted_memtable_bytes_{unlimited}; // see Options::memtable_bytes_min
    std::atomic<std::size_t> budget_bytes_{unlimited};
    std::size_t reserve_bytes_ = 0; // the intended size of the reserve when it was last used
    std::size_t wanted_bytes_ = 0;
    std::size_t waiting_body_bytes_ = 0; // the largest frame that is waiting
    bool has_waiting_erase_ = false;
    Refusal refusal_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/space/space_manager.ipp>
#endif
