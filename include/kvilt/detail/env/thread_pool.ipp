// Definitions for thread_pool.hpp.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/fork_counter.hpp>
#include <kvilt/detail/env/thread_pool.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL ThreadPool::PooledWorker::~PooledWorker() {
    ThreadPool& pool = *pool_;
    Lock lock(pool.mutex_);
    is_stopping_ = true;
    while (is_running_) pool.ended_.wait(lock);
    pool.stop_ticking(*this);
    for (PooledWorker** link = &pool.queue_; *link != nullptr; link = &(*link)->next_in_queue_) {
        if (*link != this) continue;
        *link = next_in_queue_;
        if (*link == nullptr) pool.queue_end_ = link;
        break;
    }
}

KVILT_DECL void ThreadPool::PooledWorker::wake() {
    Lock lock(pool_->mutex_);
    if (std::exchange(is_woken_, true) || is_running_) return;
    pool_->enqueue(*this);
    pool_->call_idle_thread(lock);
}

KVILT_DECL void ThreadPool::PooledWorker::tick_every(Duration interval) {
    constexpr std::uint64_t century_us = std::uint64_t{100} * 365 * 24 * 3600 * 1'000'000;
    Lock lock(pool_->mutex_);
    pool_->stop_ticking(*this);
    // Cap the interval so that it cannot overflow the clock, which counts in nanoseconds.
    interval_ = from_us(std::min(to_us(interval), century_us));
    if (interval_.count() == 0) return;
    due_ = SteadyClock::now() + interval_;
    next_ticking_ = std::exchange(pool_->ticking_, this);
    if (due_ < pool_->watched_until_) pool_->call_idle_thread(lock);
}

KVILT_DECL std::shared_ptr<ThreadPool> ThreadPool::create() {
    count_forks();
    auto pool = std::make_shared<ThreadPool>();
    Lock lock(pool->mutex_);
    pool->call_idle_thread(lock);
    return pool->threads_ != 0 ? pool : nullptr;
}

KVILT_DECL ThreadPool::~ThreadPool() {
    Lock lock(mutex_);
    KVILT_ASSERT(queue_ == nullptr && ticking_ == nullptr); // invariant 4
    is_stopping_ = true;
    work_.notify_all();
    while (threads_ != 0) ended_.wait(lock);
    if (last_exited_) last_exited_->join();
}

KVILT_DECL void ThreadPool::run_thread() noexcept {
    Lock lock(mutex_);
    for (;; ++idle_) {
        PooledWorker* const worker = wait_for_task(lock);
        --idle_;
        if (worker != nullptr) run_task(*worker, lock);
        if (worker == nullptr || idle_ >= idle_max) break;
    }
    if (!is_stopping_) work_.notify_one(); // the last task may be due again
    const std::optional<Thread> previous = std::exchange(last_exited_, Thread::current());
    --threads_;
    ended_.notify_all();
    lock.unlock();
    if (previous) previous->join();
}

KVILT_DECL ThreadPool::PooledWorker* ThreadPool::wait_for_task(Lock& lock) {
    while (!is_stopping_) {
        const SteadyClock::time_point next_tick = queue_due_ticks();
        if (PooledWorker* const worker = queue_) {
            queue_ = worker->next_in_queue_;
            if (queue_ == nullptr) queue_end_ = &queue_;
            return worker;
        }
        if (next_tick >= watched_until_) {
            work_.wait(lock);
            continue;
        }
        watched_until_ = next_tick;
        work_.wait_until(lock, next_tick);
        if (watched_until_ == next_tick) watched_until_ = SteadyClock::time_point::max(); // unless it was replaced
    }
    return nullptr;
}

KVILT_DECL void ThreadPool::run_task(PooledWorker& worker, Lock& lock) noexcept {
    KVILT_ASSERT(worker.is_woken_ && !worker.is_running_);
    worker.is_woken_ = false;
    worker.is_running_ = true;
    const SteadyClock::time_point next_tick = queue_due_ticks();
    if (idle_ == 0 || queue_ != nullptr || next_tick < watched_until_) call_idle_thread(lock); // invariants 1 and 2
    lock.unlock();
    KVILT_TRY_BLOCK { worker.task_(); }
    KVILT_CATCH(...) { // ignored: the task records its own errors
    }
    lock.lock();
    worker.is_running_ = false;
    worker.due_ = SteadyClock::now() + worker.interval_;
    if (worker.is_stopping_)
        ended_.notify_all();
    else if (worker.is_woken_)
        enqueue(worker);
}

KVILT_DECL void ThreadPool::call_idle_thread(Lock& lock) noexcept {
    if (idle_ != 0) return work_.notify_one();
    ++threads_;
    ++idle_;
    lock.unlock();
    bool has_started = false;
    KVILT_TRY_BLOCK {
        has_started = Thread::start([this] { run_thread(); }).has_value();
    }
    KVILT_CATCH(const std::bad_alloc&) {}
    lock.lock();
    if (has_started) return;
    --threads_;
    --idle_;
}

KVILT_DECL ThreadPool::SteadyClock::time_point ThreadPool::queue_due_ticks() noexcept {
    SteadyClock::time_point next = SteadyClock::time_point::max();
    const SteadyClock::time_point now = ticking_ != nullptr ? SteadyClock::now() : next;
    for (PooledWorker* worker = ticking_; worker != nullptr; worker = worker->next_ticking_) {
        if (worker->is_woken_ || worker->is_running_ || worker->is_stopping_) continue;
        if (worker->due_ > now) {
            next = std::min(next, worker->due_);
        } else {
            worker->is_woken_ = true;
            enqueue(*worker);
        }
    }
    return next;
}

KVILT_DECL void ThreadPool::enqueue(PooledWorker& worker) noexcept {
    worker.next_in_queue_ = nullptr;
    *std::exchange(queue_end_, &worker.next_in_queue_) = &worker;
}

KVILT_DECL void ThreadPool::stop_ticking(PooledWorker& worker) noexcept {
    if (worker.interval_.count() == 0) return;
    PooledWorker** link = &ticking_;
    while (*link != &worker) link = &(*link)->next_ticking_;
    *link = worker.next_ticking_;
}

} // namespace kvilt::inline KVILT_ABI::detail
