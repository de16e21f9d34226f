// An executor for deterministic tests.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/env/clock.hpp>
#include <kvilt/env/executor.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing {

/// An Executor that starts no threads: background tasks run on the test's thread, when the test asks for them.
///
/// Thread-safe. Workers may outlive the executor. Exceptions thrown by a task are ignored.
class ManualExecutor final : public Executor {
public:
    /// Determines when a woken task runs.
    enum class Mode : std::uint8_t {
        on_demand, ///< Tasks run only inside run_one() and run_pending().
        /// Worker::wake() runs the task inline. This violates the Worker contract, so use it only if the task takes no
        /// lock that a caller of `wake()` may hold. Periodic ticks still run only on demand.
        at_once,
    };

    /// Creates an executor that uses `clock` to decide when periodic ticks are due. The clock must outlive the executor
    /// and its workers.
    explicit ManualExecutor(const Clock& clock, Mode mode = Mode::on_demand)
        : state_(std::make_shared<State>(clock, mode)) {}

    KVILT_DECL std::unique_ptr<Worker> start(std::function<void()> task) override;

    /// Returns the number of workers that are ready to run because they were woken or their tick is due.
    KVILT_DECL std::size_t pending() const;

    /// Runs the task of one pending worker. Pending workers are numbered from 0 in order of creation, and `choice`
    /// selects one of them, modulo their count.
    ///
    /// @return false if no worker is pending.
    KVILT_DECL bool run_one(std::size_t choice = 0);

    /// Runs pending tasks, oldest worker first, until none is pending or `runs_max` tasks have run.
    ///
    /// @return The number of tasks that ran.
    KVILT_DECL std::size_t run_pending(std::size_t runs_max = 10'000);

private:
    struct Job {
        explicit Job(std::function<void()> what) : task(std::move(what)) {}
        std::function<void()> task;
        bool woken = false;
        bool running = false;
        std::uint64_t interval_us = 0;
        std::uint64_t due_us = 0;
    };

    struct State {
        State(const Clock& given, Mode chosen) : clock(given), mode(chosen) {}

        KVILT_DECL std::vector<std::shared_ptr<Job>> ready() const;

        KVILT_DECL void run(Job& job, std::unique_lock<std::mutex>& lock);

        const Clock& clock;
        const Mode mode;
        mutable std::mutex mutex;
        std::condition_variable idle;
        std::vector<std::shared_ptr<Job>> jobs;
    };

    class ManualWorker final : public Worker {
    public:
        ManualWorker(std::shared_ptr<State> state, std::shared_ptr<Job> job)
            : state_(std::move(state)), job_(std::move(job)) {}
        KVILT_DECL ~ManualWorker() override;

        KVILT_DECL void wake() override;

        KVILT_DECL void tick_every(Duration interval) override;

    private:
        std::shared_ptr<State> state_;
        std::shared_ptr<Job> job_;
    };

    std::shared_ptr<State> state_;
};

} // namespace kvilt::inline KVILT_ABI::testing

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/memory_world/manual_executor.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
