// The files in which a log keeps former segments for those who follow the changes of a store.
// docs/formats/history.md
#pragma once

#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/log/segment_file.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::log {

// Begins when a store is opened. Until then its history was the same as that of the timeline before.
struct Timeline {
    std::uint64_t id = 0;
    Sequence begin = 0; // the last commit that the opening has found
};

namespace detail {

// A former segment: "history-", its number, "-", and where its last frame ends.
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

// Thread-safe. Nothing here can stop the store: if a segment cannot be kept, followers find a gap.
template <ThreadsTag Threads>
class HistoryFiles {
public:
    HistoryFiles(const LogContext& context, std::size_t bytes_max) : context_(context), bytes_max_(bytes_max) {}

    // Finds the files of earlier processes. Segments that still count in the log are not history yet, whatever a
    // process has prepared before it ended.
    Result<void> load(const LogState& log) {
        KVILT_TRY_ASSIGN(names, files().list(context_.directory));
        const kvilt::detail::MutexLock lock(mutex_);
        kept_.clear();
        premature_.clear();
        for (const std::string& name : names) {
            const auto segment = parse_history_file(name);
            if (!segment) continue;
            if (log.counts(segment->number))
                premature_.push_back(path_of(*segment));
            else
                kept_.push_back(*segment);
        }
        std::sort(kept_.begin(), kept_.end(), [](const auto& a, const auto& b) { return a.number < b.number; });
        read_timelines();
        return {};
    }

    // Call it before the manifest forgets which segments counted, and sync the directory afterwards.
    void remove_premature() {
        const kvilt::detail::MutexLock lock(mutex_);
        for (const std::string& path : premature_) static_cast<void>(files().remove(path));
        premature_.clear();
        truncate_last();
        trim(bytes_max_);
    }

    // Begins a timeline, which is durable when the call returns.
    Result<void> begin_timeline(Sequence recovered) {
        const kvilt::detail::MutexLock lock(mutex_);
        if (timelines_.size() >= timelines_max) timelines_.erase(timelines_.begin());
        timelines_.push_back({context_.environment.random->next(), recovered});
        auto written = write_timelines();
        if (!written) timelines_.pop_back();
        return written;
    }

    // The present timeline; its id is 0 if the store was opened read-only.
    Timeline timeline() const {
        const kvilt::detail::MutexLock lock(mutex_);
        return timelines_.empty() ? Timeline{} : timelines_.back();
    }

    // Whether this store has, or had, the commit `last` that a follower has seen in a timeline.
    bool contains(std::uint64_t timeline, Sequence last) const {
        const kvilt::detail::MutexLock lock(mutex_);
        auto later =
            std::find_if(timelines_.begin(), timelines_.end(), [&](const Timeline& one) { return one.id == timeline; });
        if (later == timelines_.end()) return false;
        return std::all_of(later + 1, timelines_.end(), [&](const Timeline& one) { return last <= one.begin; });
    }

    // Keeps a segment that is about to leave the log. `bytes` are durable in the file `path`. Sync the directory
    // afterwards.
    void keep(SegmentNumber number, const std::string& path, Bytes bytes) {
        const SealedSegment segment{number, static_cast<std::uint32_t>(bytes.size())};
        if (bytes.size() > bytes_max_) return;
        const auto linked = files().link(path, path_of(segment));
        if (!linked && linked.error() != Errc::exists && !copy(path_of(segment), bytes)) return;
        const kvilt::detail::MutexLock lock(mutex_);
        if (find(number) != kept_.end()) return; // an earlier attempt to free the segment has failed
        kept_.push_back(segment);
        trim(bytes_max_);
    }

    // Releases the unused end of a kept segment's file. Returns whether there was one.
    bool truncate(const SealedSegment& segment) const {
        auto file = files().open(path_of(segment), OpenMode::write);
        return file && (*file)->size().value_or(0) > segment.end && (*file)->resize(segment.end);
    }

    // Removes the older half of the history, at least one segment. Returns false if there is none.
    bool drop_half() {
        const kvilt::detail::MutexLock lock(mutex_);
        if (kept_.empty()) return false;
        trim(bytes(lock) / 2);
        return true;
    }

    // The first segment with this or a higher number; its number is 0 if there is none.
    SealedSegment find_from(SegmentNumber number) const {
        const kvilt::detail::MutexLock lock(mutex_);
        SealedSegment first;
        for (const SealedSegment& one : kept_)
            if (one.number >= number && (first.number == 0 || one.number < first.number)) first = one;
        return first;
    }

    Result<std::unique_ptr<Mapping>> map(const SealedSegment& segment) const {
        KVILT_TRY_ASSIGN(file, files().open(path_of(segment), OpenMode::read));
        return file->map(MapMode::read);
    }

    std::size_t bytes() const noexcept {
        const kvilt::detail::MutexLock lock(mutex_);
        return bytes(lock);
    }

private:
    using Mutex = kvilt::detail::CheckedMutex<typename Threads::Mutex>;

    static constexpr std::size_t timelines_max = 4096; // a follower may miss so many openings
    static constexpr std::uint32_t version = 1;

    FileSystem& files() const noexcept { return *context_.environment.files; }
    std::string path_of(const std::string& name) const { return context_.directory + "/" + name; }
    std::string path_of(const SealedSegment& one) const { return path_of(history_file_name(one.number, one.end)); }

    auto find(SegmentNumber number) const noexcept KVILT_REQUIRES(mutex_) {
        return std::find_if(kept_.begin(), kept_.end(), [&](const auto& one) { return one.number == number; });
    }
    std::size_t bytes(const kvilt::detail::MutexLock<Mutex>&) const noexcept KVILT_REQUIRES(mutex_) {
        std::size_t sum = 0;
        for (const SealedSegment& one : kept_) sum += one.end;
        return sum;
    }

    // Removes the oldest segments that are too many.
    void trim(std::size_t bytes_max) KVILT_REQUIRES(mutex_) {
        std::size_t sum = 0;
        for (const SealedSegment& one : kept_) sum += one.end;
        while (sum > bytes_max) {
            const auto oldest = std::min_element(kept_.begin(), kept_.end(),
                                                 [](const auto& a, const auto& b) { return a.number < b.number; });
            sum -= oldest->end;
            static_cast<void>(files().remove(path_of(*oldest)));
            kept_.erase(oldest);
        }
    }

    // A process that was killed may have left the unused ends of the last segments.
    void truncate_last() KVILT_REQUIRES(mutex_) {
        for (auto one = kept_.rbegin(); one != kept_.rend() && truncate(*one);) ++one;
    }

    // For file systems without links.
    Result<void> copy(const std::string& path, Bytes bytes) const {
        KVILT_TRY_ASSIGN(file, files().open(path, OpenMode::create));
        auto written = file->write_at(0, bytes);
        if (written) written = file->sync();
        if (!written) static_cast<void>(files().remove(path));
        return written;
    }

    // A damaged or missing file means that the store knows no former timeline, so each follower finds a gap.
    void read_timelines() KVILT_REQUIRES(mutex_) {
        timelines_.clear();
        auto file = files().open(path_of(std::string(timelines_file)), OpenMode::read);
        if (!file) return;
        const auto size = (*file)->size();
        if (!size || *size > FileHeader::bytes + 8 + timelines_max * 16) return;
        std::string text(static_cast<std::size_t>(*size), '\0');
        const auto count = (*file)->read_at(0, text.data(), text.size());
        if (!count || *count != text.size() || text.size() < FileHeader::bytes + 8) return;
        const auto header = FileHeader::read(text, "his");
        const Bytes body = Bytes(text).substr(0, text.size() - 8);
        if (!header || header->version != version || header->identity != context_.identity) return;
        if (checksum64(body, 0) != coding::load<std::uint64_t>(text.data() + body.size())) return;
        for (std::size_t at = FileHeader::bytes; at + 16 <= body.size(); at += 16)
            timelines_.push_back(
                {coding::load<std::uint64_t>(body.data() + at), coding::load<std::uint64_t>(body.data() + at + 8)});
    }

    Result<void> write_timelines() const KVILT_REQUIRES(mutex_) {
        std::string text(FileHeader::bytes, '\0');
        FileHeader{.version = version, .identity = context_.identity}.write(text.data(), "his");
        for (const Timeline& one : timelines_) {
            coding::append(text, one.id);
            coding::append(text, one.begin);
        }
        coding::append(text, checksum64(text, 0));
        const std::string path = path_of(std::string(timelines_file));
        const std::string fresh = path + new_file_suffix;
        static_cast<void>(files().remove(fresh));
        KVILT_TRY_ASSIGN(file, files().open(fresh, OpenMode::create));
        KVILT_TRY(file->write_at(0, text));
        KVILT_TRY(file->sync());
        KVILT_TRY(files().rename(fresh, path));
        return files().sync_directory(context_.directory);
    }

    const LogContext context_;
    const std::size_t bytes_max_;
    mutable Mutex mutex_{};
    std::vector<SealedSegment> kept_ KVILT_GUARDED_BY(mutex_){};
    std::vector<std::string> premature_ KVILT_GUARDED_BY(mutex_){};
    std::vector<Timeline> timelines_ KVILT_GUARDED_BY(mutex_){}; // the oldest first
};

} // namespace detail

} // namespace kvilt::log
