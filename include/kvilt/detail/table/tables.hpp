// The set of SSTables in one engine, with its lookups, flushes and compactions.
//
// The engine uses the interface below, which Tables implements for table::Lsm, and CustomTables for every other policy.
// A Version is an immutable set of sorted runs, and a reader must hold an epoch pin while it uses one.
//
// Opening
//
// - `static Result<std::unique_ptr<Tables>> open(const TableContext&, const Options&, std::vector<TableFile> live)`
//   opens the files listed in the manifest. Any other SSTables in the directory are leftovers from a crash.
// - `Result<void> check_leftovers(Sequence newest) const` returns `Errc::corruption` if a leftover was once part of
//   the store and contains records that are in neither the live files nor the log. `newest` is the newest sequence
//   number that was recovered.
// - `void remove_leftovers()` deletes the leftovers. Call it only after syncing a manifest that lists exactly the
//   `live` files, because the manifest read on open may not be durable if the previous process crashed.
//
// Versions, for the maintenance thread
//
// - `const Version* current() const` returns the newest version.
// - `const Version* apply(const TableEdit&)` creates and returns the next version. The edit must already be durable in
//   the manifest. The caller publishes the new version and then retires the previous one with `retire_delete`. A file
//   is deleted from disk when the last version that contains it is destroyed.
// - `Prepared prepare(const TableEdit&)` and `const Version* install(Prepared) noexcept` split `apply()` into two
//   steps, of which only the first can throw.
//
// Reading, from any thread
//
// - `Result<bool> find(const Version&, Bytes key, Sequence at, Found&) const`
//   finds the newest record for `key` whose sequence number is at most `at`. The record may be a tombstone. Its
//   bytes stay valid as long as the `Found` object, `key` and the epoch pin exist.
// - `Version::Search(const Version&, Bytes key, Sequence at)` performs that lookup in steps, as described for
//   SteppedLookupIndex, and its `Result<bool> find(Found&)` completes it. A default-constructed search has no steps.
// - `Cursor(const Tables&, const Version&, std::size_t run)` iterates over every record of one run, by ascending key
//   and then descending sequence number. Run 0 is the newest.
// - `static constexpr bool stable_values` is true if the value and stamp of a cursor's record stay valid as long as
//   the version does, and so does a key that directly precedes them in memory. Otherwise they are valid only until the
//   cursor moves. Every key must survive one `next()` or `previous()`, because scans do not copy keys.
//
// A cursor has `seek_first()`, `seek_last()`, `next()`, `previous()`, `valid()`, `record()` and `status()`, and
// becomes invalid after an error. It also has these members:
//
// - `seek(key)` moves to the *newest* record of the first key at or after `key`.
// - `seek_before(key)` moves to the *oldest* record of the last key before `key`.
// - `seek_index(key)`, `seek_block(key)` and `seek_entry(key)` perform `seek(key)` in three steps, each of which
//   prefetches the memory that the next step reads.
// - `peek_next(forwards)` returns the record that `next()` or `previous()` would move to, or null if that record is
//   not readily available. The result is valid until the cursor moves or `peek_next()` is called again.
//
// Flushing and compaction, one call at a time
//
// Long-running work is represented by a `Job`. Its `Result<bool> step(std::size_t bytes_budget)` returns true once the
// job has finished and its output is synced, after which `TableEdit edit()` returns the result. Destroying an
// unfinished job deletes its output. A job may drop a tombstone only if its inputs include every older run that might
// contain the key. In the following calls, `snapshots` is an ascending `std::vector<Sequence>`.
//
// After each unfinished step of a compaction, the engine calls `Result<TableEdit> take_finished()`. It returns a part
// of the result that is synced and can be applied early to free space, or an empty edit; `edit()` then omits that
// part. The `std::uint64_t bytes_written()` of a finished compaction covers all parts.
//
// - `Result<TableEdit> flush(Source& source, snapshots)` writes a new run at level 0 and syncs the files and the
//   directory. The source has `valid()`, `next()`, `record()` and `status()`, and yields its records in the same
//   order as a cursor. The flush keeps the newest record of each key, and the newest record visible to each snapshot.
// - `plan_flush(source, snapshots)` returns the same work as a job.
// - `std::unique_ptr<Job> plan(const Version&, snapshots, bool everything)` returns the next compaction, or null if
//   there is nothing to do. If `everything` is true, the job merges all files into one run and drops all obsolete
//   records and tombstones.
// - `plan_for_reads(const Version&, snapshots, std::uint64_t reads)` returns a job that merges runs to speed up reads,
//   or null if that is not yet worthwhile. `reads` is the number of lookups that have searched several runs since the
//   last flush or compaction.
// - `plan_for_space(const Version&, snapshots)` returns a job that merges all runs to drop overwritten records, or
//   null if there is only one run. `double space_score(bool idle)` is the size of the overwritten records in the
//   current version, divided by the size that the policy tolerates while the store is being written or is `idle`.
//   Above a score of 1, the engine starts the job and throttles writers.
// - `plan_partial_merge(const Version&, snapshots, std::uint64_t bytes_max)` returns a job that merges at most
//   `bytes_max` of the other runs into the oldest, or null. The engine calls it after a compaction had no room.
// - `plan_pair(snapshots, std::uint64_t bytes_max)` is the last resort of table::Lsm: see
// CompactionPicker::pick_pair().
// - `plan_reclamation(snapshots, const ReclaimTerms&)` returns the job that gains the most for each byte that it
//   rewrites, or null if none is worth its cost. The job's `proves_room()` is false if it rewrites only one file.
//
// The six planning functions take one more argument, which may be null: the `RangeTombstones` that are visible to
// every current and future reader. Their jobs omit the records that these tombstones cover.
//
// Other maintenance
//
// - `static constexpr bool rewrites_on_flush` is true if a flush also needs room for a copy of the largest file.
// - `ErasedFiles find_erased(const Version&, const RangeTombstones&) const` returns the files that are entirely
//   covered by range tombstones, and the tombstones that are no longer needed.
// - `std::uint64_t covered_bytes(const Version&, const RangeTombstone&) const` estimates the bytes that a range
//   tombstone covers in the files that it alone makes worth rewriting.
// - `Result<TableEdit> purge(std::uint64_t number, snapshots, const RangeTombstonesPtr&)` rewrites one file within its
//   run, without the records that no reader can see. The engine calls it when the disk has no room for a merge,
//   and to compact a range.
// - `Result<bool> has_garbage(std::uint64_t number, const Range&, snapshots, const RangeTombstonesPtr&) const` returns
//   false if `purge()` would drop no record of that file within the range.
// - `Result<std::uint64_t> approximate_size(const Version&, const Range&) const` estimates the bytes that a non-empty
//   range takes. Any thread may call it.
// - `double garbage_share(std::uint64_t number, snapshots, const RangeTombstonesPtr&)` estimates the share of a file,
//   from 0 to 1, that `purge()` would drop. Both take one more argument, which may be null for `purge()`: the
//   `Unflushed` writes that are durable.
// - `Garbage garbage()` returns the estimates of the last survey. Only table::Lsm is surveyed, through its
//   `reclaimer()` and `sampled()`.
// - `void limit_file_bytes(std::uint64_t bytes)` caps the size of the files that later jobs write.
// - `std::uint64_t largest_file_bytes(const Version&) const` returns the most disk space that `purge()` needs.
// - `std::uint64_t merge_after_reads() const` returns the number of lookups between calls to `plan_for_reads()`, or 0
//   to disable those calls.
// - `std::uint64_t debt_bytes(const Version&) const` returns the number of bytes that are overdue for compaction. The
//   engine uses it to throttle writers.
// - `std::vector<TableFile> files(const Version&) const` lists the files of a version, and
//   `TableStats stats(const Version&) const` summarizes them.
//
// Verification and backup
//
// - `Result<bool> check_ahead(std::size_t bytes)` uses idle time to verify about `bytes` bytes of newly written files,
//   so that the first reader does not have to. It returns true if there is more to verify. It reports each error only
//   once, but reads of the damaged data report the error again.
// - `Result<std::uint64_t> verify(const Version&) const` verifies all files and returns the number of bytes checked.
// - `Result<bool> verify_next(const Version&, std::uint64_t& number) const` verifies the first file whose number is
//   greater than `number`.
// - `Result<Bytes> verify_at(const Version&, const char* address) const` verifies the mapped block that contains
//   `address` again and returns the block. Any thread may call it. The result is empty if the address is not in a
//   mapped block; blocks read with system calls are verified on every read anyway.
// - `Result<void> verify_copy(std::uint64_t number, FileSystem& files, const std::string& path)
//   const` verifies the checksums of a copy of file `number`, located at `path` in `files`. If the original is
//   damaged, the error names the original.
// - `Result<void> link(const Version&, const std::string& directory) const` creates hard links to all files in
//   `directory` and syncs them. If the file system does not support links, it makes verified copies.
// - `Result<std::unique_ptr<File>> open_to_copy(std::uint64_t number, std::string& name)
//   const` opens a file for reading and sets `name` to the name that its copy must have. The caller must keep a
//   version that contains the file alive.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/table/compaction_job.hpp>
#include <kvilt/detail/table/directory.hpp>
#include <kvilt/detail/table/flush_job.hpp>
#include <kvilt/detail/table/reader_cursor.hpp>
#include <kvilt/detail/table/run_cursor.hpp>
#include <kvilt/detail/table/sampled_tree.hpp>
#include <kvilt/detail/table/version.hpp>
#include <kvilt/table/options.hpp>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// The SSTables are grouped into sorted runs, and the runs into levels. A
// Version is an immutable list of those runs. A flush, compaction or bulk load writes new files and describes the
// change in a TableEdit. The caller passes the edit to prepare(), appends it to the manifest, and then calls install().
//
// 1. The files in a run do not overlap, so a lookup reads at most one file per run.
// 2. Runs are ordered newest first: by level, and by descending run number within a level. A lookup stops at the first
//    run that has a visible version of the key.
// 3. SSTables are immutable and durable before the manifest lists them. Their numbers are not reused.
// 4. prepare() builds the next Version without changing the current one, and install() cannot fail. Once the manifest
//    has recorded an edit, it can always be applied in memory.
// 5. An obsolete file is deleted only when the last Version or job that references it is destroyed.
//
// This object must outlive its jobs and cursors. Versions and their files may outlive it.
template <CompactionPolicy Compaction, class Filter, class Compression, class Reads, ThreadsTag Threads,
          class Retention>
class Tables {
    using Snapshots = typename Retention::Snapshots;

public:
    using Directory = TableDirectory<Filter, Compression, Reads, Threads, Retention>;
    using Files = detail::LeanVector<OpenFile<typename Directory::Reader>>;
    using Reader = typename Directory::Reader;
    using Version = detail::Version<Reader>;
    using Found = typename Reader::Found;
    using Cursor = RunCursor<Reader>;
    static constexpr bool stable_values = Reader::stable_values;
    static constexpr bool rewrites_on_flush = false;
    using Job = CompactionJob<Directory>;

    [[KVILT_NOINLINE]] static Result<std::unique_ptr<Tables>> open(const TableContext& context, const Options& options,
                                                                   std::vector<TableFile> live) {
        KVILT_TRY(check_options(options));
        std::unique_ptr<Tables> tables(new Tables(context, options));
        KVILT_TRY(tables->directory_.find_leftovers(live));
        Files files;
        for (const TableFile& file : live) {
            if (file.level >= levels_max)
                return failure(Errc::corruption, "open SSTables",
                               tables->directory_.path(file.number) + " is listed at an invalid level");
            KVILT_TRY_ASSIGN(reader, tables->directory_.open(file));
            files.emplace_back(std::move(reader), file.level, file.run);
        }
        tables->current_ = new Version(std::move(files), tables->limits_);
        if constexpr (std::same_as<Compression, compression::Selectable>) tables->choose_compression();
        KVILT_TRY(tables->check_runs());
        return tables;
    }
    Tables(const Tables&) = delete;
    Tables& operator=(const Tables&) = delete;
    ~Tables() { delete current_; }

    [[KVILT_NOINLINE]] Result<void> check_leftovers(Sequence known) const { return directory_.check_leftovers(known); }
    void remove_leftovers() { directory_.remove_leftovers(); }

    const Version* current() const noexcept { return current_; }

    // Whether the values of this particular store are stable, although `stable_values` is false.
    bool has_stable_values() const noexcept
        requires(std::same_as<Compression, compression::Selectable> && Reads::mapped)
    {
        return !uses_compression_ && options_.map_files == true;
    }

    // The next Version, built but not yet installed. Every file that the edit adds must either be one that it also
    // removes (a move), or be the output of a flush, compaction or bulk load in this directory.
    struct Prepared {
        std::unique_ptr<const Version> version;
        Files removed_files;
        Files unchecked;
        std::vector<std::uint64_t> newly_listed; // files that the edit adds to the manifest for the first time
        std::uint64_t flushed_bytes = 0; // the newly listed files in level 0, and what their tombstones may hide
    };
    [[KVILT_NOINLINE]] Prepared prepare(const TableEdit& edit) {
        Prepared prepared{.version = nullptr, .removed_files = {}, .unchecked = unchecked_, .newly_listed = {}};
        Files files = current_->open_files();
        const TableStats before = TableStats::of(current_->files(), 0);
        const std::uint64_t entry_bytes = before.bytes / (before.entries + 1);
        for (const std::uint64_t number : edit.removed) move_file(number, files, prepared.removed_files);
        KVILT_ASSERT(prepared.removed_files.size() == edit.removed.size()); // no other edit has taken a job's inputs
        for (const TableFile& file : edit.added) {
            if (move_file(file.number, directory_.pending, files)) {
                prepared.newly_listed.push_back(file.number);
                if (file.level == 0) prepared.flushed_bytes += file.bytes + file.tombstones * entry_bytes;
                if (checks_ahead) prepared.unchecked.push_back(files.back());
            } else { // the file only moves to another level or run
                move_file(file.number, prepared.removed_files, files);
                KVILT_ASSERT(!files.empty() && files.back().reader->file().number == file.number);
                files.back().level = file.level;
                files.back().run = file.run;
            }
        }
        Files never_checked;
        for (const auto& file : prepared.removed_files)
            move_file(file.reader->file().number, prepared.unchecked, never_checked);
        prepared.version = std::make_unique<const Version>(std::move(files), limits_);
        return prepared;
    }
    [[KVILT_NOINLINE]] const Version* install(Prepared prepared) noexcept {
        for (const auto& file : prepared.removed_files) file.reader->mark_obsolete();
        for (const std::uint64_t number : prepared.newly_listed) directory_.name(number);
        current_ = prepared.version.release();
        unchecked_.swap(prepared.unchecked);
        next_unchecked_block_ = 0;
        reclaimer_.note_version(prepared.flushed_bytes);
        KVILT_ASSERT(check_runs());
        return current_;
    }
    const Version* apply(const TableEdit& edit) { return install(prepare(edit)); }
    // Deletes the files that an edit would have added, after the manifest failed to record it.
    void discard(const Prepared& prepared) noexcept {
        for (const auto& file : prepared.version->open_files())
            if (std::count(prepared.newly_listed.begin(), prepared.newly_listed.end(), file.reader->file().number))
                file.reader->mark_obsolete();
    }

    template <class Into> // Found, or a type derived from it
    Result<bool> find(const Version& version, Bytes key, Sequence at, Into& found) const {
        return version.find(key, at, found);
    }

    // An incremental flush, which owns its source.
    template <class Source>
    using Flush = FlushJob<Directory, Source>;
    template <class Source>
    std::unique_ptr<Flush<Source>> plan_flush(Source source, const Snapshots& snapshots,
                                              RangeTombstonesPtr erased = nullptr) {
        return std::make_unique<Flush<Source>>(directory_, *current_, std::move(source), file_bytes_max_, snapshots,
                                               std::move(erased));
    }

    // Runs a whole flush. A failed flush changes nothing and leaves no files behind. An empty source yields an empty
    // edit.
    template <class Source>
    Result<TableEdit> flush(Source& source, const Snapshots& snapshots) {
        Flush<Source&> job(directory_, *current_, source, file_bytes_max_, snapshots);
        KVILT_TRY(job.step(~std::size_t{0}));
        return job.edit();
    }

    // Picks the next compaction, or returns null if none is needed. Unless `everything` requests a full compaction, the
    // reasons are too many runs or bytes in a level, and too many small files in a run.
    [[KVILT_NOINLINE]] std::unique_ptr<Job> plan(const Version& version, const Snapshots& snapshots, bool everything,
                                                 const RangeTombstonesPtr& erased = nullptr) {
        const CompactionPicker picker = version.picker(limits_);
        if (everything && fully_compacted(version, snapshots, erased)) return nullptr;
        auto plan = everything ? picker.pick_everything() : picker.pick();
        if (!plan) plan = picker.pick_small_files(file_bytes_max_ / 4, 32_KiB);
        auto job = job_for(version, plan, snapshots, erased);
        if (job && everything) last_full_compaction_ = {job->run(), job->last_input(), snapshots};
        return job;
    }

    [[KVILT_NOINLINE]] std::unique_ptr<Job> job_for(const Version& version, const std::optional<CompactionPlan>& plan,
                                                    const Snapshots& snapshots, const RangeTombstonesPtr& erased) {
        if (!plan) return nullptr;
        last_full_compaction_ = {};
        return std::make_unique<Job>(directory_, version, *plan, file_bytes_max_, snapshots, erased);
    }

    // For open(), which can afford to rewrite more for each file that it saves.
    [[KVILT_COLD]] std::unique_ptr<Job> plan_small_files(const Snapshots& snapshots, const RangeTombstonesPtr& erased) {
        return job_for(*current_, current_->picker(limits_).pick_small_files(file_bytes_max_ / 4, 1_MiB), snapshots,
                       erased);
    }

    Reclaimer& reclaimer() noexcept { return reclaimer_; }
    SampledTree<Reader, Retention> sampled(const Snapshots& snapshots, const RangeTombstonesPtr& erased) const {
        return {*current_, snapshots, erased};
    }
    Reclaimer::Garbage garbage() { return reclaimer_.garbage(current_->files()); }

    [[KVILT_NOINLINE]] std::unique_ptr<Job> plan_reclamation(const Snapshots& snapshots, const ReclaimTerms& terms,
                                                             const RangeTombstonesPtr& erased = nullptr) {
        return job_for(*current_, reclaimer_.pick(sampled(snapshots, erased), limits_, terms), snapshots, erased);
    }

    // Scores the current Version as of the last survey; see CompactionPicker::space_score().
    [[KVILT_NOINLINE]] double space_score(bool idle) {
        const std::uint64_t bytes = garbage().overwritten_bytes;
        return bytes == 0 ? 0 : current_->picker(limits_).space_score(bytes, idle);
    }
    [[KVILT_NOINLINE]] std::unique_ptr<Job> plan_for_space(const Version& version, const Snapshots& snapshots,
                                                           const RangeTombstonesPtr& erased = nullptr) {
        if (version.runs() < 2) return nullptr;
        return job_for(version, version.picker(limits_).pick_into_oldest_run(), snapshots, erased);
    }

    [[KVILT_COLD]] std::unique_ptr<Job> plan_partial_merge(const Version& version, const Snapshots& snapshots,
                                                           std::uint64_t bytes_max, const RangeTombstonesPtr& erased) {
        return job_for(version, version.picker(limits_).pick_partial_merge(bytes_max), snapshots, erased);
    }
    [[KVILT_COLD]] std::unique_ptr<Job> plan_pair(const Snapshots& snapshots, std::uint64_t bytes_max,
                                                  const RangeTombstonesPtr& erased) {
        return job_for(*current_, current_->picker(limits_).pick_pair(bytes_max), snapshots, erased);
    }
    void limit_file_bytes(std::uint64_t bytes) noexcept {
        file_bytes_max_ = std::min<std::uint64_t>(bytes, options_.file_bytes_max);
    }

    std::uint64_t merge_after_reads() const noexcept { return options_.merge_after_reads; }
    [[KVILT_NOINLINE]] std::unique_ptr<Job> plan_for_reads(const Version& version, const Snapshots& snapshots,
                                                           std::uint64_t reads,
                                                           const RangeTombstonesPtr& erased = nullptr) {
        if (version.runs() < 2) return nullptr;
        return job_for(version, version.picker(limits_).pick_for_reads(reads), snapshots, erased);
    }

    // Runs a whole purge; see CompactionJob. Returns an empty edit if the file is gone or has nothing to drop. A failed
    // call leaves no files behind.
    [[KVILT_NOINLINE, KVILT_COLD]] Result<TableEdit> purge(std::uint64_t number, const Snapshots& snapshots,
                                                           const RangeTombstonesPtr& erased,
                                                           const Unflushed* durable = nullptr) {
        const std::size_t at = index_of(number);
        if (at == current_->files().size()) return TableEdit();
        const TableFile& file = current_->files()[at];
        if (erased == nullptr || !any_may_cover(*erased, file)) { // otherwise it may keep a range tombstone alive
            KVILT_TRY_ASSIGN(is_needed, has_garbage_in(at, {}, snapshots, erased, durable));
            if (!is_needed) return TableEdit();
        }
        last_full_compaction_ = {};
        Job job(directory_, *current_, CompactionPlan::purge_of(at, file), file_bytes_max_, snapshots, erased, durable);
        KVILT_TRY(job.step(~std::size_t{0}));
        return job.edit();
    }
    // Whether purge() may be able to drop a record of this file that lies in `range`. Reads only that range.
    [[KVILT_COLD]] Result<bool> has_garbage(std::uint64_t number, const Range& range, const Snapshots& snapshots,
                                            const RangeTombstonesPtr& erased) const {
        const std::size_t at = index_of(number);
        if (at == current_->files().size()) return false;
        return has_garbage_in(at, range, snapshots, erased, nullptr);
    }
    [[KVILT_COLD]] double garbage_share(std::uint64_t number, const Snapshots& snapshots,
                                        const RangeTombstonesPtr& erased, const Unflushed* durable) {
        const std::size_t at = index_of(number);
        return at == current_->files().size() ? 0 : reclaimer_.garbage_share(sampled(snapshots, erased), at, *durable);
    }
    std::uint64_t largest_file_bytes(const Version& version) const noexcept {
        std::uint64_t bytes = 0;
        for (const TableFile& file : version.files()) bytes = std::max(bytes, file.bytes);
        return bytes;
    }

    // For bulk_run.hpp.
    Directory& directory() noexcept { return directory_; }
    const Options& options() const noexcept { return options_; }

    std::uint64_t debt_bytes(const Version& version) const noexcept { return version.debt_bytes(); }

    ErasedFiles find_erased(const Version& version, const RangeTombstones& erased) const {
        return detail::find_erased(version.files(), erased);
    }
    std::uint64_t covered_bytes(const Version& version, const RangeTombstone& tombstone) const {
        std::uint64_t bytes = 0;
        for (const auto& open : version.open_files()) {
            const TableFile& file = open.reader->file();
            if (!may_cover(tombstone, file)) continue;
            const bool is_whole = tombstone.covers(file.key_first, file.key_last);
            const std::uint64_t part = is_whole ? file.bytes : open.reader->bytes_between(tombstone.from, tombstone.to);
            if (part >= file.bytes / 4) bytes += part;
        }
        return bytes;
    }

    [[KVILT_NOINLINE]] Result<std::uint64_t> approximate_size(const Version& version, const Range& range) const {
        std::uint64_t bytes = 0;
        for (std::size_t run = 0; run < version.runs(); ++run) {
            const auto files = version.files_of(run);
            const OpenFile<Reader>* file = find_file(files, range.from, coding::head(range.from));
            for (; file != files.data() + files.size() && range.before_end(file->first); ++file) {
                KVILT_TRY_ASSIGN(in_file, file->reader->approximate_size(range));
                bytes += in_file;
            }
        }
        return bytes;
    }

    [[KVILT_NOINLINE]] Result<bool> check_ahead(std::size_t bytes) {
        if constexpr (checks_ahead) {
            if (unchecked_.empty()) return false;
            auto more = unchecked_.back().reader->check_ahead(next_unchecked_block_, bytes);
            if (!more.ok() || !*more) {
                unchecked_.pop_back();
                next_unchecked_block_ = 0;
            }
            if (!more.ok()) return more;
        }
        return !unchecked_.empty();
    }

    [[KVILT_NOINLINE]] Result<std::uint64_t> verify(const Version& version) const {
        std::uint64_t bytes = 0;
        for (const auto& file : version.open_files()) {
            KVILT_TRY_ASSIGN(checked, file.reader->verify());
            bytes += checked;
        }
        return bytes;
    }

    // Verifies the file with the next number above `number`, and advances `number` to it. Returns false if there is
    // none.
    Result<bool> verify_next(const Version& version, std::uint64_t& number) const {
        const OpenFile<Reader>* next = nullptr;
        for (const auto& file : version.open_files())
            if (file.reader->file().number > number &&
                (next == nullptr || file.reader->file().number < next->reader->file().number))
                next = &file;
        if (next == nullptr) return false;
        number = next->reader->file().number;
        KVILT_TRY(next->reader->verify());
        return true;
    }

    Result<Bytes> verify_at([[maybe_unused]] const Version& version, [[maybe_unused]] const char* address) const {
        if constexpr (Reader::checked_once) {
            for (const auto& file : version.open_files())
                if (auto block = file.reader->verify_at(address); !block || !block->empty()) return block;
        }
        return Bytes();
    }

    Result<void> verify_copy(std::uint64_t number, FileSystem& files, const std::string& path) const {
        return directory_.verify_copy(number, files, path);
    }

    Result<void> link(const Version& version, const std::string& directory) const {
        return directory_.link_all(version.files(), directory);
    }

    std::vector<TableFile> files(const Version& version) const { return version.files(); }
    Result<std::unique_ptr<File>> open_to_copy(std::uint64_t number, std::string& name) const {
        name = sstable::table_name(number);
        return directory_.open_to_copy(number);
    }

    TableStats stats(const Version& version) const {
        TableStats stats = TableStats::of(version.files(), version.runs());
        const sstable::BlockCacheStats cache = directory_.cache()->stats();
        stats.cache_bytes = cache.bytes;
        stats.cache_hits = cache.hits;
        stats.cache_misses = cache.misses;
        return stats;
    }

private:
    // Verifying blocks ahead of reads needs a background thread, and only helps if blocks are verified just once.
    static constexpr bool checks_ahead = Threads::many && Reader::checked_once;

    // The output run of the last full compaction, and the snapshots for which it had to keep old versions.
    struct FullCompaction {
        std::uint64_t run = 0;
        std::uint64_t last_input = 0; // stays in the tree if the compaction did not finish
        std::vector<Sequence> snapshots{};
    };

    Tables(const TableContext& context, const Options& options)
        : options_(options), limits_{.ratio = Compaction::ratio,
                                     .runs_upper = Compaction::runs_upper,
                                     .runs_last = Compaction::runs_last,
                                     .level_bytes_base = options.level_bytes_base},
          directory_(with_options(context, options), {.block_bytes = options.block_bytes},
                     std::make_shared<typename Directory::Cache>(options.cache_bytes_max)) {}

    static TableContext with_options(TableContext context, const Options& options) {
        context.codecs = options.codecs;
        context.map_files = options.map_files.value_or(std::same_as<Reads, reads::Mapped>);
        return context;
    }

    // Unless the options name an algorithm, the store continues with that of its newest file.
    void choose_compression() noexcept {
        const Reader* newest = nullptr;
        for (const auto& file : current_->open_files()) {
            uses_compression_ |= file.reader->compressed_with() != compression::Kind::none;
            if (newest == nullptr || file.reader->file().number > newest->file().number) newest = file.reader.get();
        }
        const compression::Kind kind =
            options_.compression.value_or(newest != nullptr ? newest->compressed_with() : compression::Kind::none);
        uses_compression_ |= kind != compression::Kind::none;
        directory_.compress_with(kind);
    }

    // Checks that the files within each run do not overlap. If they did, lookups would miss keys.
    Result<void> check_runs() const {
        const auto& files = current_->files();
        for (std::size_t at = 1; at < files.size(); ++at) {
            const TableFile& before = files[at - 1];
            const TableFile& file = files[at];
            if (before.level == file.level && before.run == file.run && before.key_last >= file.key_first)
                return failure(Errc::corruption, "open SSTables",
                               directory_.path(before.number) + " and " + directory_.path(file.number) +
                                   " overlap, but the manifest lists them in the same sorted run");
        }
        return {};
    }

    // Returns the number of files if the current Version does not have this one.
    std::size_t index_of(std::uint64_t number) const noexcept {
        std::size_t at = 0;
        while (at < current_->files().size() && current_->files()[at].number != number) ++at;
        return at;
    }

    [[KVILT_NOINLINE, KVILT_COLD]] Result<bool> has_garbage_in(std::size_t at, const Range& range,
                                                               const Snapshots& snapshots,
                                                               const RangeTombstonesPtr& erased,
                                                               const Unflushed* durable) const {
        const OpenFile<Reader>& file = current_->open_files()[at];
        const std::size_t run = current_->run_of(at);
        std::string previous;
        bool has_previous = false;
        Cursor cursor({&file, 1}, sstable::CacheUse::bypass);
        for (cursor.seek(range.from); cursor.valid() && range.before_end(cursor.record().key); cursor.next()) {
            const Record& record = cursor.record();
            if (record.cell.kind == RecordKind::tombstone || (has_previous && record.key == previous)) return true;
            if (erased != nullptr && erased->hides(record.key, record.sequence, sequence_max)) return true;
            if constexpr (Retention::expires)
                if (snapshots.deadline_of(record) <= snapshots.expired_until) return true;
            const Sequence reader = first_reader_of(record.sequence, {snapshots.data(), snapshots.size()});
            KVILT_TRY_ASSIGN(shadowed, current_->contains_above(run, record.key, reader));
            if (shadowed || (durable != nullptr && durable->hides(record.key, record.sequence))) return true;
            previous = record.key;
            has_previous = true;
        }
        KVILT_TRY(cursor.status());
        return false;
    }

    bool fully_compacted(const Version& version, const Snapshots& snapshots, const RangeTombstonesPtr& erased) const {
        if (version.runs() == 0) return true;
        if (version.runs() > 1) return false;
        for (const auto& file : version.open_files())
            if (directory_.has_other_compression(*file.reader)) return false;
        if (erased != nullptr)
            for (const TableFile& file : version.files())
                if (any_may_cover(*erased, file)) return false;
        if constexpr (Retention::expires)
            for (const TableFile& file : version.files())
                if (file.deadlines.any_expired(snapshots.expired_until)) return false;
        bool repeats =
            version.bounds(0).run == last_full_compaction_.run && snapshots == last_full_compaction_.snapshots;
        for (const TableFile& file : version.files())
            repeats = repeats && file.number != last_full_compaction_.last_input;
        if (repeats) return true;
        for (const auto& file : version.open_files())
            if (file.reader->file().tombstones != 0 || !file.reader->single_version()) return false;
        return true;
    }

    Options options_;
    std::uint64_t file_bytes_max_ = options_.file_bytes_max; // see limit_file_bytes()
    LevelLimits limits_;
    Directory directory_;
    const Version* current_ = nullptr;
    bool uses_compression_ = false;        // set only by choose_compression()
    Files unchecked_;                      // newly written files whose blocks are not all verified yet
    std::size_t next_unchecked_block_ = 0; // the next block to verify in unchecked_.back()
    FullCompaction last_full_compaction_{};
    Reclaimer reclaimer_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
