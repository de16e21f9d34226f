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
    ~ThreadWorker() override {
        {
            const std::lock_guard lock(mutex_);
            stopped_ = true;
        }
        changed_.notify_one();
        thread_.join();
    }

    void wake() override {
        {
            const std::lock_guard lock(mutex_);
            if (std::exchange(woken_, true)) return;
        }
        changed_.notify_one();
    }

    void tick_every(Duration interval) override {
        {
            const std::lock_guard lock(mutex_);
            constexpr std::uint64_t century_us = std::uint64_t{100} * 365 * 24 * 3600 * 1'000'000;
            interval_ = from_us(std::min(to_us(interval), century_us)); // the clock counts nanoseconds
            ticks_changed_ = true;
        }
        changed_.notify_one();
    }

private:
    // Blocks all signals on the new thread, so that they are delivered to the program's own threads.
    std::thread start() {
        sigset_t all;
        sigset_t before;
        sigfillset(&all); // a macro on macOS
        ::pthread_sigmask(SIG_SETMASK, &all, &before);
        struct Restore {
            sigset_t* mask;
            ~Restore() { ::pthread_sigmask(SIG_SETMASK, mask, nullptr); }
        } const restore{&before};
        return std::thread([this] { run(); });
    }

    void run() {
        std::unique_lock lock(mutex_);
        while (wait(lock)) {
            woken_ = false;
            lock.unlock();
            KVILT_TRY_BLOCK { task_(); }
            KVILT_CATCH(...) { // ignored: the task records its own errors
            }
            lock.lock();
        }
    }

    // Waits until the task must run. Returns false if the worker must stop.
    bool wait(std::unique_lock<std::mutex>& lock) {
        using SteadyClock = std::chrono::steady_clock;
        auto due = SteadyClock::now() + interval_;
        while (!stopped_ && !woken_) {
            if (std::exchange(ticks_changed_, false)) due = SteadyClock::now() + interval_;
            if (interval_.count() == 0)
                changed_.wait(lock);
            else if (changed_.wait_until(lock, due) == std::cv_status::timeout && !ticks_changed_)
                break;
        }
        return !stopped_;
    }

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
    std::unique_ptr<Worker> start(std::function<void()> task) override {
        return std::unique_ptr<Worker>(new ThreadWorker(std::move(task)));
    }
};

} // namespace kvilt
