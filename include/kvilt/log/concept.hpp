// The contract of the log slot. A log owns segments: memory in which the records live, and from which they are
// recovered.
// docs/policies/log.md
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/frame.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/search.hpp>
#include <kvilt/env/environment.hpp>

#include <memory>
#include <string>
#include <vector>

namespace kvilt {

// When an acknowledged write is on the device. {.sync = true} asks for more safety for a single call.
enum class Sync : std::uint8_t {
    never,       // when the operating system writes it; whether it survives a killed process depends on the log policy
    interval,    // at least every sync_interval; needs threads::Many
    every_write, // before the call returns; many threads share one device sync
};

using SegmentNumber = std::uint32_t;

// Where a log is opened, and for which store.
struct LogContext {
    Environment environment{};
    std::string directory{};
    std::uint64_t identity = 0;
    bool read_only = false;
    std::size_t segment_bytes_cap = ~std::size_t{0}; // in addition to the policy's own option
    bool keeps_history = false;                      // else files of log::WithHistory are removed
};

// A segment that gets no more frames.
struct SealedSegment {
    SegmentNumber number = 0;
    std::uint32_t end = 0; // bytes in use: the end of its last valid frame
};

// What the manifest knows about the log. A segment counts if it is in `sealed`, or if its number is at least
// `unlisted_from` and not in `freed`. All other segments are leftovers.
struct LogState {
    std::vector<SealedSegment> sealed{}; // durable up to their ends
    SegmentNumber unlisted_from = 1;
    std::vector<SegmentNumber> freed{}; // sorted; only numbers at or above unlisted_from
    LogPosition reopened{};             // if this unlisted segment counts, it is durable at least up to here

    bool counts(SegmentNumber number) const noexcept {
        return find_sealed(number) != nullptr || (number >= unlisted_from && !is_freed(number));
    }
    // The entry in `sealed`, or null.
    const SealedSegment* find_sealed(std::uint64_t number) const noexcept {
        for (const SealedSegment& segment : sealed)
            if (segment.number == number) return &segment;
        return nullptr;
    }
    bool is_freed(std::uint64_t number) const noexcept {
        const std::size_t at = first_index(freed.size(), [&](std::size_t one) { return freed[one] >= number; });
        return at < freed.size() && freed[at] == number;
    }
};

// What a scan of the segments has found. The scan changes nothing on disk.
struct LogScan {
    std::vector<SealedSegment> segments{}; // in commit order, up to the cut
    bool clean = false;                    // the log was closed cleanly, with a seal
    LogPosition cut{};                     // where the valid part ends, if bytes_cut > 0
    std::uint64_t bytes_cut = 0;           // the torn tail, and everything later in commit order

    // Also cuts everything from `position` on, because a batch over several shards is incomplete there.
    void truncate(LogPosition position);
};

// A position among the records of one segment. A walk may pause anywhere, and then also sees what was committed
// meanwhile.
struct LogCursor {
    SegmentNumber number = 0;
    std::uint32_t offset = 0;    // bytes passed
    std::uint32_t frame_end = 0; // of the present frame
};

// A log policy has a member template Log<Threads>. The memory of a segment does not move between begin() and free():
// indexes point into it. The owner holds its writer lock around begin, commit, rotate and free; sync() may run at the
// same time, with the owner's sync lock held. After an error of commit or sync, the owner appends nothing more to the
// active segment, and calls rotate first. Members marked (files) are only needed in logs with files.
//
// static Result<std::unique_ptr<Log>> open(const LogContext&, const Options&)
//
// Recovery, before the first rotate():
// Result<LogScan> scan(const LogState&)
//     Finds out which frames count. Errc::corruption: bytes are damaged that are known to have been synced.
// Result<void> replay(const LogScan&, visit)
//     Calls Result<void> visit(const Frame&) for each frame in commit order. The records do not move afterwards, so
//     the index may point at them.
// Result<std::vector<SealedSegment>> finish_recovery(const LogScan&)
//     Makes durable what was recovered. Before the first rotate(), the caller stores the result in the manifest, with
//     unlisted_from = next_number(). From then on the recovered frames count as synced.
// LogPosition reopen_last()
//     Optional step after finish_recovery(): makes the last recovered segment active again if that is safe, so that a
//     short-lived process needs no new file. Returns its end, or a zero position if no segment is active. The caller
//     leaves this segment out of the manifest's list, and stores the position as `reopened` and its number as
//     `unlisted_from`.
// void remove_leftovers()
//     Deletes the files that do not count, once the manifest has been stored. rotate() does so too.
// bool fragmented() const
//     Whether the log has clearly more segments than one process would have needed for the same bytes.
//
// Writing:
// std::size_t room() const
//     The size of the largest body that fits into the active segment; 0 if there is none.
// char* begin(std::size_t body_bytes)
//     Where to write the LogRecords of the next body, which must fit. Has no effect until commit().
// Result<LogPosition> commit(FrameKind, std::size_t body_bytes)
//     Makes the frame as safe as the policy promises, and returns its end. Does not throw.
// Result<void> rotate(std::size_t body_bytes)
//     Begins a segment with room for this body. After an error (Errc::full) or an exception nothing has changed,
//     except that there may be no active segment, and the call may be repeated.
// Result<void> end_segment()
//     Leaves no segment active until the next rotate(). After an error nothing has changed.
// void prepare_ahead(bool may_grow)                                                                          (files)
//     Prepares the memory that the writer will need next and, if the log may take more of the device, the next file.
//     Runs beside the writer, one call at a time.
//
// Durability:
// Result<void> sync(SegmentNumber from = 0)
//     When it returns, everything committed before the call in segment `from` and later ones survives power loss.
//     For any thread; a second caller waits, and gets the error of the first. If the sync of a segment fails, every
//     later sync fails too, until the segment is freed. For that, the engine copies its records to a new segment,
//     makes the copies durable with sync(from), which leaves out older segments, and then frees it.
// void mark_synced()                                                                                      (files)
//     Writes to the log how far it is synced, so that recovery does not take damage to the last frames for a torn
//     tail. Called after sync(), with the writer lock held.
// void roll_back(LogPosition from, Error)                                                                  (files)
//     Drops the frames of the active segment from there on, because of the error. Nothing may be appended before
//     rewrite_to_new_file(), which leaves them out.
// Result<void> rewrite_to_new_file()
//     Repairs the log after a failure: writes each segment that is not durable to a new file with the same name and
//     number, and syncs it. The records in memory do not move. No other call may run meanwhile; rotate() comes next.
//     After an error it may be repeated.
// Result<void> seal()
//     For a clean close: syncs, appends a seal, and syncs again.
// LogPosition end() const, synced() const
//     For any thread.
//
// Segments:
// SegmentNumber active() const                          0 if there is none
// SegmentNumber next_number() const                     what the next rotate() takes; above every number on disk
// std::vector<SegmentNumber> segments() const           those with frames, in commit order
// SegmentNumber segment_of(const LogRecord*) const
// std::size_t used_bytes(SegmentNumber) const, capacity_bytes(SegmentNumber) const
// void for_each(SegmentNumber, visit) const             calls visit(LogRecord&) for each record, in order
// LogRecord* next(LogCursor&) const                     the same one by one; null after the last record
//     Neither verifies checksums. Both stop early at a damaged length, so that they never leave the segment.
// void limit_segment_bytes(std::size_t)                 for later segments, unless a body needs more
// void free(SegmentNumber)
//     Allows the log to reuse or delete the segment. The manifest edit that frees it must be durable, and no reader
//     may see its records any more.
// void limit_spare_bytes(std::size_t)                   how much of free segments is kept for rotate()
// void remove_freed()                                                                                     (files)
//     Deletes the files that the two calls above have left, because that takes milliseconds. For any thread.
// std::size_t memory_bytes() const                      of all segments, including spare ones
// std::size_t disk_bytes() const
// Result<std::uint64_t> verify() const                  checks every frame; returns the bytes checked
//
// For any thread that writes records elsewhere, while it keeps their segment from being freed. Both verify the bytes
// in memory, which are the ones that it copies, and return Errc::corruption.                                  (files)
// Bytes contents(SegmentNumber) const                   the file header and all frames
// Result<std::uint32_t> verify_frames(LogPosition from, std::size_t until = all) const
//     Verifies the frames that begin from `from` up to the offset `until`, at least one. Returns where they end.
// Result<Bytes> verify_at(const char* address) const
//     Verifies the frame that contains the address and returns its records; they are empty if no segment contains it.
//
// A policy has a constant `survives_process`: whether a commit survives if the process is killed. It provides
// `durable` if it has files. Laws: testing/laws/log.hpp. Models: None, Mapped, Written, Buffered.
template <class L>
concept LogPolicy = Policy<L> && L::slot == Slot::log &&
                    requires(typename L::template Log<threads::One>& log, const LogContext& context,
                             const typename L::Options& options, const LogRecord* record) {
                        { L::survives_process } -> std::convertible_to<bool>;
                        { L::template Log<threads::One>::open(context, options) };
                        { log.room() } -> std::same_as<std::size_t>;
                        { log.begin(std::size_t{}) } -> std::same_as<char*>;
                        { log.commit(FrameKind::records, std::size_t{}) } -> std::same_as<Result<LogPosition>>;
                        { log.rotate(std::size_t{}) } -> std::same_as<Result<void>>;
                        { log.end_segment() } -> std::same_as<Result<void>>;
                        { log.segment_of(record) } -> std::same_as<SegmentNumber>;
                        log.free(SegmentNumber{});
                        log.limit_spare_bytes(std::size_t{});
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

} // namespace kvilt
