// The lock of group commit. While a thread waits for it, the sync of another thread may make its own sync unnecessary.
// So one device sync serves many writers.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>

#include <condition_variable>
#include <mutex>

namespace kvilt::engine {

// Lockable. With one thread it never waits.
template <ThreadsTag Threads>
class GroupCommitLock : public Threads::Mutex {
public:
    // Returns true when it has the lock, or false as soon as `needless()` is true, which it checks after each unlock().
    template <class Needless>
    bool lock_unless(Needless needless) {
        return !needless();
    }
};

// A mutex would wake a single waiting thread. Here unlock() wakes all, because one sync may have done the work of all.
template <>
class GroupCommitLock<threads::Many> {
public:
    void lock() {
        (void)lock_unless([] { return false; });
    }
    void unlock() {
        {
            const detail::MutexLock lock(mutex_);
            taken_ = false;
        }
        changed_.notify_all();
    }

    template <class Needless>
    bool lock_unless(Needless needless) {
        detail::UniqueLock lock(mutex_);
        for (;; changed_.wait(lock)) {
            if (needless()) return false;
            if (!taken_) return taken_ = true;
        }
    }

private:
    detail::CheckedMutex<std::mutex> mutex_;
    std::condition_variable changed_;
    bool taken_ KVILT_GUARDED_BY(mutex_) = false;
};

} // namespace kvilt::engine
