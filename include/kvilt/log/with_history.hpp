// A write-ahead log that retains old segments for the change feed in <kvilt/change_feed.hpp>.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/log/history_files.hpp>
#include <kvilt/detail/log/segment_log.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::log {

/// The options of log::WithHistory: the sync and size fields of log::Options, plus the retention settings.
template <bool on_by_default>
struct BasicHistoryOptions {
    Sync sync = Sync::never;                ///< When to sync the log to disk; see Options::sync.
    Duration sync_interval = 10ms;          ///< The maximum time between syncs; see Options::sync_interval.
    std::size_t segment_bytes_min = 64_KiB; ///< The size of the first segment; see Options::segment_bytes_min.
    std::size_t segment_bytes_max = 64_MiB; ///< The size of the largest segments; see Options::segment_bytes_max.
    std::size_t spare_bytes_max = 64_MiB;   ///< The space kept for reusable files; see Options::spare_bytes_max.
    bool map_files = on_by_default;         ///< Whether files may be memory-mapped; see Options::map_files.

    /// The amount of history to retain for each shard, in bytes. Beyond this limit the oldest changes are deleted, and
    /// a subscriber that still needs them receives `Errc::history_unavailable`. Raising it lets subscribers fall
    /// further behind, at the cost of disk space. The store records the limit: if the option is not set, it keeps its
    /// last one, or uses 1 GiB.
    ///
    /// History is deleted a segment at a time, and at least half of the limit remains, so one large segment can exceed
    /// the limit. Less is retained if the store needs the disk space. A nearly empty segment counts as up to
    /// 64 KiB, which bounds the number of files.
    std::optional<std::size_t> history_bytes_max{};

    /// If true, opening the store for writing turns its change feed on. If false, the feed stays as it is: on if it was
    /// ever turned on, until discard_history() is called, and otherwise off at no cost.
    bool keep_history = on_by_default;

    /// Returns the options for the underlying log, which are all fields except the retention settings.
    Options rest() const noexcept {
        return {sync, sync_interval, segment_bytes_min, segment_bytes_max, spare_bytes_max, map_files};
    }
};

/// The options of `log::WithHistory<L>`.
using HistoryOptions = BasicHistoryOptions<true>;

namespace detail {

// Adds history retention to `Base`, which is a SegmentLog. The engine calls begin_timeline() after recovery, and keep()
// before it frees segments. If the store is opened with its feed off, the log behaves exactly like `Base`.
template <class Base, ThreadsTag Threads>
class HistoryLog : public Base {
    using typename Base::Segment;

public:
    template <bool on_by_default = true>
    static Result<std::unique_ptr<HistoryLog>> open(LogContext context,
                                                    const BasicHistoryOptions<on_by_default>& options) {
        KVILT_TRY(Base::open(context, options.rest())); // validates the context and the options
        context.keeps_history = options.keep_history && (on_by_default || !context.read_only);
        if (!context.keeps_history) {
            KVILT_TRY_ASSIGN(recorded, has_history(*context.environment.files, context.directory));
            context.keeps_history = recorded;
        }
        const HistorySettings settings{.bytes_max = options.history_bytes_max,
                                       .is_claimed = context.is_new_store || (options.keep_history && !on_by_default),
                                       .is_copied = !on_by_default};
        return std::unique_ptr<HistoryLog>(new HistoryLog(context, options.rest(), settings));
    }

    Result<LogScan> scan(const LogState& state) {
        if (was_on()) KVILT_TRY(history_.load(state));
        return Base::scan(state);
    }
    Result<std::vector<SealedSegment>> finish_recovery(const LogScan& scan) {
        if (was_on() && !this->context().read_only) history_.remove_premature();
        return Base::finish_recovery(scan);
    }

    // Starts a new Timeline and returns true, unless the feed is off. The engine saves the timeline once the commits up
    // to `recovered` are durable.
    bool begin_timeline(Sequence recovered) {
        if (was_on()) history_.begin_timeline(recovered);
        return was_on();
    }
    Result<void> save_timeline() {
        auto saved = history_.save_timeline();
        while (!saved && saved.error() == Errc::full && drop_history()) saved = history_.save_timeline();
        return saved;
    }

    // When the disk is full, history is dropped to make room for new writes.
    Result<void> rotate(std::size_t body_bytes) {
        auto begun = Base::rotate(body_bytes);
        while (!begun && begun.error() == Errc::full && drop_history()) begun = Base::rotate(body_bytes);
        return begun;
    }
    std::size_t drop_history() { return history_.drop_half(); }
    void fit_history(std::size_t free_bytes, std::size_t merged_bytes) {
        history_.fit_to_disk(free_bytes, merged_bytes);
    }

    // Adds segments to the history just before the manifest frees them. No more frames may be appended to them.
    void keep(const std::vector<SegmentNumber>& numbers) {
        if (numbers.empty() || !history_.is_on()) return;
        const auto [first, last] = std::minmax_element(numbers.begin(), numbers.end());
        if (!Base::sync(*first, *last)) return;
        for (const SegmentNumber number : numbers)
            if (const auto segment = shared(number); segment != nullptr && segment->number == number)
                history_.keep(number, segment->current_path(), {segment->memory.data(), segment->end.load()},
                              segment->shared);
        static_cast<void>(this->context().environment.files->sync_directory(this->context().directory));
    }

    // Frees a segment without recycling its file. The file now belongs to the history, and a subscriber may still be
    // reading it.
    void free(SegmentNumber number) {
        if (auto segment = was_on() ? shared(number) : nullptr; segment != nullptr && segment->number == number) {
            segment->recyclable = false;
            const std::lock_guard lock(freed_mutex_);
            freed_.push_back(std::move(segment));
        }
        Base::free(number);
    }

    // Does the work of Base::remove_freed(), and also truncates the files that were moved to the history, to release
    // the unused space at their ends.
    void remove_freed() {
        detail::LeanVector<std::shared_ptr<Segment>> freed;
        if (was_on()) {
            const std::lock_guard lock(freed_mutex_);
            freed.swap(freed_);
        }
        Base::remove_freed();
        if (freed.empty() || this->context().read_only) return;
        std::vector<SealedSegment> archived;
        for (const auto& segment : freed) archived.push_back({segment->number, segment->end.load()});
        freed.clear(); // Windows cannot truncate a mapped file
        history_.tidy(std::move(archived));
    }

    std::size_t disk_bytes() const noexcept { return Base::disk_bytes() + history_.bytes(); }

    // ---- Subscriber interface, callable from any thread

    const HistoryFiles<Threads>& history() const noexcept { return history_; }
    Result<void> claim_history() { return history_.claim(); }
    Result<void> discard_history() { return history_.discard(); }
    std::uint64_t identity() const noexcept { return this->context().identity; }

    // A live or retained segment. It remains readable even if the segment is deleted while this object exists.
    class Part {
    public:
        SegmentNumber number = 0; // 0 if there is no such segment
        bool is_live() const noexcept { return segment_ != nullptr; }
        std::uint32_t end() const noexcept { return kept_ ? end_ : segment_->end.load(std::memory_order_acquire); }

        // Returns bytes from `offset`, which is below end(), that include the whole frame there if it is intact. They
        // are valid until the next call. A retained segment is read piecemeal, because there may be many subscribers.
        Result<Bytes> from(std::uint32_t offset) {
            if (!kept_) return Bytes(segment_->memory.data(), end()).substr(offset);
            KVILT_TRY_ASSIGN(head, read(offset, Frame::header_bytes));
            if (head.size() < Frame::header_bytes) return head;
            return read(offset, Frame::header_bytes + kvilt::detail::coding::load<std::uint32_t>(head.data() + 4));
        }

    private:
        friend HistoryLog;

        Result<Bytes> read(std::size_t offset, std::size_t bytes) {
            if (offset < window_at_ || offset + bytes > window_at_ + window_.size()) {
                std::vector<char> next(std::min<std::size_t>(std::max<std::size_t>(bytes, 64_KiB), end_ - offset));
                KVILT_TRY_ASSIGN(count, kept_->read_at(offset, next.data(), next.size()));
                next.resize(count);
                window_ = std::move(next);
                window_at_ = offset;
            }
            return Bytes(window_.data(), window_.size()).substr(offset - window_at_);
        }

        std::shared_ptr<const Segment> segment_{};
        std::unique_ptr<File> kept_{};
        std::vector<char> window_{};
        std::size_t window_at_ = 0;
        std::uint32_t end_ = 0;
    };

    // Returns the first non-empty segment numbered `from` or higher.
    //
    // The log is searched before the history, so that a segment that is moving between them is not missed. This works
    // because a segment is added to the history before it is removed from the log. A segment that is deleted before it
    // can be opened is skipped like any other that is gone, and the caller detects the gap.
    Result<Part> find_part(SegmentNumber from) const {
        Part part;
        if (auto segment = shared(from)) {
            part.number = segment->number;
            part.segment_ = std::move(segment);
        }
        for (SealedSegment kept = history_.find_from(from);; kept = history_.find_from(kept.number + 1)) {
            if (kept.number == 0 || (part.number != 0 && part.number <= kept.number)) return part;
            auto file = history_.open(kept);
            if (file) {
                part.segment_.reset();
                part.kept_ = std::move(*file);
                part.kept_->keep_open();
                part.end_ = kept.end;
                part.number = kept.number;
                return part;
            }
            // Windows has other errors for a file that is being deleted.
            if (file.error() != Errc::not_found && history_.find_from(kept.number).number == kept.number)
                return std::unexpected(std::move(file).error());
        }
    }

private:
    HistoryLog(const LogContext& context, const Options& options, const HistorySettings& settings)
        : Base(context, options), history_(context, settings) {}

    // Stays true after discard_history(), so that no file is recycled that may still have a name in the history.
    bool was_on() const noexcept { return this->context().keeps_history; }

    std::shared_ptr<Segment> shared(SegmentNumber from) const {
        const std::lock_guard lock(this->mutex_);
        for (auto at = this->segments_.begin_from(from); at != this->segments_.end(); ++at)
            if ((*at)->end.load(std::memory_order_relaxed) > FileHeader::bytes) return *at;
        return nullptr;
    }

    HistoryFiles<Threads> history_;
    typename Threads::Mutex freed_mutex_{};
    detail::LeanVector<std::shared_ptr<Segment>> freed_{}; // segments waiting for remove_freed()
};

} // namespace detail

/// Adds a change feed (change data capture, CDC) to the log `L`. Use `<kvilt/change_feed.hpp>` to subscribe to it.
///
/// Segments that the store no longer needs stay on disk as history, up to the option `history_bytes_max`. Retaining
/// a segment costs one extra sync. The on-disk format is unchanged, so you can add this wrapper to an existing store.
/// A store that was created with it, or has had a subscriber, refuses a writable open without it; see
/// discard_history().
///
/// @tparam L A log that uses files: log::Mapped, log::Written, log::Buffered or a custom policy.
/// @tparam on_by_default The default of the options `keep_history` and `map_files`. With false, the type also opens
///     stores that have no feed and leaves them so, which is how Database works.
template <detail::CheckedLog L, bool on_by_default = true>
struct WithHistory {
    static_assert(std::is_base_of_v<ext::FileLog, L>,
                  "kvilt: log::WithHistory requires a log that uses files. Use log::WithHistory<log::Written>.");

    /// The options of `L`, plus the retention settings.
    using Options = BasicHistoryOptions<on_by_default>;
    /// This policy fills the log slot.
    static constexpr Slot slot = Slot::log;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "log::WithHistory";
    /// History does not change the on-disk format of `L`.
    static constexpr std::string_view format = L::format;
    /// Provides the same capabilities as `L`.
    static constexpr Capabilities provides = L::provides;
    /// Has the same requirements as `L`.
    static constexpr Capabilities needs = detail::needs_of<L>;

    /// Checks the options.
    /// @retval Errc::invalid_option A segment size or `sync_interval` is out of range.
    static Result<void> validate(const Options& options) { return L::validate(options.rest()); }

    /// @cond
    struct Implementation {
        using Options = WithHistory::Options;
        static constexpr std::string_view format = L::format;
        static constexpr bool keeps_history = true;
        template <class Policy, class Threads>
        using Log = detail::HistoryLog<detail::LogOf<L, Threads>, Threads>;
    };
    /// @endcond
};

} // namespace kvilt::inline KVILT_ABI::log

#include <kvilt/detail/core/restore_macros.def>
