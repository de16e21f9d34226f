// The files in which a log archives freed segments for change feed subscribers.
// docs/formats/history.md
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/log/segment_memory.hpp>

#include <algorithm>
#include <bit>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::log::detail {

// A new timeline starts each time a store is opened. It shares the previous timeline's history up to `begin`.
struct Timeline {
    std::uint64_t id = 0;
    Sequence begin = 0; // the last commit that recovery found
};

// The name of an archived segment is "history-NUMBER-END", where END is the offset at which its last frame ends.
inline std::string history_file_name(SegmentNumber number, std::uint32_t end) {
    char name[40];
    std::snprintf(name, sizeof name, "history-%06u-%u", number, end);
    return name;
}
inline std::optional<SealedSegment> parse_history_file(const std::string& name) {
    SealedSegment found;
    if (std::sscanf(name.c_str(), "history-%u-%u", &found.number, &found.end) != 2) return std::nullopt;
    if (name != history_file_name(found.number, found.end)) return std::nullopt;
    return found;
}

struct HistorySettings {
    std::optional<std::size_t> bytes_max{}; // overrides the recorded limit
    bool is_claimed = false;                // see HistoryFiles::claim()
    bool is_copied = false;                 // see HistoryFiles::copy_settings_to()
};

// Thread-safe. Archiving is best effort and never stops the store: if a segment cannot be kept, subscribers see a gap.
//
// 1. Segments are deleted whole, oldest first. Each counts with its frames only, because its file is truncated.
//    Towards the size limit, a tiny one counts for more, which bounds the number of files (trim_to_limit()).
// 2. A limit never takes the newest history: at least half of the limit remains. A segment that is large for the limit
//    can therefore exceed it for a while, which fit_segment_bytes() makes rare.
// 3. History is worth less than the store's own work. It leaves room for merges (fit_to_disk()), and all of it goes
//    before a write has to wait for space (drop_half()).
// 4. A file that cannot be deleted stays in the history, and no newer one goes in its place. Failed deletions and
//    truncations are repeated whenever the log has freed segments (tidy()).
template <ThreadsTag Threads>
class HistoryFiles {
public:
    HistoryFiles(const LogContext& context, const HistorySettings& settings)
        : context_(context), settings_(settings), on_(context.keeps_history) {}

    bool is_on() const noexcept { return on_.load(); }

    // Discovers the files left by earlier processes. If a process archived a segment but exited before freeing it, the
    // segment is still part of the log. Its history file is then "premature", and remove_premature() deletes it.
    Result<void> load(const LogState& log) {
        KVILT_TRY_ASSIGN(names, files().list(context_.directory));
        const detail::MutexLock lock(mutex_);
        kept_.clear();
        bytes_ = 0;
        premature_.clear();
        for (const std::string& name : names) {
            const auto segment = parse_history_file(name);
            if (!segment) continue;
            if (is_foreign(*segment)) continue;
            if (log.counts(segment->number))
                premature_.push_back(path_of(*segment));
            else
                kept_.push_back(*segment);
        }
        std::sort(kept_.begin(), kept_.end(), [](const auto& a, const auto& b) { return a.number < b.number; });
        for (const SealedSegment& one : kept_) bytes_ += one.end;
        claimed_ = settings_.is_claimed;
        if (!context_.read_only) KVILT_TRY(detail::check_replaceable(files(), path_of(std::string(timelines_file))));
        bytes_max_ = std::max(bytes_max_, bytes_); // older releases did not record their limit
        KVILT_TRY(read_timelines());
        bytes_max_ = settings_.bytes_max.value_or(bytes_max_);
        return {};
    }

    // Must be called before the manifest is rewritten. The caller syncs the directory afterwards.
    void remove_premature() {
        const detail::MutexLock lock(mutex_);
        for (const std::string& path : premature_) static_cast<void>(detail::remove_own(files(), path));
        premature_.clear();
        truncate_last();
        trim_to_limit();
    }

    // Starts a new timeline. Nothing may commit or subscribe until save_timeline() has succeeded.
    void begin_timeline(Sequence recovered) {
        const detail::MutexLock lock(mutex_);
        if (timelines_.size() >= timelines_max) timelines_.erase(timelines_.begin());
        timelines_.push_back({context_.environment.random->next(), recovered});
        unsaved_ = true;
    }

    // Makes the current timeline durable, unless it already is.
    Result<void> save_timeline() {
        const detail::MutexLock lock(mutex_);
        if (unsaved_) KVILT_TRY(write_timelines(claimed_));
        unsaved_ = false;
        return {};
    }

    bool has_unsaved_timeline() const {
        const detail::MutexLock lock(mutex_);
        return unsaved_;
    }

    // Durably records that the history has subscribers, after which a log without history refuses to write to the
    // store. Until then, no one has a position, so merely opening a store with history does not lock out its owner.
    Result<void> claim() {
        const detail::MutexLock lock(mutex_);
        KVILT_ASSERT(!unsaved_);
        if (claimed_ || context_.read_only || !is_on()) return {};
        KVILT_TRY(write_timelines(true));
        claimed_ = true;
        return {};
    }

    // Turns the feed off. Removing HISTORY is the commit point, after which any open deletes the remaining files.
    Result<void> discard() {
        const detail::MutexLock lock(mutex_);
        if (!context_.keeps_history) return {};
        KVILT_TRY(detail::remove_own(files(), path_of(std::string(timelines_file))));
        on_.store(false);
        unsaved_ = false;
        timelines_.clear();
        KVILT_TRY(files().sync_directory(context_.directory));
        trim_to_limit();
        return {};
    }

    // Gives a backup or a checkpoint a HISTORY file without timelines, so that the copy has its feed on too. Returns
    // false if there is no need, because the feed is off or the store's type always turns it on.
    Result<bool> copy_settings_to(FileSystem& to, const std::string& directory) const {
        if (!settings_.is_copied || !is_on()) return false;
        KVILT_TRY_ASSIGN(file, to.open(detail::join_path(directory, std::string(timelines_file)), OpenMode::create));
        KVILT_TRY(file->write_at(0, encode(false, {})));
        KVILT_TRY(file->sync());
        KVILT_TRY(to.sync_directory(directory));
        return true;
    }

    // Returns the current timeline. Its id is 0 if the store has never started one.
    Timeline timeline() const {
        const detail::MutexLock lock(mutex_);
        return timelines_.empty() ? Timeline{} : timelines_.back();
    }

    // Returns true if commit `last`, which a subscriber saw in `timeline`, is part of this store's history.
    bool contains(std::uint64_t timeline, Sequence last) const {
        const detail::MutexLock lock(mutex_);
        auto later =
            std::find_if(timelines_.begin(), timelines_.end(), [&](const Timeline& one) { return one.id == timeline; });
        if (later == timelines_.end()) return false;
        return std::all_of(later + 1, timelines_.end(), [&](const Timeline& one) { return last <= one.begin; });
    }

    // Appends each timeline for which contains(timeline, last) holds.
    void add_timelines_with(Sequence last, std::vector<std::uint64_t>& to) const {
        const detail::MutexLock lock(mutex_);
        for (std::size_t n = timelines_.size(); n-- > 0;) {
            to.push_back(timelines_[n].id);
            if (timelines_[n].begin < last) break;
        }
    }

    // Archives a segment that is about to leave the log. `bytes` must be durable in the file at `path`. The caller
    // syncs the directory afterwards. A file that `is_shared` with another store is copied, as tidy() truncates it.
    void keep(SegmentNumber number, const std::string& path, Bytes bytes, bool is_shared) {
        const SealedSegment segment{number, static_cast<std::uint32_t>(bytes.size())};
        if (bytes_max_ / 2 == 0) return; // the limit would keep nothing
        auto kept = is_shared ? Result<void>() : files().link(path, path_of(segment));
        if (is_shared || (!kept && kept.error() != Errc::exists)) kept = copy(path_of(segment), bytes);
        if (!kept && (kept.error() != Errc::exists || is_foreign(segment))) return;
        const detail::MutexLock lock(mutex_);
        const auto next = first_from(number);
        if (next != kept_.end() && next->number == number) return; // archived by an earlier, failed attempt to free it
        kept_.insert(next, segment);
        bytes_ += segment.end;
        trim_to_limit();
    }

    // Truncates the files of `segments`, which the log has freed, and repeats earlier work that failed (rule 4).
    void tidy(std::vector<SealedSegment> segments) {
        {
            const detail::MutexLock lock(mutex_);
            trim_to_limit();
            for (const SealedSegment& one : std::exchange(untruncated_, {})) segments.push_back(one);
        }
        for (const SealedSegment& one : segments) {
            if (truncate(one).ok()) continue;
            const detail::MutexLock lock(mutex_);
            untruncated_.push_back(one);
        }
    }

    // Lowers the size of new segments, so that deleting one loses only a small part of the history. The lower bounds
    // limit the number of files per memtable.
    std::size_t fit_segment_bytes(std::size_t usual) const noexcept {
        if (!is_on() || bytes_max_ / 2 == 0) return usual;
        return std::min(usual, std::bit_floor(std::max<std::size_t>({bytes_max_ / 8, usual / 8, 512_KiB})));
    }

    // Of the space that would be free without history, leaves a quarter plus `merged_bytes`, the output of a merge of
    // everything. History may always keep an eighth, or a store that fills half of its disk would have no feed.
    void fit_to_disk(std::size_t free_bytes, std::size_t merged_bytes) {
        const detail::MutexLock lock(mutex_);
        const std::size_t eighth = (free_bytes + bytes_) / 8;
        const std::size_t bytes_max = 6 * eighth - std::min(5 * eighth, merged_bytes);
        if (bytes_ <= bytes_max) return;
        const Duration now = context_.environment.clock->monotonic_time();
        if (now < frees_due_) return;
        const std::uint64_t before = files().free_bytes(context_.directory);
        const std::size_t dropped = trim(bytes_max, bytes_max / 2);
        // ZFS and btrfs report freed space only after their next commit. Until then, each call would delete more.
        if (dropped != 0 && files().free_bytes(context_.directory) < before + dropped / 2)
            frees_due_ = now + std::chrono::seconds(35);
    }

    // Deletes the older half of the history, and at least one segment. Returns the bytes that it could delete.
    std::size_t drop_half() {
        const detail::MutexLock lock(mutex_);
        return trim(bytes_ / 2, 0);
    }

    // Returns the first archived segment at or after `number`. If there is none, the result's number is 0.
    SealedSegment find_from(SegmentNumber number) const {
        const detail::MutexLock lock(mutex_);
        const auto first = first_from(number);
        return first == kept_.end() ? SealedSegment() : *first;
    }

    Result<std::unique_ptr<File>> open(const SealedSegment& segment) const {
        return files().open(path_of(segment), OpenMode::read);
    }

    std::size_t bytes() const noexcept {
        const detail::MutexLock lock(mutex_);
        return bytes_;
    }

private:
    using Mutex = detail::CheckedMutex<typename Threads::Mutex>;

    // The number of times that the store can be reopened before a subscriber's saved position is forgotten.
    static constexpr std::size_t timelines_max = 4096;
    static constexpr std::uint32_t version = 1;

    FileSystem& files() const noexcept { return *context_.environment.files; }
    std::string path_of(const std::string& name) const { return detail::join_path(context_.directory, name); }
    std::string path_of(const SealedSegment& one) const { return path_of(history_file_name(one.number, one.end)); }

    bool is_foreign(const SealedSegment& one) const {
        return detail::yields(detail::origin_of(files(), path_of(one), context_.identity), detail::Origin::other);
    }

    std::vector<SealedSegment>::const_iterator first_from(SegmentNumber number) const noexcept KVILT_REQUIRES(mutex_) {
        return std::partition_point(kept_.begin(), kept_.end(), [&](const auto& one) { return one.number < number; });
    }

    // Deletes the oldest segments until at most `bytes_max` remain, but stops before less than `bytes_min` would.
    // Each counts as at least `file_bytes_min`. Returns the bytes deleted.
    std::size_t trim(std::size_t bytes_max, std::size_t bytes_min, std::size_t file_bytes_min = 0)
        KVILT_REQUIRES(mutex_) {
        const auto charge = [&](const SealedSegment& one) { return std::max<std::size_t>(one.end, file_bytes_min); };
        const std::size_t before = bytes_;
        std::size_t left = 0;
        for (const SealedSegment& one : kept_) left += charge(one);
        for (auto one = kept_.begin(); left > bytes_max && left - charge(*one) >= bytes_min;) {
            left -= charge(*one);
            const auto removed = detail::remove_own(files(), path_of(*one));
            if (removed || removed.error() == Errc::not_found) {
                bytes_ -= one->end;
                one = kept_.erase(one);
            } else if (detail::os::is_out_of_descriptors(removed.error().os_code)) {
                break;
            } else {
                ++one; // one file that is in use must not let the history grow without limit
            }
        }
        return before - bytes_;
    }

    // Allows one file per 4 KiB of the limit, but at least 256, and at most 16,384 per started GiB.
    void trim_to_limit() KVILT_REQUIRES(mutex_) {
        const std::size_t limit = is_on() ? bytes_max_ : 0;
        trim(limit, limit / 2, std::min(limit / 256, std::clamp<std::size_t>(limit / 16'384, 4_KiB, 64_KiB)));
    }

    // Trims the unused tail of an archived segment's file. Returns true if there was anything to trim.
    Result<bool> truncate(const SealedSegment& segment) const {
        KVILT_TRY_ASSIGN(origin, detail::origin_of(files(), path_of(segment), context_.identity));
        if (origin != detail::Origin::store) return false;
        KVILT_TRY_ASSIGN(file, files().open(path_of(segment), OpenMode::write));
        KVILT_TRY_ASSIGN(size, file->size());
        if (size > segment.end) KVILT_TRY(file->resize(segment.end));
        return size > segment.end;
    }

    // Trims the most recent files, which a killed process may have left untrimmed.
    void truncate_last() KVILT_REQUIRES(mutex_) {
        for (auto one = kept_.rbegin(); one != kept_.rend(); ++one) {
            const Result<bool> truncated = truncate(*one);
            if (!truncated.ok()) untruncated_.push_back(*one);
            if (!truncated.value_or(false)) break;
        }
    }

    // The fallback for file systems without hard links.
    Result<void> copy(const std::string& path, Bytes bytes) const {
        KVILT_TRY_ASSIGN(file, files().open(path, OpenMode::create));
        auto written = file->write_at(0, bytes);
        if (written) written = file->sync();
        if (!written) static_cast<void>(files().remove(path));
        return written;
    }

    // If the file is damaged or missing, no earlier timeline is known and every subscriber sees a gap.
    // A file that merely cannot be read is an error, because the next timeline would replace it.
    Result<void> read_timelines() KVILT_REQUIRES(mutex_) {
        timelines_.clear();
        auto text = detail::read_head(files(), path_of(std::string(timelines_file)),
                                      FileHeader::bytes + 8 + timelines_max * 16);
        if (!text) return text.error() == Errc::not_found ? Result<void>() : std::unexpected(std::move(text).error());
        claimed_ = true;
        decode_timelines(*text);
        return {};
    }

    void decode_timelines(Bytes text) KVILT_REQUIRES(mutex_) {
        if (text.size() < FileHeader::bytes + 8) return;
        const auto header = FileHeader::read(text, "his");
        const Bytes body = text.substr(0, text.size() - 8);
        if (!header || header->version != version || header->identity != context_.identity) return;
        if (checksum64(body, 0) != coding::load<std::uint64_t>(text.data() + body.size())) return;
        claimed_ = header->number != unclaimed_history || settings_.is_claimed;
        if (const std::uint64_t recorded = header->synced.packed(); recorded != 0) bytes_max_ = recorded;
        for (std::size_t at = FileHeader::bytes; at + 16 <= body.size(); at += 16)
            timelines_.push_back(
                {coding::load<std::uint64_t>(body.data() + at), coding::load<std::uint64_t>(body.data() + at + 8)});
    }

    // The header has no use for a log position, so that field holds the size limit. 0 means that none is recorded.
    std::string encode(bool claimed, const std::vector<Timeline>& timelines) const {
        std::string text(FileHeader::bytes, '\0');
        const FileHeader header{.version = version,
                                .number = claimed ? 0 : unclaimed_history,
                                .identity = context_.identity,
                                .synced =
                                    LogPosition::unpack(std::max<std::uint64_t>(bytes_max_, 8))}; // drops three bits
        header.write(text.data(), "his");
        for (const Timeline& one : timelines) {
            coding::append(text, one.id);
            coding::append(text, one.begin);
        }
        coding::append(text, checksum64(text, 0));
        return text;
    }

    Result<void> write_timelines(bool claimed) const KVILT_REQUIRES(mutex_) {
        const std::string text = encode(claimed, timelines_);
        const std::string path = path_of(std::string(timelines_file));
        std::string fresh = path + new_file_suffix;
        KVILT_TRY_ASSIGN(file, detail::create_temporary(files(), fresh));
        KVILT_TRY(file->write_at(0, text));
        KVILT_TRY(file->sync());
        KVILT_TRY(files().rename(fresh, path));
        return files().sync_directory(context_.directory);
    }

    const LogContext context_;
    const HistorySettings settings_;
    std::size_t bytes_max_ = 1_GiB;              // changes only in load()
    typename Threads::template Atomic<bool> on_; // cleared under mutex_
    mutable Mutex mutex_{};
    bool claimed_ KVILT_GUARDED_BY(mutex_) = false;
    bool unsaved_ KVILT_GUARDED_BY(mutex_) = false;
    std::vector<SealedSegment> kept_ KVILT_GUARDED_BY(mutex_){}; // oldest first
    std::size_t bytes_ KVILT_GUARDED_BY(mutex_) = 0;             // of kept_
    std::vector<SealedSegment> untruncated_ KVILT_GUARDED_BY(mutex_){};
    Duration frees_due_ KVILT_GUARDED_BY(mutex_){}; // see fit_to_disk()
    std::vector<std::string> premature_ KVILT_GUARDED_BY(mutex_){};
    std::vector<Timeline> timelines_ KVILT_GUARDED_BY(mutex_){}; // oldest first
};

} // namespace kvilt::inline KVILT_ABI::log::detail
