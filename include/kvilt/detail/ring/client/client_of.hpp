// Obtains a RingClient and the ring type from a store or a client, for classes that can be constructed from either.
#pragma once

#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/ring/client.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Returns a client that uses the store's front end, which reaches every node. The overload returns `client` itself.
template <class S>
    requires(std::is_base_of_v<Maintenance<S>, S> && S::provides.has(Capability::replicated))
auto client_of(const S& store) {
    BackendAccess::check(store).value();
    return store.via(BackendAccess::backend(store).front());
}
template <class Ring>
RingClient<Ring> client_of(const RingClient<Ring>& client) {
    return client;
}

template <class Client>
struct RingOfClient;
template <class Ring>
struct RingOfClient<RingClient<Ring>> {
    using type = Ring;
};
template <class S>
using RingOf = typename RingOfClient<decltype(detail::client_of(std::declval<const S&>()))>::type;

} // namespace kvilt::inline KVILT_ABI::detail
