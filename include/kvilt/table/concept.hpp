// The contract of the table slot: sorted, immutable runs of files.
// docs/policies/table.md
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/env/environment.hpp>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

namespace kvilt {

// What the manifest stores about one table file. The files of one (level, run) have disjoint keys and form a sorted
// run. A run at a lower level is newer, and within a level the run with the higher number.
struct TableFile {
    std::uint64_t number = 0; // of the file's name; reused only after the file is gone
    std::uint32_t level = 0;
    std::uint64_t run = 0;
    std::uint64_t bytes = 0;
    std::uint64_t entries = 0;
    std::uint64_t tombstones = 0;
    Sequence sequence_lowest = 0;
    Sequence sequence_highest = 0;
    std::string key_first{};
    std::string key_last{};
    FileDeadlines deadlines{}; // only in the manifest
    Sequence erased_until = 0; // no range tombstone up to here hides a record in it; only in memory

    friend bool operator==(const TableFile&, const TableFile&) = default;
};

// An edit that moves a file to another level or run without rewriting it both removes and adds its number.
struct TableEdit {
    std::vector<TableFile> added{};
    std::vector<std::uint64_t> removed{};
    bool empty() const noexcept { return added.empty() && removed.empty(); }

    // The size of the added files, without those that only move.
    std::uint64_t bytes_written() const noexcept {
        std::uint64_t bytes = 0;
        for (const TableFile& file : added)
            if (std::find(removed.begin(), removed.end(), file.number) == removed.end()) bytes += file.bytes;
        return bytes;
    }
};

struct TableContext {
    Environment environment{};
    std::string directory{};
    std::uint64_t identity = 0; // identity of the store: part of the seed of every checksum
    bool read_only = false;
};

struct TableStats {
    std::uint64_t files = 0;
    std::uint64_t runs = 0;
    std::uint64_t bytes = 0;
    std::uint64_t entries = 0; // records, including tombstones and old versions
    std::uint64_t tombstones = 0;
    std::uint64_t cache_bytes = 0;
    std::uint64_t cache_hits = 0;
    std::uint64_t cache_misses = 0;
};

// A table policy names Tables<Threads>. None has `present` = false and nothing else.
//
//   static Result<std::unique_ptr<Tables>> open(const TableContext&, const Options&, std::vector<TableFile> live)
//       `live` are the files in the manifest. Other files with names of tables are leftovers of a crash.
//   Result<void> check_leftovers(Sequence newest) const
//       Errc::corruption if a leftover was once part of the store and has records that neither the tables nor the log
//       have, whose newest record is `newest`.
//   void remove_leftovers()
//       Call it only after a manifest that names exactly `live` has been synced. The one that was read at opening may
//       not be durable if the last process died.
//
//   class Version: an immutable set of runs. A reader holds an epoch pin while it uses one.
//
//   For maintenance:
//   const Version* current() const                       the newest version
//   const Version* apply(const TableEdit&)
//       Makes and returns the next version. The edit must be durable in the manifest. The caller publishes the version,
//       then retires the former one with retire_delete. A file is deleted from disk with the last version that has it.
//   Prepared prepare(const TableEdit&); const Version* install(Prepared) noexcept
//       apply() in two steps, of which only the first may throw.
//
//   For readers, from any thread:
//   Result<bool> find(const Version&, Bytes key, Sequence at, Found&) const
//       Finds the newest record of `key` at or below `at`, which may be a tombstone. Found has the record and a pin:
//       the record's bytes are valid as long as both the Found and the epoch pin live.
//   class Version::Search(const Version&, Bytes key, Sequence at)
//       The same look-up in steps, as in memtable/concept.hpp; Result<bool> find(Found&) completes it. A default
//       constructed one has no steps.
//   Cursor(const Tables&, const Version&, std::size_t run)
//       Reads all versions of all keys of one run, by ascending key and descending sequence; run 0 is the newest.
//       seek(key) goes to the newest version of the first key at or above `key`; seek_before(key) to the OLDEST version
//       of the last key below it. Also seek_first, seek_last, next, previous, valid, record (valid until the cursor
//       moves) and status: after an error the cursor is not valid.
//       seek_index(key), seek_block(key), seek_entry(key) are seek(key) in three steps, each of which prefetches what
//       the next one reads. peek_next(forwards) returns the record that next() or previous() would go to, or null if it
//       is not at hand. It is valid until the cursor moves or peek_next is called again.
//   static constexpr bool stable_records                   whether a cursor's record is valid as long as the version
//
//   For maintenance, one call at a time:
//   Result<TableEdit> flush(Source& source, const std::vector<Sequence>& snapshots)
//       Writes a new run at level 0 and syncs files and directory. The source has valid, next and record, and yields
//       all versions in the order of Cursor. flush keeps the newest version of each key, and the newest one that each
//       snapshot sees; `snapshots` ascend.
//   plan_flush(Source, snapshots)                        the same as a job with step() and edit(), see below
//   std::unique_ptr<Job> plan(const Version&, const std::vector<Sequence>& snapshots, bool everything)
//       The next compaction, or null if there is nothing to do. `everything` asks for a compaction into one run,
//       without hidden versions and without tombstones that hide nothing.
//   plan_for_reads(const Version&, snapshots, std::uint64_t reads)
//       A job that merges runs so that reads have fewer to search, or null if that does not pay yet. `reads` are the
//       look-ups in several runs since the last flush or compaction.
//   These three take a last argument: the RangeTombstones whose hidden records no reader sees, now or later, or null.
//       Their jobs leave those records out.
//   ErasedFiles find_erased(const Version&, const RangeTombstones&) const
//       The files of which a tombstone hides every record, and the tombstones that hide nothing in the others.
//   std::uint64_t hidden_bytes(const Version&, const RangeTombstone&) const              an estimate
//   std::uint64_t merge_after_reads() const              how many look-ups lie between two such calls; 0: never call it
//   class Job: Result<bool> step(std::size_t bytes_budget) returns true when the job is done and its outputs are
//       synced; then TableEdit edit(). A job that is destroyed earlier removes its outputs.
//   std::unique_ptr<Job> plan_small_files(const Version&, const Snapshots&, const RangeTombstonesPtr& erased)
//       Plans to merge small neighbouring files, which short-lived processes leave. Called while a store is opened,
//       until it returns null.
//   std::uint64_t debt_bytes(const Version&) const       bytes that compactions should have merged already: to
//                                                        slow down writers
//   Result<bool> check_ahead(std::size_t bytes)
//       For idle time: checks about so many bytes of the files written here, as their first read would. Returns true if
//       there is more. It reports an error once; reads that meet the damage report it again.
//   Result<std::uint64_t> verify(const Version&) const   reads and checks all bytes of all files; returns their number
//   Result<bool> verify_next(const Version&, std::uint64_t& number) const               the same for one file: the
//   first
//       above `number`. Optional: without it, the maintenance of a ring checks all files at once.
//   Result<Bytes> verify_at(const Version&, const char* address) const                  for any thread
//       Verifies again the mapped block that contains a byte of a record, and returns the block. The result is empty if
//       the address is in no mapped block: blocks that are read with system calls are verified by each such read.
//   Result<void> verify_copy(std::uint64_t number, FileSystem& files, const std::string& path) const
//       Verifies the checksums of a copy, which is in `files`. If the original is damaged, the error names the
//       original.
//   Result<void> link(const Version&, const std::string& directory) const
//       Makes synced hard links of all files, or verified copies if the file system has no links.
//   std::vector<TableFile> files(const Version&) const
//   Result<std::unique_ptr<File>> open_to_copy(std::uint64_t number, std::string& name) const
//       Opens a file of a version that the caller keeps, for reading, and says which name it must have.
//   TableStats stats(const Version&) const
//
// A job drops a tombstone only if its inputs include every older run that may contain the key.
// Laws: testing/laws/table.hpp. Models: None, Lsm.
template <class T>
concept TablePolicy = Policy<T> && T::slot == Slot::table && requires {
    { T::present } -> std::convertible_to<bool>;
    requires !T::present || requires { typename T::template Tables<threads::One>::Version; };
};

} // namespace kvilt
