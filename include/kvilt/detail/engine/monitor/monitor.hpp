// Collects a store's latencies, stalls, errors and events. Include <kvilt/monitoring.hpp> rather than this file.
// docs/decisions/0037-make-monitoring-part-of-the-stores-type.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/callbacks/return_types.hpp>
#include <kvilt/detail/core/event_hook.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/process/call_scope.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/monitor/call_sampler.hpp>
#include <kvilt/detail/engine/state.hpp>
#include <kvilt/detail/env/os/chrono.hpp>
#include <kvilt/monitoring/metrics.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// All shards of a store share one Monitor. Thread-safe under threads::Many.
template <ThreadsTag Threads, class Hook>
class Monitor : public std::enable_shared_from_this<Monitor<Threads, Hook>> {
    using Count = typename Threads::template Atomic<std::uint64_t>;

public:
    using Timer = typename CallSampler<Threads>::Timer;
    using Mutex = typename Threads::Mutex;

    explicit Monitor(Hook hook) : hook_(std::move(hook)) {
        if constexpr (std::invocable<Hook&, const Event&>)
            detail::refuse_coroutine<std::invoke_result_t<Hook&, const Event&>>();
    }

    // Sets the clock of an on-disk store. Must be called before anything is measured.
    void use(const Clock* clock) noexcept { clock_ = clock; }

    std::uint64_t now_us() const { return clock_ != nullptr ? to_us(clock_->monotonic_time()) : steady_ns() / 1000; }

    CallSampler<Threads>& sampler() noexcept { return sampler_; }

    void count_error(Errc code) noexcept { errors_[static_cast<std::size_t>(code)].fetch_add(1); }
    void count_wait(StallCause cause, std::uint64_t us) noexcept {
        waits_[static_cast<std::size_t>(cause)].record(us * 1000);
    }
    void count_task(BackgroundTask task, std::uint64_t us, std::uint64_t bytes) noexcept {
        tasks_[static_cast<std::size_t>(task)].record(us * 1000);
        task_bytes_[static_cast<std::size_t>(task)].fetch_add(bytes);
    }

    // Returns the monitor's own metrics. The caller adds the statistics of the engines.
    Metrics metrics() const {
        Metrics now;
        for (std::size_t n = 0; n < now.calls.size(); ++n) now.calls[n] = sampler_.read(static_cast<StoreCall>(n));
        for (std::size_t n = 0; n < now.waits.size(); ++n) now.waits[n] = waits_[n].read();
        for (std::size_t n = 0; n < now.tasks.size(); ++n) now.tasks[n] = tasks_[n].read();
        for (std::size_t n = 0; n < now.tasks.size(); ++n) now.task_bytes[n] = task_bytes_[n].load();
        for (std::size_t n = 0; n < now.errors.size(); ++n) now.errors[n] = errors_[n].load();
        now.searches = sampler_.searches();
        now.lost_events = lost_events_.load();
        return now;
    }

    // Queues the event for deliver(), because the caller may be holding locks. `describe(event)` fills in its strings.
    template <class Describe>
    void add(Event event, Describe describe) noexcept {
        if constexpr (has_hook) {
            KVILT_TRY_BLOCK {
                describe(event);
                event.time = clock_ != nullptr ? clock_->wall_time() : WallTime(from_us(system_time()));
                const detail::MutexLock lock(mutex_);
                if (waiting_.size() < waiting_max) {
                    waiting_.push_back(std::move(event));
                    return;
                }
            }
            KVILT_CATCH(const std::bad_alloc&) { // fall through and count the event as lost
            }
            lost_events_.fetch_add(1);
        }
    }

    // Passes each queued event to the hook, unless another call is already doing so or this thread must defer the hook.
    void deliver() noexcept {
        if constexpr (has_hook) {
            constexpr auto later = [](void* self) noexcept { static_cast<Monitor*>(self)->deliver(); };
            using detail::HookDeferral;
            if (HookDeferral::is_active()) return HookDeferral::defer(this->weak_from_this(), later);
            std::vector<Event> events;
            for (detail::UniqueLock lock(mutex_); !delivering_ && !stopped_ && !waiting_.empty();) {
                delivering_ = true;
                events.swap(waiting_);
                lock.unlock();
                for (const Event& event : events) call_hook(event);
                events.clear();
                lock.lock();
                delivering_ = false;
            }
        }
    }

    // Waits for a running hook to return, and suspends delivery until resume_events().
    void stop_events() noexcept {
        for (detail::UniqueLock lock(mutex_);; lock.lock()) {
            stopped_ = true;
            if (!delivering_ || in_hook()) return;
            lock.unlock();
            detail::os::yield();
        }
    }

    void resume_events() noexcept {
        const detail::MutexLock lock(mutex_);
        stopped_ = false;
    }

    // Returns true if this thread is running this store's hook.
    bool in_hook() const noexcept { return RunningHook::exists_for(this); }

private:
    using RunningHook = detail::CallScope<detail::ScopeKind::hook>;

    static constexpr bool has_hook = !std::is_same_v<Hook, detail::NoHook>;
    static constexpr std::size_t waiting_max = 1024; // bounds the queue if the hook cannot keep up

    void call_hook(const Event& event) noexcept {
        KVILT_TRY_BLOCK {
            const RunningHook running(this);
            if constexpr (std::is_constructible_v<bool,
                                                  const Hook&>) { // for example a std::function, which may be empty
                if (hook_) hook_(event);
            } else {
                hook_(event);
            }
        }
        KVILT_CATCH(...) { // an exception from the hook must not disrupt the store
        }
    }

    Hook hook_;
    const Clock* clock_ = nullptr;
    CallSampler<Threads> sampler_{};
    std::array<HistogramRecorder<Threads>, stall_causes> waits_{};
    std::array<HistogramRecorder<Threads>, background_tasks> tasks_{};
    std::array<Count, background_tasks> task_bytes_{};
    std::array<Count, error_codes> errors_{};
    Count lost_events_{0};
    detail::CheckedMutex<Mutex> mutex_{};
    std::vector<Event> waiting_ KVILT_GUARDED_BY(mutex_){};
    bool delivering_ KVILT_GUARDED_BY(mutex_) = false;
    bool stopped_ KVILT_GUARDED_BY(mutex_) = false;
};

// The per-engine part of the monitor. If monitoring is optional and off, there is no Monitor, and every hook in this
// file returns after one branch.
template <Monitored P>
struct MonitorOf<P> {
    using Shared = Monitor<typename P::Threads, typename P::MemTable::EventHook>;
    using Options = std::shared_ptr<Shared>;
    static constexpr bool is_optional = detail::OptionallyMonitored<typename P::MemTable>;

    static Options make(const auto& store_options) {
        if constexpr (is_optional)
            if (!store_options.metrics && !store_options.on_event) return nullptr;
        return std::make_shared<Shared>(store_options.on_event);
    }

    class type {
    public:
        // Must be called before any other method.
        void use(Options shared) noexcept { shared_ = std::move(shared); }
        bool is_on() const noexcept { return !is_optional || shared_ != nullptr; }
        // Requires is_on().
        Shared& shared() const noexcept { return *shared_; }

        // Passes the queued events to the hook. The caller must hold no locks.
        void report_events(const State<P>& state) noexcept {
            if (!is_on()) return;
            check_health(state);
            shared_->deliver();
        }

        void add_work(BackgroundTask task, std::uint64_t us) noexcept {
            worked_us_[static_cast<std::size_t>(task)] += us;
        }

        // Records that a task has finished, having written or freed `bytes`.
        void finish_task(const State<P>& state, BackgroundTask task, std::uint64_t bytes) noexcept {
            const std::uint64_t us = std::exchange(worked_us_[static_cast<std::size_t>(task)], 0);
            const std::uint64_t cleaned = state.counters.cleaned_segments.load();
            if (task == BackgroundTask::cleaning && std::exchange(cleaned_before_, cleaned) == cleaned) return;
            shared_->count_task(task, us, bytes);
            constexpr std::array kinds{EventKind::flush, EventKind::compaction, EventKind::cleaning, EventKind::load};
            add(state, {.kind = kinds[static_cast<std::size_t>(task)], .duration = from_us(us), .bytes = bytes});
        }

        // Emits an event if the store has become read-only or has resumed.
        void check_health(const State<P>& state) noexcept {
            if (state.options.read_only) return;
            const bool healthy = state.health.healthy();
            if (read_only_.exchange(!healthy) == !healthy) return;
            add(state, {.kind = healthy ? EventKind::resumed : EventKind::read_only}, [&](Event& event) {
                if (auto writable = state.health.check_writable(); !writable) event.message = writable.error().subject;
            });
        }

        // Records the outcome of background work; `error` is null on success. Only the first of consecutive errors
        // emits an event.
        void note_background(const State<P>& state, const Error* error) noexcept {
            if (!is_on()) return;
            if (error == nullptr) {
                failed_.store(false);
            } else {
                shared_->count_error(error->code);
                if (!failed_.exchange(true))
                    add(state, {.kind = EventKind::error}, [&](Event& event) { event.message = error->message(); });
                check_health(state);
            }
        }

        template <class Describe>
        void add(const State<P>& state, const Event& event, Describe describe) noexcept {
            shared_->add(event, [&](Event& added) {
                describe(added);
                if constexpr (P::on_disk) added.directory = state.disk.directory;
            });
        }
        void add(const State<P>& state, const Event& event) noexcept {
            add(state, event, [](Event&) {});
        }

    private:
        Options shared_{};
        std::array<std::uint64_t, background_tasks> worked_us_{}; // time spent on unfinished tasks
        std::uint64_t cleaned_before_ = 0;                        // guarded by the maintainer lock, as is worked_us_
        typename P::Threads::template Atomic<bool> read_only_{false};
        typename P::Threads::template Atomic<bool> failed_{false};
    };
};

// Measures how effective the SSTable filters are. Only lookups by get() are counted, because get_many() probes the
// filters separately, before it searches.
template <Monitored P>
struct FoundIn<P> {
    struct type : TablesOf<P>::type::Found {
        void prepare_for(const State<P>& state) noexcept { counts = state.monitor.is_on(); }
        void count_search(const auto& table, std::uint64_t hash, bool hit) noexcept {
            if (!counts) return;
            ++searches[static_cast<std::size_t>(hit                          ? TableSearch::found
                                                : table.prefetch_entry(hash) ? TableSearch::not_found
                                                                             : TableSearch::skipped)];
        }
        void report_to(const State<P>& state) const {
            if (counts) state.monitor.shared().sampler().count(searches);
        }

        bool counts = false;
        TableSearches searches{};
    };
};

template <Monitored P>
class Stall<P> {
public:
    Stall(const State<P>& state, StallCause cause) : state_(state), cause_(cause) {
        if (!state.monitor.is_on()) return;
        begin_ns_ = steady_ns();
        begin_us_ = shared().now_us();
    }
    Stall(const Stall&) = delete;
    Stall& operator=(const Stall&) = delete;
    ~Stall() {
        if (state_.monitor.is_on()) record();
    }

private:
    [[KVILT_NOINLINE]] void record() const noexcept {
        const std::uint64_t us = shared().now_us() - begin_us_;
        shared().count_wait(cause_, us);
        shared().sampler().note_wait(begin_ns_);
        if (us >= (cause_ == StallCause::sync ? 100'000 : 1000)) // syncs are expected to be slow
            state_.monitor.add(state_, {.kind = EventKind::stall, .cause = cause_, .duration = from_us(us)});
    }

    auto& shared() const noexcept { return state_.monitor.shared(); }

    const State<P>& state_;
    StallCause cause_;
    std::uint64_t begin_ns_ = 0;
    std::uint64_t begin_us_ = 0;
};

// A snapshot registry that also records when each snapshot and scan began, once it has been given a monitor.
template <class Snapshots, class Monitor>
class TimedSnapshots : public Snapshots {
public:
    using Mark = typename Snapshots::Mark;

    void use_monitor(const Monitor& monitor) noexcept { monitor_ = &monitor; }

    Mark take(const auto& published) {
        if (monitor_ == nullptr) return Snapshots::take(published);
        const detail::MutexLock lock(mutex_);
        begun_.reserve(begun_.size() + 1);
        const Mark mark = Snapshots::take(published);
        begun_.push_back({mark, monitor_->now_us()});
        return mark;
    }
    void add(const Mark& mark) {
        if (monitor_ == nullptr) return Snapshots::add(mark);
        const detail::MutexLock lock(mutex_);
        begun_.reserve(begun_.size() + 1);
        Snapshots::add(mark);
        begun_.push_back({mark, monitor_->now_us()});
    }
    void release(const Mark& mark) noexcept {
        if (monitor_ == nullptr) return Snapshots::release(mark);
        const detail::MutexLock lock(mutex_);
        Snapshots::release(mark);
        const auto same = [&](const Begun& one) { return one.at == Sequence{mark}; };
        begun_.erase(std::find_if(begun_.begin(), begun_.end(), same));
    }

    // Returns the age of the oldest snapshot or scan, or 0 if there is none.
    std::uint64_t oldest_us() const {
        const detail::MutexLock lock(mutex_);
        return begun_.empty() ? 0 : monitor_->now_us() - begun_.front().time_us;
    }

private:
    struct Begun {
        Sequence at;
        std::uint64_t time_us;
    };
    const Monitor* monitor_ = nullptr;
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable detail::CheckedMutex<typename Monitor::Mutex> mutex_{};
    std::vector<Begun> begun_ KVILT_GUARDED_BY(mutex_){}; // oldest first
};

template <Monitored P, class Snapshots>
struct MonitoredSnapshotsOf<P, Snapshots> {
    using type = TimedSnapshots<Snapshots, typename MonitorOf<P>::Shared>;
};

template <Monitored P>
class TaskTimer<P> {
public:
    TaskTimer(State<P>& state, BackgroundTask task)
        : state_(state), task_(task), begin_us_(state.monitor.is_on() ? state.monitor.shared().now_us() : 0) {}
    TaskTimer(const TaskTimer&) = delete;
    TaskTimer& operator=(const TaskTimer&) = delete;
    ~TaskTimer() {
        if (state_.monitor.is_on()) add_work();
    }

    template <class Bytes>
    void finish(Bytes bytes) {
        if (!state_.monitor.is_on()) return;
        add_work();
        state_.monitor.finish_task(state_, task_, bytes());
    }

private:
    void add_work() {
        const std::uint64_t now_us = state_.monitor.shared().now_us();
        state_.monitor.add_work(task_, now_us - std::exchange(begin_us_, now_us));
    }

    State<P>& state_;
    BackgroundTask task_;
    std::uint64_t begin_us_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
