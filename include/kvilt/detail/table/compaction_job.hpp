// A compaction that runs in bounded steps.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/merge.hpp>
#include <kvilt/detail/table/compaction/erased_files.hpp>
#include <kvilt/detail/table/compaction/reclaimer.hpp>
#include <kvilt/detail/table/run_cursor.hpp>
#include <kvilt/detail/table/run_writer.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Merges the input files that overlap. A file that overlaps no other input is normally moved to the output level
// without being rewritten (a trivial move). Reads and flushes continue while the job runs. The directory must outlive
// the job. Not thread-safe.
//
// A job that merges into an existing run is incremental. It is split into subcompactions that each cover about two
// files of that run, and the caller may replace those files by their outputs without waiting for the whole job.
//
// 1. An output file ends where a subcompaction ends, so installed outputs never overlap the run's remaining files.
// 2. Inputs from newer runs stay until the final edit. They shadow every record that the outputs took from them, and
//    still hold the tombstones that the outputs dropped. Reads therefore see the same data after every edit, and the
//    job may be abandoned, or the process may crash, at any point.
// 3. Until the final edit, a record may be in two runs. The next merge of those runs drops the second copy.
// 4. Installed outputs survive a failure of the job, so they must not use up the disk. If the run is growing, outputs
//    are held back until installing them frees twice the growth that is projected for the whole job. The disk has then
//    proved that it has room for the rest, and a job that fails before that point gives all of its space back.
//
// A purge rewrites a single file within its run. It looks each key up in the other runs, and drops a record that a
// newer run hides from every reader, and a tombstone whose key is in no older run. Unlike a merge, it moves no records
// between runs, so it needs disk space only for what is left of the file.
//
// docs/decisions/0071-give-lazy-leveling-a-space-amplification-goal.md
template <class TableDirectory>
class CompactionJob {
public:
    using Reader = typename TableDirectory::Reader;

    using Snapshots = typename TableDirectory::Retention::Snapshots;

    // A purge also drops the records that `durable` hides, which must outlive the job.
    [[KVILT_NOINLINE]] CompactionJob(TableDirectory& directory, const Version<Reader>& version,
                                     const CompactionPlan& plan, std::uint64_t file_bytes_max,
                                     const Snapshots& snapshots, const RangeTombstonesPtr& erased = nullptr,
                                     const Unflushed* durable = nullptr)
        : directory_(&directory), level_(plan.level), run_(plan.run ? *plan.run : directory.allocate_number()),
          file_bytes_max_(file_bytes_max), proves_room_(!plan.purge && !plan.is_pair),
          purge_(plan.purge ? new Purge{version, version.run_of(plan.inputs[0]), snapshots, durable} : nullptr),
          // A purge splits a file only if it was written for a larger disk, more memory or other options.
          writer_(directory, level_, run_, purge_ ? 2 * file_bytes_max : file_bytes_max, snapshots,
                  purge_ ? OlderRuns<Reader>(purge_->version, purge_->run)
                         : OlderRuns<Reader>(version, level_, plan.inputs),
                  erased) {
        KVILT_ASSERT(!plan.purge || plan.inputs.size() == 1);
        KVILT_ASSERT(std::is_sorted(plan.inputs.begin(), plan.inputs.end())); // OlderRuns relies on this
        writer_.use_direct_io(writeback_);
        group_inputs(version, plan, snapshots, erased.get());
    }

    // Processes about `bytes_budget` bytes of records, and syncs each file that it completes. Returns true once the
    // outputs are complete and durable. After an error the job must be destroyed, which deletes any outputs that
    // take_finished() has not returned.
    [[KVILT_NOINLINE]] Result<bool> step(std::size_t bytes_budget) {
        if (failed_)
            return failure(Errc::closed, "compact SSTables", "this compaction job has already failed: plan a new one");
        if (done_) return true;
        at_boundary_ = false;
        auto result = work(bytes_budget);
        failed_ = !result.ok();
        return result;
    }

    // If the last step ended a subcompaction, may return an edit that replaces the inputs finished so far by their
    // outputs, which are durable. Otherwise the edit is empty. The caller must apply the edit or destroy the job.
    [[KVILT_NOINLINE]] Result<TableEdit> take_finished() {
        TableEdit finished;
        if (!std::exchange(at_boundary_, false) || !has_room_to_finish()) return finished;
        KVILT_ASSERT(taken_count_ < finished_count_ && finished_count_ < subcompactions_.size());
        KVILT_ASSERT(writer_.files().empty() ||
                     writer_.files().back().last <=
                         Bytes(subcompactions_[finished_count_ - 1].key_last)); // invariant 1
        KVILT_TRY(directory_->sync());
        for (; taken_count_ < finished_count_; ++taken_count_)
            for (const std::uint64_t number : subcompactions_[taken_count_].files) {
                finished.removed.push_back(number);
                erase_where(edit_.removed, [&](std::uint64_t one) { return one == number; });
            }
        writer_.release_to(finished);
        bytes_taken_ += finished.bytes_written();
        return finished;
    }

    // The results of the finished job. The edit omits everything that take_finished() has already returned.
    TableEdit edit() const {
        KVILT_ASSERT(done_); // an earlier edit would remove inputs without adding their outputs
        return edit_;
    }
    std::uint64_t bytes_written() const noexcept { return bytes_taken_ + edit_.bytes_written(); }
    std::uint64_t run() const noexcept { return run_; } // the output run
    // Whether success suggests that the disk has room for regular merges.
    bool proves_room() const noexcept { return proves_room_; }
    // The number of a file that only the final edit deletes, or 0 if the job rewrites nothing. Call it before step().
    std::uint64_t last_input() const noexcept {
        if (!subcompactions_.empty()) return subcompactions_.back().files.back();
        return groups_.empty() ? 0 : groups_.back().back().reader->file().number;
    }

private:
    using Merge = detail::Merge<RunCursor<Reader>>;

    struct Purge {
        Version<Reader> version; // a copy, because flushes replace the original while the job runs
        std::size_t run;
        std::vector<Sequence> snapshots;
        const Unflushed* durable;

        [[KVILT_NOINLINE]] Result<bool> drops(const Record& record) const {
            if (durable != nullptr && durable->hides(record.key, record.sequence)) return true;
            return version.contains_above(run, record.key, first_reader_of(record.sequence, snapshots));
        }
    };

    // A range of overlapping files within the sorted inputs. Most sets contain a single file.
    struct OverlapSet {
        std::size_t begin;
        std::size_t end;
        Bytes key_last; // the largest key in the set
        bool small;     // a single file under a quarter of the maximum file size
        bool merge;
    };

    // Consecutive inputs from the output run.
    struct Subcompaction {
        std::vector<std::uint64_t> files{};
        std::uint64_t bytes = 0;
        std::string key_last{};
    };

    // Sorts the inputs by key, finds which of them overlap, and decides which files to merge and which to move.
    void group_inputs(const Version<Reader>& version, const CompactionPlan& plan, const Snapshots& snapshots,
                      const RangeTombstones* erased) {
        detail::LeanVector<OpenFile<Reader>> inputs;
        for (const std::size_t input : plan.inputs) inputs.push_back(version.open_files()[input]);
        sort_files<Reader>(inputs, OpenFile<Reader>::by_key);
        detail::LeanVector<OverlapSet> overlap_sets;
        for (std::size_t begin = 0; begin < inputs.size(); begin = overlap_sets.back().end) {
            std::size_t end = begin + 1;
            Bytes key_last = inputs[begin].last;
            for (; end < inputs.size() && inputs[end].first <= key_last; ++end)
                key_last = std::max(key_last, inputs[end].last);
            const bool alone = end == begin + 1;
            const Reader& first = *inputs[begin].reader;
            overlap_sets.push_back(
                {.begin = begin,
                 .end = end,
                 .key_last = key_last,
                 .small = alone && first.file().bytes < file_bytes_max_ / 4,
                 .merge = !alone || plan.purge || (plan.rewrite && worth_rewriting(first, snapshots, erased))});
        }
        merge_small_files(overlap_sets);
        for (std::size_t at = 0; at < overlap_sets.size(); ++at) {
            const OverlapSet& overlap_set = overlap_sets[at];
            const bool joins =
                at != 0 && overlap_sets[at - 1].merge &&
                !target_file_between(version, overlap_sets[at - 1].key_last, inputs[overlap_set.begin].first);
            if (overlap_set.merge && !joins) groups_.emplace_back();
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
    static void merge_small_files(detail::LeanVector<OverlapSet>& overlap_sets) {
        for (std::size_t begin = 0, end = 0; begin < overlap_sets.size(); begin = end + 1) {
            end = begin;
            while (end < overlap_sets.size() && overlap_sets[end].small) ++end;
            if (end - begin < small_files_min) continue;
            for (std::size_t at = begin; at < end; ++at) overlap_sets[at].merge = true;
        }
    }

    // A file that overlaps no other input is worth rewriting only if it is small, has versions or tombstones to drop,
    // or has another compression.
    bool worth_rewriting(const Reader& reader, [[maybe_unused]] const Snapshots& snapshots,
                         const RangeTombstones* erased) const {
        const TableFile& file = reader.file();
        if (erased != nullptr && any_may_cover(*erased, file)) return true;
        if (directory_->has_other_compression(reader)) return true;
        if constexpr (TableDirectory::Retention::expires)
            if (file.deadlines.any_expired(snapshots.expired_until)) return true;
        return file.tombstones != 0 || !reader.single_version() || file.bytes < file_bytes_max_ / 2;
    }

    bool in_output_run(const OpenFile<Reader>& file) const noexcept { return file.level == level_ && file.run == run_; }

    void move(const OpenFile<Reader>& file) {
        if (in_output_run(file)) return;
        edit_.removed.push_back(file.reader->file().number);
        edit_.added.push_back(file.reader->file());
        edit_.added.back().level = level_;
        edit_.added.back().run = run_;
    }
    void merge(const OpenFile<Reader>& file) {
        edit_.removed.push_back(file.reader->file().number);
        groups_.back().push_back(file);
        if (!in_output_run(file)) return;
        if (subcompactions_.empty() || is_full(subcompactions_.back())) subcompactions_.emplace_back();
        subcompactions_.back().files.push_back(file.reader->file().number);
        subcompactions_.back().bytes += file.reader->file().bytes;
        subcompactions_.back().key_last = file.last;
    }
    // The last output of a subcompaction is usually a short file, so smaller ones would raise the number of files.
    bool is_full(const Subcompaction& subcompaction) const noexcept {
        return subcompaction.bytes >= file_bytes_max_ + file_bytes_max_ / 2;
    }

    // See invariant 4.
    bool has_room_to_finish() const noexcept {
        double total = 0;    // all inputs from the output run
        double finished = 0; // the inputs that have been merged
        double freed = 0;    // the merged inputs that have not been replaced yet
        for (std::size_t at = 0; at < subcompactions_.size(); ++at) {
            const auto bytes = static_cast<double>(subcompactions_[at].bytes);
            total += bytes;
            if (at < finished_count_) finished += bytes;
            if (at < finished_count_ && at >= taken_count_) freed += bytes;
        }
        std::uint64_t written = bytes_taken_;
        for (const OpenFile<Reader>& file : writer_.files()) written += file.reader->file().bytes;
        return freed >= 2 * (static_cast<double>(written) - finished) * total / finished;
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
            if (finished_count_ + 1 < subcompactions_.size() &&
                record.key > Bytes(subcompactions_[finished_count_].key_last)) [[unlikely]] {
                KVILT_TRY(end_subcompaction(std::string(record.key)));
                return false;
            }
            spent += record_bytes + record.key.size() + record.cell.stamp.size() + record.cell.value.size();
            if (purge_ != nullptr) [[unlikely]] {
                KVILT_TRY_ASSIGN(is_hidden, purge_->drops(record));
                if (is_hidden) {
                    merge_.next();
                    continue;
                }
            }
            KVILT_TRY(writer_.add(record));
            merge_.next();
        }
        return false;
    }

    bool open_group() {
        if (next_group_ == groups_.size()) return false;
        merge_ = Merge({});
        merging_ = std::move(groups_[next_group_++]);
        sort_files<Reader>(merging_, OpenFile<Reader>::by_run);
        open_merge();
        merge_.seek_first();
        return true;
    }

    // Closes the subcompaction's inputs so that they can be deleted, and resumes the merge at `next_key` without them.
    [[KVILT_NOINLINE]] Result<void> end_subcompaction(const std::string& next_key) {
        KVILT_TRY(writer_.finish_file());
        ++finished_count_;
        merge_ = Merge({});
        erase_where(merging_, [&](const OpenFile<Reader>& file) { return file.last < Bytes(next_key); });
        open_merge();
        merge_.seek(next_key);
        at_boundary_ = true;
        return {};
    }

    void open_merge() {
        const std::span<const OpenFile<Reader>> files(merging_);
        detail::LeanVector<RunCursor<Reader>> sources;
        for (std::size_t run = 0, next = 0; run < files.size(); run = next) {
            while (next < files.size() && files[next].same_run(files[run])) ++next;
            sources.emplace_back(files.subspan(run, next - run),
                                 sstable::CacheUse::bypass); // avoid polluting the block cache
        }
        merge_ = Merge(std::move(sources));
    }

    Result<bool> complete() {
        if (!groups_.empty()) KVILT_TRY(directory_->sync());
        writer_.release_to(edit_);
        done_ = true;
        return true;
    }

    TableDirectory* directory_;
    std::uint32_t level_;
    std::uint64_t run_;
    std::uint64_t file_bytes_max_;
    bool proves_room_;
    std::unique_ptr<const Purge> purge_;
    sstable::EarlyWriteback writeback_{};
    RunWriter<TableDirectory> writer_;
    TableEdit edit_{};
    // The inputs to merge, grouped by ascending key range. These references keep the files open if the Version is
    // freed.
    detail::LeanVector<detail::LeanVector<OpenFile<Reader>>> groups_{};
    std::size_t next_group_ = 0;
    detail::LeanVector<OpenFile<Reader>> merging_{}; // the current group, which merge_ reads
    Merge merge_{{}};
    detail::LeanVector<Subcompaction> subcompactions_{}; // in key order; the last one ends with the job
    std::size_t finished_count_ = 0;
    std::size_t taken_count_ = 0; // the subcompactions that take_finished() has returned
    std::uint64_t bytes_taken_ = 0;
    bool at_boundary_ = false;
    bool done_ = false;
    bool failed_ = false;
};

} // namespace kvilt::inline KVILT_ABI::table::detail
