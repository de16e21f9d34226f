// The interface for background work, so that tests can control when it runs.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/exceptions.hpp>

#include <cerrno>
#include <functional>
#include <memory>
#include <system_error>

namespace kvilt::inline KVILT_ABI {

/// A handle to one background task, created by Executor::start().
///
/// The task runs after wake() is called, and several calls that arrive before it starts are coalesced into one run. A
/// task never runs concurrently with itself. The destructor waits for a run in progress, and no run starts after that.
class Worker {
public:
    Worker() = default;
    Worker(const Worker&) = delete;
    Worker& operator=(const Worker&) = delete;
    virtual ~Worker() = default;

    /// Schedules the task to run. Must be thread-safe, must not block and must not run the task inline.
    virtual void wake() = 0;
    /// Schedules the task to run once per `interval`, in addition to any runs triggered by wake(). An interval of zero
    /// or less turns the periodic runs off.
    virtual void tick_every(Duration interval) = 0;
};

/// Runs a store's background work; see Environment. Implementations must be thread-safe.
class Executor {
public:
    Executor() = default;
    Executor(const Executor&) = delete;
    Executor& operator=(const Executor&) = delete;
    virtual ~Executor() = default;

    /// Registers `task` and returns the worker that controls it. The task does not run until the worker is woken or a
    /// tick is due.
    ///
    /// If no thread is available, returns null or throws `std::system_error`. The store then does the work on its
    /// callers' threads or, if the work is periodic, fails with Errc::io and `EAGAIN`.
    virtual std::unique_ptr<Worker> start(std::function<void()> task) = 0;

    /// Returns whether every worker runs by itself, in real time, regardless of what other workers are doing.
    ///
    /// Only then does an on-disk ring with `threads::Many` isolate slow disks, for which it also starts threads of its
    /// own; see replication::SlowDiskOptions. The default is false.
    virtual bool dedicates_threads() const noexcept { return false; }
};

/// @cond
namespace detail {
// Starts `worker` unless it is running already. The library calls Executor::start() only through this function.
[[KVILT_COLD]] inline Result<void> start_worker(std::unique_ptr<Worker>& worker, Executor& executor,
                                                std::function<void()> task) {
    KVILT_TRY_BLOCK {
        if (worker == nullptr) worker = executor.start(std::move(task));
    }
    KVILT_CATCH(const std::system_error&) {}
    if (worker != nullptr) return {};
    return failure(Errc::io, "start a background thread",
                   "raise the limit on threads (TasksMax, pids.max or ulimit -u)", EAGAIN);
}
} // namespace detail
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
