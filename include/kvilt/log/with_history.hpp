// A log that keeps what leaves it for a while, for those who follow the changes of a store: see <kvilt/changes.hpp>.
// docs/policies/log.md
#pragma once

#include <kvilt/detail/log/history_files.hpp>
#include <kvilt/detail/log/segment_log.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kvilt::log {

// As Options, and how much is kept.
struct HistoryOptions {
    Sync sync = Sync::never;
    Duration sync_interval = 10ms;
    std::size_t segment_bytes_min = 64_KiB;
    std::size_t segment_bytes_max = 64_MiB;
    std::size_t spare_bytes_max = 64_MiB;
    std::size_t history_bytes_max = 1_GiB; // of each shard; beyond it, the oldest changes go

    Options rest() const noexcept {
        return {sync, sync_interval, segment_bytes_min, segment_bytes_max, spare_bytes_max};
    }
};

namespace detail {

// `Base` is a SegmentLog. Before segments are freed, the owner calls keep(), and after recovery begin_timeline().
template <class Base, ThreadsTag Threads>
class HistoryLog : public Base {
    using typename Base::Segment;

public:
    static Result<std::unique_ptr<HistoryLog>> open(LogContext context, const HistoryOptions& options) {
        KVILT_TRY(Base::open(context, options.rest())); // checks both
        context.keeps_history = true;
        return std::unique_ptr<HistoryLog>(new HistoryLog(context, options));
    }

    Result<LogScan> scan(const LogState& state) {
        KVILT_TRY(history_.load(state));
        return Base::scan(state);
    }
    Result<std::vector<SealedSegment>> finish_recovery(const LogScan& scan) {
        if (!this->context().read_only) history_.remove_premature();
        return Base::finish_recovery(scan);
    }

    // After an opening that has found the commits up to `recovered`, which are durable.
    Result<void> begin_timeline(Sequence recovered) {
        auto begun = history_.begin_timeline(recovered);
        while (!begun && begun.error() == Errc::full && drop_history()) begun = history_.begin_timeline(recovered);
        return begun;
    }

    // On a full device, history makes room for what the store needs itself.
    Result<void> rotate(std::size_t body_bytes) {
        auto begun = Base::rotate(body_bytes);
        while (!begun && begun.error() == Errc::full && drop_history()) begun = Base::rotate(body_bytes);
        return begun;
    }
    bool drop_history() { return history_.drop_half(); }

    // Keeps segments that the manifest is about to free. They get no more frames.
    void keep(const std::vector<SegmentNumber>& numbers) {
        if (numbers.empty()) return;
        const auto [first, last] = std::minmax_element(numbers.begin(), numbers.end());
        if (!Base::sync(*first, *last)) return;
        for (const SegmentNumber number : numbers)
            if (const auto segment = shared(number); segment != nullptr && segment->number == number)
                history_.keep(number, segment->path, {segment->memory.data(), segment->end.load()});
        static_cast<void>(this->context().environment.files->sync_directory(this->context().directory));
    }

    // No later segment gets the file, because it belongs to the history, and because a subscriber may still read it.
    void free(SegmentNumber number) {
        if (auto segment = shared(number); segment != nullptr && segment->number == number) {
            segment->recyclable = false;
            const std::lock_guard lock(freed_mutex_);
            freed_.push_back(std::move(segment));
        }
        Base::free(number);
    }

    // Also returns the unused ends of the files.
    void remove_freed() {
        std::vector<std::shared_ptr<Segment>> freed;
        {
            const std::lock_guard lock(freed_mutex_);
            freed.swap(freed_);
        }
        for (const auto& segment : freed) history_.truncate({segment->number, segment->end.load()});
        freed.clear();
        Base::remove_freed();
    }

    std::size_t disk_bytes() const noexcept { return Base::disk_bytes() + history_.bytes(); }

    // ---- for subscribers, on any thread

    const HistoryFiles<Threads>& history() const noexcept { return history_; }
    std::uint64_t identity() const noexcept { return this->context().identity; }

    // A segment of the log or of its history. Its bytes stay as they are, even if it is removed meanwhile.
    class Part {
    public:
        SegmentNumber number = 0; // 0: there is none
        Bytes bytes() const noexcept {
            if (kept_ != nullptr) return kept_->view().substr(0, end_);
            return {segment_->memory.data(), segment_->end.load(std::memory_order_acquire)};
        }

    private:
        friend HistoryLog;
        std::shared_ptr<const Segment> segment_{};
        std::unique_ptr<Mapping> kept_{};
        std::uint32_t end_ = 0;
    };

    // The first one with this or a higher number that has frames. A segment is kept before it leaves the log, so we
    // look there first.
    Result<Part> find_part(SegmentNumber from) const {
        Part part;
        if (auto segment = shared(from)) {
            part.number = segment->number;
            part.segment_ = std::move(segment);
        }
        const SealedSegment kept = history_.find_from(from);
        if (kept.number == 0 || (part.number != 0 && part.number <= kept.number)) return part;
        KVILT_TRY_ASSIGN(mapping, history_.map(kept));
        part.kept_ = std::move(mapping);
        part.end_ = kept.end;
        part.number = kept.number;
        return part;
    }

private:
    HistoryLog(const LogContext& context, const HistoryOptions& options)
        : Base(context, options.rest()), history_(context, options.history_bytes_max) {}

    std::shared_ptr<Segment> shared(SegmentNumber from) const {
        const std::lock_guard lock(this->mutex_);
        for (const auto& segment : this->segments_)
            if (segment->number >= from && segment->end.load(std::memory_order_relaxed) > FileHeader::bytes)
                return segment;
        return nullptr;
    }

    HistoryFiles<Threads> history_;
    typename Threads::Mutex freed_mutex_{};
    std::vector<std::shared_ptr<Segment>> freed_{}; // for remove_freed()
};

} // namespace detail

// The log L, whose changes can be followed: see <kvilt/changes.hpp>. Segments that leave the log stay on disk as
// history, up to .history_bytes_max, and cost one more sync each. The store has the same format as with L. If it is
// opened with another log, its history is removed.
// Provides: what L does. Needs: what L does.
template <LogPolicy L>
struct WithHistory {
    static_assert(L::provides.has(Capability::durable),
                  "kvilt: this log has no files, so it keeps no history. Use log::WithHistory<log::Mapped>.");

    using Options = HistoryOptions;
    static constexpr Slot slot = Slot::log;
    static constexpr std::string_view name = "log::WithHistory";
    static constexpr std::string_view format = L::format;
    static constexpr Capabilities provides = L::provides;
    static constexpr Capabilities needs = L::needs;
    static constexpr bool survives_process = L::survives_process;
    static constexpr bool keeps_history = true;
    static Result<void> validate(const Options& options) { return L::validate(options.rest()); }

    template <ThreadsTag Threads>
    using Log = detail::HistoryLog<typename L::template Log<Threads>, Threads>;
};

} // namespace kvilt::log
