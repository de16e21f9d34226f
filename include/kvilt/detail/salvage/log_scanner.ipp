// Definitions for log_scanner.hpp.
#pragma once

#include <kvilt/detail/salvage/log_scanner.hpp>

namespace kvilt::inline KVILT_ABI::detail::salvage {

KVILT_DECL Result<void> LogScanner::run() {
    KVILT_TRY(load());
    std::set<SegmentNumber> numbers = expected();
    for (const auto& [number, segment] : segments_) numbers.insert(number);
    for (const SegmentNumber number : numbers) {
        if (const auto found = segments_.find(number); found != segments_.end())
            walk(number, found->second);
        else
            add_gap(inventory_->directory, 0, {});
    }
    for (const std::string& path : unreadable_) add_gap(path, 0, {});
    close_gaps(sequence_max);
    return {};
}

KVILT_DECL bool LogScanner::counts(SegmentNumber number) const noexcept {
    return number != 0 && (!inventory_->lists_all_files || state().counts(number));
}

KVILT_DECL Result<void> LogScanner::load() {
    std::vector<std::string> headerless;
    for (const std::string& path : inventory_->logs) {
        KVILT_TRY_ASSIGN(first, read_file(*files_, path, FileHeader::bytes));
        const auto header = FileHeader::read(first, "log");
        if (header && header->version != log::detail::segment_format_version)
            return failure(Errc::incompatible, "salvage", path + " was written by a newer version of kvilt");
        if (!header) headerless.push_back(path);
        if (!header || header->identity != identity() || !counts(header->number)) continue;
        KVILT_TRY_ASSIGN(segment, read_segment(path));
        segment.previous_end = header->previous_end;
        segment.frames = find_frames(*segment.bytes, identity(), header->number);
        add(header->number, std::move(segment));
    }
    for (const std::string& path : headerless) KVILT_TRY(load_headerless(path));
    return {};
}

KVILT_DECL Result<LogScanner::Segment> LogScanner::read_segment(const std::string& path) const {
    KVILT_TRY_ASSIGN(bytes, read_file(*files_, path));
    return Segment{.path = path, .bytes = std::make_shared<const std::string>(std::move(bytes))};
}

KVILT_DECL void LogScanner::add(SegmentNumber number, Segment segment) {
    Segment& known = segments_[number];
    if (known.bytes == nullptr || known.frames.size() < segment.frames.size()) known = std::move(segment);
}

KVILT_DECL Result<void> LogScanner::load_headerless(const std::string& path) {
    KVILT_TRY_ASSIGN(segment, read_segment(path));
    const Bytes bytes = *segment.bytes;
    if (bytes.find_first_not_of('\0', FileHeader::bytes) == bytes.npos) return {};
    std::set<SegmentNumber> likely = expected();
    likely.insert({state().unlisted_from, coding::load<SegmentNumber>(bytes.data() + 12),
                   *log::detail::segment_file_number(detail::file_name_of(path))});
    for (const auto& [number, known] : segments_) likely.insert({number - 1, number + 1});
    for (const SegmentNumber number : state().freed) likely.insert({number, number + 1});
    for (SegmentNumber back = 1; back <= std::min(state().unlisted_from, 8U); ++back)
        likely.insert(state().unlisted_from - back); // a spare file
    for (auto number = likely.rbegin(); number != likely.rend(); ++number) {
        if (const auto known = segments_.find(*number); known != segments_.end() && !known->second.frames.empty())
            continue;
        segment.frames = find_frames(bytes, identity(), *number);
        if (segment.frames.empty()) continue;
        if (counts(*number)) add(*number, std::move(segment));
        return {};
    }
    unreadable_.push_back(path);
    return {};
}

KVILT_DECL std::set<SegmentNumber> LogScanner::expected() const {
    // Long gaps need not be enumerated in full, because consecutive missing segments are reported as one loss.
    constexpr SegmentNumber gap_max = 64;
    std::set<SegmentNumber> numbers;
    if (!inventory_->lists_all_files) return numbers;
    for (const SealedSegment& sealed : state().sealed) numbers.insert(sealed.number);
    if (counts(state().reopened.number)) numbers.insert(state().reopened.number);
    if (counts(state().marked.number)) numbers.insert(state().marked.number);
    for (const auto& [number, segment] : segments_)
        for (SegmentNumber before = number - std::min(number, gap_max); before < number; ++before)
            if (before >= state().unlisted_from && counts(before)) numbers.insert(before);
    return numbers;
}

KVILT_DECL std::size_t LogScanner::known_end(SegmentNumber number) const {
    if (const SealedSegment* sealed = state().find_sealed(number); sealed != nullptr && inventory_->lists_all_files)
        return sealed->end;
    const auto next = segments_.find(number + 1);
    return next == segments_.end() ? 0 : next->second.previous_end;
}

KVILT_DECL void LogScanner::walk(SegmentNumber number, const Segment& segment) {
    constexpr std::size_t commit_bytes_min = Frame::header_bytes + LogRecord::header_bytes;
    const Bytes bytes = *segment.bytes;
    const std::size_t end = known_end(number);
    std::size_t at = FileHeader::bytes;
    bool marked = false; // the last frame is an empty one from write_synced_mark()
    const auto skip_to = [&](std::size_t next) {
        if (next >= at + commit_bytes_min)
            add_gap(segment.path, at, bytes.substr(std::min(at, bytes.size()), next - at));
    };
    for (const Frame& frame : segment.frames) {
        if (end != 0 && frame.end() > end) break; // it was never acknowledged
        skip_to(frame.position.offset);
        take(frame, segment.path);
        at = frame.end();
        marked = frame.records.empty() && frame.kind != FrameKind::seal;
    }
    // If the segment's end is unknown, we cannot tell a damaged last commit from a torn write or stale data, so any
    // non-zero tail is reported as a loss.
    const Bytes tail = bytes.substr(std::min(at, bytes.size()), commit_bytes_min);
    const bool is_in_manifest = state().marked.number == number;
    const std::size_t durable_end = std::max(state().reopened.number == number ? state().reopened.offset : 0,
                                             is_in_manifest ? state().marked.end : 0);
    if (end != 0)
        skip_to(end);
    else if (is_in_manifest && log::detail::is_truncated(bytes, identity(), state().marked))
        add_gap(segment.path, at, {});
    else
        skip_to(std::max(durable_end, !marked && !sstable::zeros(tail) ? bytes.size() : 0));
}

KVILT_DECL void LogScanner::take(const Frame& frame, const std::string& path) {
    std::optional<shards::BatchParts> descriptor;
    std::vector<const LogRecord*> found;
    bool first = true;
    frame.for_each([&](const LogRecord& record) {
        if (std::exchange(first, false) && frame.kind == FrameKind::part)
            descriptor = shards::BatchParts::parse(record.value());
        else
            found.push_back(&record);
    });
    for (const LogRecord* const record : found) {
        if (record->kind() == RecordKind::range_tombstone)
            range_tombstones.emplace_back(*record);
        else if (record->sequence() > flushed_)
            records.push_back(record->record());
    }
    if (found.empty() || frame.kind == FrameKind::copy) return;
    close_gaps(found.front()->sequence() - 1);
    last_commit_ = std::max(last_commit_, found.back()->sequence());
    if (descriptor) parts.push_back({std::move(*descriptor), describe_part(found, path, frame.position.offset)});
}

KVILT_DECL SalvageLoss LogScanner::describe_part(const std::vector<const LogRecord*>& part, const std::string& path,
                                                 std::size_t offset) {
    const auto [least, greatest] = std::minmax_element(
        part.begin(), part.end(), [](const LogRecord* a, const LogRecord* b) { return a->key() < b->key(); });
    return {.kind = SalvageLoss::Kind::partial_commit,
            .file = path,
            .offset = offset,
            .keys = {std::string((*least)->key()), after((*greatest)->key())},
            .first_commit = part.front()->sequence(),
            .last_commit = part.back()->sequence()};
}

KVILT_DECL void LogScanner::add_gap(const std::string& path, std::size_t offset, Bytes bytes) {
    if (!gaps_.empty() && gaps_.back().file == path && offset == 0) return;
    gaps_.push_back({.kind = SalvageLoss::Kind::commits, .file = path, .offset = offset});
    if (bytes.size() < Frame::header_bytes) return;
    const Bytes rest = bytes.substr(Frame::header_bytes);
    bytes = rest.substr(0, coding::load<std::uint32_t>(bytes.data() + 4));
    const std::size_t frame_bytes = bytes.size();
    bool erases_range = false; // whose keys are unknown
    while (LogRecord::checked_bytes(bytes) != 0) {
        const auto* const record = reinterpret_cast<const LogRecord*>(bytes.data());
        if (record->sequence() != 0) gaps_.back().probable_keys.emplace_back(record->key());
        erases_range |= record->kind() == RecordKind::range_tombstone;
        bytes.remove_prefix(record->bytes());
    }
    gaps_.back().is_one_frame = !erases_range && !gaps_.back().probable_keys.empty() && bytes.empty() &&
                                sstable::zeros(rest.substr(frame_bytes));
}

KVILT_DECL void LogScanner::close_gaps(Sequence last) {
    for (SalvageLoss& gap : std::exchange(gaps_, {})) {
        if (last > last_commit_) {
            gap.first_commit = last_commit_ + 1;
            gap.last_commit = last;
        }
        if (last > last_commit_ || cleaned_) losses.push_back(std::move(gap));
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::salvage
