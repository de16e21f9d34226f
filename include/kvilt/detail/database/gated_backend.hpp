// Puts a CallGate between a type-erased handle and its store.
// docs/decisions/0108-put-a-gate-between-a-database-and-its-store.md
#pragma once

#include <kvilt/detail/database/any_backend.hpp>

#include <memory>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Takes ownership of `store`. The result, which the caller owns, and its cursors, snapshots and transactions remain
// usable during and after close(), on any thread: they then fail with Errc::closed.
KVILT_DECL AnyOwner& behind_gate(AnyOwner* store);

// Returns the ErasedBackend for an `Adapter` that is constructed from `store`.
template <class Backend, class Adapter, class S>
std::unique_ptr<Backend> make_erased(S& store) {
    return std::unique_ptr<Backend>(new Backend(detail::behind_gate(new Adapter(std::move(store)))));
}

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/database/gated_backend.ipp>
#endif
