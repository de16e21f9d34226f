// The engine or router of a store with a monitor. Include <kvilt/monitoring.hpp> instead.
// docs/decisions/0037-a-monitor-is-part-of-the-type.md
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/monitoring/monitor.hpp>
#include <kvilt/detail/txn/optimistic_commit.hpp>
#include <kvilt/monitoring/metrics.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <utility>

namespace kvilt::cluster {

// A detail::Cursor whose steps are timed. A seek reads nothing, so its cost is part of the next step.
template <class Cursor, class Monitor>
class MonitoredScan : public Cursor {
public:
    MonitoredScan(Cursor cursor, Monitor& monitor) : Cursor(std::move(cursor)), monitor_(&monitor) {
        static_assert(kvilt::detail::Cursor<MonitoredScan>);
    }

    bool next() { return timed_step<kvilt::detail::Direction::forward>(); }
    bool prev() { return timed_step<kvilt::detail::Direction::backward>(); }

private:
    template <kvilt::detail::Direction direction>
    [[gnu::always_inline]] bool timed_step() {
        typename Monitor::Timer timer(monitor_->sampler(), std::exchange(call_, StoreCall::scan_step));
        const bool more = kvilt::detail::step<Cursor>(*this, direction);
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

// Does what its base does, times the calls and counts the errors. `P` are the policies of the engines.
template <class Base, class P>
class MonitoredBackend final : public Base {
    using Monitor = typename engine::MonitorOf<P>::Shared;

public:
    using Base::Base;
    using typename Base::ReadPoint;
    using ScanCursor = MonitoredScan<typename Base::ScanCursor, Monitor>;

    // `where` ends with the directory and the environment if the store has files.
    template <class... Where>
    static Result<std::unique_ptr<MonitoredBackend>> open(engine::EngineOptions<P> options, const Where&... where) {
        const std::shared_ptr<Monitor> monitor = options.monitor;
        Event event{.kind = EventKind::opened};
        if constexpr (P::on_disk) {
            const auto all = std::tie(where...);
            monitor->use(std::get<sizeof...(Where) - 1>(all).clock);
            event.directory = std::get<sizeof...(Where) - 2>(all);
        }
        const std::uint64_t begin_us = monitor->now_us();
        auto backend = Base::template open<MonitoredBackend>(std::move(options), where...);
        if (!backend) return backend;
        (*backend)->monitor_ = monitor.get();
        event.duration = from_us(monitor->now_us() - begin_us);
        std::uint64_t cut = 0;
        (*backend)->for_each_engine([&](auto& engine) {
            event.bytes += engine.state().active->log_bytes;
            cut += engine.state().counters.bytes_cut.load();
        });
        if (cut != 0)
            event.message = "a crash had left " + std::to_string(cut) + " bytes at the end of the log half-written";
        monitor->add(std::move(event), [](Event&) {});
        monitor->deliver();
        return backend;
    }

    // Returns when no thread runs the hook any more. The hook may use the store, and workers still run.
    void stop_events() noexcept { monitor().stop_events(); }
    ~MonitoredBackend() {
        if (monitor_ != nullptr) stop_events();
    }

    // ---- writing

    template <class Options, std::same_as<Fence>... Fences>
    Result<void> put(Bytes key, Bytes value, const Options& options, const Fences&... fences) {
        return timed(StoreCall::put, [&] { return Base::put(key, value, options, fences...); });
    }
    Result<void> erase(Bytes key, const WriteOptions& options) {
        return timed(StoreCall::erase, [&] { return Base::erase(key, options); });
    }
    template <class Options>
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const Options& options) {
        return timed(StoreCall::compare_and_set,
                     [&] { return Base::compare_and_set(key, expected, desired, options); });
    }
    Result<void> apply(const Batch& batch, const WriteOptions& options) {
        return timed(StoreCall::batch, [&] { return Base::apply(batch, options); });
    }
    // For collections, which write a row and its entries in the indexes.
    Result<bool> apply_if(std::span<const engine::ExpectedValue> expected, Deadline first, const Batch& batch,
                          const WriteOptions& options) {
        return timed(StoreCall::batch, [&] { return Base::apply_if(expected, first, batch, options); });
    }

    // ---- reading

    template <class Use>
    Result<bool> view(Bytes key, const std::optional<ReadPoint>& at, Use&& use) const {
        return timed(StoreCall::get, [&] { return Base::view(key, at, std::forward<Use>(use)); });
    }
    template <class Use>
    Result<void> view_many(std::span<const Bytes> keys, Use&& use) const
        requires requires(const Base& base) { base.view_many(keys, use); }
    {
        return timed(StoreCall::get_many, [&] { return Base::view_many(keys, std::forward<Use>(use)); });
    }
    ScanCursor scan(Range range, const std::optional<ReadPoint>& at, KeySpace rows = KeySpace::all) const {
        return ScanCursor(Base::scan(std::move(range), at, rows), monitor());
    }
    auto scan_shard(std::size_t shard, Range range, const std::optional<ReadPoint>& at = {}) const
        requires sharded<Base>
    {
        return MonitoredScan<engine::Scan<P>, Monitor>(Base::scan_shard(shard, std::move(range), at), monitor());
    }

    // ---- maintenance, after which there may be events

    Result<void> sync()
        requires P::durable
    {
        return timed(StoreCall::sync, [&] { return Base::sync(); });
    }
    Result<void> flush()
        requires P::tables
    {
        return after_maintenance(Base::flush());
    }
    Result<void> compact() { return after_maintenance(Base::compact()); }
    Result<void> resume()
        requires P::on_disk
    {
        return after_maintenance(Base::resume());
    }
    Result<void> checkpoint(const std::string& directory)
        requires P::on_disk
    {
        return after_maintenance(Base::checkpoint(directory));
    }
    Result<void> close() {
        Result<void> closed = Base::close();
        monitor().resume_events(); // for the last events; by now the store refuses the hook's calls
        return after_maintenance(std::move(closed));
    }

    Metrics metrics() const {
        Metrics metrics = monitor().metrics();
        for_each_engine([&](auto& engine) {
            metrics.oldest_snapshot_age =
                from_us(std::max(to_us(metrics.oldest_snapshot_age), engine.state().snapshots.oldest_us()));
        });
        metrics.stats = Base::stats();
        if constexpr (requires(const Base& base) { base.shards(); })
            for (const auto& shard : Base::shards()) metrics.shards.push_back(shard->stats());
        return metrics;
    }

    // Errc::invalid_argument: the hook has called, and this store is on its stack.
    Result<void> check_outside_hook() const {
        if (!monitor().in_hook()) return {};
        return failure(Errc::invalid_argument, "close store", "its event hook has called this; close it later");
    }

    // Measures what happens while it exists.
    class Span {
    public:
        Span(const MonitoredBackend& backend, StoreCall call)
            : backend_(backend), timer_(backend.monitor().sampler(), call) {}
        Span(const Span&) = delete;
        Span& operator=(const Span&) = delete;
        ~Span() {
            if (timer_.finish()) backend_.report(nullptr);
        }

    private:
        const MonitoredBackend& backend_;
        typename Monitor::Timer timer_;
    };

    // Counts an error.
    template <class T>
    Result<T> reported(Result<T> result) const {
        if (!result) report(&result.error());
        return result;
    }

    template <class Act>
    [[gnu::always_inline]] auto timed(StoreCall call, Act&& act) const -> decltype(act()) {
        typename Monitor::Timer timer(monitor().sampler(), call);
        auto result = act();
        const bool waited = timer.finish();
        if (waited || !result) [[unlikely]]
            report(result ? nullptr : &result.error());
        return result;
    }

private:
    template <class Visit>
    void for_each_engine(Visit visit) const {
        if constexpr (requires(const Base& base) { base.shards(); })
            for (const auto& shard : Base::shards()) visit(*shard);
        else
            visit(const_cast<engine::Engine<P>&>(static_cast<const engine::Engine<P>&>(*this)));
    }
    Monitor& monitor() const noexcept { return *monitor_; }

    Result<void> after_maintenance(Result<void> result) {
        report(result ? nullptr : &result.error());
        return result;
    }
    [[gnu::noinline, gnu::cold]] void report(const Error* error) const {
        if (error != nullptr) monitor().count_error(error->code);
        for_each_engine([](auto& engine) { engine.state().monitor.check_health(engine.state()); });
        monitor().deliver();
    }

    Monitor* monitor_ = nullptr; // belongs to the engines
};

} // namespace kvilt::cluster
