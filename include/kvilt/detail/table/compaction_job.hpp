// A compaction that runs in bounded steps.
#pragma once

#include <kvilt/detail/core/merge.hpp>
#include <kvilt/detail/table/erased_files.hpp>
#include <kvilt/detail/table/run_cursor.hpp>
#include <kvilt/detail/table/run_writer.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace kvilt::table {

// Merges the input files that overlap. A file that overlaps no other input is normally moved to the output level
// without being rewritten (a trivial move). Reads and flushes continue while the job runs. The directory must outlive
// the job. Not thread-safe.
template <class TableDirectory>
class CompactionJob {
public:
    using Reader = typename TableDirectory::Reader;

    using Snapshots = typename TableDirectory::Retention::Snapshots;

    [[gnu::noinline]] CompactionJob(TableDirectory& directory, const Version<Reader>& version,
                                    const CompactionPlan& plan, std::uint64_t file_bytes_max,
                                    const Snapshots& snapshots, const RangeTombstonesPtr& erased = nullptr)
        : directory_(&directory), level_(plan.level), run_(plan.run ? *plan.run : directory.allocate_number()),
          file_bytes_max_(file_bytes_max),
          writer_(directory, level_, run_, file_bytes_max, snapshots, {version, level_, plan.inputs}, erased) {
        group_inputs(version, plan, snapshots, erased.get());
    }

    // Processes about `bytes_budget` bytes of records, and syncs each file that it completes. Returns true once the
    // outputs are complete and durable. After an error the job must be destroyed, which deletes its outputs.
    [[gnu::noinline]] Result<bool> step(std::size_t bytes_budget) {
        if (failed_)
            return failure(Errc::closed, "compact SSTables", "this compaction job has already failed: plan a new one");
        if (done_) return true;
        auto result = work(bytes_budget);
        failed_ = !result;
        return result;
    }

    // The result of the finished job.
    TableEdit edit() const { return edit_; }
    std::uint64_t run() const noexcept { return run_; } // the output run

private:
    // A range of overlapping files within the sorted inputs. Most sets contain a single file.
    struct OverlapSet {
        std::size_t begin;
        std::size_t end;
        Bytes key_last; // the largest key in the set
        bool small;     // a single file under a quarter of the maximum file size
        bool merge;
    };

    // Sorts the inputs by key, finds which of them overlap, and decides which files to merge and which to move.
    void group_inputs(const Version<Reader>& version, const CompactionPlan& plan, const Snapshots& snapshots,
                      const RangeTombstones* erased) {
        std::vector<OpenFile<Reader>> inputs;
        for (const std::size_t input : plan.inputs) inputs.push_back(version.open_files()[input]);
        sort_files<Reader>(inputs, OpenFile<Reader>::by_key);
        std::vector<OverlapSet> overlap_sets;
        for (std::size_t begin = 0; begin < inputs.size(); begin = overlap_sets.back().end) {
            std::size_t end = begin + 1;
            Bytes key_last = inputs[begin].last;
            for (; end < inputs.size() && inputs[end].first <= key_last; ++end)
                key_last = std::max(key_last, inputs[end].last);
            const bool alone = end == begin + 1;
            const Reader& first = *inputs[begin].reader;
            overlap_sets.push_back({.begin = begin,
                                    .end = end,
                                    .key_last = key_last,
                                    .small = alone && first.file().bytes < file_bytes_max_ / 4,
                                    .merge = !alone || (plan.rewrite && worth_rewriting(first, snapshots, erased))});
        }
        merge_small_files(overlap_sets);
        for (std::size_t at = 0; at < overlap_sets.size(); ++at) {
            const OverlapSet& overlap_set = overlap_sets[at];
            const bool joins =
                at != 0 && overlap_sets[at - 1].merge &&
                !target_file_between(version, overlap_sets[at - 1].key_last, inputs[overlap_set.begin].first);
            if (overlap_set.merge && !joins) group_begins_.push_back(merged_.size());
            for (std::size_t input = overlap_set.begin; input < overlap_set.end; ++input)
                overlap_set.merge ? merge(inputs[input]) : move(inputs[input]);
        }
    }

    // Whether the output run has a non-input file between the two keys. An output file must not span such a file.
    bool target_file_between(const Version<Reader>& version, Bytes above, Bytes below) const {
        for (std::size_t run = 0; run < version.runs(); ++run) {
            if (version.bounds(run).level != level_ || version.bounds(run).run != run_) continue;
            for (const OpenFile<Reader>& file : version.files_of(run))
                if (above < file.first && file.first < below) return true;
        }
        return false;
    }

    // Marks four or more consecutive small files for merging, so that a run does not fragment into many small files.
    static void merge_small_files(std::vector<OverlapSet>& overlap_sets) {
        for (std::size_t begin = 0, end = 0; begin < overlap_sets.size(); begin = end + 1) {
            end = begin;
            while (end < overlap_sets.size() && overlap_sets[end].small) ++end;
            if (end - begin < small_files_min) continue;
            for (std::size_t at = begin; at < end; ++at) overlap_sets[at].merge = true;
        }
    }

    // A file that overlaps no other input is worth rewriting only if it is small or has versions or tombstones to drop.
    bool worth_rewriting(const Reader& reader, [[maybe_unused]] const Snapshots& snapshots,
                         const RangeTombstones* erased) const {
        const TableFile& file = reader.file();
        if (erased != nullptr && any_hides_in(*erased, file)) return true;
        if constexpr (TableDirectory::Retention::expires)
            if (file.deadlines.any_expired(snapshots.expired_until)) return true;
        return file.tombstones != 0 || !reader.single_version() || file.bytes < file_bytes_max_ / 2;
    }

    void move(const OpenFile<Reader>& file) {
        if (file.level == level_ && file.run == run_) return;
        edit_.removed.push_back(file.reader->file().number);
        edit_.added.push_back(file.reader->file());
        edit_.added.back().level = level_;
        edit_.added.back().run = run_;
    }
    void merge(const OpenFile<Reader>& file) {
        edit_.removed.push_back(file.reader->file().number);
        merged_.push_back(file);
    }

    Result<bool> work(std::size_t bytes_budget) {
        constexpr std::size_t record_bytes = 16; // estimated overhead per record
        for (std::size_t spent = 0; spent < bytes_budget;) {
            if (!merge_.valid()) { // at the end of a group, or before the first one
                KVILT_TRY(merge_.status());
                KVILT_TRY(writer_.finish_file());
                if (!open_group()) return complete();
                continue;
            }
            const Record record = merge_.record();
            spent += record_bytes + record.key.size() + record.cell.stamp.size() + record.cell.value.size();
            KVILT_TRY(writer_.add(record));
            merge_.next();
        }
        return false;
    }

    bool open_group() {
        if (next_group_ == group_begins_.size()) return false;
        const std::size_t begin = group_begins_[next_group_++];
        const std::size_t end = next_group_ == group_begins_.size() ? merged_.size() : group_begins_[next_group_];
        const std::span<OpenFile<Reader>> files(merged_.data() + begin, end - begin);
        sort_files<Reader>(files, OpenFile<Reader>::by_run);
        std::vector<RunCursor<Reader>> sources;
        for (std::size_t run = 0, next = 0; run < files.size(); run = next) {
            while (next < files.size() && files[next].same_run(files[run])) ++next;
            sources.emplace_back(files.subspan(run, next - run),
                                 reads::CacheUse::bypass); // avoid polluting the block cache
        }
        merge_ = kvilt::detail::Merge<RunCursor<Reader>>(std::move(sources));
        merge_.seek_first();
        return true;
    }

    Result<bool> complete() {
        if (!merged_.empty()) KVILT_TRY(directory_->sync());
        writer_.release_to(edit_);
        done_ = true;
        return true;
    }

    TableDirectory* directory_;
    std::uint32_t level_;
    std::uint64_t run_;
    std::uint64_t file_bytes_max_;
    RunWriter<TableDirectory> writer_;
    TableEdit edit_{};
    // The inputs to merge, grouped by ascending key range. These references keep the files open if the Version is
    // freed.
    std::vector<OpenFile<Reader>> merged_{};
    std::vector<std::size_t> group_begins_{}; // the index in merged_ at which each group starts
    std::size_t next_group_ = 0;
    kvilt::detail::Merge<RunCursor<Reader>> merge_{{}};
    bool done_ = false;
    bool failed_ = false;
};

} // namespace kvilt::table
