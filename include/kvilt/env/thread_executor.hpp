// Runs each background worker on a thread of its own. The clocks come with <condition_variable>: <chrono> would also
// include <sstream>, which makes every file of a user slower to compile.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/env/executor.hpp>

#include <algorithm>
#include <condition_variable>
#include <csignal>
#include <mutex>
#include <thread>
#include <utility>

namespace kvilt {

// Must not be destroyed by its own task. Exceptions from the task are ignored; the next wake() runs it again.
class ThreadWorker final : public Worker {
public:
    // Throws std::system_error if no thread can be created.
    explicit ThreadWorker(std::function<void()> task) : task_(std::move(task)), thread_(start()) {}
    KVILT_DECL ~ThreadWorker() override;

    KVILT_DECL void wake() override;

    KVILT_DECL void tick_every(Duration interval) override;

private:
    // Blocks all signals on the new thread, so that they are delivered to the program's own threads.
    KVILT_DECL std::thread start();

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
    std::thread thread_; // must be the last member: the thread uses all others
};

class ThreadExecutor final : public Executor {
public:
    KVILT_DECL std::unique_ptr<Worker> start(std::function<void()> task) override;
};

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/env/thread_executor.ipp>
#endif
