// The interface for background work, so that tests can control when it runs.
#pragma once

#include <kvilt/core/duration.hpp>

#include <functional>
#include <memory>

namespace kvilt {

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
    virtual std::unique_ptr<Worker> start(std::function<void()> task) = 0;

    /// Returns whether every worker runs by itself, in real time, regardless of what other workers are doing.
    ///
    /// Only then does an on-disk ring with `threads::Many` isolate slow disks, for which it also starts threads of its
    /// own; see replication::SlowDiskOptions. The default is false.
    virtual bool dedicates_threads() const noexcept { return false; }
};

} // namespace kvilt
