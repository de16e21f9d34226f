// Options of a store on etcd, and what its client counts.
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/env/clock.hpp>
#include <kvilt/remote/options.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::remote::etcd {

struct Options {
    std::vector<std::string> endpoints{"127.0.0.1:2379"}; // any members of one cluster, as HOST:PORT
    std::string prefix{};                                 // of all keys of this store in etcd
    Credentials credentials{};
    Tls tls{};
    Timeout call_time_max = 5s;   // a call returns by then, with all that it tries again
    std::size_t connections = 1;  // to one server. One serves many threads; more may help with large values
    const Clock* clock = nullptr; // for values that expire; null: that of the system
    KeyLayout key_layout = KeyLayout::automatic;

    /// Whether the client also uses the other members at the client URLs that they advertise. Turn it off if all
    /// requests must pass through a proxy or a gateway.
    bool discover_members = true;
};

struct Stats {
    std::uint64_t requests = 0; // without those that were tried again
    std::uint64_t retries = 0;
    std::uint64_t errors = 0;              // requests that have failed
    std::chrono::microseconds wait_time{}; // that threads have waited for all requests
    std::string endpoint{};                // that answers now
};

} // namespace kvilt::remote::etcd
