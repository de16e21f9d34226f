// Definitions for space_manager.hpp.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/engine/space/space_manager.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL std::size_t SpaceManager::measure(std::size_t own_bytes) {
    const std::size_t free = disk_.free_bytes().value_or(unlimited);
    const bool is_known = free != unlimited;
    const std::size_t share = free / (options_.shards * nodes());
    free_share_bytes_.store(is_known ? share : unlimited, std::memory_order_relaxed);
    budget_bytes_.store(is_known ? own_bytes + share : unlimited, std::memory_order_relaxed);
    if (is_known && options_.has_reserve) keeps_headroom_.store(true, std::memory_order_relaxed);
    return free;
}

KVILT_DECL std::size_t SpaceManager::memtable_bytes_max() const noexcept {
    return std::min({options_.memtable_bytes_max, fitted_memtable_bytes_.load(), 2 * table_bytes_max()});
}

// A memtable is frozen only at the end of a segment, so small segments keep a small one close to its limit.
KVILT_DECL std::size_t SpaceManager::segment_bytes_max() const noexcept {
    const std::size_t memtable = memtable_bytes_max();
    return memtable / (memtable == options_.memtable_bytes_min ? 8 : 2);
}

KVILT_DECL std::size_t SpaceManager::table_bytes_max() const noexcept {
    return std::max<std::size_t>(budget_bytes_.load(std::memory_order_relaxed) / 64, 128_KiB);
}

KVILT_DECL Result<bool> SpaceManager::start_segment(Wal& wal, const Usage& usage, std::size_t body_bytes, bool grows) {
    if (options_.memtable_bytes_min != 0)
        fitted_memtable_bytes_.store(std::max(options_.memtable_bytes_min, usage.table_bytes / 4));
    KVILT_ASSERT(state() != SpaceState::reclaiming);
    std::size_t free = measure(usage.table_bytes + usage.log_bytes);
    if (options_.has_reserve && usage.table_bytes + usage.unflushed_bytes >= small_store_bytes)
        keeps_headroom_.store(true, std::memory_order_relaxed);
    if (!keeps_headroom()) {
        KVILT_TRY(wal.start_segment(body_bytes, segment_bytes_max()));
        return true;
    }
    if (free < plan(usage, free, body_bytes).free_bytes_min) {
        ReservedSpace::remove_spares(wal);
        free = disk_.free_bytes().value_or(unlimited);
        // History goes before any SSTable is rewritten for space. ZFS and btrfs are late to report what that frees.
        while (!is_underestimated() && free < plan(usage, free, body_bytes).free_bytes_min) {
            const std::size_t dropped = wal.drop_history();
            if (dropped == 0) break;
            free += dropped;
        }
    }
    const Plan next = plan(usage, free, body_bytes);
    const bool fits = free >= next.free_bytes_min;
    const bool is_last_try = state() == SpaceState::exhausted;
    Result<void> begun;
    // Allocating the headroom could make a running merge fail, so it is avoided while the estimate can be trusted.
    if (fits || is_last_try || estimate_ == Estimate::too_low) {
        begun = start_as_planned(wal, usage, next, free, body_bytes);
        estimate_ = begun && !fits ? Estimate::too_low : Estimate::right;
        if (begun) {
            note_verdict(true);
            return true;
        }
        if (begun.error() != Errc::full) return std::unexpected(std::move(begun).error());
        if (fits && disk_.free_bytes().value_or(unlimited) >= next.free_bytes_min) estimate_ = Estimate::too_high;
    }
    if (!grows && start_segment_for_erase(wal, usage, body_bytes)) return true;
    if (!is_last_try) {
        // Under a quota, for example, the estimate cannot tell when there is enough space.
        want(estimate_ == Estimate::too_high ? unlimited : next.free_bytes_min + next.headroom_bytes / 2, body_bytes,
             grows);
        return false;
    }
    note_verdict(false);
    return std::unexpected(std::move(begun).error());
}

KVILT_DECL Result<bool> SpaceManager::handle_full_memtables(Wal& wal, const Usage& usage, std::size_t body_bytes,
                                                            bool grows) {
    if (state() != SpaceState::exhausted) return false;
    // An attempt that is not worth making for a put may still be for an erase.
    if (!grows && !has_waiting_erase_) {
        want(unlimited, 0, false);
        return false;
    }
    if (!grows && start_segment_for_erase(wal, usage, body_bytes)) return true;
    note_verdict(false);
    return failure(Errc::full, "flush", disk_.directory + ": free some disk space", detail::os::no_space);
}

KVILT_DECL bool SpaceManager::admits_erase() const {
    if (!keeps_headroom()) return false;
    if (options_.node_device == nullptr || ReserveScope::current() == ReserveScope::whole) return true;
    return reserve_.bytes() >= last_part_bytes() ||
           disk_.free_bytes().value_or(unlimited) >= last_part_bytes() - reserve_.bytes();
}

KVILT_DECL Result<void> SpaceManager::start_segment_to_resume(Wal& wal) {
    return wal.start_segment(1, keeps_headroom() ? 32_KiB : segment_bytes_max());
}

KVILT_DECL void SpaceManager::begin_reclaiming() noexcept {
    KVILT_ASSERT(keeps_headroom());
    if (state() != SpaceState::reclaiming) before_reclaiming_ = state(); // an exception may have ended the last attempt
    enter(SpaceState::reclaiming);
}

KVILT_DECL void SpaceManager::end_reclaiming(const Usage& usage) {
    KVILT_ASSERT(state() == SpaceState::reclaiming);
    enter(before_reclaiming_);
    refill_reserve(usage);
}

KVILT_DECL bool SpaceManager::has_enough(const Usage& usage) const {
    const std::size_t free = disk_.free_bytes().value_or(0);
    return estimate_ != Estimate::too_high && free >= plan(usage, free, waiting_body_bytes_).free_bytes_min;
}

KVILT_DECL void SpaceManager::release_waiting_writes(bool has_enough) noexcept {
    if (state() == SpaceState::wanted) enter(has_enough ? SpaceState::full : SpaceState::exhausted);
}

KVILT_DECL void SpaceManager::open_node(const Usage& usage) {
    if (!keeps_headroom()) return;
    reserve_.adopt(disk_);
    refill_reserve(usage);
    reserve_bytes_ = erase_reserve_bytes(usage);
    const std::size_t free = measure(usage.table_bytes + usage.log_bytes);
    note_verdict(reserve_.bytes() >= reserve_bytes_ && free >= plan(usage, free, 0).free_bytes_min);
}

KVILT_DECL void SpaceManager::want(std::size_t free_bytes, std::size_t body_bytes, bool grows) noexcept {
    KVILT_ASSERT(keeps_headroom());
    has_waiting_erase_ = !grows || (has_waiting_erase_ && state() == SpaceState::wanted);
    if (state() != SpaceState::wanted) wanted_bytes_ = waiting_body_bytes_ = 0;
    wanted_bytes_ = std::max(wanted_bytes_, free_bytes);
    waiting_body_bytes_ = std::max(waiting_body_bytes_, body_bytes);
    enter(SpaceState::wanted);
}

KVILT_DECL SpaceManager::Plan SpaceManager::plan(const Usage& usage, std::size_t free_bytes,
                                                 std::size_t body_bytes) const noexcept {
    const std::size_t reserve = erase_reserve_bytes(usage);
    const std::size_t largest = usage.largest_table_bytes;
    // An incremental merge writes up to three files before it deletes any. A purge needs room for one.
    const std::size_t for_merge = std::min(3 * std::min(largest, table_bytes_max()), usage.table_bytes);
    std::size_t headroom = nodes() * std::max(largest, for_merge + usage.unflushed_bytes);
    // Smaller segments make use of the last of the free space.
    const std::size_t surplus = free_bytes - std::min(free_bytes, headroom + reserve);
    const std::size_t segment =
        std::min(std::max<std::size_t>({surplus / 4, headroom / 16, nodes() * 32_KiB}) / nodes(), segment_bytes_max());
    const std::size_t written = std::max(segment, body_bytes);
    headroom += nodes() * written;
    headroom += headroom / 16 + 16_KiB; // for filters, indexes and the manifest
    const std::size_t missing = reserve - std::min(reserve, reserve_.bytes());
    return {segment, headroom, headroom + missing + written + segment}; // the worker prepares a spare segment
}

// Allocating the headroom takes milliseconds, so an attempt that has just failed is not repeated for every rejected
// put. An estimate of 0 cannot show whether anything has changed.
KVILT_DECL Result<void> SpaceManager::start_as_planned(Wal& wal, const Usage& usage, const Plan& next, std::size_t free,
                                                       std::size_t body_bytes) {
    const bool fits = free >= next.free_bytes_min;
    const Duration now = disk_.environment.clock->monotonic_time();
    if (!fits && free != 0 && now < refusal_.until && next.headroom_bytes >= refusal_.headroom_bytes &&
        free <= refusal_.free_bytes && usage.table_bytes == refusal_.table_bytes)
        return failure(Errc::full, "write", disk_.directory + ": free some disk space", detail::os::no_space);
    const std::size_t reserve = erase_reserve_bytes(usage);
    auto begun = reserve_.reserve<true>(reserve + (fits ? 0 : next.headroom_bytes + next.segment_bytes), disk_, wal);
    if (!begun) begun.error().subject = disk_.directory + ": free some disk space"; // but not by deleting the reserve
    if (begun) begun = wal.start_segment(body_bytes, next.segment_bytes);
    if (fits) return begun;
    reserve_.shrink(reserve, disk_);
    if (!begun && begun.error() == Errc::full) refusal_ = {next.headroom_bytes, free, usage.table_bytes, now + 1s};
    return begun;
}

// Starts a small segment, preferably in the free space that no flush or purge needs, and otherwise in the reserve. Half
// of the reserve is left for reclaiming space. Once that has been tried, only erases can free more, so they may use all
// but its last part (invariant 6).
KVILT_DECL bool SpaceManager::start_segment_for_erase(Wal& wal, const Usage& usage, std::size_t body_bytes) {
    const bool is_last_try = state() == SpaceState::exhausted;
    const std::size_t reserve = reserve_bytes_ = erase_reserve_bytes(usage) - usage.manifest_bytes;
    const std::size_t step = std::max(reserve / 8, round_up(body_bytes + 1_KiB, 4_KiB));
    const std::size_t needed = std::max(usage.largest_table_bytes, usage.unflushed_bytes + step);
    const bool has_surplus = disk_.free_bytes().value_or(0) >= needed + needed / 16 + 2 * step;
    reserve_.adopt(disk_);
    const bool is_node = options_.node_device != nullptr;
    if (is_node && !admits_erase()) return false;
    const std::size_t kept = usage.manifest_bytes + (is_last_try ? last_part_bytes() : reserve / 2);
    bool begun = ((has_surplus || is_last_try) && wal.start_segment(body_bytes, step)) ||
                 start_in_reserve(wal, body_bytes, step, kept);
    const bool is_drop =
        (begun || is_last_try) && (is_node ? ReserveScope::current() == ReserveScope::whole : drops_.exchange(false));
    if (is_drop && !begun) {
        begun = start_in_reserve(wal, body_bytes, round_up(body_bytes + 4_KiB, 4_KiB), is_node ? kept / 4 : 0);
        if (!begun) refill_reserve(usage); // the frame was too large
    }
    if (begun && state() != SpaceState::wanted) enter(SpaceState::full);
    return begun;
}

// Releases the reserve in small steps. Otherwise a flush would take all of the freed space.
KVILT_DECL bool SpaceManager::start_in_reserve(Wal& wal, std::size_t body_bytes, std::size_t step,
                                               std::size_t kept_bytes) {
    for (std::size_t left = reserve_.bytes(); left != 0;) {
        left -= std::min(left, step);
        if (left < kept_bytes) break;
        reserve_.shrink(left, disk_, wal);
        if (wal.start_segment(body_bytes, step)) return true;
    }
    return false;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
