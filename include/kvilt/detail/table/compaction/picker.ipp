// Definitions for picker.hpp.
#pragma once

#include <kvilt/detail/table/compaction/gain.hpp>
#include <kvilt/detail/table/compaction/picker.hpp>

namespace kvilt::inline KVILT_ABI::table::detail {

KVILT_DECL std::uint32_t LevelLimits::runs_max(std::uint32_t level, std::uint32_t last) const noexcept {
    if (level == 0) return std::max(runs_upper, level0_runs_min);
    return level < last ? runs_upper : runs_last;
}

KVILT_DECL std::uint64_t LevelLimits::bytes_max(std::uint32_t level) const noexcept {
    std::uint64_t bytes = level_bytes_base;
    for (std::uint32_t at = 1; at < level; ++at)
        if (detail::product_overflows(bytes, std::uint64_t{ratio}, bytes)) return ~std::uint64_t{0};
    return bytes;
}

KVILT_DECL bool run_order(const TableFile& a, const TableFile& b) noexcept {
    if (a.level != b.level) return a.level < b.level;
    if (a.run != b.run) return a.run > b.run;
    return a.key_first < b.key_first;
}

KVILT_DECL CompactionPicker::CompactionPicker(const LevelLimits& limits, std::span<const TableFile> files,
                                              std::span<const RunBounds> runs)
    : limits_(limits), files_(files), runs_(runs) {
    for (const RunBounds& run : runs) {
        level_count_ = std::max(level_count_, run.level + 1);
        Level& level = levels_[run.level];
        if (level.runs++ == 0) level.newest = static_cast<std::size_t>(&run - runs.data());
        for (const TableFile& file : files.subspan(run.begin, run.end - run.begin)) {
            level.bytes += file.bytes;
            level.entries += file.entries;
        }
    }
}

KVILT_DECL std::optional<CompactionPlan> CompactionPicker::pick() const {
    std::optional<std::uint32_t> worst;
    double worst_score = 1.0;
    for (std::uint32_t level = 0; level < level_count_ && level + 1 < levels_max; ++level)
        if (const double score = score_of(level); score > worst_score) {
            worst_score = score;
            worst = level;
        }
    if (!worst) return std::nullopt;
    return compaction_of(*worst);
}

KVILT_DECL std::optional<CompactionPlan> CompactionPicker::pick_small_files(std::uint64_t small_bytes,
                                                                            std::uint64_t cheap_bytes) const {
    constexpr std::size_t few_files = 6;
    if (files_.size() <= few_files) return std::nullopt;
    for (const RunBounds& run : runs_)
        for (std::size_t file = run.begin; file < run.end; ++file)
            if (auto adjacent = small_files_from(file, run.end, small_bytes, cheap_bytes); !adjacent.empty())
                return CompactionPlan{.inputs = std::move(adjacent), .level = run.level, .run = run.run};
    return std::nullopt;
}

KVILT_DECL std::optional<CompactionPlan> CompactionPicker::pick_everything() const {
    if (runs_.empty()) return std::nullopt;
    CompactionPlan plan{.level = std::max(last(), 1U), .rewrite = true};
    std::uint64_t bytes = 0;
    for (const Level& level : levels_) bytes += level.bytes;
    while (limits_.runs_last == 1 && bytes > limits_.bytes_max(plan.level) && plan.level + 1 < levels_max) ++plan.level;
    if (plan.level == last() && levels_[last()].runs == 1) plan.run = runs_.back().run;
    for (const RunBounds& run : runs_) add_all(plan, run);
    return plan;
}

KVILT_DECL CompactionPlan CompactionPicker::pick_into_oldest_run() const {
    CompactionPlan plan = *pick_everything();
    plan.rewrite = false;
    if (last() != 0 && levels_[last()].runs == 1) { // otherwise the output needs a level of its own
        plan.level = last();
        plan.run = runs_.back().run;
    }
    return plan;
}

KVILT_DECL std::optional<CompactionPlan> CompactionPicker::pick_partial_merge(std::uint64_t bytes_max) const {
    if (runs_.size() < 2) return std::nullopt;
    // The inputs are a suffix of the files, so no record moves past an older version of its key.
    std::size_t first = runs_.back().begin;
    for (; first > 0 && files_[first - 1].bytes <= bytes_max; --first) bytes_max -= files_[first - 1].bytes;
    if (first == runs_.back().begin) return std::nullopt;
    CompactionPlan plan{.level = runs_.back().level, .run = runs_.back().run};
    for (; first < files_.size(); ++first) plan.inputs.push_back(first);
    return plan;
}

KVILT_DECL std::optional<CompactionPlan> CompactionPicker::pick_pair(std::uint64_t bytes_max) const {
    std::optional<CompactionPlan> best;
    std::uint64_t best_bytes = ~std::uint64_t{0};
    for (std::size_t run = 1; run < runs_.size(); ++run) {
        const RunBounds &newer = runs_[run - 1], &older = runs_[run];
        CompactionPlan plan{.level = older.level, .run = older.run, .is_pair = true};
        std::uint64_t bytes = 0;
        for (std::size_t file = newer.begin, next = older.begin; file < newer.end; ++file) {
            bytes += files_[file].bytes;
            next = std::max(next, find_file(older, files_[file].key_first));
            for (; next < older.end && files_[next].key_first <= files_[file].key_last; ++next)
                bytes += files_[next].bytes;
            if (bytes <= bytes_max) plan.inputs.push_back(file);
        }
        if (plan.inputs.empty() || bytes > 3 * bytes_of(newer) || bytes >= best_bytes) continue;
        for (const std::size_t file : overlapping_files(plan, older)) plan.inputs.push_back(file);
        best = std::move(plan);
        best_bytes = bytes;
    }
    return best;
}

KVILT_DECL double CompactionPicker::space_score(std::uint64_t garbage_bytes, bool idle) const noexcept {
    constexpr std::uint64_t large_entry_bytes = 16_KiB;
    if (limits_.runs_upper == 1 || limits_.runs_last != 1 || runs_.size() < 2) return 0;
    std::uint64_t bytes = 0;
    std::uint64_t entries = 0;
    for (std::uint32_t level = 0; level < level_count_; ++level) {
        bytes += levels_[level].bytes;
        entries += levels_[level].entries;
    }
    if (bytes <= limits_.level_bytes_base) return 0; // the run limits keep a small store small enough
    garbage_bytes = std::min(garbage_bytes, bytes - bytes_of(runs_.back())); // the oldest run overwrites nothing
    const std::uint64_t live_bytes = bytes - garbage_bytes;
    // With large values, the write rate is inversely proportional to write amplification, so merges must be rarer.
    const std::uint64_t share = bytes / large_entry_bytes >= entries ? live_bytes : live_bytes / 4;
    const std::uint64_t allowed =
        idle ? std::max(live_bytes / 16, limits_.level_bytes_base / 8) : std::max(share, limits_.level_bytes_base / 2);
    return static_cast<double>(garbage_bytes) / static_cast<double>(std::max<std::uint64_t>(allowed, 1));
}

KVILT_DECL std::optional<CompactionPlan> CompactionPicker::pick_for_reads(std::uint64_t reads) const {
    std::uint64_t runs = 0, entries = 0, bytes = 0, largest = 0;
    std::optional<std::uint32_t> worthwhile;
    for (std::uint32_t level = 0; level < level_count_; ++level) {
        for (; runs < runs_.size() && runs_[runs].level == level; ++runs)
            largest = std::max(largest, bytes_of(runs_[runs]));
        entries += levels_[level].entries;
        bytes += levels_[level].bytes;
        if (levels_[level].runs == 0 || runs < 2) continue;
        const std::uint64_t imbalance = std::max<std::uint64_t>(largest / (16 * (bytes - largest) + 1_MiB), 1);
        if (reads / imbalance >= std::max(entries, bytes / entry_work_bytes) / (runs - 1)) worthwhile = level;
    }
    if (!worthwhile) return std::nullopt;
    if (*worthwhile == last()) return pick_into_oldest_run();
    CompactionPlan plan{.level = *worthwhile};
    for (const RunBounds& run : runs_)
        if (run.level <= *worthwhile) add_all(plan, run);
    return plan;
}

KVILT_DECL std::uint64_t CompactionPicker::debt_bytes() const noexcept {
    std::uint64_t debt = 0;
    for (std::uint32_t level = 0; level < level_count_; ++level) {
        const Level& current = levels_[level];
        const std::uint64_t runs_max = limits_.runs_max(level, last());
        for (std::uint64_t excess = 0; runs_max + excess < current.runs; ++excess)
            debt += bytes_of(runs_[current.newest + excess]);
        if (current.runs == 1 && level != 0 && level < last() && runs_max == 1)
            debt += current.bytes - std::min(current.bytes, limits_.bytes_max(level));
    }
    return debt;
}

KVILT_DECL std::vector<std::size_t> CompactionPicker::small_files_from(std::size_t begin, std::size_t end,
                                                                       std::uint64_t small_bytes,
                                                                       std::uint64_t cheap_bytes) const {
    constexpr std::size_t files_max = 32; // limits the number of input files that are open at once
    std::vector<std::size_t> adjacent;
    std::size_t length = 0;
    std::uint64_t sum = 0;
    std::uint64_t largest = 0;
    for (std::size_t at = begin; at < end && adjacent.size() < files_max && sum < 4 * small_bytes; ++at) {
        if (files_[at].bytes >= small_bytes) break;
        adjacent.push_back(at);
        sum += files_[at].bytes;
        largest = std::max(largest, files_[at].bytes);
        if (adjacent.size() >= small_files_min && (sum <= cheap_bytes || 2 * largest <= sum)) length = adjacent.size();
    }
    adjacent.resize(length);
    return adjacent;
}

KVILT_DECL double CompactionPicker::score_of(std::uint32_t level) const noexcept {
    const Level& current = levels_[level];
    if (current.runs == 0) return 0;
    const std::uint32_t runs_max = limits_.runs_max(level, last());
    double score = static_cast<double>(current.runs) / runs_max;
    if (level != 0 && runs_max == 1 && current.runs == 1)
        score = static_cast<double>(current.bytes) / static_cast<double>(limits_.bytes_max(level));
    return score;
}

KVILT_DECL CompactionPlan CompactionPicker::compaction_of(std::uint32_t level) const {
    const Level& current = levels_[level];
    CompactionPlan plan{.level = level + 1};
    const bool single = current.runs == 1 && limits_.runs_max(level, last()) == 1;
    if (single && level < last()) {
        plan.inputs.push_back(least_overlapping(level));
    } else {
        // This branch also handles a last level that has outgrown its size limit. Nothing lies below that level, so its
        // files are moved rather than rewritten.
        for (std::size_t run = current.newest; run < current.newest + current.runs; ++run) add_all(plan, runs_[run]);
    }
    add_target(plan);
    if (level == 0 && current.runs > limits_.runs_max(0, last()) && is_lopsided(plan)) {
        plan = {};
        // An older run joins once the newer ones have cost about as much to rewrite, flush by flush, as it does.
        const std::uint64_t flush_bytes = bytes_of(runs_[0]) + 1;
        const std::size_t runs_min = current.runs - limits_.runs_max(0, last()) + 1;
        for (std::uint64_t run = 0, bytes = 0; run < current.runs; bytes += bytes_of(runs_[run++])) {
            if (run >= runs_min && bytes_of(runs_[run]) / (1 + bytes / (2 * flush_bytes)) > bytes) break;
            add_all(plan, runs_[run]);
        }
    }
    return plan;
}

KVILT_DECL bool CompactionPicker::is_lopsided(const CompactionPlan& plan) const noexcept {
    std::uint64_t bytes = 0;
    for (const std::size_t input : plan.inputs) bytes += files_[input].bytes;
    const std::uint64_t ratio_max = levels_[0].bytes < limits_.level_bytes_base / 8 ? 4 : 16;
    return bytes > std::max<std::uint64_t>(ratio_max * levels_[0].bytes, 8_MiB);
}

KVILT_DECL void CompactionPicker::add_target(CompactionPlan& plan) const {
    if (plan.level >= level_count_ || levels_[plan.level].runs == 0) return;
    const Level& target = levels_[plan.level];
    const RunBounds& newest = runs_[target.newest];
    const std::vector<std::size_t> overlapping = overlapping_files(plan, newest);
    if (limits_.runs_max(plan.level, std::max(last(), plan.level)) > 1) {
        if (overlapping.empty()) plan.run = newest.run;
    } else if (target.runs == 1) {
        plan.run = newest.run;
        for (const std::size_t file : overlapping) plan.inputs.push_back(file);
    } else { // too many runs, left behind by a different compaction policy
        for (std::size_t run = target.newest; run < target.newest + target.runs; ++run) add_all(plan, runs_[run]);
    }
}

KVILT_DECL std::vector<std::size_t> CompactionPicker::overlapping_files(const CompactionPlan& plan,
                                                                        const RunBounds& run) const {
    std::vector<std::size_t> overlaps(run.end - run.begin); // for each file, the number of inputs that it overlaps
    for (const std::size_t file : plan.inputs) {
        std::size_t at = find_file(run, files_[file].key_first);
        for (; at < run.end && files_[at].key_first <= files_[file].key_last; ++at) ++overlaps[at - run.begin];
    }
    std::vector<std::size_t> found;
    for (std::size_t at = run.begin; at < run.end; ++at)
        if (overlaps[at - run.begin] != 0) found.push_back(at);
    return found;
}

KVILT_DECL std::size_t CompactionPicker::least_overlapping(std::uint32_t level) const {
    const RunBounds& run = runs_[levels_[level].newest];
    std::size_t best = run.begin;
    double best_cost = -1;
    for (std::size_t file = run.begin; file < run.end; ++file) {
        const TableFile& candidate = files_[file];
        double overlap_bytes = 0;
        for (const RunBounds& next_run : runs_) {
            if (next_run.level != level + 1) continue;
            std::size_t at = find_file(next_run, candidate.key_first);
            for (; at < next_run.end && files_[at].key_first <= candidate.key_last; ++at)
                overlap_bytes += static_cast<double>(files_[at].bytes);
        }
        const auto entries = static_cast<double>(std::max<std::uint64_t>(candidate.entries, 1));
        const double density = static_cast<double>(candidate.tombstones) / entries;
        const double cost = overlap_bytes / (static_cast<double>(candidate.bytes + 1) * (1 + density));
        if (best_cost < 0 || cost < best_cost) {
            best_cost = cost;
            best = file;
        }
    }
    return best;
}

KVILT_DECL std::size_t CompactionPicker::find_file(const RunBounds& run, Bytes key) const noexcept {
    const auto begin = files_.begin() + static_cast<std::ptrdiff_t>(run.begin);
    const auto end = files_.begin() + static_cast<std::ptrdiff_t>(run.end);
    const auto found = std::partition_point(begin, end, [key](const TableFile& f) { return f.key_last < key; });
    return static_cast<std::size_t>(found - files_.begin());
}

KVILT_DECL void CompactionPicker::add_all(CompactionPlan& plan, const RunBounds& run) {
    for (std::size_t at = run.begin; at < run.end; ++at) plan.inputs.push_back(at);
}

KVILT_DECL std::uint64_t CompactionPicker::bytes_of(const RunBounds& run) const noexcept {
    std::uint64_t bytes = 0;
    for (std::size_t at = run.begin; at < run.end; ++at) bytes += files_[at].bytes;
    return bytes;
}

} // namespace kvilt::inline KVILT_ABI::table::detail
