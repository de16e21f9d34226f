// The contract for table policies, which manage a store's SSTables.
// See docs/policies/table.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/compression.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/env/environment.hpp>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::ext {

/// The manifest's description of one SSTable.
///
/// Files with the same `level` and `run` have disjoint key ranges and form a sorted run. A run at a lower-numbered
/// level is newer, and within a level the run with the higher number is newer.
struct TableFile {
    std::uint64_t number = 0;      ///< The number in the file's name. It is not reused while the file exists.
    std::uint32_t level = 0;       ///< The level of the LSM tree. Flushes write to level 0.
    std::uint64_t run = 0;         ///< The number of the sorted run that the file belongs to.
    std::uint64_t bytes = 0;       ///< The size of the file in bytes.
    std::uint64_t entries = 0;     ///< The number of records, including tombstones and old versions.
    std::uint64_t tombstones = 0;  ///< The number of tombstones.
    Sequence sequence_lowest = 0;  ///< The lowest sequence number in the file.
    Sequence sequence_highest = 0; ///< The highest sequence number in the file.
    std::string key_first{};       ///< The smallest key in the file.
    std::string key_last{};        ///< The largest key in the file.

    /// A summary of when the file's records expire. It is stored in the manifest, not in the file.
    FileDeadlines deadlines{};
    /// The range tombstones with sequence numbers up to this one are known not to cover any record in the file. This
    /// field is not persisted.
    Sequence erased_until = 0;

    /// Compares all fields.
    friend bool operator==(const TableFile&, const TableFile&) = default;
};

/// A change to the set of SSTables. To move a file to another level or run without rewriting it, an edit lists the file
/// as both removed and added.
struct TableEdit {
    std::vector<TableFile> added{};       ///< The files to add.
    std::vector<std::uint64_t> removed{}; ///< The numbers of the files to remove.

    /// Returns true if the edit neither adds nor removes a file.
    bool empty() const noexcept { return added.empty() && removed.empty(); }

    /// Returns the total size of the added files in bytes, excluding files that are only moved.
    std::uint64_t bytes_written() const noexcept {
        std::uint64_t bytes = 0;
        for (const TableFile& file : added)
            if (std::find(removed.begin(), removed.end(), file.number) == removed.end()) bytes += file.bytes;
        return bytes;
    }
};

/// The location and owner of a set of SSTables, which the engine passes to `Tables::open()`.
struct TableContext {
    Environment environment{};  ///< The file system, clock and executor to use.
    std::string directory{};    ///< The directory that holds the files.
    std::uint64_t identity = 0; ///< The unique ID of the store, which is mixed into every checksum.
    bool read_only = false;     ///< If true, no file may be modified.
    /// The algorithms of compression::Selectable, or null for none. The table policy sets this from its options.
    const compression::Codecs* codecs = nullptr;
};

/// Statistics about the SSTables of one version, and about the block cache. The cache fields are 0 with reads::Mapped.
struct TableStats {
    std::uint64_t files = 0;        ///< The number of SSTables.
    std::uint64_t runs = 0;         ///< The number of sorted runs.
    std::uint64_t bytes = 0;        ///< The total size of the files in bytes.
    std::uint64_t entries = 0;      ///< The number of records, including tombstones and old versions.
    std::uint64_t tombstones = 0;   ///< The number of tombstones.
    std::uint64_t cache_bytes = 0;  ///< The memory used by the block cache, filters and indexes, in bytes.
    std::uint64_t cache_hits = 0;   ///< The number of block reads served from the cache.
    std::uint64_t cache_misses = 0; ///< The number of block reads that missed the cache.
};

/// A policy for the table slot, which stores flushed data in sorted, immutable files (SSTables).
///
/// In addition to the members of Policy, a table policy defines the constant `present`. If `present` is true, it also
/// defines a class template `Tables<Threads>` with the members listed below. `Tables::Version` is an immutable set of
/// sorted runs, and a reader must hold an epoch pin while it uses one. A store with conflict::Expiring uses
/// `ExpiringTables<Threads, ReadPoints>` instead, as table::Lsm defines it.
///
/// **Opening**
///
/// - `static Result<std::unique_ptr<Tables>> open(const TableContext&, const Options&, std::vector<TableFile> live)`
///   opens the files listed in the manifest. Any other SSTables in the directory are leftovers from a crash.
/// - `Result<void> check_leftovers(Sequence newest) const` returns `Errc::corruption` if a leftover was once part of
///   the store and contains records that are in neither the live files nor the log. `newest` is the newest sequence
///   number that was recovered.
/// - `void remove_leftovers()` deletes the leftovers. Call it only after syncing a manifest that lists exactly the
///   `live` files, because the manifest read on open may not be durable if the previous process crashed.
///
/// **Versions**, for the maintenance thread
///
/// - `const Version* current() const` returns the newest version.
/// - `const Version* apply(const TableEdit&)` creates and returns the next version. The edit must already be durable in
///   the manifest. The caller publishes the new version and then retires the previous one with `retire_delete`. A file
///   is deleted from disk when the last version that contains it is destroyed.
/// - `Prepared prepare(const TableEdit&)` and `const Version* install(Prepared) noexcept` split `apply()` into two
///   steps, of which only the first can throw.
///
/// **Reading**, from any thread
///
/// - `Result<bool> find(const Version&, Bytes key, Sequence at, Found&)
///   const` finds the newest record for `key` whose sequence number is at most `at`. The record may be a tombstone. Its
///   bytes stay valid as long as the `Found` object, `key` and the epoch pin exist.
/// - `Version::Search(const Version&, Bytes key, Sequence at)` performs that lookup in steps, as described for
///   SteppedLookupIndex, and its `Result<bool> find(Found&)` completes it. A default-constructed search has no steps.
/// - `Cursor(const Tables&, const Version&, std::size_t run)` iterates over every record of one run, by ascending key
///   and then descending sequence number. Run 0 is the newest.
/// - `static constexpr bool stable_values` is true if the value and stamp of a cursor's record stay valid as long as
///   the version does, and so does a key that directly precedes them in memory. Otherwise they are valid only until the
///   cursor moves. **Every key must survive one `next()` or `previous()`**, because scans do not copy keys.
///
/// A cursor has `seek_first()`, `seek_last()`, `next()`, `previous()`, `valid()`, `record()` and `status()`, and
/// becomes invalid after an error. It also has these members:
///
/// - `seek(key)` moves to the *newest* record of the first key at or after `key`.
/// - `seek_before(key)` moves to the *oldest* record of the last key before `key`.
/// - `seek_index(key)`, `seek_block(key)` and `seek_entry(key)` perform `seek(key)` in three steps, each of which
///   prefetches the memory that the next step reads.
/// - `peek_next(forwards)` returns the record that `next()` or `previous()` would move to, or null if that record is
///   not readily available. The result is valid until the cursor moves or `peek_next()` is called again.
///
/// **Flushing and compaction**, one call at a time
///
/// Long-running work is represented by a `Job`. Its `Result<bool> step(std::size_t bytes_budget)` returns true once the
/// job has finished and its output is synced, after which `TableEdit edit()` returns the result. Destroying an
/// unfinished job deletes its output. A job may drop a tombstone only if its inputs include every older run that might
/// contain the key. In the following calls, `snapshots` is an ascending `std::vector<Sequence>`.
///
/// After each unfinished step of a compaction, the engine calls `Result<TableEdit> take_finished()`. It returns a part
/// of the result that is synced and can be applied early to free space, or an empty edit; `edit()` then omits that
/// part. The `std::uint64_t bytes_written()` of a finished compaction covers all parts.
///
/// - `Result<TableEdit> flush(Source& source, snapshots)` writes a new run at level 0 and syncs the files and the
///   directory. The source has `valid()`, `next()` and `record()`, and yields its records in the same order as a
///   cursor. The flush keeps the newest record of each key, and the newest record visible to each snapshot.
/// - `plan_flush(source, snapshots)` returns the same work as a job.
/// - `std::unique_ptr<Job> plan(const Version&, snapshots, bool everything)` returns the next compaction, or null if
///   there is nothing to do. If `everything` is true, the job merges all files into one run and drops all obsolete
///   records and tombstones.
/// - `plan_for_reads(const Version&, snapshots, std::uint64_t reads)` returns a job that merges runs to speed up reads,
///   or null if that is not yet worthwhile. `reads` is the number of lookups that have searched several runs since the
///   last flush or compaction.
/// - `plan_for_space(const Version&, snapshots)` returns a job that merges all runs to drop overwritten records, or
///   null if there is only one run. `double space_score(bool idle)` is the size of the overwritten records in the
///   current version, divided by the size that the policy tolerates while the store is being written or is `idle`.
///   Above a score of 1, the engine starts the job when its worker has nothing else to do. Above 4, it starts the job
///   in any case, and throttles writers.
/// - `plan_partial_merge(const Version&, snapshots, std::uint64_t bytes_max)` returns a job that merges at most
///   `bytes_max` of the other runs into the oldest, or null. The engine calls it after a compaction had no room.
/// - `std::unique_ptr<Job> plan_small_files(const Version&, snapshots)` returns a job that merges the small adjacent
///   files left by short-lived processes. The engine calls it on open until it returns null.
///
/// The six planning functions take one more argument, which may be null: the `RangeTombstones` that are visible to
/// every current and future reader. Their jobs omit the records that these tombstones cover.
///
/// **Other maintenance**
///
/// - `ErasedFiles find_erased(const Version&, const RangeTombstones&) const` returns the files that are entirely
///   covered by a range tombstone, and the tombstones that cover nothing in the remaining files.
/// - `std::uint64_t covered_bytes(const Version&, const RangeTombstone&) const` estimates the bytes that a range
///   tombstone covers.
/// - `Result<TableEdit> purge(std::uint64_t number, snapshots, const RangeTombstonesPtr&)` rewrites one file within its
///   run, without the records that no reader can see. The engine calls it when the disk has no room for a merge,
///   and to compact a range.
/// - `Result<bool> has_garbage(std::uint64_t number, const Range&, snapshots, const RangeTombstonesPtr&) const` returns
///   false if `purge()` would drop no record of that file within the range.
/// - `Result<std::uint64_t> approximate_size(const Version&, const Range&) const` estimates the bytes that a non-empty
///   range takes. Any thread may call it.
/// - `double garbage_share(std::uint64_t number, snapshots, const RangeTombstonesPtr&) const` estimates the share of a
///   file, from 0 to 1, that `purge()` would drop. Both take one more argument, which may be empty: a
///   `std::function<bool(const Record&)>` that is true for the records that a memtable hides from every reader.
/// - `bool garbage_exceeds(std::uint64_t bytes)` estimates whether overwritten records take more than `bytes`.
/// - `void limit_file_bytes(std::uint64_t bytes)` caps the size of the files that later jobs write.
/// - `std::uint64_t largest_file_bytes(const Version&) const` returns the most disk space that `purge()` needs.
/// - `std::uint64_t merge_after_reads() const` returns the number of lookups between calls to `plan_for_reads()`, or 0
///   to disable those calls.
/// - `std::uint64_t debt_bytes(const Version&) const` returns the number of bytes that are overdue for compaction. The
///   engine uses it to throttle writers.
/// - `std::vector<TableFile> files(const Version&) const` lists the files of a version, and
///   `TableStats stats(const Version&) const` summarizes them.
///
/// **Verification and backup**
///
/// - `Result<bool> check_ahead(std::size_t bytes)` uses idle time to verify about `bytes` bytes of newly written files,
///   so that the first reader does not have to. It returns true if there is more to verify. It reports each error only
///   once, but reads of the damaged data report the error again.
/// - `Result<std::uint64_t> verify(const Version&) const` verifies all files and returns the number of bytes checked.
/// - `Result<bool> verify_next(const Version&, std::uint64_t& number) const` verifies the first file whose number is
///   greater than `number`. It is optional; without it, ring maintenance scrubs all files in one step.
/// - `Result<Bytes> verify_at(const Version&, const char* address) const` verifies the mapped block that contains
///   `address` again and returns the block. Any thread may call it. The result is empty if the address is not in a
///   mapped block; blocks read with system calls are verified on every read anyway.
/// - `Result<void> verify_copy(std::uint64_t number, FileSystem& files, const std::string& path)
///   const` verifies the checksums of a copy of file `number`, located at `path` in `files`. If the original is
///   damaged, the error names the original.
/// - `Result<void> link(const Version&, const std::string& directory) const` creates hard links to all files in
///   `directory` and syncs them. If the file system does not support links, it makes verified copies.
/// - `Result<std::unique_ptr<File>> open_to_copy(std::uint64_t number, std::string& name)
///   const` opens a file for reading and sets `name` to the name that its copy must have. The caller must keep a
///   version that contains the file alive.
///
/// To test a policy, use the checks in `<kvilt/testing/laws/table.hpp>`.
template <class T>
concept TablePolicy = Policy<T> && T::slot == Slot::table && requires {
    { T::present } -> std::convertible_to<bool>;
    requires !T::present || requires { typename T::template Tables<threads::One>::Version; };
};

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
