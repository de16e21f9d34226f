// Tracks whether this thread is inside a transact() callback or another store callback. The store uses this to reject
// calls that would silently bypass the transaction, and a close() that would free data that the caller is still using.
#pragma once

#include <kvilt/core/result.hpp>

#include <utility>

namespace kvilt::detail {

// Marks this thread as being inside a call on a store. Each `Kind` has its own stack of scopes.
template <class Kind>
class CallScope {
public:
    // `store` is the address of the store's backend.
    explicit CallScope(const void* store) noexcept : store_(store), outer_(std::exchange(innermost_, this)) {}
    CallScope(const CallScope&) = delete;
    CallScope& operator=(const CallScope&) = delete;
    ~CallScope() { innermost_ = outer_; }

    static bool any() noexcept { return innermost_ != nullptr; }
    static bool exists_for(const void* store) noexcept {
        for (const CallScope* at = innermost_; at != nullptr; at = at->outer_)
            if (at->store_ == store) return true;
        return false;
    }

private:
    static inline constinit thread_local const CallScope* innermost_ = nullptr;

    const void* store_;
    const CallScope* outer_;
};

// Marks a call that runs a user callback and then uses the store again, so that close() can detect being called from
// that callback. Point reads on a local engine need no marker, because close() sees their epoch pin.
using RunningCallback = CallScope<struct CallbackKind>;

[[gnu::cold]] inline std::unexpected<Error> closed_by_callback() {
    return failure(Errc::invalid_argument, "close store",
                   "a store cannot be closed from one of its own callbacks; close it afterwards");
}

// Marks this thread as being inside a transact() callback.
class RunningTransaction : detail::CallScope<RunningTransaction> {
public:
    using CallScope::CallScope;
    using CallScope::exists_for;

    // Fails with Errc::invalid_argument if this thread is running a transaction on `store`. `advice` tells the user
    // what to do instead of `operation`.
    static Result<void> check_none(const void* store, const char* operation, const char* advice) {
        if (!any()) [[likely]]
            return {};
        return check_others(store, operation, advice);
    }

private:
    [[gnu::cold, gnu::noinline]] static Result<void> check_others(const void* store, const char* operation,
                                                                  const char* advice) {
        if (!exists_for(store)) return {};
        return failure(Errc::invalid_argument, operation,
                       std::string("this call was made inside transact(), but would not be part of the transaction: ") +
                           advice);
    }
};

} // namespace kvilt::detail
