// Runs background workers on a pool of threads.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/thread_pool.hpp>
#include <kvilt/env/executor.hpp>

#include <memory>
#include <thread>

namespace kvilt::inline KVILT_ABI::ext {

/// The default Executor, whose workers share a pool of threads. On Linux and macOS, all signals are blocked on them.
///
/// The pool has a thread for each task that is running, and between one and eight idle ones. It grows as needed, so a
/// task that hangs delays no other, unless the system refuses to create a thread. The last worker to be destroyed joins
/// all threads.
///
/// A task must not destroy its own worker. An exception thrown by a task is ignored, and the next wake() runs the task
/// again. Workers may outlive the executor. Thread-safe.
class ThreadExecutor final : public Executor {
public:
    /// Returns null if the pool has no thread yet and none can be created.
    KVILT_DECL std::unique_ptr<Worker> start(std::function<void()> task) override;
    bool dedicates_threads() const noexcept override { return true; }

private:
    // Returns the pool of this process. If there is none, installs `created`, which may be null.
    KVILT_DECL std::shared_ptr<detail::ThreadPool> pool_or(const std::shared_ptr<detail::ThreadPool>& created);

    std::weak_ptr<detail::ThreadPool> pool_{}; // guarded by Process::creating, which a fork() releases
};

} // namespace kvilt::inline KVILT_ABI::ext

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/env/thread_executor.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
