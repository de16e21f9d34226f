// Options and statistics of the Redis client.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/remote/endpoint.hpp>
#include <kvilt/remote/options.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis {

/// Determines how the client confirms that a new connection leads to the same Redis deployment as before. It never
/// sends a key to a server that fails the check.
enum class IdentityCheck : std::uint8_t {
    /// Accepts a cluster node if it knows at least one of the nodes that the client knows. Accepts a standalone server
    /// if it is the same process as before, a promoted replica of that process, or a new process with the same data
    /// directory. Checking a standalone server requires permission to run `INFO`.
    standard,

    /// Like `standard`, but a standalone server that has restarted is rejected until the store is reopened. Use this
    /// with containers, where unrelated servers often have the same data directory path.
    strict,

    /// Accepts any server. Use this for caches that are re-created at the same address.
    off,
};

/// Options for connecting to a Redis Cluster or a standalone Redis server.
struct Options {
    /// The addresses of one or more cluster nodes, or of a standalone server, each as `HOST:PORT`. The client discovers
    /// the remaining cluster nodes automatically.
    std::vector<std::string> endpoints{"127.0.0.1:6379"};

    /// A prefix for all of the store's keys. It must not contain braces, which Redis would treat as a hash tag.
    std::string prefix{};
    /// The user name and password, if the servers require authentication.
    Credentials credentials{};
    /// The TLS settings. Connections are unencrypted by default.
    Tls tls{};

    /// The timeout for one operation, including all retries. Must be at least 1 ms. A longer timeout rides out longer
    /// outages, but blocks the caller for longer before reporting a failure.
    Timeout request_timeout = 5s;

    /// The number of Redis replicas that must confirm a write before it succeeds, using the `WAIT` command.
    ///
    /// With 0, only the primary has the write when the call returns, so a failover can lose it. Higher values make that
    /// less likely but add latency. A write can still be lost if the failover promotes a replica that did not confirm
    /// it.
    std::size_t replicas_min = 0;

    /// How long a write waits for `replicas_min` confirmations before it fails with `Errc::outcome_unknown`. Must be at
    /// least 1 ms. A longer timeout tolerates more replication lag, but blocks the caller for longer.
    Timeout replicas_time_max = 1s;

    /// The maximum size of a value in bytes. The default matches the default of Redis's `proto-max-bulk-len` setting,
    /// so raise it only if you have raised that setting on the servers.
    std::size_t value_bytes_max = std::size_t{512} << 20;

    /// How `prefix` and a key are combined into the key's name in Redis.
    KeyLayout key_layout = KeyLayout::automatic;
    /// How the client verifies the identity of a server when it reconnects.
    IdentityCheck identity_check = IdentityCheck::standard;

    /// How often a background thread refreshes the cluster's slot map, so that an idle client learns about failovers
    /// and new nodes. Each refresh sends three small requests to one node. With 0, no thread is started and only errors
    /// trigger a refresh. Must not be negative.
    Timeout refresh_interval = 3s;

    /// Accepts servers that evict keys when their memory is full. Set this only if the store is a cache.
    ///
    /// Otherwise, `open()` fails with `Errc::incompatible` if a server's `maxmemory-policy` is not `noeviction`, and so
    /// does any later call that connects to such a server. A server that does not reveal its policy through `INFO` is
    /// accepted.
    bool allow_eviction = false;
};

/// Statistics of a Redis client since it was opened.
struct Stats {
    std::uint64_t requests = 0;            ///< The number of requests, not counting retries.
    std::uint64_t retries = 0;             ///< The number of times that a request was retried.
    std::uint64_t redirections = 0;        ///< The number of redirections to another server because a slot moved.
    std::uint64_t errors = 0;              ///< The number of requests that failed.
    std::chrono::microseconds wait_time{}; ///< The total time that threads have spent waiting for requests.
    std::uint64_t connections = 0;         ///< The number of connections that have been opened.
};

} // namespace kvilt::inline KVILT_ABI::remote::redis

#include <kvilt/detail/core/restore_macros.def>
