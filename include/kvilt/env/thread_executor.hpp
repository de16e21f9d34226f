// Runs each background worker on its own thread. This header gets its clocks from <condition_variable> because <chrono>
// pulls in <sstream>, which would slow down the compilation of every user file.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/env/executor.hpp>

#include <algorithm>
#include <condition_variable>
#include <csignal>
#include <mutex>
#include <optional>
#include <pthread.h>
#include <thread>
#include <utility>

namespace kvilt {

/// @cond
namespace detail {
// Unlike std::thread, reports a failure to start without an exception, which would end a program that was compiled with
// -fno-exceptions. A thread must be joined or detached exactly once.
class Thread {
public:
    // Blocks all signals on the new thread, so that they are delivered to the program's own threads. Returns nothing if
    // the thread cannot be created.
    KVILT_DECL static std::optional<Thread> start(std::function<void()> run);

    bool is_current() const noexcept { return ::pthread_equal(handle_, ::pthread_self()) != 0; }
    void join() const noexcept { ::pthread_join(handle_, nullptr); }
    void detach() const noexcept { ::pthread_detach(handle_); }

private:
    pthread_t handle_{};
};
} // namespace detail
/// @endcond

/// A Worker that runs its task on a dedicated thread, with all signals blocked. ThreadExecutor creates it.
///
/// The task must not destroy its own worker. An exception thrown by the task is ignored, and the next wake() runs the
/// task again.
class ThreadWorker final : public Worker {
public:
    KVILT_DECL ~ThreadWorker() override;

    KVILT_DECL void wake() override;

    KVILT_DECL void tick_every(Duration interval) override;

private:
    friend class ThreadExecutor;

    explicit ThreadWorker(std::function<void()> task) : task_(std::move(task)) {}

    KVILT_DECL void run();

    // Waits until the task must run. Returns false if the worker must stop.
    KVILT_DECL bool wait(std::unique_lock<std::mutex>& lock);

    std::mutex mutex_;
    std::condition_variable changed_;
    bool woken_ = false;
    bool stopped_ = false;
    bool ticks_changed_ = false;
    std::chrono::microseconds interval_{0};
    std::function<void()> task_;
    std::optional<detail::Thread> thread_{};
};

/// The default Executor, which creates one ThreadWorker, and therefore one thread, per task.
class ThreadExecutor final : public Executor {
public:
    KVILT_DECL std::unique_ptr<Worker> start(std::function<void()> task) override;
    bool dedicates_threads() const noexcept override { return true; }
};

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/env/thread_executor.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
