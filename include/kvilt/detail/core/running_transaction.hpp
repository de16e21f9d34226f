// Tracks whether this thread is inside a transact() callback or another store callback. The store uses this to reject
// calls that would silently bypass the transaction, and a close() that would free data that the caller is still using.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/process/call_scope.hpp>

namespace kvilt::detail {

// Marks a call that runs a user callback and then uses the store again, so that close() can detect being called from
// that callback. Point reads on a local engine need no marker, because close() sees their epoch pin.
using RunningCallback = CallScope<ScopeKind::callback>;

[[gnu::cold]] inline std::unexpected<Error> closed_by_callback() {
    return failure(Errc::invalid_argument, "close store",
                   "a store cannot be closed from one of its own callbacks; close it afterwards");
}

// Marks this thread as being inside a transact() callback.
class RunningTransaction : public CallScope<ScopeKind::transaction> {
public:
    using CallScope::CallScope;

    // Fails with Errc::invalid_argument if this thread is running a transaction on `store`. `advice` tells the user
    // what to do instead of `operation`.
    static Result<void> check_none(const void* store, const char* operation, const char* advice) {
        if (!exists_for(store)) [[likely]]
            return {};
        return bypasses(operation, advice);
    }

    // The precondition of every write that does not go through a transaction.
    static Result<void> check_no_bypass(const void* store) {
        return check_none(store, "write",
                          "write through the callback's transaction argument, as in t.in(map).put(key, value); a "
                          "migration gets one by taking a kvilt::Transaction<Store>& as its second parameter");
    }

    // Counts the checks that have failed on this thread.
    static unsigned refusals() noexcept { return ThreadState::current().refused_bypasses; }

private:
    [[gnu::cold, gnu::noinline]] static Result<void> bypasses(const char* operation, const char* advice) {
        ++ThreadState::current().refused_bypasses;
        return failure(Errc::invalid_argument, operation,
                       std::string("this call was made inside transact(), but would not be part of the transaction: ") +
                           advice +
                           " (if another fiber has yielded inside transact(), let it use begin_transaction() instead)");
    }
};

// Marks the backend of a transaction as belonging to transact() rather than to begin_transaction().
using TransactFunction = CallScope<ScopeKind::transact_function>;

} // namespace kvilt::detail
