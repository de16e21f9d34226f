// Lets a thread call an engine on the condition that the call does not wait for the device.
// docs/decisions/0075-finish-requests-at-their-quorum.md
//
// A ring tries each request on the client's own thread first, and hands it to a thread of the node only if it would
// wait. Code that is about to wait for a device, or for a lock whose owner may be doing so, asks NoWait::is_active().
//
// 1. If it is active, that code fails with would_wait() instead, before it has changed anything.
// 2. The request is later repeated from its beginning, so nothing may fail that way once its record has been appended.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/process/process.hpp>

#include <cerrno>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Forbids the current thread to wait while it exists. Scopes may be nested.
class NoWait {
public:
    // `is_durable` says that the request has to wait for a sync later.
    explicit NoWait(bool is_durable) noexcept : is_durable_(is_durable), outer_(std::exchange(current(), this)) {}
    NoWait(const NoWait&) = delete;
    NoWait& operator=(const NoWait&) = delete;
    ~NoWait() { current() = outer_; }

    static bool is_active() noexcept { return current() != nullptr; }
    static bool is_durable() noexcept { return current() != nullptr && current()->is_durable_; }

    // Says that the writes of the current scope, if there is one, need not survive the process: see WriteBehindWriter.
    static void allow_write_behind() noexcept {
        if (current() != nullptr) current()->allows_write_behind_ = true;
    }
    static bool allows_write_behind() noexcept { return current() != nullptr && current()->allows_write_behind_; }

    // Returns true if `error` came from would_wait(). The caller must then drop the error instead of reporting it,
    // because the owner of the scope will repeat the request.
    static bool absorb(const Error& error) noexcept { return is_refusal(error) && (current()->must_repeat_ = true); }
    static bool is_refusal(const Error& error) noexcept { return current() != nullptr && error.os_code == EWOULDBLOCK; }
    bool must_repeat() const noexcept { return must_repeat_; }

private:
    static NoWait*& current() noexcept { return ThreadState::current().no_wait; }

    bool is_durable_;
    bool allows_write_behind_ = false;
    mutable bool must_repeat_ = false;
    NoWait* outer_;
};

[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> would_wait() {
    return std::unexpected(Error{Errc::unavailable, EWOULDBLOCK, "wait"});
}

// Locks `mutex` and returns true. Within a NoWait scope, returns false instead if the mutex stays locked for longer
// than work in memory takes.
template <class Mutex>
[[nodiscard]] bool lock_unless_stuck(Mutex& mutex) {
    if (!NoWait::is_active()) return mutex.lock(), true;
    for (int attempts = 0; attempts < 100; ++attempts, os::yield())
        if (mutex.try_lock()) return true;
    return false;
}

// Tells a thread's owner when the thread has applied a write and is about to wait for its sync.
class SyncObserver {
public:
    SyncObserver() noexcept : outer_(std::exchange(current(), this)) {}
    SyncObserver(const SyncObserver&) = delete;
    SyncObserver& operator=(const SyncObserver&) = delete;

    static void notify() noexcept {
        if (current() != nullptr) current()->before_sync();
    }

protected:
    ~SyncObserver() { current() = outer_; }

    virtual void before_sync() noexcept = 0;

private:
    static SyncObserver*& current() noexcept { return ThreadState::current().sync_observer; }

    SyncObserver* outer_;
};

} // namespace kvilt::inline KVILT_ABI::detail
