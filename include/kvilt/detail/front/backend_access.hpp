// How the parts that belong to a store, but not to its class, reach what the store forwards its calls to.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/lifetime.hpp>

namespace kvilt::detail {

// A friend of Store and of RingClient.
struct BackendAccess {
    template <class S>
    static Result<void> check(const S& store) {
        return store.check_not_forked();
    }
    template <class S>
    static auto& backend(S& store) {
        return *store.backend_;
    }
    // For handles that may outlive the store. Not open if the store was closed or moved from.
    template <class S>
    static auto ref(S& store) noexcept {
        return store.backend_.ref();
    }
    // A second store object for the same backend, for helpers that call the store later. It stays valid when `store` is
    // moved, and the lease is empty once `store` is closed or destroyed.
    template <class S>
    static Lease<S> borrow(S& store) {
        return {store.backend_.lifetime(), [&] { return S(decltype(store.backend_)(*store.backend_)); }};
    }

    static const auto& requests(const auto& client) { return client.requests_; }
};

} // namespace kvilt::detail
