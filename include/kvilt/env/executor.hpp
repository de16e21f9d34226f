// The interface for background work, so that tests can control when it runs.
#pragma once

#include <kvilt/core/duration.hpp>

#include <functional>
#include <memory>

namespace kvilt {

// Calls its task once for each burst of wake() calls, and never runs two calls at the same time. The destructor waits
// for a running task; no task starts afterwards.
class Worker {
public:
    Worker() = default;
    Worker(const Worker&) = delete;
    Worker& operator=(const Worker&) = delete;
    virtual ~Worker() = default;

    virtual void wake() = 0; // thread-safe, never blocks, never runs the task in the call
    /// Also calls the task once per `interval`, even if nothing calls wake(). Zero or less turns this off.
    virtual void tick_every(Duration interval) = 0;
};

// Thread-safe.
class Executor {
public:
    Executor() = default;
    Executor(const Executor&) = delete;
    Executor& operator=(const Executor&) = delete;
    virtual ~Executor() = default;

    virtual std::unique_ptr<Worker> start(std::function<void()> task) = 0;
};

} // namespace kvilt
