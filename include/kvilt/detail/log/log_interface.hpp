// The interface between the engine and its log. MemoryLog (log/none.hpp) and SegmentLog implement it, and HistoryLog
// (log/with_history.hpp) extends SegmentLog. Policies do not see it: they only supply SegmentLog's writer.
//
// A log is a sequence of segments. Each commit appends one frame to the active segment, and the memtable points
// directly at the records in that frame.
//
// 1. A record never moves between `begin()` and the call to `free()` for its segment.
// 2. The engine holds its writer lock while it calls `begin()`, `commit()`, `rotate()` or `free()`. Another thread may
//    be running `sync()` at the same time, under the engine's sync lock.
// 3. After `commit()` or `sync()` fails, the engine calls `rotate()` before it appends anything else.
// 4. A commit is never taken back, and the checksummed bytes before `end()` never change. Other threads verify them
//    without a lock.
//
// MemoryLog lacks the members marked (files), and also `reopen_last()`, `remove_leftovers()` and `fragmented()`.
//
// Opening and recovery, before the first `rotate()`
//
// - `static Result<std::unique_ptr<Log>> open(const LogContext&, const Options&)` creates the log object.
// - `Result<LogScan> scan(const LogState&)` determines which frames are valid. It returns `Errc::corruption` if it
//   finds damage in data that is known to have been synced.
// - `Result<void> replay(const LogScan&, visit)` calls `Result<void> visit(const Frame&)` for each frame in commit
//   order. The records do not move afterwards, so the index can point at them.
// - `Result<std::vector<SealedSegment>> finish_recovery(const LogScan&)` makes the recovered frames durable. Before
//   the first `rotate()`, the caller stores the result in the manifest, with `unlisted_from = next_number()`. From
//   then on, the recovered frames are considered synced.
// - `LogPosition reopen_last()` is an optional step after `finish_recovery()`. It makes the last recovered segment
//   active again if that is safe, so that a short-lived process does not need a new file. It returns the end of that
//   segment, or a zero position if no segment is active. The caller omits the segment from the manifest's list, and
//   stores the position as `reopened` and the segment's number as `unlisted_from`.
// - `void remove_leftovers()` deletes the segment files that are not live. The manifest must have been stored first.
//   `rotate()` also deletes these files.
// - `bool fragmented() const` returns whether the log has far more segments than a single process would have created
//   for the same amount of data.
//
// Writing
//
// - `std::size_t room() const` returns the size of the largest frame body that fits in the active segment, or 0 if no
//   segment is active.
// - `char* begin(std::size_t body_bytes)` returns the address at which to write the records of the next frame. The
//   body must fit in `room()`. The call has no effect until `commit()`.
// - `Result<LogPosition> commit(FrameKind, std::size_t body_bytes)` appends the frame with the durability that the
//   policy promises, and returns the position of its end. It must not throw.
// - `Result<void> prepare_commit(FrameKind, std::size_t body_bytes)` (files) is the part of `commit()` that can fail.
//   It writes the frame but leaves `end()` unchanged, so that a commit can depend on other logs. If it succeeds, the
//   writer's next call is one of the following two.
// - `void finish_commit()` (files) moves `end()` past the prepared frame.
// - `void abort_commit(Error)` (files) drops the prepared frame because of the given error. Nothing may be appended
//   until `rewrite_to_new_file()` has run, which omits the frame.
// - `Result<void> rotate(std::size_t body_bytes)` starts a new segment with room for a body of this size. If it throws
//   or fails, for example with `Errc::full`, the log may be left without an active segment but is otherwise unchanged,
//   and the call can be retried.
// - `Result<void> end_segment()` ends the active segment without starting a new one. If it fails, the log is
//   unchanged.
// - `void prepare_ahead(bool may_grow)` (files) prepares the memory that the writer will need next. If `may_grow` is
//   true, it also prepares the next file. It may run concurrently with the writer, but only one call runs at a time.
//
// Durability
//
// - `Result<void> sync(SegmentNumber from = 0)` makes all earlier commits in segments `from` and later survive a power
//   loss. Any thread may call it; a second caller waits for the first and receives its error. Once a segment has
//   failed to sync, every later sync must fail until that segment is freed. To recover, the engine copies the records
//   to a new segment, syncs the copies by passing that segment as `from`, and frees the failed segment.
// - `void mark_synced()` (files) records the synced position in the log itself, so that recovery does not mistake
//   damage to the last frames for a torn tail. The engine calls it after `sync()`, with the writer lock held.
// - `std::vector<SegmentNumber> segments_to_rewrite() const` (files) returns the segments that have failed or are not
//   durable.
// - `Result<void> rewrite_to_new_file()` repairs the log after a failure. It writes the commits of each such segment
//   to a new file with the same name and number, and syncs that file. The records stay where they are in memory. The
//   caller holds the writer and sync locks. A rewritten segment is no longer active. It can be retried after an error.
// - `bool maps_files() const` (files) tells whether a replaced file keeps its space until its segment is freed.
// - `Result<void> seal()` closes the log cleanly: it syncs, appends a seal, and syncs again.
// - `LogPosition end() const` and `LogPosition synced() const` return the last committed position and the last synced
//   position. Any thread may call them.
//
// Segments
//
// - `SegmentNumber active() const` returns the active segment, or 0 if there is none.
// - `SegmentNumber next_number() const` returns the number that the next `rotate()` will use, which is higher than
//   every number on disk.
// - `std::vector<SegmentNumber> segments() const` returns the non-empty segments in commit order.
// - `SegmentNumber segment_of(const LogRecord*) const` returns the segment that contains a record.
// - `std::size_t used_bytes(SegmentNumber) const` and `std::size_t capacity_bytes(SegmentNumber) const` return the
//   used and total size of a segment.
// - `void for_each(SegmentNumber, visit) const` calls `visit(LogRecord&)` for each record in order, and
//   `LogRecord* next(LogCursor&) const` returns the records one at a time, followed by null. Neither verifies
//   checksums. Both stop at a corrupt length field, so they never read past the end of the segment.
// - `void limit_segment_bytes(std::size_t)` caps the size of future segments, except those created for a larger body.
// - `void shrink_segments()` makes the segments of a log with files grow from their minimum size again.
// - `void resume_segment(SegmentNumber) noexcept` makes an existing segment active again, or none if the number is 0.
//   `void pool_segments(std::size_t segment_bytes, std::size_t spare_bytes_max)` names the usual segment size and
//   limits the memory of all freed segments. Only MemoryLog has these two, for evicting memtables.
// - `void free(SegmentNumber)` lets the log reuse or delete a segment. The manifest edit that frees the segment must
//   be durable, and its records must no longer be visible to any reader.
// - `void limit_spare_bytes(std::size_t)` caps the total size of the freed segments that are kept for reuse.
// - `void remove_freed()` (files) deletes the files released by `free()` and `limit_spare_bytes()`. It is a separate
//   call because deleting a file can take milliseconds. Any thread may call it.
// - `std::size_t memory_bytes() const` and `std::size_t disk_bytes() const` return the memory and disk space used by
//   the log. The memory includes spare segments.
// - `Result<std::uint64_t> verify() const` checks every frame and returns the number of bytes checked.
//
// Verifying records before they are copied (files)
//
// Any thread may call these members, provided that it keeps the segment from being freed. The two checks examine the
// bytes in memory, because those are the bytes that will be copied, and return `Errc::corruption` on a mismatch.
//
// - `Bytes contents(SegmentNumber) const` returns the file header and all frames of a segment.
// - `Result<std::uint32_t> verify_frames(LogPosition from, std::size_t until = all)
//   const` verifies the frames that start between `from` and the offset `until`. It always verifies at least one
//   frame, and returns the offset at which the last one ends.
// - `Result<Bytes> verify_at(const char* address) const` verifies the frame that contains `address` and returns its
//   records. The result is empty if the address is not in any segment.
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/frame.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/search.hpp>
#include <kvilt/env/environment.hpp>

#include <memory>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// The log that the policy `L` selects.
template <class L, class Threads = threads::One>
using LogOf = typename L::Implementation::template Log<L, Threads>;

// Identifies a log segment. Numbers start at 1 and only increase; 0 means no segment.
using SegmentNumber = std::uint32_t;

// The location and owner of a log, which the engine passes to `Log::open()`.
struct LogContext {
    Environment environment{};  // The file system, clock and executor to use.
    std::string directory{};    // The directory that holds the segment files.
    std::uint64_t identity = 0; // The unique ID of the store that owns the log.
    bool read_only = false;     // If true, the log must not modify any file.
    // An upper bound on the segment size in bytes, which applies in addition to the policy's own limit.
    std::size_t segment_bytes_cap = ~std::size_t{0};
    // Whether the log maintains the history files of log::WithHistory.
    bool keeps_history = false;
    bool is_new_store = false; // Whether the store is being created.
};

// A log segment to which no more frames will be appended.
struct SealedSegment {
    SegmentNumber number = 0; // The segment's number.
    std::uint32_t end = 0;    // The byte offset of the end of the last valid frame.
};

// The newest segment that is known to have been synced; see Manifest::mark_synced().
struct MarkedSegment {
    SegmentNumber number = 0;   // The segment's number, or 0 if there is no mark.
    std::uint32_t end = 0;      // The byte offset up to which it is durable, or 0 if that was not recorded.
    std::uint32_t capacity = 0; // The length of its file, in bytes.

    LogPosition position() const noexcept { return {number, end}; }
};

// The manifest's record of which segments belong to the log.
//
// A segment is live if it is listed in `sealed`, or if its number is at least `unlisted_from` and it is not listed
// in `freed`. Any other segment file is a leftover that can be deleted.
struct LogState {
    // The segments that the manifest lists explicitly. Each one is durable up to its recorded end.
    std::vector<SealedSegment> sealed{};
    // Segments numbered below this are live only if they are listed in `sealed`.
    SegmentNumber unlisted_from = 1;
    // The freed segments whose numbers are at least `unlisted_from`, in ascending order.
    std::vector<SegmentNumber> freed{};
    // The end of the last recovered segment, if recovery reopened that segment for writing instead of adding it to
    // `sealed`. As long as the segment is live, it is durable up to this position.
    LogPosition reopened{};
    // The manifest's mark at the time when the manifest was read.
    MarkedSegment marked{};

    // Returns whether segment `number` is live.
    bool counts(SegmentNumber number) const noexcept {
        return find_sealed(number) != nullptr || (number >= unlisted_from && !is_freed(number));
    }

    // Returns the entry for segment `number` in `sealed`, or null.
    const SealedSegment* find_sealed(std::uint64_t number) const noexcept {
        for (const SealedSegment& segment : sealed)
            if (segment.number == number) return &segment;
        return nullptr;
    }

    // Returns whether this state already records exactly `segments`, in order, as durable up to their ends.
    bool describes(const std::vector<SealedSegment>& segments) const noexcept {
        const bool has_reopened = reopened.number == unlisted_from;
        if (!freed.empty() || segments.size() != sealed.size() + (has_reopened ? 1 : 0)) return false;
        for (std::size_t at = 0; at < segments.size(); ++at) {
            const SealedSegment known =
                at < sealed.size() ? sealed[at] : SealedSegment{reopened.number, reopened.offset};
            if (segments[at].number != known.number || segments[at].end != known.end) return false;
        }
        return true;
    }

    // Returns whether segment `number` is listed in `freed`.
    bool is_freed(std::uint64_t number) const noexcept {
        const std::size_t at = first_index(freed.size(), [&](std::size_t one) { return freed[one] >= number; });
        return at < freed.size() && freed[at] == number;
    }
};

// The result of scanning the log during recovery. Scanning does not modify any file.
struct LogScan {
    std::vector<SealedSegment> segments{}; // The valid segments, in commit order.
    bool clean = false;                    // Whether the log ends with a seal, which marks a clean close.
    LogPosition cut{};                     // The end of the valid prefix. Meaningful only if `bytes_cut > 0`.
    std::uint64_t bytes_cut = 0;           // The bytes to discard: the torn tail and everything after it.
    // Set by the caller if the manifest already records all of `segments` as durable, so `finish_recovery()` need not
    // sync anything. The caller must then sync the directory before it relies on a new commit being durable.
    bool recorded = false;
    // Set by the caller if recovery may succeed although the disk has no room to make the segments durable. `synced()`
    // then stays below `end()` until `rewrite_to_new_file()` has succeeded.
    bool tolerates_full_disk = false;

    // Moves the end of the valid prefix back to `position`. Recovery uses this to drop an incomplete multi-shard
    // batch.
    void truncate(LogPosition position);
};

// A position among the records of one segment. Iteration can pause at any point, and when it resumes it also sees the
// records that were committed in the meantime.
struct LogCursor {
    SegmentNumber number = 0;    // The segment being read.
    std::uint32_t offset = 0;    // The byte offset that the cursor has reached.
    std::uint32_t frame_end = 0; // The byte offset of the end of the current frame.
};

inline void LogScan::truncate(LogPosition position) {
    while (!segments.empty() && LogPosition{segments.back().number, segments.back().end} > position) {
        SealedSegment& last = segments.back();
        const bool whole = last.number > position.number || position.offset <= FileHeader::bytes;
        const std::uint32_t end = whole ? static_cast<std::uint32_t>(FileHeader::bytes) : position.offset;
        bytes_cut += last.end - end;
        last.end = end;
        if (whole) segments.pop_back();
        cut = position;
        clean = false;
    }
}

} // namespace kvilt::inline KVILT_ABI::detail
