// Options and statistics of the etcd client.
// See docs/guides/etcd_and_redis.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/env/clock.hpp>
#include <kvilt/remote/options.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd {

/// Options for connecting to an etcd cluster.
struct Options {
    /// The addresses of one or more members of the same cluster, each as `HOST:PORT`.
    std::vector<std::string> endpoints{"127.0.0.1:2379"};
    /// A prefix for all of the store's keys, which lets several stores share a cluster.
    std::string prefix{};
    /// The user name and password, if the cluster has authentication enabled.
    Credentials credentials{};
    /// The TLS settings. Connections are unencrypted by default.
    Tls tls{};

    /// The timeout for one operation, including all retries. Must be at least 1 ms. A longer timeout rides out longer
    /// outages, but blocks the caller for longer before reporting a failure.
    Timeout request_timeout = 5s;

    /// The number of connections to a server, at least 1. One connection can serve many threads, but additional
    /// connections may improve throughput for large values.
    std::size_t connections = 1;

    /// The clock used for TTLs, or null for the system clock. It must outlive the store.
    const Clock* clock = nullptr;
    /// How `prefix` and a key are combined into the key's name in etcd.
    KeyLayout key_layout = KeyLayout::automatic;

    /// Whether the client also connects to other cluster members at the client URLs that they advertise. Turn this off
    /// if all requests must go through a proxy or gateway.
    bool discover_members = true;
};

/// Statistics of an etcd client since it was opened.
struct Stats {
    std::uint64_t requests = 0;            ///< The number of requests, not counting retries.
    std::uint64_t retries = 0;             ///< The number of times that a request was retried.
    std::uint64_t errors = 0;              ///< The number of requests that failed.
    std::chrono::microseconds wait_time{}; ///< The total time that threads have spent waiting for requests.
    std::string endpoint{};                ///< The address of the server currently in use.
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd

#include <kvilt/detail/core/restore_macros.def>
