// Session guarantees for replicated stores: read-your-writes and monotonic reads.
// See docs/reference/consistency.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/ring/client/client_of.hpp>
#include <kvilt/detail/ring/client/session_requests.hpp>
#include <kvilt/ring.hpp>

#include <cstddef>

namespace kvilt::inline KVILT_ABI {

/// Options for Session.
struct SessionOptions {
    /// The maximum number of keys whose versions the session tracks, at a cost of about 100 bytes per key. Beyond this
    /// limit the guarantees still hold, but reads of untracked keys must contact all replicas, or the leader if the
    /// ring has one.
    std::size_t keys_max = 10'000;
};

/// A client of a replicated store that guarantees read-your-writes and monotonic reads at every consistency level.
///
/// A read never returns an older version of a key than the session has already read or successfully written. If the
/// replicas that answer are stale, the session asks more of them, and if no reachable replica is recent enough, the
/// read fails with `Errc::unavailable`. RingCalls describes the operations and their other errors.
///
/// A session is movable, and only one thread at a time may use it. It may outlive the store, in which case its
/// operations fail with `Errc::closed`.
///
/// Source: Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", 1994.
template <class Ring>
class Session : public RingCalls<Ring, detail::SessionRequests<Ring>> {
public:
    /// Starts a session on `store`, which is either a store or a client returned by `store.via(node)`.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    template <class S>
    explicit Session(const S& store, const SessionOptions& options = {})
        : RingCalls<Ring, detail::SessionRequests<Ring>>(
              {detail::BackendAccess::requests(detail::client_of(store)), options.keys_max}) {}
};

/// Deduces the ring type from a store or a client.
template <class S>
explicit Session(const S&, const SessionOptions& = {}) -> Session<detail::RingOf<S>>;

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
