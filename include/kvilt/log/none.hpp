// The log policy for stores that keep their data only in memory.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/log/segment_table.hpp>

#include <mutex>

namespace kvilt::inline KVILT_ABI::log {

namespace detail {
template <ThreadsTag Threads>
class MemoryLog;
} // namespace detail

/// Keeps records in memory only, with no write-ahead log (WAL). This is the default log policy.
///
/// Segments are anonymous memory without frames or checksums. Nothing is written to disk, so the records are lost when
/// the store is closed.
struct None {
    /// The sizes of the in-memory segments. Set them through the `.log` field of the store's options.
    struct Options {
        /// The size of the first segment in bytes, from 4 KiB up to `segment_bytes_max`. Later segments double in size.
        /// Raising it saves a few early allocations, but makes a nearly empty store larger.
        std::size_t segment_bytes_min = 64_KiB;

        /// The size in bytes at which segments stop growing, up to 1 GiB. Larger segments are allocated less often, but
        /// memory is reclaimed in coarser steps. A record that exceeds this size gets a segment of its own.
        std::size_t segment_bytes_max = 64_MiB;
    };

    /// This policy fills the log slot.
    static constexpr Slot slot = Slot::log;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::None";
    /// Empty, because this policy adds nothing to the on-disk format.
    static constexpr std::string_view format = "";
    /// This policy adds no capabilities to the store.
    static constexpr Capabilities provides{};

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size is out of range.
    static Result<void> validate(const Options& options) {
        return detail::SegmentSizes::validate(options.segment_bytes_min, options.segment_bytes_max, "log::None");
    }

    /// @cond
    struct Implementation {
        using Options = None::Options;
        static constexpr std::string_view format = None::format;
        static constexpr bool keeps_history = false;
        template <class Policy, class Threads>
        using Log = detail::MemoryLog<Threads>;
    };
    /// @endcond
};

namespace detail {

// The in-memory log. Each segment is a plain sequence of records. See log_interface.hpp for the contract.
template <ThreadsTag Threads>
class MemoryLog {
public:
    // Creates an empty log.
    static Result<std::unique_ptr<MemoryLog>> open(const LogContext& context, const None::Options& options) {
        KVILT_TRY(None::validate(options));
        return std::unique_ptr<MemoryLog>(new MemoryLog(context, options));
    }

    // Reports an empty, cleanly closed log.
    Result<LogScan> scan(const LogState&) { return LogScan{.clean = true}; }
    // Does nothing, because there are no frames to replay.
    template <class Visitor>
    Result<void> replay(const LogScan&, Visitor&&) {
        return {};
    }

    // Returns an empty list, because no segments are ever recovered.
    Result<std::vector<SealedSegment>> finish_recovery(const LogScan&) { return std::vector<SealedSegment>{}; }

    // Returns the number of free bytes in the active segment, or 0 if no segment is active.
    std::size_t room() const noexcept {
        return active_ == nullptr ? 0 : active_->pages.bytes() - active_->end.load(std::memory_order_relaxed);
    }

    // Returns the address at which to write the next `body_bytes` bytes, which must fit in room().
    char* begin([[maybe_unused]] std::size_t body_bytes) noexcept {
        KVILT_ASSERT(body_bytes <= room());
        return active_->pages.data() + active_->end.load(std::memory_order_relaxed);
    }

    // Publishes the bytes written since begin() and returns the new end of the log. Never fails.
    Result<LogPosition> commit(FrameKind, std::size_t body_bytes) noexcept {
        const auto end = static_cast<std::uint32_t>(active_->end.load(std::memory_order_relaxed) + body_bytes);
        active_->end.store(end, std::memory_order_release);
        const LogPosition position{active_->number, end};
        end_.store(position.packed(), std::memory_order_release);
        return position;
    }

    // Starts a new segment with room for at least `body_bytes` bytes.
    Result<void> rotate(std::size_t body_bytes) {
        if (body_bytes > body_bytes_max)
            return failure(Errc::invalid_argument, "rotate log", "the batch exceeds the limit of 2 GiB");
        auto next = std::make_unique<Segment>();
        KVILT_TRY_BLOCK { next->pages = pages(body_bytes); }
        KVILT_CATCH(const std::bad_alloc&) {
            return failure(Errc::full, "rotate log", "cannot allocate memory for a new segment");
        }
        next->number = next_;
        const std::lock_guard lock(mutex_);
        if (!std::exchange(ended_, false)) grow();
        active_ = &segments_.add(std::move(next));
        end_.store(LogPosition{next_, 0}.packed(), std::memory_order_release);
        ++next_;
        return {};
    }

    // Ends the active segment without starting a new one. Never fails.
    Result<void> end_segment() {
        if (active_ == nullptr) return {};
        const std::lock_guard lock(mutex_);
        grow();
        ended_ = true;
        active_ = nullptr;
        return {};
    }

    // Makes an existing segment the active one again, or leaves none active if `number` is 0. A cache uses this to
    // append to two segments in turn, so the order of its segments is not the commit order.
    void resume_segment(SegmentNumber number) noexcept {
        if (number != active()) active_ = find(number);
    }

    // Recycles all segments of exactly `segment_bytes`, and releases spare segments until at most `spare_bytes_max`
    // remain. If that limit allows, segments of 256 KiB to 1 MiB are cut from huge pages. A cache uses this to get
    // small segments without paying for them in TLB misses. `segment_bytes` must be the same in every call.
    void pool_segments(std::size_t segment_bytes, std::size_t spare_bytes_max) {
        const std::lock_guard lock(mutex_);
        pool_.reserve(block_bytes_max / piece_bytes_min);
        pooled_bytes_ = segment_bytes;
        pool_bytes_max_ = spare_bytes_max;
        while (!pool_.empty() && spare_bytes() > spare_bytes_max) pool_.pop_back();
        if (spare_.bytes() > spare_bytes_max) spare_ = {};
    }

    // Caps the size of future segments at `cap` bytes.
    void limit_segment_bytes(std::size_t cap) noexcept {
        const std::lock_guard lock(mutex_);
        sizes_.limit(cap);
    }

    // Does nothing, because there are no files to sync.
    Result<void> sync(SegmentNumber = 0) noexcept { return {}; }
    // Does nothing, because there are no files to rewrite.
    Result<void> rewrite_to_new_file() noexcept { return {}; }
    // Does nothing, because an in-memory log is never reopened.
    Result<void> seal() noexcept { return {}; }
    // Returns the position after the last commit.
    LogPosition end() const noexcept { return LogPosition::unpack(end_.load(std::memory_order_acquire)); }
    // Reports the whole log as synced, so that no caller ever waits for a sync.
    LogPosition synced() const noexcept { return end(); }

    // Returns the number of the active segment, or 0 if there is none.
    SegmentNumber active() const noexcept { return active_ == nullptr ? 0 : active_->number; }
    // Returns the number that the next segment will have.
    SegmentNumber next_number() const noexcept { return next_; }

    // Returns the non-empty segments in commit order.
    std::vector<SegmentNumber> segments() const {
        const std::lock_guard lock(mutex_);
        std::vector<SegmentNumber> numbers;
        for (const auto& segment : segments_)
            if (segment->end.load(std::memory_order_relaxed) > 0) numbers.push_back(segment->number);
        return numbers;
    }

    // Returns the segment that contains `record`, or 0 if none does.
    SegmentNumber segment_of(const LogRecord* record) const noexcept {
        const std::lock_guard lock(mutex_);
        const Segment* segment = segments_.find_address(record);
        return segment == nullptr ? 0 : segment->number;
    }

    // Returns the number of bytes committed to a segment, or 0 if it does not exist.
    std::size_t used_bytes(SegmentNumber number) const noexcept {
        const Segment* segment = find(number);
        return segment == nullptr ? 0 : segment->end.load(std::memory_order_acquire);
    }

    // Returns the allocated size of a segment in bytes, or 0 if it does not exist.
    std::size_t capacity_bytes(SegmentNumber number) const noexcept {
        const Segment* segment = find(number);
        return segment == nullptr ? 0 : segment->pages.bytes();
    }

    // Calls `visit(LogRecord&)` for each record of a segment, in commit order.
    template <class Visitor>
    void for_each(SegmentNumber number, Visitor&& visit) const {
        LogCursor cursor{.number = number};
        while (LogRecord* record = next(cursor)) visit(*record);
    }

    // Returns the record at `cursor` and advances the cursor. Returns null at the end of the segment.
    LogRecord* next(LogCursor& cursor) const noexcept {
        const Segment* segment = find(cursor.number);
        if (segment == nullptr || cursor.offset >= segment->end.load(std::memory_order_acquire)) return nullptr;
        auto* record = reinterpret_cast<LogRecord*>(segment->pages.data() + cursor.offset);
        cursor.offset += static_cast<std::uint32_t>(record->bytes());
        return record;
    }

    // Releases a segment. The log keeps one freed segment for the next rotate(), because its pages are already
    // resident.
    void free(SegmentNumber number) {
        const std::lock_guard lock(mutex_);
        const std::unique_ptr<Segment> gone = segments_.take(number);
        if (gone == nullptr) return;
        if (gone.get() == active_) active_ = nullptr;
        if (gone->pages.bytes() == pooled_bytes_ && pool_.size() < pool_.capacity())
            pool_.push_back(std::move(gone->pages));
        else if (sizes_.reusable(gone->pages.bytes()))
            spare_ = std::move(gone->pages);
    }

    // Releases the spare segment if it is larger than `bytes`.
    void limit_spare_bytes(std::size_t bytes) {
        const std::lock_guard lock(mutex_);
        if (spare_.bytes() > bytes) spare_ = {};
    }

    // Returns the total size of all segments in bytes, including the spares.
    std::size_t memory_bytes() const noexcept {
        const std::lock_guard lock(mutex_);
        std::size_t bytes = spare_bytes();
        for (const auto& segment : segments_) bytes += segment->pages.bytes();
        return bytes;
    }

    // Always returns 0.
    std::size_t disk_bytes() const noexcept { return 0; }
    // Reports that 0 bytes were checked, because the segments have no checksums.
    Result<std::uint64_t> verify() const noexcept { return 0; }

private:
    struct Segment {
        SegmentNumber number = 0;
        ZeroedPages pages{};
        typename Threads::template Atomic<std::uint32_t> end{0};

        Bytes span() const noexcept { return {pages.data(), pages.bytes()}; }
    };

    static constexpr std::size_t piece_bytes_min = 256_KiB;
    static constexpr std::size_t block_bytes_max = 4_MiB; // contains a huge page even if it is not aligned

    MemoryLog(const LogContext& context, const None::Options& options)
        : sizes_(options.segment_bytes_min, options.segment_bytes_max, context.segment_bytes_cap) {}

    ZeroedPages pages(std::size_t body_bytes) {
        const std::lock_guard lock(mutex_);
        if (sizes_.capacity(body_bytes) == pooled_bytes_) return pooled_pages();
        if (spare_.bytes() >= body_bytes && sizes_.reusable(spare_.bytes()))
            return std::exchange(spare_, ZeroedPages{});
        return ZeroedPages(sizes_.capacity(body_bytes));
    }

    ZeroedPages pooled_pages() {
        if (pool_.empty()) {
            spare_ = {};
            const bool is_piece =
                ZeroedPages::can_split && pooled_bytes_ >= piece_bytes_min && 1_MiB % pooled_bytes_ == 0;
            if (!is_piece || pool_bytes_max_ < 2_MiB) return ZeroedPages(pooled_bytes_);
            ZeroedPages block(std::min(pool_bytes_max_ / 2_MiB * 2_MiB, block_bytes_max));
            while (block.bytes() != 0) pool_.push_back(block.take_back(pooled_bytes_));
        }
        ZeroedPages last = std::move(pool_.back());
        pool_.pop_back();
        return last;
    }

    std::size_t spare_bytes() const noexcept { return spare_.bytes() + pool_.size() * pooled_bytes_; }

    void grow() noexcept {
        sizes_.grow(active_ == nullptr ? 0 : active_->end.load(), active_ == nullptr ? 0 : active_->pages.bytes());
    }

    Segment* find(SegmentNumber number) const noexcept {
        const std::lock_guard lock(mutex_);
        return segments_.find(number);
    }

    mutable typename Threads::Mutex mutex_; // guards segments_, sizes_ and the spares; only the writer changes them
    SegmentTable<std::unique_ptr<Segment>> segments_;
    SegmentSizes sizes_;
    ZeroedPages spare_;
    std::vector<ZeroedPages> pool_; // see pool_segments(); empty except in a cache
    std::size_t pooled_bytes_ = 0;  // the size of each segment in pool_
    std::size_t pool_bytes_max_ = 0;
    Segment* active_ = nullptr; // accessed only by the writer
    bool ended_ = false;        // end_segment() has already reported the last segment's usage to sizes_
    SegmentNumber next_ = 1;
    typename Threads::template Atomic<std::uint64_t> end_{0};
};

} // namespace detail

KVILT_PRECOMPILED(detail::MemoryLog<threads::One>);
KVILT_PRECOMPILED(detail::MemoryLog<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
