// How a store reaches its Redis servers.
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/remote/endpoint.hpp>
#include <kvilt/remote/options.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::remote::redis {

/// Which servers the client accepts on a new connection. It never sends a key to a server that fails the check.
enum class IdentityCheck : std::uint8_t {
    /// A cluster node must know a node that the client knows. A single server must be the same process, a promoted
    /// replica of it, or a new process in the same data directory. A single server can be checked only if the user may
    /// call INFO.
    standard,
    /// Like `standard`, but a restarted single server is refused until the store is opened again. For containers, in
    /// which all servers have the same directory.
    strict,
    /// Any server is accepted. For caches that are re-created at the same address.
    off,
};

struct Options {
    // Some servers of the cluster, which know the others: "10.0.0.1:6379". Or a single server that is in no cluster.
    std::vector<std::string> endpoints{"127.0.0.1:6379"};
    std::string prefix{}; // of all keys of this store; without braces
    Credentials credentials{};
    Tls tls{};
    Timeout call_time_max = 5s; // a call returns by then, with all that it tries again

    // A write succeeds only once so many replicas have it, as by Redis' WAIT. A failover can still lose it, if it
    // chooses another replica. 0: the primary alone, so that a failover may lose the last acknowledged writes.
    std::size_t replicas_min = 0;
    Timeout replicas_time_max = 1s; // then the outcome is Errc::unknown

    // Of a value. Redis refuses more by default: proto-max-bulk-len.
    std::size_t value_bytes_max = std::size_t{512} << 20;

    KeyLayout key_layout = KeyLayout::automatic;
    IdentityCheck identity_check = IdentityCheck::standard;

    /// How often a background thread fetches the slot map of a cluster, so that an idle client learns of failovers and
    /// new nodes. Each refresh costs two small requests to one node. 0: no thread; only errors trigger a refresh.
    Timeout refresh_interval = 3s;
};

// Counters of a client since it was opened.
struct Stats {
    std::uint64_t requests = 0; // without those that were tried again
    std::uint64_t retries = 0;
    std::uint64_t redirections = 0;        // to another server, because slots have moved
    std::uint64_t errors = 0;              // requests that have failed
    std::chrono::microseconds wait_time{}; // that threads have waited for all requests
    std::uint64_t connections = 0;         // that were opened
};

} // namespace kvilt::remote::redis
