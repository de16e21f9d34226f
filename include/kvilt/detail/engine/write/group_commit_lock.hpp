// Group commit: concurrent durable writes share one device sync.
//
// A writer first appends its frame and releases the writer lock. It then calls Engine::sync_to(), which competes for
// this lock. The winner syncs everything that has been appended so far, including the frames of the threads that are
// waiting. Writers that arrive during that sync form the next group. Unlike in LevelDB, no leader merges batches: each
// thread appends its own frame, and only the sync is shared.
//
// 1. Only the holder of this lock syncs on behalf of writers, and it does not hold the writer lock during that sync, so
//    other threads can keep appending.
// 2. A durable write succeeds only after the log's synced position has reached the end of its frame.
// 3. unlock() wakes every waiter. Each one rechecks the synced position, and leaves without taking the lock if its
//    frame is already durable.
// 4. A failed sync does not advance the synced position. The segment remembers the error, so every waiter that needs
//    the segment fails too.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>

#include <condition_variable>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Meets the BasicLockable requirements. The primary template is for single-threaded stores, and never blocks.
template <ThreadsTag Threads>
class GroupCommitLock : public Threads::Mutex {
public:
    // Returns true once the lock is acquired. Returns false instead as soon as `needless()` is true, which is checked
    // on entry and after every unlock().
    template <class Needless>
    bool lock_unless(Needless needless) {
        return !needless();
    }
};

// Uses a condition variable because a mutex would wake only one waiter, whereas one sync can satisfy all of them.
template <>
class GroupCommitLock<threads::Many> {
public:
    void lock() {
        (void)lock_unless([] { return false; });
    }
    void unlock() {
        {
            const detail::MutexLock lock(mutex_);
            KVILT_ASSERT(taken_);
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

} // namespace kvilt::inline KVILT_ABI::detail::engine
