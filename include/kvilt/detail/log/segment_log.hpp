// The implementation shared by all file-backed log policies. `Policy` supplies the Writer of each segment.
// docs/policies/log.md
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/log/prefault.hpp>
#include <kvilt/detail/log/segment_file_pool.hpp>
#include <kvilt/detail/log/verify_frames.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::log::detail {

// See log_interface.hpp for the contract of each method.
template <ThreadsTag Threads, class Policy, class Memory = MemoryOf<Policy>>
class SegmentLog {
public:
    [[KVILT_NOINLINE]] static Result<std::unique_ptr<SegmentLog>> open(const LogContext& context,
                                                                       const Options& options) {
        KVILT_TRY(options.validate("open log"));
        if (context.environment.files == nullptr)
            return failure(Errc::invalid_option, "open log", "the environment has no file system");
        return std::unique_ptr<SegmentLog>(new SegmentLog(context, options));
    }

    // Writes what a buffering Writer still holds, so that a store that is not closed loses no more than with another
    // log.
    ~SegmentLog() { static_cast<void>(flush_active()); }
    SegmentLog(const SegmentLog&) = delete;
    SegmentLog& operator=(const SegmentLog&) = delete;

    [[KVILT_NOINLINE]] Result<LogScan> scan(const LogState& state) {
        KVILT_TRY_ASSIGN(scan, store_.load(state, segments_, next_));
        apply_scan(scan);
        return scan;
    }

    template <class Visitor>
    Result<void> replay(const LogScan& scan, Visitor&& visit) {
        apply_scan(scan);
        for (const auto& segment : segments_) {
            const std::uint32_t end = segment->end.load(std::memory_order_relaxed);
            for (std::uint32_t at = FileHeader::bytes; at < end;) {
                const Frame frame = segment->known_frame(at);
                KVILT_TRY(visit(frame));
                at = static_cast<std::uint32_t>(frame.end());
                if (!context().read_only) {
                    if (auto done = segment->rewrite_in_steps(*context().environment.files, at); !done)
                        KVILT_TRY(tolerate(scan, *segment, std::move(done)));
                }
            }
            if (!context().read_only) KVILT_TRY(finish_rewrite(scan, *segment));
        }
        return {};
    }

    [[KVILT_NOINLINE]] Result<std::vector<SealedSegment>> finish_recovery(const LogScan& scan) {
        if (context().read_only) return read_only("settle log");
        apply_scan(scan);
        std::vector<SealedSegment> sealed;
        for (const auto& segment : segments_) {
            const std::uint32_t end = segment->end.load(std::memory_order_relaxed);
            KVILT_TRY(finish_rewrite(scan, *segment));
            if (!segment->listed && !scan.recorded && segment->written)
                KVILT_TRY(tolerate(scan, *segment, segment->sync(0, end)));
            if (segment->written) segment->synced_end = end;
            sealed.push_back({segment->number, end});
        }
        if (!scan.recorded) KVILT_TRY(context().environment.files->sync_directory(context().directory));
        if (!sealed.empty()) {
            end_.store(LogPosition{sealed.back().number, sealed.back().end}.packed());
            const detail::MutexLock lock(mutex_);
            advance_synced();
        }
        store_.continue_after(used_bytes());
        return sealed;
    }

    // Only the highest-numbered segment ever used can be reopened, because recovery expects unlisted segments to be
    // numbered consecutively.
    [[KVILT_NOINLINE]] LogPosition reopen_last() {
        Segment* const last = find(next_ - 1);
        if (last == nullptr || !last->reopen(*context().environment.files)) return {};
        const detail::MutexLock lock(mutex_);
        active_ = last;
        return reopened_at_ = end();
    }
    void remove_leftovers() { store_.remove_leftovers(); }

    bool fragmented() const noexcept {
        const std::size_t bytes = used_bytes();
        return store_.too_many(segments_.size(), bytes);
    }

    [[KVILT_ALWAYS_INLINE]] std::size_t room() const noexcept {
        if (active_ == nullptr) return 0;
        const std::size_t taken = active_->end.load(std::memory_order_relaxed) + overhead;
        return taken < active_->capacity ? active_->capacity - taken : 0;
    }

    [[KVILT_ALWAYS_INLINE]] char* begin([[maybe_unused]] std::size_t body_bytes) noexcept {
        KVILT_ASSERT(body_bytes <= room());
        Segment& segment = *active_;
        const std::size_t at = segment.end.load(std::memory_order_relaxed) + Frame::header_bytes;
        return segment.memory.data() + at;
    }

    [[KVILT_ALWAYS_INLINE]] Result<LogPosition> commit(FrameKind kind, std::size_t body_bytes) {
        Segment& segment = *active_;
        const std::uint32_t at = segment.end.load(std::memory_order_relaxed);
        const std::uint32_t end = seal_next_frame(segment, at, kind, body_bytes);
        if (segment.memory.appends()) [[unlikely]] // a system call dwarfs the cost of the jump
            if (auto written = write_out(segment, at, end); !written)
                return std::unexpected(std::move(written).error());
        return extend(segment, end);
    }

    Result<void> prepare_commit(FrameKind kind, std::size_t body_bytes) {
        const std::uint32_t at = active_->end.load(std::memory_order_relaxed);
        const std::uint32_t end = seal_next_frame(*active_, at, kind, body_bytes);
        return active_->memory.appends() ? write_out(*active_, at, end) : Result<void>();
    }
    void finish_commit() noexcept {
        const Frame prepared = active_->known_frame(active_->end.load(std::memory_order_relaxed));
        extend(*active_, static_cast<std::uint32_t>(prepared.end()));
    }
    void abort_commit(const Error& error) noexcept {
        const detail::MutexLock lock(mutex_);
        active_->fail(error);
    }

    [[KVILT_NOINLINE]] Result<void> rotate(std::size_t body_bytes) {
        if (context().read_only) return read_only("rotate log");
        if (body_bytes > body_bytes_max)
            return failure(Errc::invalid_argument, "rotate log", "a batch must not exceed 2 GiB");
        KVILT_TRY(flush_active());
        store_.remove_leftovers();
        {
            const detail::MutexLock lock(mutex_);
            segments_.reserve_one();
        }
        KVILT_TRY_ASSIGN(segment, store_.take(FileHeader::bytes + overhead + body_bytes, next_));
        // The new segment's header records where the previous segment ends. Close the previous segment now, so that it
        // cannot grow past that point even if writing the header fails.
        close_active();
        release_descriptors();
        close_old_files();
        const FileHeader header{.number = next_,
                                .identity = context().identity,
                                .synced = synced(),
                                .previous_end = end().number + 1 == next_ ? end().offset : 0};
        if (auto begun = without_throwing([&] { return segment->begin(header); }); !begun) {
            store_.discard(*segment);
            return begun;
        }
        const detail::MutexLock lock(mutex_);
        KVILT_ASSERT(next_ > end().number); // a reused number would make stale frames valid
        ended_ = false;
        active_ = &segments_.add(std::move(segment));
        end_.store(LogPosition{next_, FileHeader::bytes}.packed(), std::memory_order_release);
        ++next_;
        return {};
    }

    [[KVILT_NOINLINE]] void prepare_ahead(bool may_grow) {
        std::shared_ptr<Segment> segment;
        LogPosition end{};
        {
            const detail::MutexLock lock(mutex_);
            if (active_ == nullptr) return;
            segment = segments_.last();
            end = {active_->number, active_->end.load(std::memory_order_relaxed)};
        }
        const Prefault::ByteRange next = prefault_.advance(end, synced(), segment->capacity);
        if (!next.empty()) segment->memory.will_append(next.begin, next.end);
        if (may_grow && nearly_full(end.offset, segment->capacity)) store_.prepare_spare(end.number);
    }

    [[KVILT_NOINLINE]] Result<void> end_segment() {
        if (active_ == nullptr) return {};
        KVILT_TRY(flush_active());
        close_active();
        return {};
    }

    // Only one sync runs at a time. The kernel reports a writeback error to only one caller, so a concurrent sync could
    // wrongly succeed. With the mutex, the second thread waits and then finds the segment marked as failed.
    [[KVILT_NOINLINE]] Result<void> sync(SegmentNumber from = 0, SegmentNumber to = ~SegmentNumber{0}) {
        const detail::MutexLock syncing(syncing_);
        // Segments that are started after this point do not have to be synced by this call.
        const SegmentNumber last = std::min(to, end().number);
        for (std::size_t bytes = 0;;) {
            const SegmentRange one = next_unsynced(from);
            if (one.segment == nullptr || one.number > last) {
                if (bytes != 0) note_sync(bytes);
                return {};
            }
            bytes += one.end - one.begin;
            from = one.number + 1;
            Result<void> done = one.written;
            if (done) {
                one.segment->memory.will_sync(one.begin, one.end);
                done = without_throwing([&] { return one.segment->sync(one.begin, one.end); });
            }
            const detail::MutexLock lock(mutex_);
            Segment* segment = segments_.find(one.number);
            if (segment == nullptr) continue; // freed during the sync, so the result is irrelevant: see free()
            if (!done) segment->fail(done.error());
            if (!done) return done;
            KVILT_ASSERT(one.end <= segment->end.load()); // invariant 4
            segment->synced_end = one.end;
            advance_synced();
        }
    }

    [[KVILT_NOINLINE]] void mark_synced() {
        std::shared_ptr<Segment> last;
        {
            const detail::MutexLock lock(mutex_);
            last = segments_.last();
            if (last == nullptr || last->listed || last->file == nullptr || !last->written) return;
        }
        if (last.get() == active_ && !adapt_to_syncs(*last)) return;
        last->write_synced_mark(context().identity, synced());
    }

    // A failed segment counts even if all of its commits are durable, because its file may also hold the failed frame.
    // Recovery would accept that frame, or complete a cross-shard batch with it once its sequences have been reused.
    [[KVILT_NOINLINE]] std::vector<SegmentNumber> segments_to_rewrite() const {
        const detail::MutexLock lock(mutex_);
        std::vector<SegmentNumber> numbers;
        for (const auto& segment : segments_)
            if (!segment->listed && (!segment->written || segment->synced_end < segment->end.load()))
                numbers.push_back(segment->number);
        return numbers;
    }

    bool maps_files() const noexcept { return store_.maps_files(); }

    [[KVILT_NOINLINE]] Result<void> rewrite_to_new_file() {
        FileSystem& files = *context().environment.files;
        const detail::MutexLock replacing(replacing_);
        for (const SegmentNumber number : segments_to_rewrite()) {
            Segment* const found = find(number);
            if (found == nullptr) continue; // without this, g++ 12 warns at -O3
            Segment& segment = *found;
            const std::uint32_t end = segment.end.load();
            KVILT_TRY(
                segment.rewrite_to_new_file(files, context().identity, end, [this] { return store_.unused_path(); }));
            if (&segment == active_) close_active(); // the new file has no room for more
            auto renamed = without_throwing([&] { return files.sync_directory(context().directory); });
            const detail::MutexLock lock(mutex_);
            // A power loss may bring back the old file, so a sync of the new one must not count.
            if (!renamed) segment.fail(renamed.error());
            if (!renamed) return renamed;
            segment.written = {};
            segment.synced_end = end;
            if (!segment.file->keep_open()) segment.close_file();
            advance_synced();
        }
        return {};
    }

    [[KVILT_NOINLINE]] Result<void> seal() {
        KVILT_TRY(sync());
        if (active_ == nullptr || end() == reopened_at_) return {}; // nothing was written, so leave the log untouched
        if (!active_->written) return active_->written;
        KVILT_TRY(commit(FrameKind::seal, 0));
        return sync();
    }

    LogPosition end() const noexcept { return LogPosition::unpack(end_.load(std::memory_order_acquire)); }
    LogPosition synced() const noexcept { return LogPosition::unpack(synced_.load(std::memory_order_acquire)); }

    SegmentNumber active() const noexcept { return active_ == nullptr ? 0 : active_->number; }
    SegmentNumber next_number() const noexcept { return next_; }

    std::vector<SegmentNumber> segments() const {
        const detail::MutexLock lock(mutex_);
        std::vector<SegmentNumber> numbers;
        for (const auto& segment : segments_)
            if (segment->end.load(std::memory_order_relaxed) > FileHeader::bytes) numbers.push_back(segment->number);
        return numbers;
    }

    SegmentNumber segment_of(const LogRecord* record) const noexcept {
        const detail::MutexLock lock(mutex_);
        const Segment* segment = segments_.find_address(record);
        return segment == nullptr ? 0 : segment->number;
    }

    std::size_t used_bytes(SegmentNumber number) const noexcept {
        const Segment* segment = find(number);
        return segment == nullptr ? 0 : segment->end.load(std::memory_order_acquire);
    }
    std::size_t capacity_bytes(SegmentNumber number) const noexcept {
        const Segment* segment = find(number);
        return segment == nullptr ? 0 : segment->capacity;
    }
    void limit_segment_bytes(std::size_t cap) noexcept { store_.limit(cap); }
    void shrink_segments() noexcept { store_.continue_after(0); }

    template <class Visitor>
    void for_each(SegmentNumber number, Visitor&& visit) const {
        LogCursor cursor{.number = number};
        while (LogRecord* record = next(cursor)) visit(*record);
    }

    LogRecord* next(LogCursor& cursor) const noexcept {
        const Segment* segment = find(cursor.number);
        if (segment == nullptr) return nullptr;
        const std::uint32_t end = segment->end.load(std::memory_order_acquire);
        if (cursor.offset == 0) cursor.offset = cursor.frame_end = FileHeader::bytes;
        while (cursor.offset == cursor.frame_end) {
            if (cursor.offset + Frame::header_bytes > end) return nullptr;
            const std::size_t frame_end = segment->known_frame(cursor.offset).end();
            if (frame_end > end) return nullptr;
            cursor.frame_end = static_cast<std::uint32_t>(frame_end);
            cursor.offset += static_cast<std::uint32_t>(Frame::header_bytes);
        }
        auto* record = reinterpret_cast<LogRecord*>(segment->memory.data() + cursor.offset);
        const std::size_t left = cursor.frame_end - cursor.offset;
        if (left < LogRecord::header_bytes || left < record->bytes()) return nullptr;
        cursor.offset += static_cast<std::uint32_t>(record->bytes());
        return record;
    }

    [[KVILT_NOINLINE]] void free(SegmentNumber number) {
        std::shared_ptr<Segment> gone;
        {
            const detail::MutexLock lock(mutex_);
            gone = segments_.take(number);
            if (gone == nullptr) return;
            // A sync that still uses the file may yet fail, or consume an error that belongs to the next segment. New
            // references are taken only under mutex_, so the count cannot be too low.
            if (gone.use_count() > 1) gone->recyclable = false;
            if (gone.get() == active_) active_ = nullptr;
            advance_synced();
        }
        store_.recycle(std::move(gone));
    }
    [[KVILT_NOINLINE]] void limit_spare_bytes(std::size_t bytes) { store_.drop_spares(bytes); }
    void remove_freed() { store_.remove_freed(); }

    std::size_t memory_bytes() const noexcept { return disk_bytes(); }
    std::size_t disk_bytes() const noexcept {
        const detail::MutexLock lock(mutex_);
        std::size_t bytes = store_.idle_bytes();
        for (const auto& segment : segments_) bytes += segment->capacity;
        return bytes;
    }

    // Verifies each segment's file, and its in-memory copy if that is separate. No segment may be freed during the
    // call.
    [[KVILT_NOINLINE]] Result<std::uint64_t> verify() const {
        std::uint64_t bytes = 0;
        for (const Segment* segment = find_from(0); segment != nullptr; segment = find_from(segment->number + 1)) {
            KVILT_TRY_ASSIGN(stored, read_file(*segment));
            if (segment->memory.appends()) KVILT_TRY(verify_frames({segment->number, 0}));
            if (stored.bytes.empty()) continue; // nothing has been written to the file yet
            const FrameRun run = frames_from_start(stored.bytes, context().identity, segment->number);
            if (!FileHeader::read(stored.bytes, "log") || run.end != stored.bytes.size())
                return damaged_frame(segment->path, run.end);
            bytes += run.end;
        }
        return bytes;
    }

    Bytes contents(SegmentNumber number) const noexcept {
        const Segment* segment = find(number);
        return segment == nullptr ? Bytes() : segment->span().substr(0, segment->end.load(std::memory_order_acquire));
    }

    [[KVILT_NOINLINE]] Result<std::uint32_t> verify_frames(LogPosition from,
                                                           std::size_t until = ~std::size_t{0}) const {
        const Segment* segment = find(from.number);
        if (segment == nullptr) return from.offset;
        const Bytes bytes(segment->span().data(), segment->end.load(std::memory_order_acquire));
        return detail::verify_frames(bytes, context().identity, from, until, segment->path);
    }

    Result<Bytes> verify_at(const char* address) const {
        const Segment* segment = nullptr;
        {
            const detail::MutexLock lock(mutex_);
            segment = segments_.find_address(address);
        }
        if (segment == nullptr) return Bytes();
        return segment->verify_at(context().identity, static_cast<std::uint32_t>(address - segment->memory.data()));
    }

protected: // for WithHistory
    using Segment = LogSegment<Threads, Policy, Memory>;
    // The byte range that one sync covers. It keeps the file open even if the segment is freed during the sync.
    struct SegmentRange {
        SegmentNumber number = 0;
        std::uint32_t begin = 0; // everything before this offset is already durable
        std::uint32_t end = 0;
        std::shared_ptr<Segment> segment{};
        Result<void> written{};
    };

    // The space needed in addition to a body: its frame header, and a seal frame after it.
    static constexpr std::size_t overhead = 2 * Frame::header_bytes;

    SegmentLog(const LogContext& context, const Options& options) : store_(context, options) {}

    const LogContext& context() const noexcept { return store_.context(); }

    std::unexpected<Error> read_only(const char* operation) const {
        return failure(Errc::read_only, operation, context().directory + " was opened read-only");
    }

    std::unexpected<Error> fail(Segment& segment, Error error) noexcept {
        const detail::MutexLock lock(mutex_);
        segment.fail(error);
        return std::unexpected(std::move(error));
    }

    // Writes the header of the frame at `at`, which is the segment's end, and returns where the frame ends.
    [[KVILT_ALWAYS_INLINE]] std::uint32_t seal_next_frame(Segment& segment, std::uint32_t at, FrameKind kind,
                                                          std::size_t body_bytes) noexcept {
        const auto end = static_cast<std::uint32_t>(at + Frame::header_bytes + body_bytes);
        KVILT_ASSERT(end <= segment.capacity && end % 8 == 0);
        KVILT_ASSERT(!segment.shared); // another store would see the frame
        seal_frame(segment.memory.data() + at, context().identity, {segment.number, at}, synced(), kind, body_bytes);
        return end;
    }

    // Shows the bytes before `end` to other threads.
    [[KVILT_ALWAYS_INLINE]] LogPosition extend(Segment& segment, std::uint32_t end) noexcept {
        KVILT_ASSERT(segment.end.load() < end && end <= segment.capacity); // invariant 4
        segment.end.store(end, std::memory_order_release);
        const LogPosition position{segment.number, end};
        end_.store(position.packed(), std::memory_order_release);
        return position;
    }

    [[KVILT_NOINLINE]] Result<void> write_out(Segment& segment, std::uint32_t from, std::uint32_t to) noexcept {
        auto written =
            without_throwing([&] { return segment.writer.append({segment.memory.data() + from, to - from}); });
        if (!written) return fail(segment, std::move(written).error());
        return {};
    }

    Result<StoredBytes> read_file(const Segment& segment) const {
        const detail::MutexLock lock(replacing_);
        return segment.stored(*context().environment.files);
    }

    // Passes on the result of writing a recovered segment, or marks the segment as failed if the scan tolerates that.
    static Result<void> tolerate(const LogScan& scan, Segment& segment, Result<void> written) {
        if (written || written.error() != Errc::full || !scan.tolerates_full_disk) return written;
        segment.fail(written.error());
        return {};
    }

    // Rewrites the rest of a recovered segment, and closes its file if descriptors are scarce.
    Result<void> finish_rewrite(const LogScan& scan, Segment& segment) {
        const std::uint32_t end = segment.end.load(std::memory_order_relaxed);
        KVILT_TRY(tolerate(scan, segment, segment.rewrite(*context().environment.files, end)));
        if (segment.file == nullptr || segment.file->keep_open()) return {};
        if (segment.written) KVILT_TRY(tolerate(scan, segment, segment.sync(0, end)));
        segment.close_file();
        return {};
    }

    void note_sync(std::size_t bytes) noexcept KVILT_REQUIRES(syncing_) {
        const unsigned before = large_syncs_.load(std::memory_order_relaxed);
        large_syncs_.store(bytes < 256_KiB ? 0 : std::min(before + 1, 2U), std::memory_order_relaxed);
    }

    // The kernel caches a sequentially accessed file in folios of up to 2 MiB, and writes back a whole folio if a
    // single byte of it is modified through a mapping. Large folios make unsynced commits two to three times faster,
    // but make every small sync write hundreds of KiB. A segment therefore starts with large folios and switches to
    // small pages after its first sync, unless the last two syncs were large.
    //
    // Only clean pages can be evicted, so this function first syncs any commits that arrived in the meantime. It
    // returns false if that sync fails. The caller holds the writer lock.
    bool adapt_to_syncs(Segment& active) {
        constexpr std::size_t small_file_bytes = 64_KiB; // readahead creates no large folios in files this small
        if (active.small_pages || active.capacity <= small_file_bytes) return true;
        if (large_syncs_.load(std::memory_order_relaxed) >= 2) return true;
        if (!sync(active.number)) return false; // the segment remembers the error, and the next sync reports it
        active.memory.use_small_pages(*active.file, active.end.load(std::memory_order_relaxed));
        active.small_pages = true;
        return true;
    }

    std::size_t used_bytes() const noexcept {
        const detail::MutexLock lock(mutex_);
        std::size_t bytes = 0;
        for (const auto& segment : segments_) bytes += segment->end.load(std::memory_order_relaxed);
        return bytes;
    }

    Segment* find(SegmentNumber number) const noexcept {
        const detail::MutexLock lock(mutex_);
        return segments_.find(number);
    }
    Segment* find_from(SegmentNumber number) const noexcept {
        const detail::MutexLock lock(mutex_);
        return segments_.find_from(number);
    }

    // Sets the end of each segment from `scan`, which the caller may have shortened. Segments that are not in `scan`
    // are queued for deletion.
    [[KVILT_NOINLINE]] void apply_scan(const LogScan& scan) {
        std::vector<SegmentNumber> cut;
        auto wanted = scan.segments.begin();
        for (const auto& segment : segments_) {
            if (wanted != scan.segments.end() && wanted->number == segment->number)
                segment->end.store((wanted++)->end);
            else
                cut.push_back(segment->number);
        }
        for (const SegmentNumber number : cut) store_.add_leftover(segments_.take(number)->path);
    }

    void close_active() noexcept {
        const detail::MutexLock lock(mutex_);
        if (!std::exchange(ended_, true))
            store_.grow(active_ == nullptr ? 0 : active_->end.load(), active_ == nullptr ? 0 : active_->capacity);
        active_ = nullptr;
    }

    // Releases the descriptors of the segments that the log has outgrown, so that a store does not hold one for each
    // doubling of the segment size. A segment that another thread is using is left for the next call; new references
    // are taken only under mutex_. A file that is not recyclable may no longer be the one that is mapped.
    void release_descriptors() noexcept {
        if constexpr (requires(Memory& memory, File& file) { memory.release_descriptor(file); }) {
            // A log with history recycles no file, and may have many small segments.
            const std::size_t outgrown_below = context().keeps_history ? ~std::size_t{0} : store_.outgrown_below();
            const detail::MutexLock lock(mutex_);
            KVILT_ASSERT(active_ == nullptr);
            for (const auto& segment : segments_)
                if (segment.use_count() == 1 && segment->capacity < outgrown_below && segment->recyclable)
                    segment->recyclable = !segment->memory.release_descriptor(*segment->file);
        }
    }

    // Gives up the descriptors that exceed the budget of File::keep_open(). The newest segments are exempt, because an
    // LSM store soon recycles them. A file is synced before it is closed, since a later descriptor could miss a
    // writeback error. Only the next sync() reports the outcome, and advances synced().
    void close_old_files() noexcept {
        constexpr SegmentNumber exempt = 3;
        for (const auto& segment : segments_) {
            if (next_ - segment->number <= exempt || segment->file == nullptr || segment->file->keep_open()) continue;
            const detail::MutexLock syncing(syncing_);
            const detail::MutexLock replacing(replacing_);
            if constexpr (requires(Memory& memory, File& file) { memory.release_descriptor(file); })
                if (std::exchange(segment->recyclable, false) && segment->memory.release_descriptor(*segment->file))
                    continue;
            const std::uint32_t end = segment->end.load();
            if (segment->written && segment->synced_end < end)
                if (auto done = without_throwing([&] { return segment->sync(segment->synced_end, end); }); !done)
                    static_cast<void>(fail(*segment, std::move(done).error()));
            segment->close_file();
        }
    }

    // Writes out buffered bytes before the next segment starts. On failure, they stay in the buffer.
    Result<void> flush_active() {
        if (active_ == nullptr || !active_->memory.appends() || has_failed(*active_)) return {};
        return without_throwing([this] { return active_->writer.flush(); });
    }

    bool has_failed(const Segment& segment) const noexcept {
        const detail::MutexLock lock(mutex_);
        return !segment.written;
    }

    // Returns the first segment at or after `from` that has unsynced bytes. If there is none, the result's segment is
    // null.
    SegmentRange next_unsynced(SegmentNumber from) const {
        const detail::MutexLock lock(mutex_);
        for (const auto& segment : segments_) {
            const std::uint32_t end = segment->end.load(std::memory_order_acquire);
            if (segment->number >= from && segment->synced_end < end && !segment->listed)
                return {segment->number, segment->synced_end, end, segment, segment->written};
        }
        return {};
    }

    // Advances synced_ to the first byte that may not be durable, ignoring freed segments.
    void advance_synced() noexcept KVILT_REQUIRES(mutex_) {
        LogPosition durable = LogPosition::unpack(synced_.load(std::memory_order_relaxed));
        for (const auto& segment : segments_) {
            durable = std::max(durable, LogPosition{segment->number, segment->synced_end});
            if (segment->synced_end < segment->end.load(std::memory_order_relaxed)) break;
        }
        synced_.store(durable.packed(), std::memory_order_release);
    }

    SegmentFilePool<Threads, Policy, Memory> store_;        // writer only, except where its methods say otherwise
    detail::CheckedMutex<typename Threads::Mutex> syncing_; // held during a sync; acquired before mutex_
    // Guards segments_, and the `synced_end` and `written` fields of each segment.
    mutable detail::CheckedMutex<typename Threads::Mutex> mutex_;
    // Only the writer modifies this table, so the writer may read it without mutex_.
    SegmentTable<std::shared_ptr<Segment>> segments_;
    Segment* active_ = nullptr; // only the writer modifies active_ and ended_
    bool ended_ = false;        // the active segment has ended, and store_ has been told how full it was
    SegmentNumber next_ = 1;
    LogPosition reopened_at_{};
    Prefault prefault_;                                          // for prepare_ahead()
    typename Threads::template Atomic<unsigned> large_syncs_{0}; // consecutive large syncs, capped at two
    typename Threads::template Atomic<std::uint64_t> end_{0};
    typename Threads::template Atomic<std::uint64_t> synced_{0};
    // Keeps a file that verify() is reading from being replaced or closed. Acquired between syncing_ and mutex_.
    mutable detail::CheckedMutex<typename Threads::Mutex> replacing_;
};

} // namespace kvilt::inline KVILT_ABI::log::detail
