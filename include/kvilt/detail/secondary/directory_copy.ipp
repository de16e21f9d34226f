// Definitions for directory_copy.hpp.
#pragma once

#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/log/recovery_analysis.hpp>
#include <kvilt/detail/log/segment_file.hpp>
#include <kvilt/detail/secondary/directory_copy.hpp>
#include <kvilt/detail/table/format.hpp>

#include <algorithm>
#include <cstring>

namespace kvilt::inline KVILT_ABI::detail::secondary {

inline Result<std::optional<FileHeader>> read_log_header(const File& file) {
    char first[FileHeader::bytes];
    KVILT_TRY_ASSIGN(count, file.read_at(0, first, sizeof first));
    return FileHeader::read({first, count}, "log");
}

inline bool is_same_segment(const std::optional<FileHeader>& a, const std::optional<FileHeader>& b) noexcept {
    if (!a || !b) return !a && !b;
    return a->identity == b->identity && a->number == b->number && a->previous_end == b->previous_end;
}

// Returns the size that the frame header at `offset` declares, or 0 if there is no plausible header.
inline std::size_t declared_frame_bytes(Bytes read, std::size_t offset, std::size_t capacity) noexcept {
    if (read.size() < offset + Frame::header_bytes) return 0;
    const std::size_t bytes = Frame::header_bytes + coding::load<std::uint32_t>(read.data() + offset + 4);
    const bool has_checksum = coding::load<std::uint32_t>(read.data() + offset) != 0;
    return has_checksum && bytes % 8 == 0 && offset + bytes <= capacity ? bytes : 0;
}

inline bool changes_catalogue(const Frame& frame) {
    bool changes = false;
    if (frame.kind != FrameKind::copy)
        frame.for_each([&](const LogRecord& record) {
            changes |= record.key() == map_catalogue_key || record.key().starts_with(collections::entry_key_prefix);
        });
    return changes;
}

inline CapturedFile capture(Bytes contents) {
    auto copy = std::make_shared<FileCopy>(contents.size());
    copy->bytes = contents.copy(copy->memory.data(), contents.size());
    return {.copy = std::move(copy)};
}

KVILT_DECL Result<std::string> DirectoryCopy::read_file(const std::string& name, std::size_t offset,
                                                        std::size_t end) const {
    auto file = files_->open(detail::join_path(path_, name), OpenMode::read);
    if (!file && file.error() == Errc::not_found) return std::string();
    if (!file) return std::unexpected(std::move(file).error());
    KVILT_TRY_ASSIGN(size, (*file)->size());
    std::string contents(std::clamp<std::size_t>(size, offset, end) - offset, '\0');
    KVILT_TRY_ASSIGN(count, (*file)->read_at(offset, contents.data(), contents.size()));
    contents.resize(count);
    return contents;
}

KVILT_DECL Result<std::string> DirectoryCopy::read_manifest_file(std::size_t offset, std::size_t end) const {
    const auto number = engine::parse_current(current_);
    return number ? read_file(engine::manifest_name(*number), offset, end) : std::string();
}

// The name alone is not enough, because the directory may have been replaced with another store or with a backup.
KVILT_DECL Result<bool> DirectoryCopy::is_same_manifest() const {
    const std::size_t compared = std::min<std::size_t>(applied_, 4_KiB);
    KVILT_TRY_ASSIGN(start, read_manifest_file(0, compared));
    KVILT_TRY_ASSIGN(current, read_file("CURRENT"));
    return current == current_ && applied_ <= manifest_.size() && start == Bytes(manifest_).substr(0, compared);
}

KVILT_DECL Result<void> DirectoryCopy::read_manifest() {
    KVILT_TRY_ASSIGN(same, is_same_manifest());
    const std::size_t kept = same ? applied_ : 0;
    if (kept == 0) {
        KVILT_TRY_ASSIGN(current, read_file("CURRENT"));
        current_ = std::move(current);
        applied_ = 0;
        tables_.clear(); // a new writer may reuse the number of a deleted SSTable
        // If parsing fails, manifest_unchanged() needs these earlier bytes to tell damage from a concurrent edit.
        KVILT_TRY_ASSIGN(before, read_manifest_file(0));
        manifest_ = std::move(before);
        KVILT_TRY_ASSIGN(manifest, engine::Manifest::read({.files = files_}, path_));
        state_ = manifest.state();
        applied_ = static_cast<std::uint32_t>(manifest.bytes());
    }
    KVILT_TRY_ASSIGN(rest, read_manifest_file(kept));
    manifest_.resize(kept);
    manifest_ += rest;
    const std::uint32_t number = engine::parse_current(current_).value_or(0);
    while (const auto frame = frame_at(manifest_, state_.identity, {number, applied_})) {
        if (frame->kind != FrameKind::copy)
            if (auto edit = engine::ManifestEdit::decode(*frame)) state_.apply(std::move(*edit));
        applied_ = static_cast<std::uint32_t>(frame->end());
    }
    return state_.required.check_read(path_);
}

KVILT_DECL Result<bool> DirectoryCopy::manifest_unchanged() const {
    // A mark changes nothing. If anything follows it, however, its bytes may be the start of an edit that we saw torn.
    std::size_t from = std::min(applied_ + engine::Manifest::mark_bytes, manifest_.size());
    if (manifest_.find_first_not_of('\0', from) != manifest_.npos) from = applied_;
    KVILT_TRY_ASSIGN(rest, read_manifest_file(from));
    KVILT_TRY_ASSIGN(same, is_same_manifest());
    return same && Bytes(manifest_).substr(from) == rest;
}

KVILT_DECL Result<void> DirectoryCopy::open_tables() {
    std::map<std::uint64_t, std::shared_ptr<File>> live;
    for (const TableFile& table : state_.tables)
        if (const auto known = tables_.find(table.number); known != tables_.end()) live.insert(*known);
    tables_ = std::move(live);
    for (const TableFile& table : state_.tables) {
        if (tables_.contains(table.number)) continue;
        // The writer removes the suffix after the manifest edit, so this order cannot miss the file.
        const std::string path = detail::join_path(path_, sstable::table_name(table.number));
        auto file = files_->open(path, OpenMode::read);
        for (const char* suffix : {sstable::new_table_suffix, ""})
            if (!file && file.error() == Errc::not_found) file = files_->open(path + suffix, OpenMode::read);
        if (!file && file.error() == Errc::not_found) continue;
        if (!file) return std::unexpected(std::move(file).error());
        (*file)->keep_open();
        tables_[table.number] = std::move(*file);
    }
    return {};
}

KVILT_DECL Result<void> DirectoryCopy::read_load_marker() {
    KVILT_TRY_ASSIGN(contents, read_file("KVILT-LOADING"));
    load_marker_ = std::move(contents);
    return {};
}

template <class Visit>
Result<void> DirectoryCopy::visit_log_files(Visit visit) const {
    KVILT_TRY_ASSIGN(names, files_->list(path_));
    for (const std::string& name : names) {
        if (!log::detail::segment_file_number(name)) continue;
        auto file = files_->open(detail::join_path(path_, name), OpenMode::read);
        if (!file && (file.error() == Errc::not_found || file.error().os_code == detail::os::is_directory)) continue;
        if (!file) return std::unexpected(std::move(file).error());
        KVILT_TRY_ASSIGN(header, read_log_header(**file));
        if (!header || state_.log.counts(header->number)) KVILT_TRY(visit(name, **file, header));
    }
    return {};
}

// A single pass could miss a segment that starts during the pass, and still find its successor. The first pass
// therefore only chooses the last segment. All earlier ones are complete by the time that the second pass reads them.
KVILT_DECL Result<NewFrames> DirectoryCopy::read_log(std::vector<Segment>& segments) const {
    using Header = std::optional<FileHeader>;
    SegmentNumber last = 0;
    const auto find_last = [&](const std::string&, const File&, const Header& header) -> Result<void> {
        if (header) last = std::max(last, header->number);
        return {};
    };
    KVILT_TRY(visit_log_files(find_last));
    NewFrames found;
    std::vector<Segment> live;
    const auto read_segment = [&](const std::string& name, const File& file, const Header& header) -> Result<void> {
        if (header && header->number > last) return {};
        KVILT_TRY_ASSIGN(size, file.size());
        Segment segment{.name = name, .header = header, .capacity = std::min<std::size_t>(size, 0xffff'fff8)};
        const SealedSegment* const sealed = header ? state_.log.find_sealed(header->number) : nullptr;
        const auto known = std::find_if(segments.begin(), segments.end(), [&](const Segment& one) {
            return one.name == name && one.capacity == segment.capacity && is_same_segment(one.header, header);
        });
        // A sealed segment may have valid frames after its end, which recovery has discarded.
        const std::size_t limit = std::min<std::size_t>(segment.capacity, sealed != nullptr ? sealed->end : size);
        if (known != segments.end() && known->settled <= limit) segment = *known;
        if (header) KVILT_TRY(read_frames(file, segment, limit, found));
        live.push_back(std::move(segment));
        return {};
    };
    KVILT_TRY(visit_log_files(read_segment));
    segments = std::move(live);
    std::sort(found.frames.begin(), found.frames.end(),
              [](const Frame& a, const Frame& b) { return a.position < b.position; }); // file names are recycled
    return found;
}

// Every read starts at the first frame that has not been verified, because an earlier read may have seen only a part of
// that frame.
KVILT_DECL Result<void> DirectoryCopy::read_frames(const File& file, Segment& segment, std::size_t limit,
                                                   NewFrames& found) const {
    if (limit < FileHeader::bytes) return {};
    if (segment.copy == nullptr) segment.copy = std::make_shared<FileCopy>(segment.capacity);
    char* const data = segment.copy->memory.data();
    if (!is_finished_) segment.header->write(data, "log");
    for (std::size_t wanted = 4_KiB;;) {
        const std::uint32_t from = segment.end = segment.settled;
        KVILT_TRY_ASSIGN(count, file.read_at(from, data + from, std::min(wanted, limit - from)));
        const Bytes read(data, from + count);
        while (const auto frame = frame_at(read, state_.identity, {segment.header->number, segment.end})) {
            segment.end = static_cast<std::uint32_t>(frame->end());
            if (frame->kind == FrameKind::records && frame->records.empty()) continue; // a sync mark
            segment.settled = segment.end;
            found.any = true;
            found.change_catalogue |= changes_catalogue(*frame);
            if (is_finished_) found.frames.push_back(*frame);
        }
        const std::size_t next = segment.end - segment.settled + declared_frame_bytes(read, segment.end, limit);
        if (segment.settled == from && next <= wanted) return {};
        wanted = std::max(next, std::min<std::size_t>(2 * wanted, 1_MiB));
    }
}

KVILT_DECL Result<NewFrames> DirectoryCopy::probe_log() const {
    std::vector<Segment> scratch = segments_;
    for (Segment& segment : scratch) segment.copy = nullptr;
    return read_log(scratch);
}

// Damage can have any length, so the search covers the rest of the file. Only a recycled file has much data there.
KVILT_DECL Result<bool> DirectoryCopy::has_gap(const File& file, const Segment& segment) const {
    const auto ends_here = [&]() -> Result<bool> {
        Segment now = segment;
        now.copy = nullptr;
        NewFrames found;
        KVILT_TRY(read_frames(file, now, now.capacity, found));
        return !found.any && now.end == segment.end;
    };
    KVILT_TRY_ASSIGN(is_idle, ends_here());
    if (!is_idle) return false; // a long search would only let a busy writer get further ahead
    const detail::ZeroedPages memory(segment.capacity);
    for (std::size_t at = segment.end; at < segment.capacity; at = file.seek_data(at + 1_MiB))
        KVILT_TRY(file.read_at(at, memory.data() + at, std::min<std::size_t>(1_MiB, segment.capacity - at)));
    const Bytes whole(memory.data(), segment.capacity);
    if (log::detail::frames_anywhere(whole, &file, state_.identity, segment.header->number, segment.end).bytes == 0)
        return false;
    return ends_here();
}

KVILT_DECL Result<void> DirectoryCopy::copy_if_damaged(Segment& segment) const {
    const auto follows = [&](const Segment& next) {
        return next.header && next.header->number == segment.header->number + 1 &&
               next.header->previous_end <= segment.end;
    };
    if (segment.capacity < FileHeader::bytes) return {};
    if (segment.header && (state_.log.find_sealed(segment.header->number) != nullptr ||
                           std::any_of(segments_.begin(), segments_.end(), follows)))
        return {};
    auto file = files_->open(detail::join_path(path_, segment.name), OpenMode::read);
    if (!file && file.error() == Errc::not_found) return {};
    if (!file) return std::unexpected(std::move(file).error());
    const MarkedSegment marked = state_.log.marked;
    const bool is_whole =
        segment.header && (segment.header->number != marked.number || segment.capacity >= marked.capacity);
    KVILT_TRY_ASSIGN(damaged, is_whole ? has_gap(**file, segment) : true);
    if (!damaged) return {};
    auto whole = std::make_shared<FileCopy>(segment.capacity);
    KVILT_TRY_ASSIGN(count, (*file)->read_at(0, whole->memory.data(), segment.capacity));
    whole->bytes = count;
    // Ignore the copy if the writer has put the file to a new use, or has truncated it.
    KVILT_TRY_ASSIGN(header, read_log_header(**file));
    if (count == segment.capacity && is_same_segment(header, segment.header) &&
        is_same_segment(FileHeader::read({whole->memory.data(), count}, "log"), header))
        segment.copy = std::move(whole);
    return {};
}

KVILT_DECL Result<void> DirectoryCopy::finish(std::map<std::string, CapturedFile>& to) {
    const auto add = [&](const std::string& name, CapturedFile file) {
        to[detail::join_path(path_, name)] = std::move(file);
    };
    add("CURRENT", capture(current_));
    if (!load_marker_.empty()) add("KVILT-LOADING", capture(load_marker_));
    add(engine::manifest_name(engine::parse_current(current_).value_or(0)), capture(manifest_));
    for (auto& [number, file] : tables_) add(sstable::table_name(number), {.table = std::move(file)});
    for (Segment& segment : segments_) {
        if (FileCopy* const copy = segment.copy.get()) {
            copy->bytes = std::min(segment.end + log::detail::trailer_bytes, segment.capacity);
            if (copy->bytes == segment.end + log::detail::trailer_bytes)
                log::detail::write_trailer(copy->memory.data() + segment.end, state_.identity,
                                           {segment.header->number, segment.end});
        }
        KVILT_TRY(copy_if_damaged(segment));
        if (segment.copy != nullptr) add(segment.name, {.copy = std::move(segment.copy)});
    }
    KVILT_TRY_ASSIGN(has_feed, log::detail::has_history(*files_, path_)); // a backup of the copy records this
    if (has_feed) {
        KVILT_TRY_ASSIGN(timelines, read_file("HISTORY"));
        if (!timelines.empty()) add("HISTORY", capture(timelines));
    }
    // The writer overwrites CLOCK in place, so one read could see both of its copies half written.
    for (bool stable = false; !stable;) {
        KVILT_TRY_ASSIGN(again, read_file("CLOCK"));
        stable = again == clock_;
        clock_ = std::move(again);
    }
    if (!clock_.empty()) add("CLOCK", capture(clock_));
    is_finished_ = true;
    return {};
}

// finish() has given the segments' memory to the store, so the new frames get memory of their own.
KVILT_DECL Result<NewFrames> DirectoryCopy::follow_log() {
    KVILT_ASSERT(is_finished_);
    KVILT_TRY_ASSIGN(found, read_log(segments_));
    for (const Segment& segment : segments_)
        if (std::find(followed_.begin(), followed_.end(), segment.copy) == followed_.end())
            followed_.push_back(segment.copy);
    return found;
}

KVILT_DECL Result<bool> DirectoryCopy::clock_unchanged() const {
    KVILT_TRY_ASSIGN(clock, read_file("CLOCK"));
    return clock == clock_;
}

} // namespace kvilt::inline KVILT_ABI::detail::secondary
