// Definitions for thread_executor.hpp.
#pragma once

#include <kvilt/env/thread_executor.hpp>

namespace kvilt::inline KVILT_ABI::ext {

KVILT_DECL std::unique_ptr<Worker> ThreadExecutor::start(std::function<void()> task) {
    std::shared_ptr<detail::ThreadPool> pool = pool_or(nullptr);
    if (pool == nullptr) pool = pool_or(detail::ThreadPool::create());
    if (pool == nullptr) return nullptr;
    return std::unique_ptr<Worker>(new detail::ThreadPool::PooledWorker(std::move(pool), std::move(task)));
}

KVILT_DECL std::shared_ptr<detail::ThreadPool>
ThreadExecutor::pool_or(const std::shared_ptr<detail::ThreadPool>& created) {
    const std::lock_guard lock(detail::Process::current().creating);
    if (std::shared_ptr<detail::ThreadPool> pool = pool_.lock(); pool != nullptr && pool->is_usable()) return pool;
    pool_ = created;
    return created;
}

} // namespace kvilt::inline KVILT_ABI::ext
