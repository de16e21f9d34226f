// The compactions of a new ring node, while it receives a copy of its data.
// docs/design/maintenance.md
#pragma once

#include <kvilt/detail/engine/state.hpp>

#include <atomic>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A copy makes no garbage, but its flushes usually overlap, so the regular compactions would rewrite the same data
// again and again. The node instead collects up to 63 runs in each level, and merges them all when the copy has ended.
//
// 1. Those runs are no compaction debt until that merge has ended, so they throttle no writer.
// 2. The merge starts early if the disk might otherwise have no room for it.
// 3. Nothing is stored. After a restart, the tree itself shows that the merge is due.
//
// plan() requires the maintainer lock. Any thread may call the other functions.
template <class P>
class FillCompaction {
public:
    void begin() noexcept { phase_.store(Phase::filling); }
    // Returns whether the worker must be woken.
    bool end() noexcept {
        Phase expected = Phase::filling;
        return phase_.compare_exchange_strong(expected, Phase::ended);
    }

    // For open(), which must not wait for a large merge. Returns true if it is left to the worker.
    bool resume(const State<P>& state) KVILT_REQUIRES(maintainer_lock) {
        const std::uint64_t bytes_min = std::max<std::uint64_t>(state.options.table.level_bytes_base / 4, 32_MiB);
        if (state.tables->current()->debt_bytes() < bytes_min ||
            state.manifest().state().most_runs_in_a_level() > 2 * runs_max) // no process lives long enough
            return false;
        phase_.store(Phase::ended);
        return true;
    }

    std::uint64_t debt_bytes(const auto& version) const {
        return phase_.load() == Phase::none ? version.debt_bytes() : tiered(version).debt_bytes();
    }

    // Call while no job is running. Returns false if the usual compactions apply. Otherwise, it may set `job`.
    bool plan(State<P>& state, auto& job, const auto& snapshots, const RangeTombstonesPtr& erased)
        KVILT_REQUIRES(maintainer_lock) {
        const Phase phase = phase_.load();
        if (phase == Phase::none) return false;
        const auto& version = *state.tables->current();
        if (phase == Phase::filling && state.space.free_share_bytes() / 2 >= state.tables->stats(version).bytes) {
            job = state.tables->job_for(version, tiered(version).pick(), snapshots, erased);
            return true;
        }
        if (phase != Phase::merging && version.debt_bytes() != 0)
            job = state.tables->plan_for_space(version, snapshots, erased);
        phase_.store(job ? Phase::merging : Phase::none);
        return job != nullptr;
    }

private:
    enum class Phase : std::uint8_t { none, filling, ended, merging };
    static constexpr std::uint32_t runs_max = 63;

    static auto tiered(const auto& version) { return version.picker({.runs_upper = runs_max, .runs_last = runs_max}); }

    std::atomic<Phase> phase_{Phase::none};
};

template <class P>
inline constexpr bool has_fill_compaction = P::is_replica && P::lsm && P::durable && P::Threads::many;
struct NoFillCompaction {};

} // namespace kvilt::inline KVILT_ABI::detail::engine
