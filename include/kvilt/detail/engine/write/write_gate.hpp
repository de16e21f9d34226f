// Lets a transaction that keeps failing with conflicts block the engine's other writers for a limited time.
// docs/decisions/0051-prevent-transaction-starvation-with-a-leased-write-gate.md
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/backend/work_timer.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

using detail::LeaseClock;

// The gate exists only to guarantee progress. Correctness does not depend on it: a commit validates its reads whether
// or not the gate was closed.
//
// 1. Writers call admits() with the writer lock held. Once a thread has closed the gate and then acquired the writer
//    lock, no other thread commits until the gate opens.
// 2. The thread that closed the gate is always admitted, so that its transaction can commit.
// 3. A blocked writer holds none of the store's locks, so reads, snapshots and maintenance continue.
// 4. The gate is closed under a lease, and any waiting thread reopens it when the lease expires. A transaction that
//    waits for another writer therefore causes a delay rather than a deadlock.
// 5. Threads that want to close the gate are served in FIFO order.
//
// The gate's mutex is a leaf in the lock order. The gate is never used under threads::One.
template <ThreadsTag Threads>
class WriteGate {
public:
    using Turn = std::uint64_t;

    // Returns true if this thread may write. Otherwise it must release its locks and call wait_if_turned_away().
    [[KVILT_ALWAYS_INLINE]] bool admits() {
        if constexpr (Threads::many)
            if (closed_.load(std::memory_order_relaxed)) [[unlikely]]
                return admits_while_closed();
        return true;
    }

    // If admits() has just turned this thread away, blocks until the gate opens and returns true.
    bool wait_if_turned_away() {
        if constexpr (Threads::many)
            if (std::exchange(detail::ThreadState::current().turned_away, false)) {
                detail::UniqueLock lock(mutex_);
                while (closed_.load()) wait_for_change(lock);
                return true;
            }
        return false;
    }

    // Waits for this thread's turn, then closes the gate until open() is called or the lease expires.
    Turn close(LeaseClock::duration lease) {
        detail::UniqueLock lock(mutex_);
        const Turn turn = next_turn_++;
        while (turn_ != turn) wait_for_change(lock);
        owner_ = detail::ThreadState::current().id;
        lease_ = lease;
        lease_end_ = LeaseClock::now() + lease;
        closed_.store(true);
        changed_.notify_all(); // wake the queued threads, so that they wait for the new lease to expire
        return turn;
    }

    // Does nothing if another thread has already ended this turn.
    void open(Turn turn) noexcept {
        const detail::MutexLock lock(mutex_);
        if (turn_ == turn) end_turn();
    }

    // Returns true if the gate has stayed closed since close() returned `turn`.
    bool is_closed_for(Turn turn) {
        const detail::MutexLock lock(mutex_);
        return turn_ == turn;
    }

private:
    [[KVILT_COLD, KVILT_NOINLINE]] bool admits_while_closed() {
        const detail::MutexLock lock(mutex_);
        detail::ThreadState& thread = detail::ThreadState::current();
        thread.turned_away = closed_.load() && owner_ != thread.id;
        return !thread.turned_away;
    }

    void wait_for_change(std::unique_lock<std::mutex>& lock) KVILT_REQUIRES(mutex_) {
        const LeaseClock::time_point end = lease_end_;
        if (!closed_.load()) {
            changed_.wait(lock);
        } else if (LeaseClock::now() < end) {
            changed_.wait_until(lock, end);
        } else {
            detail::WorkTimer::note_expired(lease_);
            end_turn();
        }
    }

    void end_turn() noexcept KVILT_REQUIRES(mutex_) {
        ++turn_;
        closed_.store(false);
        changed_.notify_all();
    }

    std::atomic<bool> closed_{false}; // written only with mutex_ held
    detail::CheckedMutex<std::mutex> mutex_{};
    std::condition_variable changed_{};
    Turn turn_ KVILT_GUARDED_BY(mutex_) = 0; // the ticket that holds the gate, or will get it next
    Turn next_turn_ KVILT_GUARDED_BY(mutex_) = 0;
    std::uint64_t owner_ KVILT_GUARDED_BY(mutex_) = 0; // the id of the thread that closed the gate
    LeaseClock::duration lease_ KVILT_GUARDED_BY(mutex_){};
    LeaseClock::time_point lease_end_ KVILT_GUARDED_BY(mutex_){};
};

KVILT_PRECOMPILED(WriteGate<threads::One>);
KVILT_PRECOMPILED(WriteGate<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::detail::engine
