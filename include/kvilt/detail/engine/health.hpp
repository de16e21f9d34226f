// Whether the store accepts writes and, if not, why.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>

#include <new>
#include <utility>

namespace kvilt::engine {

// A store refuses writes until resume() for two independent reasons, and returns the first error of each:
//   1. Failure. After a failed log write, log sync or manifest edit, nobody knows what the file contains. Nothing more
//      may be written to the files.
//   2. Damage. A flush, a compaction or the cleaner cannot read its input, so further writes would make the store grow
//      without bound. The files can still be written: sync(), flush() and close() save what was acknowledged.
// Thread-safe under threads::Many.
template <ThreadsTag Threads>
class Health {
public:
    Result<void> check_writable() const {
        if (!refusing_.load(std::memory_order_acquire)) [[likely]]
            return {};
        return first_refusal();
    }

    // The two halves of check_writable().
    Result<void> check_no_failure() const {
        const detail::MutexLock lock(mutex_);
        return failure_;
    }
    Result<void> check_no_damage() const {
        const detail::MutexLock lock(mutex_);
        return damage_;
    }

    // Makes the store read-only because of `error`, and returns it for the caller to pass on.
    std::unexpected<Error> enter_read_only(Error error) noexcept {
        refuse_writes_after(error);
        return std::unexpected(std::move(error));
    }

    // Makes the store read-only because of `error`.
    void refuse_writes_after(const Error& error) noexcept {
        refuse_writes(refusal("this failed: ", error, "; remove the cause, then call resume() or reopen the store"));
    }

    void refuse_writes(Error refusal) noexcept { refuse(&failure_, std::move(refusal)); }

    // For maintenance that cannot read its input.
    void note_damage(const Error& error) noexcept {
        refuse(&damage_,
               refusal("damage keeps it from reclaiming space: ", error, error == Errc::corruption ? "" : damage_cure));
    }

    // The same if `error` is Errc::corruption. Returns the error for the caller to pass on.
    std::unexpected<Error> note_if_damage(Error error) noexcept {
        if (error == Errc::corruption) note_damage(error);
        return std::unexpected(std::move(error));
    }

    void clear_failure() { clear(&failure_); }
    void clear_damage() { clear(&damage_); }

    bool healthy() const noexcept { return !refusing_.load(std::memory_order_acquire); }

private:
    [[gnu::noinline, gnu::cold]] Result<void> first_refusal() const {
        const detail::MutexLock lock(mutex_);
        return failure_.has_value() ? damage_ : failure_;
    }

    static Error refusal(const char* reason, const Error& cause, const char* cure) noexcept {
        Error made{Errc::read_only, cause.os_code, "write"};
        KVILT_TRY_BLOCK { made.subject = "the store is read-only because " + (reason + cause.message()) + cure; }
        KVILT_CATCH(const std::bad_alloc&) { // then the refusal has no text
        }
        return made;
    }

    void refuse(Result<void>* reason, Error error) noexcept {
        const detail::MutexLock lock(mutex_);
        if (*reason) *reason = std::unexpected(std::move(error));
        refusing_.store(true, std::memory_order_release);
    }

    void clear(Result<void>* reason) {
        const detail::MutexLock lock(mutex_);
        *reason = {};
        refusing_.store(!failure_ || !damage_, std::memory_order_release);
    }

    mutable detail::CheckedMutex<typename Threads::Mutex> mutex_;
    typename Threads::template Atomic<bool> refusing_{false}; // one of the next two holds an error
    Result<void> failure_ KVILT_GUARDED_BY(mutex_){};
    Result<void> damage_ KVILT_GUARDED_BY(mutex_){};
};

KVILT_PRECOMPILED(Health<threads::One>);
KVILT_PRECOMPILED(Health<threads::Many>);

} // namespace kvilt::engine
