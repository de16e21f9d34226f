// Decides what an LSM tree compacts next.
// docs/policies/table.md
#pragma once

#include <kvilt/table/compaction.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <array>
#include <concepts>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// A compaction strategy for table::Lsm: a type with a `name` and the three parameters of compaction::Fluid.
template <class C>
concept CompactionPolicy = requires {
    { C::name } -> std::convertible_to<std::string_view>;
    { C::ratio } -> std::convertible_to<std::uint32_t>;
    { C::runs_upper } -> std::convertible_to<std::uint32_t>;
    { C::runs_last } -> std::convertible_to<std::uint32_t>;
};

inline constexpr std::uint32_t levels_max = 64;
inline constexpr std::size_t small_files_min = 4; // the minimum number of adjacent small files worth merging

// The run and size limits of the levels.
struct LevelLimits {
    std::uint32_t ratio = 8;
    std::uint32_t runs_upper = 3;
    std::uint32_t runs_last = 1;
    std::uint64_t level_bytes_base = 512_MiB; // the size limit of level 1 if it is a single run

    // Level 0 always allows at least this many runs. Every flush adds a run to level 0, so a limit of one run would
    // make every flush trigger a rewrite of level 1.
    static constexpr std::uint32_t level0_runs_min = 3;

    KVILT_DECL std::uint32_t runs_max(std::uint32_t level, std::uint32_t last) const noexcept;
    // The size limit of a level that is a single run.
    KVILT_DECL std::uint64_t bytes_max(std::uint32_t level) const noexcept;
};

// One sorted run of a version: the files with indexes in [begin, end), in key order.
struct RunBounds {
    std::uint32_t level = 0;
    std::uint64_t run = 0;
    std::size_t begin = 0;
    std::size_t end = 0;
    Sequence sequence_lowest = sequence_max;
};

// Orders the files of a version: newest run first, and by key within a run.
KVILT_DECL bool run_order(const TableFile& a, const TableFile& b) noexcept;

// The inputs and the destination of one compaction.
struct CompactionPlan {
    std::vector<std::size_t> inputs{};  // indexes of files in the version, ascending
    std::uint32_t level = 0;            // output level
    std::optional<std::uint64_t> run{}; // the existing run that receives the output; if empty, the output is a new run
    bool rewrite = false;               // rewrite even non-overlapping inputs if doing so drops records
    bool purge = false;                 // look each key of the only input up in the other runs; see CompactionJob
    bool is_pair = false;               // from pick_pair()

    static CompactionPlan purge_of(std::size_t index, const TableFile& file) {
        return {.inputs = {index}, .level = file.level, .run = file.run, .purge = true};
    }
};

// Chooses compactions without modifying anything. `files` must be sorted by run_order().
class CompactionPicker {
public:
    KVILT_DECL CompactionPicker(const LevelLimits& limits, std::span<const TableFile> files,
                                std::span<const RunBounds> runs);

    // Plans to merge the level that is furthest over its limit into the next level, if any level is over its limit.
    KVILT_DECL std::optional<CompactionPlan> pick() const;

    // Plans to merge adjacent files of a run that are each smaller than `small_bytes`. This is needed when keys are
    // written in ascending order, because such files never overlap and no other compaction would merge them. Returns
    // nothing while the store has only a few files.
    KVILT_DECL std::optional<CompactionPlan> pick_small_files(std::uint64_t small_bytes,
                                                              std::uint64_t cheap_bytes) const;

    // Plans to merge all files into one run, at the first level that is large enough to hold it. If that is
    // the level of the oldest run, the output joins that run.
    KVILT_DECL std::optional<CompactionPlan> pick_everything() const;

    // Plans to merge all files into the oldest run, which lets the job free that run's files piece by piece. Files that
    // overlap no other file are moved. Requires at least one run.
    KVILT_DECL CompactionPlan pick_into_oldest_run() const;

    // Plans to merge at most `bytes_max` of the other runs into the oldest, starting with the oldest of them.
    KVILT_DECL std::optional<CompactionPlan> pick_partial_merge(std::uint64_t bytes_max) const;

    // Plans to merge the two adjacent runs that cost the least, or as many of their files as fit in `bytes_max`. The
    // older run may add only twice the size of the newer, so that a byte is rewritten a logarithmic number of times.
    KVILT_DECL std::optional<CompactionPlan> pick_pair(std::uint64_t bytes_max) const;

    // Returns the ratio of `garbage_bytes`, the size of the overwritten records, to the amount that the space
    // amplification goal allows. A score above 1 calls for pick_into_oldest_run(). The goal is tighter if the store is
    // `idle`. It applies only to lazy leveling, whose upper levels have no size limits, and the score is 0 otherwise.
    KVILT_DECL double space_score(std::uint64_t garbage_bytes, bool idle) const noexcept;

    // Plans a read-triggered compaction, given that `reads` lookups have each searched every run.
    //
    // Merging n runs into one would have saved each of those lookups n - 1 searches. A merge counts as worthwhile if it
    // would have saved at least one search for each entry that it rewrites, and for each `entry_work_bytes`. If the
    // other runs are under a sixteenth of the largest, it needs proportionally more, because a trickle of writes soon
    // brings them back. The plan merges as many of the upper levels as is worthwhile.
    KVILT_DECL std::optional<CompactionPlan> pick_for_reads(std::uint64_t reads) const;

    // Returns the compaction debt: the bytes in excess of each level's run limit or size limit. Data that a compaction
    // could move without rewriting is not counted.
    KVILT_DECL std::uint64_t debt_bytes() const noexcept;

private:
    struct Level {
        std::uint64_t runs = 0;
        std::uint64_t bytes = 0;
        std::uint64_t entries = 0;
        std::size_t newest = 0; // the index of the level's newest run
    };

    std::uint32_t last() const noexcept { return level_count_ == 0 ? 0 : level_count_ - 1; }

    // Returns the longest sequence of small files starting at `begin` that is worth merging, or an empty list.
    //
    // A sequence larger than `cheap_bytes` qualifies only if no single file makes up more than half of it. Each merge
    // then at least doubles the size of the file that a byte is in, so the byte is rewritten only a logarithmic number
    // of times.
    KVILT_DECL std::vector<std::size_t> small_files_from(std::size_t begin, std::size_t end, std::uint64_t small_bytes,
                                                         std::uint64_t cheap_bytes) const;

    // A score above 1 means that the level is over its limit.
    KVILT_DECL double score_of(std::uint32_t level) const noexcept;

    KVILT_DECL CompactionPlan compaction_of(std::uint32_t level) const;

    // Adds the output level to the plan. If that level is limited to one run, its overlapping files become inputs.
    // Otherwise the output forms a new run, or joins the level's newest run if the two do not overlap.
    KVILT_DECL void add_target(CompactionPlan& plan) const;

    // Whether a plan for level 0 would rewrite far more data than that level holds, as it would after the small flushes
    // of short-lived processes or of a store that often rests. The level's newest runs are then merged only with each
    // other, as in RocksDB's intra-L0 compaction.
    KVILT_DECL bool is_lopsided(const CompactionPlan& plan) const noexcept;

    KVILT_DECL std::vector<std::size_t> overlapping_files(const CompactionPlan& plan, const RunBounds& run) const;

    // Returns the file with the least overlap in the next level relative to its own size, favoring files with many
    // tombstones.
    KVILT_DECL std::size_t least_overlapping(std::uint32_t level) const;

    // Returns the index of the first file in `run` whose last key is at or after `key`.
    KVILT_DECL std::size_t find_file(const RunBounds& run, Bytes key) const noexcept;

    KVILT_DECL static void add_all(CompactionPlan& plan, const RunBounds& run);
    KVILT_DECL std::uint64_t bytes_of(const RunBounds& run) const noexcept;

    LevelLimits limits_;
    std::span<const TableFile> files_;
    std::span<const RunBounds> runs_;
    std::array<Level, levels_max> levels_{};
    std::uint32_t level_count_ = 0; // the number of levels, up to and including the last non-empty one
};

} // namespace kvilt::inline KVILT_ABI::table::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/compaction/picker.ipp>
#endif
