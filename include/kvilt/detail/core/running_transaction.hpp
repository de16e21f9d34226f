// Tracks whether this thread is inside a transact() callback or another store callback. The store uses this to reject
// calls that would silently bypass the transaction, and a close() that would free data that the caller is still using.
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/process/access_flag.hpp>
#include <kvilt/detail/core/process/call_scope.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Returns the address that batches, transactions and callbacks use to identify a store.
template <class B>
const void* identity_of(const B& backend) noexcept {
    if constexpr (B::provides.has(Trait::type_erased))
        return backend.identity();
    else
        return &backend;
}

// What a call does to the data of a store. A call of the kind `other` cannot bypass a transaction.
enum class Access : std::uint8_t { other, read, write };

// Marks a call that runs a user callback and then uses the store again, so that close() can detect being called from
// that callback. Point reads on a local engine need no marker, because close() sees their epoch pin.
using RunningCallback = CallScope<ScopeKind::callback>;

[[KVILT_COLD]] inline std::unexpected<Error> closed_by_callback() {
    return failure(Errc::invalid_argument, "close store",
                   "a store cannot be closed from one of its own callbacks; close it afterwards");
}

// Marks a transact() callback or a migration.
//
//   1. transact() refuses the direct reads and writes that come from its own call stack. Other fibers of its thread are
//      treated like other threads.
//   2. A migration holds locks that belong to its thread, so it refuses the reads and writes of all fibers.
//   3. A refusal is recorded in the scope, so that nothing commits if the function ignores the error.
class RunningTransaction : public CallScope<ScopeKind::transaction> {
public:
    // `frame` is the stack frame that calls the function of transact(), or null for a migration.
    [[KVILT_NOINLINE]] explicit RunningTransaction(const void* store, void* frame = nullptr)
        : CallScope(store), watch_(AccessFlag::word_of(store)) {
        Entry& entry = own_entry();
        entry.frame.store(reinterpret_cast<std::uintptr_t>(frame), std::memory_order_relaxed);
        entry.refused.store(false, std::memory_order_relaxed);
        entry.interleaved.store(false, std::memory_order_relaxed);
        watch_.fetch_add(AccessFlag::one_reason, std::memory_order_relaxed);
    }
    ~RunningTransaction() { watch_.fetch_sub(AccessFlag::one_reason, std::memory_order_relaxed); }

    bool has_refused() const noexcept { return own_entry().refused.load(std::memory_order_relaxed); }
    // Whether this thread has tried to write outside the transaction. Unless has_refused(), another fiber did so.
    bool was_interleaved() const noexcept { return own_entry().interleaved.load(std::memory_order_relaxed); }

    // Returns false, and records the refusal, if the caller would bypass a transaction on `store`.
    static bool admits(const void* store, Access access) {
        return access == Access::other || may_exist() == 0 || admits_caller(store, access);
    }

    // Fails with Errc::invalid_argument if the caller is inside a transaction on `store`. `advice` tells the user
    // what to do instead of `operation`.
    static Result<void> check_none(const void* store, const char* operation, const char* advice) {
        if (admits(store, Access::write)) [[likely]]
            return {};
        return bypasses(operation, advice);
    }

    [[KVILT_COLD]] KVILT_DECL static std::unexpected<Error> bypasses(const char* operation, const char* advice);
    [[KVILT_COLD]] KVILT_DECL static std::unexpected<Error> bypasses(Access access);
    [[KVILT_COLD]] KVILT_DECL static std::unexpected<Error> ignored_refusal();

private:
    [[KVILT_COLD]] KVILT_DECL static bool admits_caller(const void* store, Access access);

    AccessFlag::Word& watch_;
};

// Marks the backend of a transaction as belonging to transact() rather than to begin_transaction().
using TransactFunction = CallScope<ScopeKind::transact_function>;

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/core/running_transaction.ipp>
#endif
