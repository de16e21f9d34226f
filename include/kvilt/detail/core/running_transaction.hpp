// Knows whether this thread runs the function of a transact() or another callback of a store. So the store can refuse
// calls that would silently not be part of the transaction, and a close() that would free what the caller still uses.
#pragma once

#include <kvilt/core/result.hpp>

#include <utility>

namespace kvilt::detail {

// While it exists, this thread is inside a call of one kind on a store. Each `Kind` has its own stack of scopes.
template <class Kind>
class CallScope {
public:
    // `store` is what the Store forwards its calls to.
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

// For a call that runs a callback of the user, and uses the store again afterwards. Point reads of a local engine need
// none, because their epoch pin shows the same at no cost.
using RunningCallback = CallScope<struct CallbackKind>;

[[gnu::cold]] inline std::unexpected<Error> closed_by_callback() {
    return failure(Errc::invalid_argument, "close store", "a callback of this store has called this; close it later");
}

// While it exists, this thread runs the function of a transact().
class RunningTransaction : detail::CallScope<RunningTransaction> {
public:
    using CallScope::CallScope;

    // Errc::invalid_argument: this thread runs a transaction of `store`. `advice` says what to do instead of
    // `operation`.
    static Result<void> check_none(const void* store, const char* operation, const char* advice) {
        if (!any()) [[likely]]
            return {};
        return check_others(store, operation, advice);
    }

private:
    [[gnu::cold, gnu::noinline]] static Result<void> check_others(const void* store, const char* operation,
                                                                  const char* advice) {
        if (!exists_for(store)) return {};
        return failure(
            Errc::invalid_argument, operation,
            std::string("the function of transact() has called this, and it would not be part of the transaction: ") +
                advice);
    }
};

} // namespace kvilt::detail
