// An executor for tests: background tasks run only when the test says so.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/env/clock.hpp>
#include <kvilt/env/executor.hpp>

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <vector>

namespace kvilt {

// Thread-safe. Workers are ordered by their age. Ticks follow the given clock. Workers may outlive the executor.
class ManualExecutor final : public Executor {
public:
    enum class Mode : std::uint8_t {
        on_demand, // tasks run only in run_one() and run_pending()
        // wake() runs the task before it returns. This breaks the contract of Worker, so use it only for tasks that
        // take no lock which a caller of wake() holds. Ticks still run only on demand.
        at_once,
    };

    explicit ManualExecutor(const Clock& clock, Mode mode = Mode::on_demand)
        : state_(std::make_shared<State>(clock, mode)) {}

    KVILT_DECL std::unique_ptr<Worker> start(std::function<void()> task) override;

    // Number of workers that were woken or whose tick is due.
    KVILT_DECL std::size_t pending() const;

    // Runs the pending worker number `choice` modulo their count. Returns false if none is pending.
    KVILT_DECL bool run_one(std::size_t choice = 0);

    // Runs pending tasks, those of the oldest worker first, until none is left or `runs_max` have run. Returns how many
    // ran.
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

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/env/manual_executor.ipp>
#endif
