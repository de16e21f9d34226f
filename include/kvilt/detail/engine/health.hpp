// Tracks whether the store accepts writes and, if it does not, why.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <new>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A store rejects writes until resume() for either of two independent reasons, and keeps the first error of each kind:
//
// 1. Failure. After a failed WAL write, WAL sync or manifest edit, the contents of the file are unknown, so nothing
//    more may be written to the store's files.
// 2. Damage. A flush, a compaction or the log cleaner cannot read its input, so further writes would make the store
//    grow without bound. The files are still writable: sync(), flush() and close() persist the acknowledged writes.
//
// Thread-safe under threads::Many.
template <ThreadsTag Threads>
class Health {
public:
    Result<void> check_writable() const {
        if (!read_only_.load(std::memory_order_acquire)) [[likely]]
            return {};
        return first_error();
    }

    // Each of these checks only one of the two conditions that check_writable() covers.
    Result<void> check_no_failure() const {
        const detail::MutexLock lock(mutex_);
        return failure_;
    }
    Result<void> check_no_damage() const {
        const detail::MutexLock lock(mutex_);
        return damage_;
    }

    // Makes the store read-only because of `error`, and returns the error for the caller to propagate.
    std::unexpected<Error> enter_read_only(Error error) noexcept {
        reject_writes_after(error);
        return std::unexpected(std::move(error));
    }

    // Makes the store read-only because of `error`.
    void reject_writes_after(const Error& error) noexcept {
        reject_writes(read_only_error("an operation failed: ", error, read_only_cure));
    }

    void reject_writes(Error error) noexcept { set_error(&failure_, std::move(error)); }

    // Records that maintenance could not read its input.
    void note_damage(const Error& error) noexcept {
        set_error(&damage_, read_only_error("damaged files prevent it from reclaiming space: ", error,
                                            error == Errc::corruption ? "" : damage_cure));
    }

    // Calls note_damage() if `error` is Errc::corruption. Returns the error for the caller to propagate.
    std::unexpected<Error> note_if_damage(Error error) noexcept {
        if (error == Errc::corruption) note_damage(error);
        return std::unexpected(std::move(error));
    }

    // Whether there is a failure, and a full disk or an exhausted quota has caused it.
    bool failed_for_space() const noexcept {
        const detail::MutexLock lock(mutex_);
        return !failure_ && os::is_disk_full(failure_.error().os_code);
    }

    // Whether there is a failure, and a lack of file descriptors or a file in use has caused it.
    bool failed_transiently() const noexcept {
        const detail::MutexLock lock(mutex_);
        return !failure_ && os::is_transient(failure_.error().os_code);
    }

    void clear_failure() { clear(&failure_); }
    void clear_damage() { clear(&damage_); }

    bool healthy() const noexcept { return !read_only_.load(std::memory_order_acquire); }
    // Counts the failures since the store was opened, including those that resume() has cleared.
    std::uint32_t failures() const noexcept { return failures_.load(std::memory_order_acquire); }

private:
    [[KVILT_NOINLINE, KVILT_COLD]] Result<void> first_error() const {
        const detail::MutexLock lock(mutex_);
        return failure_.has_value() ? damage_ : failure_;
    }

    static Error read_only_error(const char* reason, const Error& cause, const char* remedy) noexcept {
        Error made{Errc::read_only, cause.os_code, "write"};
        KVILT_TRY_BLOCK { made.subject = "the store is read-only because " + (reason + cause.message()) + remedy; }
        KVILT_CATCH(const std::bad_alloc&) { // return the error without a message
        }
        return made;
    }

    void set_error(Result<void>* reason, Error error) noexcept {
        const detail::MutexLock lock(mutex_);
        if (reason == &failure_ && failure_) failures_.fetch_add(1);
        if (*reason) *reason = std::unexpected(std::move(error));
        read_only_.store(true, std::memory_order_release);
    }

    void clear(Result<void>* reason) {
        const detail::MutexLock lock(mutex_);
        *reason = {};
        read_only_.store(!failure_ || !damage_, std::memory_order_release);
    }

    mutable detail::CheckedMutex<typename Threads::Mutex> mutex_;
    typename Threads::template Atomic<bool> read_only_{false}; // failure_ or damage_ holds an error
    typename Threads::template Atomic<std::uint32_t> failures_{0};
    Result<void> failure_ KVILT_GUARDED_BY(mutex_){};
    Result<void> damage_ KVILT_GUARDED_BY(mutex_){};
};

KVILT_PRECOMPILED(Health<threads::One>);
KVILT_PRECOMPILED(Health<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::detail::engine
