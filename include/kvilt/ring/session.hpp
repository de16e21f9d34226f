// A client of a ring that remembers what it has seen. Include <kvilt/ring/session.hpp>.
// docs/reference/consistency.md
#pragma once

#include <kvilt/detail/ring/client/client_of.hpp>
#include <kvilt/detail/ring/client/session_requests.hpp>
#include <kvilt/ring.hpp>

#include <cstddef>

namespace kvilt {

struct SessionOptions {
    // A session remembers some 100 bytes for each key that it has read or written. When it has so many keys, it
    // remembers no more of them, and reads the others from all replicas.
    std::size_t keys_max = 10'000;
};

// Has the calls of RingClient. At every level, a read returns no older data of a key than
// the session has written (read your writes) or read before (monotonic reads). If the replicas that answer are older,
// it asks more of them, and if none has the data, it fails with Errc::unavailable. A write that failed does not count.
// Movable, for one thread at a time. Errc::closed: the store was closed or destroyed.
// Source: Terry et al. 1994.
template <class Ring>
class Session : public RingCalls<Ring, detail::SessionRequests<Ring>> {
public:
    // A store, or store.via(node).
    template <class S>
    explicit Session(const S& store, const SessionOptions& options = {})
        : RingCalls<Ring, detail::SessionRequests<Ring>>(
              {detail::BackendAccess::requests(detail::client_of(store)), options.keys_max}) {}
};

template <class S>
explicit Session(const S&, const SessionOptions& = {}) -> Session<detail::RingOf<S>>;

} // namespace kvilt
