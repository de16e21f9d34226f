// The part of a transaction that keeps its address while Transaction objects are moved.
// docs/guides/transactions.md
#pragma once

#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/core/event_hook.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/env/lifetime.hpp>

#include <optional>

namespace kvilt::inline KVILT_ABI::detail {

// transact() keeps this state on its stack, and begin_transaction() keeps it in a lease of the store. Either way, the
// transaction ends when the state is destroyed.
//
// Invariants:
//   1. A Transaction and its views use the state only after they have checked the lifetime of `owner`.
//   2. The state holds no lock and no thread-local marker between calls, unless transact() has blocked other writers.
//      An explicit transaction can therefore move between threads, and never makes anyone wait.
template <class Backend>
struct TransactionState {
    template <class Store>
    TransactionState(std::in_place_t, Store& store) : backend(store) {}

    // Returns false if another commit has changed something that the transaction read.
    Result<bool> commit(const WriteOptions& options) {
        KVILT_TRY(owner.creator().check_is_current());
        if (error) return take_error(*error);
        return backend.try_commit(options);
    }

    Backend backend;
    BackendOwner<Backend> owner{backend}; // destroyed before `backend`, which releases scans and snapshots
    std::optional<Error> error{};         // the first failed write
    void* upgrade = nullptr;              // the collections::Drafts, if this is the transaction of an upgrade
    bool has_plain_writes = false;        // maintained only for an upgrade
};

// Destroys the state of an explicit transaction.
template <class Backend>
void end_transaction(Lease<TransactionState<Backend>>* state) noexcept {
    if (state->has_value() && RunningCallback::exists_for(&state->unchecked().backend)) {
        // The transaction was destroyed by the callback of its own view(), which still needs the state. Close all
        // handles now, and leave the state for the store to release.
        state->unchecked().owner.lifetime()->abandon();
        return detail::leak(state);
    }
    HookDeferral::begin();
    delete state;
    HookDeferral::end();
}

} // namespace kvilt::inline KVILT_ABI::detail
