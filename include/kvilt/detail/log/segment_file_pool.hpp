// Manages a log's files: discovers them during recovery, creates them, recycles them and deletes them.
// docs/formats/log.md
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/log/log_segment.hpp>
#include <kvilt/detail/log/recovery_analysis.hpp>
#include <kvilt/env/system.hpp> // the default environment
#include <kvilt/log/options.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

// Only the writer uses the pool, except that other threads may call idle_bytes(), prepare_spare() and remove_freed().
template <ThreadsTag Threads, class Policy, class Memory = MemoryOf<Policy>>
class SegmentFilePool {
public:
    using Segment = LogSegment<Threads, Policy, Memory>;
    using SegmentPtr = std::shared_ptr<Segment>;
    using Mutex = detail::CheckedMutex<typename Threads::Mutex>;

    SegmentFilePool(const LogContext& context, const Options& options)
        : context_(context), spare_bytes_max_(options.spare_bytes_max), discards_history_(options.discard_history),
          maps_files_(options.map_files),
          sizes_(options.segment_bytes_min, options.segment_bytes_max, context.segment_bytes_cap) {}

    const LogContext& context() const noexcept { return context_; }
    bool maps_files() const noexcept { return Policy::maps_files && maps_files_; }
    void limit(std::size_t cap) noexcept {
        const detail::MutexLock lock(mutex_);
        sizes_.limit(cap);
    }
    void grow(std::size_t used, std::size_t capacity) noexcept {
        const detail::MutexLock lock(mutex_);
        sizes_.grow(used, capacity);
    }
    void continue_after(std::size_t bytes) noexcept {
        const detail::MutexLock lock(mutex_);
        sizes_.continue_after(bytes);
    }
    bool too_many(std::size_t count, std::size_t bytes) const noexcept {
        const detail::MutexLock lock(mutex_);
        return sizes_.too_many(count, bytes);
    }
    std::size_t outgrown_below() const noexcept {
        const detail::MutexLock lock(mutex_);
        return sizes_.outgrown_below();
    }
    ~SegmentFilePool() { remove_freed(); }
    SegmentFilePool(const SegmentFilePool&) = delete;
    SegmentFilePool& operator=(const SegmentFilePool&) = delete;

    // Returns the total size of the files that hold no segment, which are spares and files awaiting deletion.
    std::size_t idle_bytes() const noexcept {
        return spare_bytes_.load(std::memory_order_relaxed) + freed_bytes_.load(std::memory_order_relaxed);
    }

    // Reads every log file, adds the candidate segments to `segments`, and determines which frames survive. Other files
    // are kept until remove_leftovers(). Sets `next` above every segment number that has ever been used.
    Result<LogScan> load(const LogState& state, SegmentTable<SegmentPtr>& segments, SegmentNumber& next) {
        headerless_.clear();
        next = state.unlisted_from;
        for (const SealedSegment& sealed : state.sealed) next = std::max(next, sealed.number + 1);
        for (const SegmentNumber number : state.freed) next = std::max(next, number + 1);
        KVILT_TRY_ASSIGN(names, context_.environment.files->list(context_.directory));
        KVILT_TRY_ASSIGN(unused, find_unused_files(context_, names, discards_history_));
        for (std::string& path : unused) add_leftover(std::move(path));
        std::size_t unrecognized = 0;
        for (const std::string& name : names) {
            const auto number = segment_file_number(name);
            if (!number) continue;
            const std::string path = detail::join_path(context_.directory, name);
            const std::size_t before = headerless_.size();
            auto loaded = load_file(path, state, segments, next);
            if (!loaded && loaded.error().os_code == os::is_directory) continue;
            KVILT_TRY(std::move(loaded));
            if (headerless_.size() == before ||
                detail::may_hold_records(*context_.environment.files, context_.directory, name))
                next_file_ = std::max(next_file_, *number + 1);
            else
                ++unrecognized;
        }
        auto scan = RecoveryAnalysis<Segment>(context_, state, segments, headerless_).run();
        // A file that has lost its header may have held a segment with a higher number. To avoid reusing that number,
        // skip one for each such file. If the log has no gap, the unrecognized files are the user's.
        next += static_cast<SegmentNumber>(headerless_.size() - (scan && scan->bytes_cut == 0 ? unrecognized : 0));
        if (scan)
            for (const SegmentPtr& segment : headerless_) add_leftover(segment->path);
        headerless_.clear();
        return scan;
    }

    // Queues an obsolete file for remove_leftovers().
    void add_leftover(std::string path) { leftovers_.push_back(std::move(path)); }

    // Call this only after the new manifest is durable. A file that cannot be deleted is retried on the next open.
    void remove_leftovers() {
        for (const std::string& path : leftovers_)
            static_cast<void>(detail::remove_own(*context_.environment.files, path, context_.identity));
        leftovers_.clear();
    }

    // Returns a file of at least `needed` bytes for segment `number`, recycling a spare if one has a suitable size. The
    // caller must call begin() on the result.
    Result<SegmentPtr> take(std::size_t needed, SegmentNumber number) {
        KVILT_ASSERT(!context_.read_only && number != 0);
        if (auto spare = take_spare(needed, number)) return spare;
        const detail::MutexLock creating(creating_); // the worker may be creating the next file
        if (auto spare = take_spare(needed, number)) return spare;
        auto created = create(named(needed));
        if (!created && remove_freed() != 0) created = create(named(needed)); // retry now that space is free
        if (!created) return created;
        const detail::MutexLock lock(mutex_);
        last_ = number;
        return created;
    }

    // Returns the path for a new log file.
    std::string unused_path() {
        for (;;)
            if (std::string path = named(0)->path; !context_.environment.files->exists(path).value_or(false))
                return path;
    }

    // Deletes the file. If that fails, or a power loss undoes it, the next open finds the file and ignores it.
    void discard(const Segment& segment) noexcept {
        remove_if_possible(*context_.environment.files, segment.current_path());
    }

    // Creates the file for the segment after `last` ahead of time, so that the writer does not have to wait for the
    // device. This may run concurrently with the writer, but not with itself. A failure is ignored, because take() will
    // try again and report it. If the wanted segment size grows while the file is being created, the file is discarded,
    // so that segment sizes do not depend on the worker's timing.
    void prepare_spare(SegmentNumber last) {
        const detail::MutexLock creating(creating_);
        SegmentPtr segment;
        {
            const detail::MutexLock lock(mutex_);
            const auto reusable = [this](const SegmentPtr& spare) { return sizes_.reusable(spare->capacity); };
            if (last_ != last || sizes_.is_starting() || std::any_of(spares_.begin(), spares_.end(), reusable) ||
                !has_spare_room(sizes_.wanted()))
                return;
            segment = named(0, lock);
        }
        auto created = create(std::move(segment));
        if (!created) return;
        RemoveUnlessDone unfinished(*this, **created);
        (*created)->memory.will_append(0, std::min((*created)->capacity, prefault_bytes));
        const auto fits = [&](std::size_t capacity) { return last_ == last && capacity >= sizes_.wanted(); };
        if (keep(*created, fits)) unfinished.done();
    }

    // Keeps up to two freed files of the current size as spares, as long as they fit in `spare_bytes_max`. Other files
    // are queued for remove_freed(). Queued files still occupy memory, so the queue is limited to half of
    // `spare_bytes_max`, and a file that does not fit is deleted immediately.
    void recycle(SegmentPtr segment) {
        const auto reusable = [this](std::size_t capacity) { return sizes_.reusable(capacity); };
        RemoveUnlessDone unfinished(*this, *segment);
        if ((segment->written && segment->recyclable && keep(segment, reusable)) || defer_removal(segment))
            unfinished.done();
    }

    // Keeps at most `keep_bytes` of spare files, and queues the rest for remove_freed().
    void drop_spares(std::size_t keep_bytes) {
        const detail::MutexLock lock(mutex_);
        while (spare_bytes_.load(std::memory_order_relaxed) > keep_bytes) {
            defer_removal(spares_.back(), lock);
            spare_bytes_.fetch_sub(spares_.back()->capacity);
            spares_.pop_back();
        }
    }

    // Deletes the queued files and returns their number. This is a separate step because the kernel takes milliseconds
    // to free their pages. Any thread may call it, preferably a background thread.
    [[KVILT_NOINLINE]] std::size_t remove_freed() {
        detail::LeanVector<SegmentPtr> freed;
        {
            const detail::MutexLock lock(mutex_);
            freed.swap(freed_);
        }
        for (SegmentPtr& segment : freed) {
            discard(*segment);
            freed_bytes_.fetch_sub(segment->capacity);
            segment.reset();
        }
        return freed.size();
    }

private:
    static constexpr std::size_t prefault_bytes = 512_KiB; // how much of a new spare file to prefault

    // Deletes the file on scope exit, including by exception, unless done() has been called.
    class RemoveUnlessDone {
    public:
        RemoveUnlessDone(SegmentFilePool& store, Segment& file) noexcept : store_(store), file_(&file) {}
        RemoveUnlessDone(const RemoveUnlessDone&) = delete;
        RemoveUnlessDone& operator=(const RemoveUnlessDone&) = delete;
        ~RemoveUnlessDone() {
            if (file_ != nullptr) store_.discard(*file_);
        }
        void done() noexcept { file_ = nullptr; }

    private:
        SegmentFilePool& store_;
        Segment* file_;
    };

    Result<void> load_file(std::string path, const LogState& state, SegmentTable<SegmentPtr>& segments,
                           SegmentNumber& next) {
        auto segment = std::make_shared<Segment>();
        segment->path = std::move(path);
        segment->memory.allow_mapping(maps_files_);
        const OpenMode mode = context_.read_only ? OpenMode::read : OpenMode::write;
        KVILT_TRY_ASSIGN(opened, context_.environment.files->open(segment->path, mode));
        segment->file = std::move(opened);
        KVILT_TRY_ASSIGN(size, segment->file->size());
        segment->capacity = static_cast<std::size_t>(std::min<std::uint64_t>(size, 0xffff'fff8));
        char first[FileHeader::bytes] = {};
        KVILT_TRY_ASSIGN(count, segment->file->read_at(0, first, sizeof first));
        const auto header = FileHeader::read({first, count}, "log");
        if (!header) {
            if (count == sizeof first)
                KVILT_TRY(segment->memory.load(*segment->file, segment->capacity, true));
            else
                segment->capacity = 0;
            headerless_.push_back(std::move(segment));
            return {};
        }
        KVILT_TRY(check(segment->path, *header));
        next = std::max(next, header->number + 1);
        if (!state.counts(header->number)) {
            add_leftover(segment->path);
            return {};
        }
        segment->shared = segment->file->has_other_links();
        KVILT_TRY(segment->memory.load(*segment->file, segment->capacity, context_.read_only || segment->shared));
        segment->number = header->number;
        segment->header = *header;
        segment->listed = state.find_sealed(header->number) != nullptr;
        segment->recyclable = !segment->listed && !segment->shared;
        if (segment->listed || !segment->file->keep_open()) segment->close_file();
        if (header->number == state.reopened.number) segment->rewritten_end = state.reopened.offset;
        add_newer(segments, std::move(segment));
        return {};
    }

    Result<void> check(const std::string& path, const FileHeader& header) const {
        if (header.version != segment_format_version)
            return failure(Errc::incompatible, "scan log",
                           path + " has format version " + std::to_string(header.version) +
                               ", and this program reads version " + std::to_string(segment_format_version));
        if (header.identity != context_.identity)
            return failure(Errc::incompatible, "scan log",
                           path + ": this segment belongs to another store; move it out of the directory");
        return {};
    }

    // Adds a loaded segment. Two files can have the same segment number if rotate() failed after writing the header and
    // was then retried. In that case, the file from the failed attempt, which has no frames, is discarded. A
    // crash in LogSegment::move_to() leaves two as well.
    void add_newer(SegmentTable<SegmentPtr>& segments, SegmentPtr loaded) {
        if (const Segment* existing = segments.find(loaded->number)) {
            if (!is_newer(*loaded, *existing)) return add_leftover(loaded->path);
            add_leftover(segments.take(loaded->number)->path);
        }
        segments.add(std::move(loaded));
    }
    bool is_newer(const Segment& one, const Segment& other) const noexcept {
        const LogPosition first{one.number, FileHeader::bytes};
        const bool used = frame_at(one.span(), context_.identity, first).has_value();
        const bool other_used = frame_at(other.span(), context_.identity, first).has_value();
        return used == other_used ? one.header.previous_end > other.header.previous_end : used;
    }

    // Chooses the name and size of a new file. A name is never reused, even if creating the file fails.
    SegmentPtr named(std::size_t needed) {
        const detail::MutexLock lock(mutex_);
        return named(needed, lock);
    }
    SegmentPtr named(std::size_t needed, const detail::MutexLock<Mutex>&) KVILT_REQUIRES(mutex_) {
        auto segment = std::make_shared<Segment>();
        segment->path = detail::join_path(context_.directory, segment_file_name(next_file_++));
        segment->capacity = sizes_.capacity(needed);
        return segment;
    }

    // Creates the file with a header that marks it as unused. Without a header, recovery would have to search the whole
    // file for frames.
    Result<SegmentPtr> create(SegmentPtr segment) {
        auto opened = context_.environment.files->open(segment->path, OpenMode::create);
        while (!opened && opened.error() == Errc::exists) { // the user has a file of this name
            segment->path = named(0)->path;
            opened = context_.environment.files->open(segment->path, OpenMode::create);
        }
        if (!opened) return std::unexpected(std::move(opened).error());
        RemoveUnlessDone unfinished(*this, *segment);
        segment->file = std::move(*opened);
        KVILT_TRY(prepare(*segment));
        unfinished.done();
        return segment;
    }
    Result<void> prepare(Segment& created) {
        KVILT_TRY(created.file->reserve(created.capacity));
        created.recyclable = created.file->overwrites_in_place(); // otherwise only the first write has its space
        created.memory.allow_mapping(maps_files_);
        KVILT_TRY(created.memory.create(*created.file, created.capacity));
        KVILT_TRY(created.begin({.number = 0, .identity = context_.identity}));
        return context_.environment.files->sync_directory(context_.directory);
    }

    template <class Fits>
    bool keep(const SegmentPtr& segment, Fits fits) {
        const detail::MutexLock lock(mutex_);
        if (!has_spare_room(segment->capacity) || !fits(segment->capacity)) return false;
        spares_.push_back(segment);
        spare_bytes_.fetch_add(segment->capacity);
        return true;
    }

    bool defer_removal(const SegmentPtr& segment) {
        const detail::MutexLock lock(mutex_);
        if (freed_bytes_.load(std::memory_order_relaxed) + segment->capacity > spare_bytes_max_ / 2) return false;
        defer_removal(segment, lock);
        return true;
    }
    void defer_removal(const SegmentPtr& segment, const detail::MutexLock<Mutex>&) KVILT_REQUIRES(mutex_) {
        freed_.push_back(segment);
        freed_bytes_.fetch_add(segment->capacity);
    }

    bool has_spare_room(std::size_t capacity) const noexcept KVILT_REQUIRES(mutex_) {
        return spare_bytes_.load(std::memory_order_relaxed) + capacity <=
               std::min(spare_bytes_max_, 2 * sizes_.wanted());
    }

    // Returns null if no spare file has a suitable size.
    SegmentPtr take_spare(std::size_t needed, SegmentNumber number) {
        const detail::MutexLock lock(mutex_);
        for (auto spare = spares_.begin(); spare != spares_.end(); ++spare) {
            if ((*spare)->capacity < needed || !sizes_.reusable((*spare)->capacity)) continue;
            SegmentPtr taken = std::move(*spare);
            spares_.erase(spare);
            spare_bytes_.fetch_sub(taken->capacity);
            last_ = number;
            return taken;
        }
        return nullptr;
    }

    const LogContext context_;
    const std::size_t spare_bytes_max_;
    const bool discards_history_;
    const bool maps_files_;
    Mutex creating_;      // held while creating a file; acquired before mutex_
    mutable Mutex mutex_; // also guards sizes_, last_ and next_file_
    SegmentSizes sizes_;
    SegmentNumber last_ = 0; // the last segment that was given a file
    std::uint32_t next_file_ = 1;
    detail::LeanVector<SegmentPtr> spares_ KVILT_GUARDED_BY(mutex_){};
    detail::LeanVector<SegmentPtr> freed_ KVILT_GUARDED_BY(mutex_){}; // queued for remove_freed()
    typename Threads::template Atomic<std::size_t> spare_bytes_{0};
    typename Threads::template Atomic<std::size_t> freed_bytes_{0};
    std::vector<std::string> leftovers_{};
    detail::LeanVector<SegmentPtr> headerless_{}; // files without a valid header; used only during load()
};

} // namespace kvilt::inline KVILT_ABI::log::detail
