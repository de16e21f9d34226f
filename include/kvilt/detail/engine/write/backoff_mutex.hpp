// The writer lock: a mutex at which threads that commit back to back take long turns.
//
// A commit takes a few hundred nanoseconds. If writers contend for a plain mutex, nearly every unlock makes a system
// call to wake a waiter, and every change of owner moves the tail of the log and the top of the index to another core.
// Both cost more than the commit itself, so a busy writer that loses the lock to another one backs off.
//
// 1. Mutual exclusion comes from the std::mutex alone. All other state only decides when a waiter tries to lock it.
// 2. A thread backs off only if its previous commit was one of the last few. Occasional writers do not, and neither do
//    callers of lock(), such as maintenance.
// 3. A waiter takes the lock as soon as it sees it stay free for `idle_min`, which means that the owner has other work.
// 4. Until then, the waiter polls at growing intervals, first spinning and then sleeping. No pause is longer than a few
//    times the time already waited, so a short burst of commits causes only a short delay.
// 5. If a single hold outlasts the spinning or a sleep, the waiter blocks on the mutex.
// 6. After about 4 ms, the waiter claims the turn, and does not back off again until another thread claims it. A writer
//    that does other work between its commits therefore keeps its share next to one that does not.
//
// docs/decisions/0072-keep-one-writer-lock.md
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/env/no_wait.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <atomic>
#include <cstdint>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Meets the Lockable requirements. The primary template is for single-threaded stores, and never blocks.
template <ThreadsTag Threads>
class BackoffMutex : public Threads::Mutex {
public:
    [[nodiscard]] bool lock_with_backoff() { return this->lock(), true; }
};

template <>
class BackoffMutex<threads::Many> {
public:
    void lock() {
        mutex_.lock();
        advance();
    }
    [[KVILT_ALWAYS_INLINE]] bool try_lock() noexcept {
        if (!mutex_.try_lock()) return false;
        advance();
        return true;
    }
    [[KVILT_ALWAYS_INLINE]] void unlock() noexcept {
        advance();
        mutex_.unlock();
    }

    // Returns false only within a NoWait scope, if the owner seems to be waiting for the device.
    [[nodiscard, KVILT_ALWAYS_INLINE]] bool lock_with_backoff() {
        if (!try_lock()) [[unlikely]]
            if (!lock_contended()) return false;
        previous_commit_ = phase();
        return true;
    }

private:
    using Clock = std::chrono::steady_clock;
    using Nanoseconds = std::chrono::nanoseconds;

    static constexpr std::uint32_t recent_phases = 16;
    static constexpr Nanoseconds idle_min{250}; // longer than it takes the owner to get the cache line back from a poll
    static constexpr Nanoseconds spin_max{8'000};
    static constexpr Nanoseconds sleep_min{50'000};
    static constexpr Nanoseconds sleep_max{3'200'000};

    [[KVILT_ALWAYS_INLINE]] void advance() noexcept { phase_.store(phase() + 1, std::memory_order_relaxed); }
    [[KVILT_ALWAYS_INLINE]] std::uint32_t phase() const noexcept { return phase_.load(std::memory_order_relaxed); }

    [[KVILT_NOINLINE]] bool lock_contended() {
        const bool busy = phase() - previous_commit_ <= recent_phases;
        if (busy && turn_.load(std::memory_order_relaxed) != &previous_commit_ && back_off()) return true;
        for (const auto end = Clock::now() + spin_max; Clock::now() < end;)
            if (phase() % 2 == 0 && try_lock()) return true;
        return detail::lock_unless_stuck(*this);
    }

    // Returns true if it has acquired the lock, and false if the caller should compete for it.
    bool back_off() noexcept {
        std::uint32_t before = phase();
        for (Nanoseconds pause = idle_min; pause <= spin_max; pause += pause / 2) {
            if (try_lock_if_idle()) return true;
            spin(pause);
        }
        for (Nanoseconds pause = sleep_min; pause <= sleep_max; pause *= 4) {
            if (try_lock_if_idle()) return true;
            if (phase() == before) return false;
            before = phase();
            os::pause_ns(static_cast<std::uint64_t>(pause.count()));
        }
        turn_.store(&previous_commit_, std::memory_order_relaxed);
        return false;
    }

    bool try_lock_if_idle() noexcept {
        const std::uint32_t before = phase();
        if (before % 2 != 0) return false;
        spin(idle_min);
        return phase() == before && try_lock();
    }

    static void spin(Nanoseconds time) noexcept {
        for (const auto end = Clock::now() + time; Clock::now() < end;) {
        }
    }

    // The phase of this thread's previous commit. Its address identifies the thread. A thread that alternates between
    // shards compares the phases of different mutexes, and so rarely backs off.
    static inline constinit thread_local std::uint32_t previous_commit_ = 0;

    std::mutex mutex_;
    std::atomic<std::uint32_t> phase_{0}; // counts locks and unlocks, so it is odd while the mutex is held
    std::atomic<const void*> turn_{nullptr};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
