// A mutex that knows whether a thread waits for it.
#pragma once

#include <kvilt/core/threads.hpp>

namespace kvilt::engine {

// Lockable. A thread that locks it again and again should check has_waiters() and let others go first. A plain mutex
// does not ensure that: the thread would lock it again before the others are awake.
template <ThreadsTag Threads>
class WaiterCountingMutex {
public:
    // While it exists, has_waiters() is true, so that other threads let this one go first.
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

// With one thread, no thread ever waits.
template <>
class WaiterCountingMutex<threads::One> : public threads::One::Mutex {
public:
    struct Waiting {
        explicit Waiting(WaiterCountingMutex&) noexcept {}
    };
};

} // namespace kvilt::engine
