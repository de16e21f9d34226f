// A mutex that reports whether other threads are waiting for it.
#pragma once

#include <kvilt/core/threads.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Meets the Lockable requirements. A thread that locks the mutex in a loop should check has_waiters() and yield. With a
// plain mutex, that thread would reacquire the lock before the waiters had woken up, and would starve them.
template <ThreadsTag Threads>
class WaiterCountingMutex {
public:
    // Keeps has_waiters() true during its lifetime, so that other threads yield to this one.
    class Waiting {
    public:
        explicit Waiting(WaiterCountingMutex& mutex) noexcept : mutex_(mutex) { mutex_.waiting_.fetch_add(1); }
        Waiting(const Waiting&) = delete;
        Waiting& operator=(const Waiting&) = delete;
        ~Waiting() { mutex_.waiting_.fetch_sub(1); }

    private:
        WaiterCountingMutex& mutex_;
    };

    void lock() {
        if (mutex_.try_lock()) return;
        const Waiting waiting(*this);
        mutex_.lock();
    }
    bool try_lock() { return mutex_.try_lock(); }
    void unlock() { mutex_.unlock(); }

    bool has_waiters() const noexcept { return waiting_.load() != 0; }

private:
    typename Threads::Mutex mutex_{};
    typename Threads::template Atomic<std::size_t> waiting_{0};
};

// A single-threaded store never has waiters.
template <>
class WaiterCountingMutex<threads::One> : public threads::One::Mutex {
public:
    struct Waiting {
        explicit Waiting(WaiterCountingMutex&) noexcept {}
    };
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
