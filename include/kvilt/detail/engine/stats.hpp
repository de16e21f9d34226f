// Collects the statistics of one engine.
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <optional>

namespace kvilt::engine {

// For any thread.
template <class P>
Stats stats_of(State<P>& state, const std::optional<Error>& last_error) {
    Stats stats;
    const typename Epochs<typename P::Threads>::Pin pin(state.epochs);
    {
        const std::lock_guard lock(state.writer);
        const SuperVersion<P>& view = state.current_view();
        for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable)) {
            stats.memtable_keys += memtable->index.count();
            stats.memtable_bytes += memtable->index.bytes_used();
        }
        stats.frozen_memtables = view.frozen;
        stats.log_bytes = state.log->memory_bytes();
        if constexpr (P::durable) stats.log_disk_bytes = state.log->disk_bytes() + state.reserved_space.bytes();
        stats.live_bytes = state.live_bytes;
        stats.snapshot_bytes = state.copies.bytes();
    }
    if constexpr (P::tables) {
        const auto& version = *state.current_view().tables;
        const TableStats tables = state.tables->stats(version);
        stats.tables = tables.files;
        stats.runs = tables.runs;
        stats.table_bytes = tables.bytes;
        stats.table_entries = tables.entries;
        stats.table_tombstones = tables.tombstones;
        stats.cache_bytes = tables.cache_bytes;
        stats.cache_hits = tables.cache_hits;
        stats.cache_misses = tables.cache_misses;
        stats.compaction_debt_bytes = state.tables->debt_bytes(version);
    }
    stats.snapshots = state.snapshots.count();
    stats.sequence = state.published.load();
    stats.flushes = state.counters.flushes.load();
    stats.compactions = state.counters.compactions.load();
    stats.cleaned_segments = state.counters.cleaned_segments.load();
    stats.stalls = state.counters.stalls.load();
    stats.recovery_bytes_cut = state.counters.bytes_cut.load();
    stats.writable = state.health.healthy();
    if (last_error) stats.last_error = last_error->message();
    if (const auto damage = state.health.check_no_damage(); !damage) stats.last_error = damage.error().message();
    return stats;
}

} // namespace kvilt::engine
