// Decides when to compact, and what: one algorithm with three parameters (a fluid LSM tree).
// docs/policies/table.md
#pragma once

#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <array>
#include <concepts>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

namespace kvilt {

namespace compaction {

// Each level is about Ratio times as large as the one above it. The last level has up to RunsLast runs, the others up
// to RunsUpper. With more runs, compactions rewrite fewer bytes but reads have more runs to search.
template <std::uint32_t Ratio, std::uint32_t RunsUpper, std::uint32_t RunsLast>
    requires(Ratio >= 2 && RunsUpper >= 1 && RunsLast >= 1)
struct Fluid {
    static constexpr std::string_view name = "compaction::Fluid";
    static constexpr std::uint32_t ratio = Ratio;
    static constexpr std::uint32_t runs_upper = RunsUpper;
    static constexpr std::uint32_t runs_last = RunsLast;
};

using Lazy = Fluid<8, 3, 1>;     // the default: nearly all data in one run, and cheap merges above it
using Leveled = Fluid<10, 1, 1>; // fewest runs, most bytes rewritten
using Tiered = Fluid<8, 7, 7>;   // fewest bytes rewritten, most runs

} // namespace compaction

// compaction::Fluid, also by its names Lazy, Leveled and Tiered.
template <class C>
concept CompactionPolicy = requires {
    { C::name } -> std::convertible_to<std::string_view>;
    { C::ratio } -> std::convertible_to<std::uint32_t>;
    { C::runs_upper } -> std::convertible_to<std::uint32_t>;
    { C::runs_last } -> std::convertible_to<std::uint32_t>;
};

namespace table {

inline constexpr std::uint32_t levels_max = 64;
inline constexpr std::size_t small_files_min = 4; // a compaction merges this many small files in a row, or more

// The limits of each level.
struct Shape {
    std::uint32_t ratio = 8;
    std::uint32_t runs_upper = 3;
    std::uint32_t runs_last = 1;
    std::uint64_t level_bytes_base = 512_MiB; // size of level 1 if it is a single run

    // Flushes add runs to level 0. If it had room for one only, each flush would rewrite level 1.
    static constexpr std::uint32_t level0_runs_min = 3;

    KVILT_DECL std::uint32_t runs_max(std::uint32_t level, std::uint32_t last) const noexcept;
    // The size limit of a level that is a single run.
    KVILT_DECL std::uint64_t bytes_max(std::uint32_t level) const noexcept;
};

// A run of a version: the files [begin, end), sorted by key.
struct RunBounds {
    std::uint32_t level = 0;
    std::uint64_t run = 0;
    std::size_t begin = 0;
    std::size_t end = 0;
    Sequence sequence_lowest = sequence_max;
};

// The order of files in a version: newest run first, by key within a run.
KVILT_DECL bool run_order(const TableFile& a, const TableFile& b) noexcept;

// What to merge.
struct CompactionPlan {
    std::vector<std::size_t> inputs{};  // indexes of files in the version, ascending
    std::uint32_t level = 0;            // output level
    std::optional<std::uint64_t> run{}; // an existing run that takes the output; otherwise it becomes the newest
    bool rewrite = false;               // also rewrite a file that overlaps no other, if that removes something from it
};

// Chooses compactions; changes nothing. `files` are in the order of run_order.
class CompactionPicker {
public:
    KVILT_DECL CompactionPicker(const Shape& shape, std::span<const TableFile> files, std::span<const RunBounds> runs);

    // Compacts the level that is furthest over its limit into the next one. Nothing if no level is over its limit.
    KVILT_DECL std::optional<CompactionPlan> pick() const;

    // Rewrites a file of which a quarter has expired, where it is. Begins with the oldest run, where expired records
    // leave completely.
    KVILT_DECL std::optional<CompactionPlan> pick_expired(Deadline now) const;

    // Merges neighbouring files of a run that are each smaller than `small_bytes`. If the keys only ascend, no other
    // compaction ever touches them again. Nothing while the store has only a few files.
    KVILT_DECL std::optional<CompactionPlan> pick_small_files(std::uint64_t small_bytes) const;

    // Merges everything into one run, at the first level that has room for it.
    KVILT_DECL std::optional<CompactionPlan> pick_everything() const;

    // Merges the runs of the first levels, as many levels as reads have paid for. Each of the `reads` look-ups has
    // searched every run. Searching one run too many pays for rewriting one entry.
    KVILT_DECL std::optional<CompactionPlan> pick_for_reads(std::uint64_t reads) const;

    // The bytes in runs beyond a level's limit, and the bytes beyond its size limit. Does not count what a compaction
    // could move without rewriting it.
    KVILT_DECL std::uint64_t debt_bytes() const noexcept;

private:
    struct Level {
        std::uint64_t runs = 0;
        std::uint64_t bytes = 0;
        std::uint64_t entries = 0;
        std::uint64_t tombstones = 0;
        std::size_t newest = 0; // its first run
    };

    std::uint32_t last() const noexcept { return level_count_ == 0 ? 0 : level_count_ - 1; }

    // The longest row of small files from `begin` on that is worth merging, or none. Unless the row is tiny, no file
    // may hold more than half of its bytes, so each byte is rewritten only a logarithmic number of times.
    KVILT_DECL std::vector<std::size_t> small_files_from(std::size_t begin, std::size_t end,
                                                         std::uint64_t small_bytes) const;

    // A level is over its limit if the score is above 1. Tombstones add to the score if there is a level below, where
    // merging them would free space.
    KVILT_DECL double score_of(std::uint32_t level) const noexcept;

    KVILT_DECL CompactionPlan compaction_of(std::uint32_t level) const;

    // Adds the output level to the plan. If it has one run, its overlapping files are merged too. If it may have
    // several, the outputs become a new run, or part of its newest run if they overlap none of its files.
    KVILT_DECL void add_target(CompactionPlan& plan) const;

    KVILT_DECL std::vector<std::size_t> overlapping_files(const CompactionPlan& plan, const RunBounds& run) const;

    // Chooses the file that frees most, relative to the bytes below that have to be rewritten with it.
    KVILT_DECL std::size_t least_overlapping(std::uint32_t level) const;

    // The index of the run's first file whose last key is at or above `key`.
    KVILT_DECL std::size_t find_file(const RunBounds& run, Bytes key) const noexcept;

    KVILT_DECL static void add_all(CompactionPlan& plan, const RunBounds& run);
    KVILT_DECL std::uint64_t bytes_of(const RunBounds& run) const noexcept;

    Shape shape_;
    std::span<const TableFile> files_;
    std::span<const RunBounds> runs_;
    std::array<Level, levels_max> levels_{};
    std::uint32_t level_count_ = 0; // up to the last one with files
};

} // namespace table

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/table/compaction.ipp>
#endif
