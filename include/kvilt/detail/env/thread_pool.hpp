// The threads that the workers of a ThreadExecutor share. This header gets its clocks from <condition_variable> because
// <chrono> pulls in <sstream>, which would slow down the compilation of every user file.
// docs/decisions/0094-run-background-work-on-a-pool-without-an-upper-limit.md
#pragma once

#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/env/thread.hpp>
#include <kvilt/env/executor.hpp>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// An elastic thread pool. A worker occupies a thread only while its task runs.
//
// 1. A thread that takes a task first makes sure that another one is idle, and starts one if necessary. The pool has no
//    upper limit, so a task that hangs on a disk delays no other. Only if the system refuses a thread do tasks queue.
// 2. One idle thread, the timekeeper, waits for the next tick. The others wait only for work.
// 3. A thread exits if it finishes a task while `idle_max` others are idle. Each exiting thread joins the one that
//    exited before it, and the destructor joins the last.
// 4. The workers own the pool, so no thread outlives the last of them.
class ThreadPool {
public:
    class PooledWorker final : public Worker {
    public:
        PooledWorker(std::shared_ptr<ThreadPool> pool, std::function<void()> task)
            : pool_(std::move(pool)), task_(std::move(task)) {}
        KVILT_DECL ~PooledWorker() override;

        KVILT_DECL void wake() override;
        KVILT_DECL void tick_every(Duration interval) override;

    private:
        friend ThreadPool;

        std::shared_ptr<ThreadPool> pool_;
        std::function<void()> task_;
        // The pool's mutex guards the remaining fields.
        bool is_woken_ = false; // the worker is in the queue, or joins it after the current run
        bool is_running_ = false;
        bool is_stopping_ = false;
        std::chrono::microseconds interval_{0};
        std::chrono::steady_clock::time_point due_{};
        PooledWorker* next_in_queue_ = nullptr;
        PooledWorker* next_ticking_ = nullptr;
    };

    // Returns null if not even one thread can be started.
    KVILT_DECL static std::shared_ptr<ThreadPool> create();
    KVILT_DECL ~ThreadPool();

    // Whether the pool's threads exist in this process, which they do not after a fork().
    bool is_usable() const noexcept { return creator_.is_current(); }

private:
    using Lock = std::unique_lock<std::mutex>;
    using SteadyClock = std::chrono::steady_clock;

    static constexpr std::size_t idle_max = 8;

    KVILT_DECL void run_thread() noexcept;
    // Returns null if the pool is being destroyed.
    KVILT_DECL PooledWorker* wait_for_task(Lock& lock);
    KVILT_DECL void run_task(PooledWorker& worker, Lock& lock) noexcept;
    // Gets an idle thread to look at the queue and the ticks. May release the lock for a while.
    KVILT_DECL void call_idle_thread(Lock& lock) noexcept;
    // Queues the workers whose tick is due, and returns the time of the next tick.
    KVILT_DECL SteadyClock::time_point queue_due_ticks() noexcept;
    KVILT_DECL void enqueue(PooledWorker& worker) noexcept;
    KVILT_DECL void stop_ticking(PooledWorker& worker) noexcept;

    CreatorProcess creator_{};
    std::mutex mutex_{};
    std::condition_variable work_{};  // idle threads wait here
    std::condition_variable ended_{}; // a task or a thread has ended
    PooledWorker* queue_ = nullptr;
    PooledWorker** queue_end_ = &queue_;
    PooledWorker* ticking_ = nullptr;
    std::size_t threads_ = 0;
    std::size_t idle_ = 0; // includes the threads that are starting
    // The time until which the timekeeper waits, or max() if there is none.
    SteadyClock::time_point watched_until_ = SteadyClock::time_point::max();
    bool is_stopping_ = false;
    std::optional<Thread> last_exited_{};
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/thread_pool.ipp>
#endif
