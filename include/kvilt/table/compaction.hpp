// The compaction strategies of table::Lsm.
// See docs/policies/table.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/version.hpp>

#include <cstdint>
#include <string_view>

namespace kvilt::inline KVILT_ABI::compaction {

/// A compaction strategy that covers leveling, tiering and the designs in between (a fluid LSM tree).
///
/// A *sorted run* is a sequence of SSTables with disjoint key ranges. Allowing more runs per level lowers write
/// amplification, but gives each read more runs to search. Most stores should use one of the aliases Lazy, Leveled and
/// Tiered. You can change the strategy when you reopen a store; later compactions reshape the tree.
///
/// Source: Dayan and Idreos, "Dostoevsky: Better Space-Time Trade-Offs for LSM-Tree Based Key-Value Stores via Adaptive
/// Removal of Superfluous Merging", 2018.
///
/// @tparam Ratio The factor by which the size limit grows from one level to the next. Must be at least 2.
/// @tparam RunsUpper The maximum number of runs in every level but the last. Must be at least 1. Level 0 always allows
///   at least three runs.
/// @tparam RunsLast The maximum number of runs in the last level. Must be at least 1.
template <std::uint32_t Ratio, std::uint32_t RunsUpper, std::uint32_t RunsLast>
    requires(Ratio >= 2 && RunsUpper >= 1 && RunsLast >= 1)
struct Fluid {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "compaction::Fluid";
    static constexpr std::uint32_t ratio = Ratio;          ///< The size ratio between adjacent levels.
    static constexpr std::uint32_t runs_upper = RunsUpper; ///< The run limit of every level but the last.
    static constexpr std::uint32_t runs_last = RunsLast;   ///< The run limit of the last level.
};

/// Lazy leveling, the default: nearly all data is in one run, with cheap tiered merges in the levels above it.
using Lazy = Fluid<8, 3, 1>;
/// Leveled compaction, as in LevelDB: the fewest runs to search, but the highest write amplification.
using Leveled = Fluid<10, 1, 1>;
/// Tiered compaction: the lowest write amplification, but the most runs to search.
using Tiered = Fluid<8, 7, 7>;

} // namespace kvilt::inline KVILT_ABI::compaction

#include <kvilt/detail/core/restore_macros.def>
