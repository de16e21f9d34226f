// Wraps the engine or router of a monitored store. Include <kvilt/monitoring.hpp> rather than this file.
// docs/decisions/0037-make-monitoring-part-of-the-stores-type.md
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/monitor/monitor.hpp>
#include <kvilt/monitoring/metrics.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A detail::Cursor that times its steps. seek() is lazy, so its cost is attributed to the next step.
// With `is_optional`, the monitor may be null.
template <class Cursor, class Monitor, bool is_optional>
class MonitoredScan : public Cursor {
public:
    MonitoredScan(Cursor cursor, Monitor* monitor) : Cursor(std::move(cursor)), monitor_(monitor) {
        static_assert(detail::Cursor<MonitoredScan>);
    }

    bool next() { return step<detail::Direction::forward>(); }
    bool prev() { return step<detail::Direction::backward>(); }
    // For a wrapper that is itself called out of line.
    [[KVILT_ALWAYS_INLINE]] bool next_inlined() { return step<detail::Direction::forward>(); }
    std::uint64_t count_some(std::uint64_t count_max) {
        const auto count = [&] { return Cursor::count_some(count_max); };
        return monitor_ == nullptr ? count() : timed(count);
    }

private:
    template <detail::Direction direction>
    [[KVILT_ALWAYS_INLINE]] bool step() {
        if constexpr (!is_optional)
            return timed_step<direction>();
        else if (monitor_ == nullptr) [[likely]]
            return detail::step<Cursor>(*this, direction);
        else
            return timed_step_out_of_line<direction>();
    }
    template <detail::Direction direction>
    [[KVILT_NOINLINE]] bool timed_step_out_of_line() {
        return timed_step<direction>();
    }
    template <detail::Direction direction>
    [[KVILT_ALWAYS_INLINE]] bool timed_step() {
        return timed([this]() KVILT_INLINE_LAMBDA { return detail::step<Cursor>(*this, direction); });
    }
    template <class Move>
    [[KVILT_ALWAYS_INLINE]] auto timed(Move move) {
        typename Monitor::Timer timer(monitor_->sampler(), std::exchange(call_, StoreCall::scan_step));
        const auto more = move();
        const bool waited = timer.finish();
        if (waited || !more) [[unlikely]] {
            if (const Result<void> status = Cursor::status(); !status) monitor_->count_error(status.error().code);
            monitor_->deliver();
        }
        return more;
    }

    Monitor* monitor_;
    StoreCall call_ = StoreCall::scan;
};

// A Backend that forwards to `Local`, an engine or a router, while timing the calls and counting their errors. If
// monitoring is optional and off, a call costs one branch.
template <class Local>
class MonitoredBackend {
    using P = typename Local::Policies;
    using Monitor = typename engine::MonitorOf<P>::Shared;
    static constexpr bool is_optional = engine::MonitorOf<P>::is_optional;

public:
    using Policies = P;
    using ReadPoint = typename Local::ReadPoint;
    using PutOptions = typename Local::PutOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using ScanCursor = MonitoredScan<typename Local::ScanCursor, Monitor, is_optional>;
    using ShardCursor = MonitoredScan<engine::Scan<P>, Monitor, is_optional>;
    using Transaction = detail::TransactionBackend<MonitoredBackend>;
    static constexpr Capabilities provides = Local::provides | Capabilities{Trait::monitored};

    // For an on-disk store, the last two arguments in `where` are the directory and the environment.
    template <class... Where>
    static Result<std::unique_ptr<MonitoredBackend>> open(engine::EngineOptions<P> options, const Where&... where) {
        static_assert(Backend<MonitoredBackend>);
        const std::shared_ptr<Monitor> monitor = options.monitor;
        Event event{.kind = EventKind::opened};
        if constexpr (P::on_disk)
            if (monitor != nullptr) {
                const auto all = std::tie(where...);
                monitor->use(std::get<sizeof...(Where) - 1>(all).clock);
                event.directory = std::get<sizeof...(Where) - 2>(all);
            }
        const std::uint64_t begin_us = monitor != nullptr ? monitor->now_us() : 0;
        KVILT_TRY_ASSIGN(local, Local::open(std::move(options), where...));
        auto backend = std::make_unique<MonitoredBackend>(std::move(local), monitor.get());
        if (monitor == nullptr) return backend;
        event.duration = from_us(monitor->now_us() - begin_us);
        std::uint64_t cut = 0;
        backend->for_each_engine([&](auto& engine) {
            const detail::MutexLock lock(engine.state().writer); // background threads are already running
            event.bytes += engine.state().active->log_bytes;
            cut += engine.state().counters.bytes_cut.load();
        });
        if (cut != 0)
            event.message = "recovery discarded " + std::to_string(cut) + " half-written bytes at the end of the log";
        monitor->add(std::move(event), [](Event&) {});
        monitor->deliver();
        return backend;
    }

    MonitoredBackend(std::unique_ptr<Local> local, Monitor* monitor) : local_(std::move(local)), monitor_(monitor) {}
    ~MonitoredBackend() { stop_events(); }

    // Waits until no thread is running the hook. This must precede shutdown, because workers can still trigger the hook
    // and the hook may use the store.
    void stop_events() noexcept {
        if (is_on()) monitor().stop_events();
    }

    // ---- timed calls

    template <class Condition, class Options = PutOptions, std::same_as<detail::SchemaCheck>... SchemaChecks>
    [[KVILT_ALWAYS_INLINE]] Result<std::conditional_t<std::same_as<Condition, Always>, void, bool>>
    write(Bytes key, std::optional<Bytes> value, const Condition& condition, const Options& options,
          const SchemaChecks&... schema_checks) {
        if constexpr (!is_optional)
            return timed_write(key, value, condition, options, schema_checks...);
        else if (monitor_ == nullptr) [[likely]]
            return local_->write(key, value, condition, options, schema_checks...);
        else
            return write_out_of_line(key, value, condition, options, schema_checks...);
    }
    template <class Condition>
    Result<std::conditional_t<std::same_as<Condition, Always>, void, bool>>
    commit(const Batch& batch, const Condition& condition, const WriteOptions& options) {
        return timed(StoreCall::batch, [&] { return local_->commit(batch, condition, options); });
    }
    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options) {
        return timed(StoreCall::batch, [&] { return local_->erase_ranges(ranges, options); });
    }
    Result<void> erase_ranges_in_shard(std::size_t shard, const Batch& ranges, const WriteOptions& options) {
        return timed(StoreCall::batch, [&] { return local_->erase_ranges_in_shard(shard, ranges, options); });
    }
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        if constexpr (!is_optional)
            return timed(StoreCall::get, [&] { return local_->read(key, at, std::forward<Use>(use)); });
        else if (monitor_ == nullptr) [[likely]]
            return local_->read(key, at, std::forward<Use>(use));
        else
            return read_out_of_line<Use>(key, at, std::forward<Use>(use));
    }
    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const {
        return timed(StoreCall::get_many, [&] { return local_->read_many(keys, at, std::forward<Use>(use)); });
    }
    ScanCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return ScanCursor(local_->cursor(std::move(range), at, keys), monitor_);
    }
    ShardCursor shard_cursor(std::size_t shard, Range range, ReadAt<ReadPoint> at) const {
        return ShardCursor(local_->shard_cursor(shard, std::move(range), at), monitor_);
    }
    Result<void> sync() {
        return timed(StoreCall::sync, [&] { return local_->sync(); });
    }

    // ---- maintenance calls, which may produce events

    Result<void> flush() { return after_maintenance(local_->flush()); }
    Result<void> compact() { return after_maintenance(local_->compact()); }
    Result<void> compact_range(const Range& range) { return after_maintenance(local_->compact_range(range)); }
    Result<void> resume() { return after_maintenance(local_->resume()); }
    Result<void> checkpoint(const std::string& directory) { return after_maintenance(local_->checkpoint(directory)); }
    Result<void> close() {
        Result<void> closed = local_->close();
        // Deliver the final events. If the hook calls the store, the call is rejected, because the store is closed.
        if (is_on()) monitor().resume_events();
        return after_maintenance(std::move(closed));
    }
    Result<void> check_may_close() const {
        if (!is_on() || !monitor().in_hook()) return local_->check_may_close();
        return failure(Errc::invalid_argument, "close store",
                       "a store cannot be closed from its own event hook; close it later");
    }

    // ---- calls that are forwarded without timing

    Result<std::uint64_t> approximate_size(const Range& range) const { return local_->approximate_size(range); }
    ReadPoint take_snapshot() const { return local_->take_snapshot(); }
    void release_snapshot(const ReadPoint& at) const noexcept { local_->release_snapshot(at); }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const { return local_->ttl(key, at); }
    Result<Deadline> deadline_of(const PutOptions& options) { return local_->deadline_of(options); }
    std::size_t shard_count() const noexcept { return local_->shard_count(); }
    std::size_t shard_index(Bytes key) const { return local_->shard_index(key); }
    Result<std::uint64_t> verify() const { return local_->verify(); }
    Stats stats() const { return local_->stats(); }
    bool opened_read_only() const noexcept { return local_->opened_read_only(); }
    std::shared_ptr<void>& collections_in_use() noexcept { return local_->collections_in_use(); }
    auto hold_back_checkpoints() { return local_->hold_back_checkpoints(); }
    const auto& disk() const noexcept { return local_->disk(); }
    std::size_t engine_count() const noexcept { return local_->engine_count(); }
    engine::Engine<P>& engine_at(std::size_t shard) noexcept { return local_->engine_at(shard); }

    // ---- measurements

    // Gives transactions direct access to the backend, because they are timed as a whole.
    Local& unmonitored() noexcept { return *local_; }

    Result<void> read_metrics(Metrics& metrics) const {
        if (!is_on())
            return failure(Errc::invalid_option, "read metrics",
                           "the store does not collect metrics: open it with {.metrics = true}, or call stats()");
        metrics = monitor().metrics();
        for_each_engine([&](auto& engine) {
            metrics.oldest_snapshot_age =
                from_us(std::max(to_us(metrics.oldest_snapshot_age), engine.state().snapshots.oldest_us()));
        });
        metrics.stats = stats();
        if constexpr (Provides<Local, Capability::sharded>)
            for_each_engine([&](auto& engine) { metrics.shards.push_back(engine.stats()); });
        return {};
    }

    // Times its own lifetime as one call.
    class Span {
    public:
        Span(const MonitoredBackend& backend, StoreCall call) : backend_(backend) {
            if (backend.is_on()) timer_.emplace(backend.monitor().sampler(), call);
        }
        Span(const Span&) = delete;
        Span& operator=(const Span&) = delete;
        ~Span() {
            if (timer_ && timer_->finish()) backend_.report(nullptr);
        }

    private:
        const MonitoredBackend& backend_;
        std::optional<typename Monitor::Timer> timer_{};
    };

    // Counts the error in `result`, if any, and returns `result` unchanged.
    template <class T>
    Result<T> reported(Result<T> result) const {
        if (!result.ok()) report(&result.error());
        return result;
    }

    template <class Act>
    [[KVILT_ALWAYS_INLINE]] auto timed(StoreCall call, Act&& act) const -> decltype(act()) {
        if (!is_on()) return act();
        typename Monitor::Timer timer(monitor().sampler(), call);
        auto result = act();
        const bool waited = timer.finish();
        if (waited || !result.ok()) [[unlikely]]
            report(result.ok() ? nullptr : &result.error());
        return result;
    }

private:
    template <class Condition, class... Rest>
    [[KVILT_ALWAYS_INLINE]] auto timed_write(Bytes key, std::optional<Bytes> value, const Condition& condition,
                                             const Rest&... rest) {
        const StoreCall unconditional = value ? StoreCall::put : StoreCall::erase;
        return timed(std::same_as<Condition, Always> ? unconditional : StoreCall::compare_and_set,
                     [&] { return local_->write(key, value, condition, rest...); });
    }

    // With an optional monitor, write() and read() leave the timing to these functions, which take their arguments by
    // value. If a closure referred to the arguments, they would have to be in memory even while the monitor is off.
    template <class... Rest>
    [[KVILT_NOINLINE]] auto write_out_of_line(Bytes key, std::optional<Bytes> value, const Rest&... rest) {
        return timed_write(key, value, rest...);
    }
    template <class Use>
    [[KVILT_NOINLINE]] Result<bool> read_out_of_line(Bytes key, ReadAt<ReadPoint> at, Use use) const {
        return timed(StoreCall::get, [&] { return local_->read(key, at, std::forward<Use>(use)); });
    }

    template <class Visit>
    void for_each_engine(Visit visit) const {
        for (std::size_t shard = 0; shard < local_->engine_count(); ++shard) visit(local_->engine_at(shard));
    }
    bool is_on() const noexcept { return !is_optional || monitor_ != nullptr; }
    Monitor& monitor() const noexcept { return *monitor_; }

    Result<void> after_maintenance(Result<void> result) {
        report(result ? nullptr : &result.error());
        return result;
    }
    [[KVILT_NOINLINE, KVILT_COLD]] void report(const Error* error) const {
        if (!is_on()) return;
        if (error != nullptr) monitor().count_error(error->code);
        for_each_engine([](auto& engine) { engine.state().monitor.check_health(engine.state()); });
        monitor().deliver();
    }

    std::unique_ptr<Local> local_;
    Monitor* monitor_; // owned by the engines; null if monitoring is off
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
