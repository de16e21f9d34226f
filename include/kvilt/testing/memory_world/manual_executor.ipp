// Definitions for manual_executor.hpp.
#pragma once

#include <kvilt/testing/memory_world/manual_executor.hpp>

namespace kvilt::inline KVILT_ABI::testing {

KVILT_DECL std::unique_ptr<Worker> ManualExecutor::start(std::function<void()> task) {
    auto job = std::make_shared<Job>(std::move(task));
    const std::lock_guard lock(state_->mutex);
    state_->jobs.push_back(job);
    return std::make_unique<ManualWorker>(state_, std::move(job));
}

KVILT_DECL std::size_t ManualExecutor::pending() const {
    const std::lock_guard lock(state_->mutex);
    return state_->ready().size();
}

KVILT_DECL bool ManualExecutor::run_one(std::size_t choice) {
    std::unique_lock lock(state_->mutex);
    const auto ready = state_->ready();
    if (ready.empty()) return false;
    state_->run(*ready[choice % ready.size()], lock);
    return true;
}

KVILT_DECL std::size_t ManualExecutor::run_pending(std::size_t runs_max) {
    std::size_t runs = 0;
    while (runs < runs_max && run_one()) ++runs;
    return runs;
}

KVILT_DECL std::vector<std::shared_ptr<ManualExecutor::Job>> ManualExecutor::State::ready() const {
    std::vector<std::shared_ptr<Job>> found;
    for (const auto& job : jobs) {
        const bool due = job->interval_us != 0 && detail::to_us(clock.monotonic_time()) >= job->due_us;
        if ((job->woken || due) && !job->running) found.push_back(job);
    }
    return found;
}

KVILT_DECL void ManualExecutor::State::run(Job& job, std::unique_lock<std::mutex>& lock) {
    job.woken = false;
    job.running = true;
    job.due_us = detail::to_us(clock.monotonic_time()) + job.interval_us;
    lock.unlock();
    KVILT_TRY_BLOCK { job.task(); }
    KVILT_CATCH(...) { // ignored, as in ThreadExecutor
    }
    lock.lock();
    job.running = false;
    idle.notify_all();
}

KVILT_DECL ManualExecutor::ManualWorker::~ManualWorker() {
    std::unique_lock lock(state_->mutex);
    std::erase(state_->jobs, job_);
    state_->idle.wait(lock, [this] { return !job_->running; });
}

KVILT_DECL void ManualExecutor::ManualWorker::wake() {
    std::unique_lock lock(state_->mutex);
    job_->woken = true;
    while (state_->mode == Mode::at_once && job_->woken && !job_->running) state_->run(*job_, lock);
}

KVILT_DECL void ManualExecutor::ManualWorker::tick_every(Duration interval) {
    const std::lock_guard lock(state_->mutex);
    job_->interval_us = detail::to_us(interval);
    job_->due_us = detail::to_us(state_->clock.monotonic_time()) + detail::to_us(interval);
}

} // namespace kvilt::inline KVILT_ABI::testing
