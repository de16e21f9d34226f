// How a store reaches its Redis servers.
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/remote/endpoint.hpp>
#include <kvilt/remote/options.hpp>

#include <string>
#include <vector>

namespace kvilt::remote::redis {

struct Options {
    // Some servers of the cluster, which know the others: "10.0.0.1:6379". Or a single server that is in no cluster.
    std::vector<std::string> endpoints{"127.0.0.1:6379"};
    std::string prefix{}; // of all keys of this store; without braces
    Credentials credentials{};
    Tls tls{};
    Timeout call_time_max{5'000}; // a call returns by then, with all that it tries again

    // A write succeeds only once so many replicas have it, as by Redis' WAIT. A failover can still lose it, if it
    // chooses another replica. 0: the primary alone, so that a failover may lose the last acknowledged writes.
    std::size_t replicas_min = 0;
    Timeout replicas_time_max{1'000}; // then the outcome is Errc::unknown

    // Of a value. Redis refuses more by default: proto-max-bulk-len.
    std::size_t value_bytes_max = std::size_t{512} << 20;
};

} // namespace kvilt::remote::redis
