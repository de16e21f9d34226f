// The first step of log recovery: decides which frames survive, and whether missing data is a torn tail or corruption.
// It never modifies a file.
// docs/formats/log.md
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/log/segment_file.hpp>
#include <kvilt/detail/log/segment_table.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::log::detail {

// A summary of several frames: where they end, and the highest synced position that they record.
struct FrameRun {
    std::uint32_t end = 0; // end of the last frame
    LogPosition synced{};
    std::uint64_t bytes = 0;
    bool sealed = false; // the last frame is a seal

    KVILT_DECL void add(const Frame& frame) noexcept;
};

// Summarizes the contiguous run of valid frames at the start of the file.
KVILT_DECL FrameRun frames_from_start(Bytes file, std::uint64_t identity, SegmentNumber number) noexcept;

// Summarizes all valid frames at or after `from`, contiguous or not. `bytes` is the 8-byte aligned contents of `file`,
// starting at offset 0. `file` only serves to skip holes, and may be null.
//
// The search takes linear time. Checking a candidate frame costs its length, and the total is capped at a few times the
// file size. Stale data and zeros never reach that cap. Deliberately crafted data can, and then the rest of the file is
// treated as having no frames. Holes, which make up most of a new segment, are skipped because reading them would make
// the kernel allocate memory.
KVILT_DECL FrameRun frames_anywhere(Bytes bytes, const File* file, std::uint64_t identity, SegmentNumber number,
                                    std::size_t from = FileHeader::bytes);

// Analyzes the live segments in `found`, together with the files in `headerless`, which lack a valid header.
//
// 1. A segment that the manifest lists must be complete up to its recorded end. One that it marks must exist.
// 2. Unlisted segments are numbered consecutively, apart from numbers that the manifest lists or records as freed. The
//    log ends at the first missing segment or frame.
// 3. Every frame and segment header, and the manifest's mark, records how far the log had been synced when it was
//    written. If any of them, even one after the gap, shows a synced position beyond the gap, the gap is corruption.
//    Otherwise it is a torn tail.
template <class Segment>
class RecoveryAnalysis {
public:
    RecoveryAnalysis(const LogContext& context, const LogState& state,
                     const SegmentTable<std::shared_ptr<Segment>>& found,
                     const detail::LeanVector<std::shared_ptr<Segment>>& headerless)
        : context_(context), state_(state), found_(found), headerless_(headerless) {}

    Result<LogScan> run() {
        for (const SealedSegment& sealed : state_.sealed) KVILT_TRY(check_sealed(sealed));
        if (const LogPosition at = state_.reopened; at.number >= state_.unlisted_from && state_.counts(at.number))
            KVILT_TRY(check_sealed({at.number, at.offset}));
        walk();
        search_headerless();
        for (const SealedSegment& segment : scan_.segments)
            if (!bad_ && segment.number == synced_.number && segment.end < synced_.offset)
                bad_ = {segment.number, segment.end};
        if (bad_ && synced_ > *bad_) return damage();
        KVILT_TRY(check_marked(state_.marked));
        scan_.clean = !bad_ && last_sealed_;
        if (bad_) {
            scan_.cut = *bad_;
            scan_.bytes_cut = lost_bytes_;
        }
        return std::move(scan_);
    }

private:
    // Returns the first segment number at or above `number` that the manifest neither lists nor records as freed.
    std::uint64_t due(std::uint64_t number) const noexcept {
        while (state_.find_sealed(number) != nullptr || state_.is_freed(number)) ++number;
        return number;
    }

    // The manifest states that the whole segment is durable, so any missing data is corruption.
    Result<void> check_sealed(const SealedSegment& sealed) {
        const Segment* segment = found_.find(sealed.number);
        if (segment == nullptr)
            return failure(Errc::corruption, "scan log",
                           context_.directory + ": segment " + std::to_string(sealed.number) +
                               ", which the manifest lists, is missing: its file was removed or its header is damaged" +
                               damage_cure);
        const FrameRun run = frames_from_start(segment->span().substr(0, sealed.end), context_.identity, sealed.number);
        if (run.end != sealed.end)
            return failure(Errc::corruption, "scan log",
                           segment->path + " at offset " + std::to_string(run.end) +
                               ": no valid frame, but the manifest lists the segment as complete up to offset " +
                               std::to_string(sealed.end) + damage_cure);
        return {};
    }

    // A sync has made the length of this file durable.
    Result<void> check_marked(MarkedSegment marked) {
        if (marked.number == 0 || !state_.counts(marked.number)) return {};
        KVILT_TRY(check_sealed({marked.number, FileHeader::bytes}));
        const Segment& segment = *found_.find(marked.number);
        if (!is_truncated(segment.span(), context_.identity, marked)) return {};
        return failure(Errc::corruption, "scan log", segment.path + " was truncated after a sync" + damage_cure);
    }

    // Checks the unlisted segments in commit order. Frames after the first gap are discarded, but are still read for
    // their synced positions.
    void walk() {
        std::uint64_t expected = due(state_.unlisted_from);
        for (const auto& segment : found_) {
            const SegmentNumber number = segment->number;
            if (const SealedSegment* sealed = state_.find_sealed(number)) {
                scan_.segments.push_back(*sealed);
                continue;
            }
            if (number != expected) mark({static_cast<SegmentNumber>(expected), 0}, segment->header.previous_end);
            const FrameRun run = check_unlisted(*segment, found_.find(number + 1));
            synced_ = std::max(synced_, segment->header.synced);
            if (number == state_.marked.number) {
                synced_ = std::max(synced_, state_.marked.position());
                if (run.end < state_.marked.end) mark({number, run.end}, state_.marked.end);
            }
            if (bad_ && bad_->number != number)
                lost_bytes_ += run.bytes;
            else if (run.end > FileHeader::bytes)
                scan_.segments.push_back({number, run.end});
            last_sealed_ = run.sealed;
            expected = due(std::uint64_t{number} + 1);
        }
        next_number_ = static_cast<SegmentNumber>(expected);
    }

    // Determines where a segment that the manifest does not list ends. If there is a next segment, the header of that
    // segment gives the answer. Otherwise the segment ends after its last contiguous frame, and any valid frame beyond
    // that point indicates a gap. This is true even if the last frame is a seal, because a sealed segment may have been
    // reopened.
    FrameRun check_unlisted(const Segment& segment, const Segment* next) {
        const SegmentNumber number = segment.number;
        const bool bounded = next != nullptr;
        const Bytes bytes = segment.span().substr(0, bounded ? next->header.previous_end : Bytes::npos);
        const FrameRun run = frames_from_start(bytes, context_.identity, number);
        synced_ = std::max(synced_, run.synced);
        if (bounded && run.end == next->header.previous_end) return run;
        const FrameRun later = frames_anywhere(bytes, segment.file.get(), context_.identity, number, run.end);
        synced_ = std::max(synced_, later.synced);
        if (bounded)
            mark({number, run.end}, next->header.previous_end);
        else if (later.bytes > 0)
            mark({number, run.end}, later.end);
        return run;
    }

    // Records a gap at `place`, in a segment whose data extended to `end`.
    void mark(LogPosition place, std::uint32_t end) noexcept {
        const std::uint32_t begin = std::max<std::uint32_t>(place.offset, FileHeader::bytes);
        if (end > begin) lost_bytes_ += end - begin;
        if (!bad_) bad_ = place;
    }

    // A file without a valid header may still contain frames of a missing segment.
    void search_headerless() {
        for (const auto& file : headerless_) {
            for (const SegmentNumber number : missing()) {
                const FrameRun run = frames_of(*file, number);
                if (run.bytes == 0) continue;
                synced_ = std::max(synced_, run.synced);
                lost_bytes_ += run.bytes;
                if (!bad_) bad_ = {number, 0};
            }
        }
    }
    FrameRun frames_of(const Segment& headerless, SegmentNumber number) const {
        return frames_anywhere(headerless.span(), headerless.file.get(), context_.identity, number);
    }

    // Returns the first few segment numbers that should exist but were not found, plus the number after the last
    // segment.
    std::vector<SegmentNumber> missing() const {
        std::vector<SegmentNumber> numbers;
        for (std::uint64_t number = due(state_.unlisted_from); number < next_number_ && numbers.size() < 4;
             number = due(number + 1))
            if (found_.find(static_cast<SegmentNumber>(number)) == nullptr)
                numbers.push_back(static_cast<SegmentNumber>(number));
        numbers.push_back(next_number_);
        return numbers;
    }

    Result<LogScan> damage() const {
        std::string where = context_.directory + ": segment " + std::to_string(bad_->number) + " is missing";
        if (const Segment* segment = found_.find(bad_->number))
            where = segment->path + " at offset " + std::to_string(bad_->offset) + ": no valid frame";
        else
            for (const auto& file : headerless_)
                if (frames_of(*file, bad_->number).bytes > 0)
                    where = file->path + " at offset 0: the header is damaged";
        return failure(Errc::corruption, "scan log",
                       where + ", and everything up to offset " + std::to_string(synced_.offset) + " of segment " +
                           std::to_string(synced_.number) + " had been synced: this is damage, not a torn tail" +
                           damage_cure);
    }

    const LogContext& context_;
    const LogState& state_;
    const SegmentTable<std::shared_ptr<Segment>>& found_;
    const detail::LeanVector<std::shared_ptr<Segment>>& headerless_;

    LogScan scan_{};
    LogPosition synced_{};             // the highest position recorded by any frame, header or mark
    std::optional<LogPosition> bad_{}; // the first gap, in commit order
    std::uint64_t lost_bytes_ = 0;
    // Whether the last segment ends with a seal. It starts as true, because there is no torn tail if the manifest lists
    // every segment.
    bool last_sealed_ = true;
    SegmentNumber next_number_ = 0; // the number after the last segment
};

} // namespace kvilt::inline KVILT_ABI::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/recovery_analysis.ipp>
#endif
