// Definitions for thread_executor.hpp.
#pragma once

#include <kvilt/env/thread_executor.hpp>

namespace kvilt {

KVILT_DECL ThreadWorker::~ThreadWorker() {
    {
        const std::lock_guard lock(mutex_);
        stopped_ = true;
    }
    changed_.notify_one();
    if (thread_) thread_->join();
}

KVILT_DECL void ThreadWorker::wake() {
    {
        const std::lock_guard lock(mutex_);
        if (std::exchange(woken_, true)) return;
    }
    changed_.notify_one();
}

KVILT_DECL void ThreadWorker::tick_every(Duration interval) {
    {
        const std::lock_guard lock(mutex_);
        constexpr std::uint64_t century_us = std::uint64_t{100} * 365 * 24 * 3600 * 1'000'000;
        // Cap the interval so that it cannot overflow the clock, which counts in nanoseconds.
        interval_ = from_us(std::min(to_us(interval), century_us));
        ticks_changed_ = true;
    }
    changed_.notify_one();
}

KVILT_DECL std::optional<detail::Thread> detail::Thread::start(std::function<void()> run) {
    auto* const task = new std::function<void()>(std::move(run));
    const auto run_task = [](void* given) noexcept -> void* {
        auto* const own = static_cast<std::function<void()>*>(given);
        (*own)();
        delete own;
        return nullptr;
    };
    sigset_t all;
    sigset_t before;
    sigfillset(&all); // no leading ::, because this is a macro on macOS
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    Thread thread;
    const int error = ::pthread_create(&thread.handle_, nullptr, run_task, task);
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (error == 0) return thread;
    delete task;
    return std::nullopt;
}

KVILT_DECL void ThreadWorker::run() {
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

KVILT_DECL bool ThreadWorker::wait(std::unique_lock<std::mutex>& lock) {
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

KVILT_DECL std::unique_ptr<Worker> ThreadExecutor::start(std::function<void()> task) {
    auto* const worker = new ThreadWorker(std::move(task));
    std::unique_ptr<Worker> owner(worker);
    worker->thread_ = detail::Thread::start([worker] { worker->run(); });
    if (!worker->thread_) return nullptr;
    return owner;
}

} // namespace kvilt
