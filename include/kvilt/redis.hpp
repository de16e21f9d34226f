// A store whose data is in a Redis Cluster, or in a single Redis server. Link hiredis and OpenSSL: in CMake, the
// component `redis`.
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/detail/remote/redis/backend.hpp>
#include <kvilt/remote/store.hpp>

namespace kvilt::remote {

// A cluster of many machines, which keeps all data in their memory: for sessions, caches and feeds. It stores keys and
// values as they are, behind a prefix, so that other programs find them. Text in braces is the hash tag of a key: Redis
// keeps "{ann}.cart" and "{ann}.orders" together. Rows of a table are together if they have the same partition key.
//
//     using Sessions = kvilt::assemble<kvilt::remote::Redis>;
//     auto sessions = Sessions::open({.endpoints = {"10.0.0.1:6379"}, .prefix = "shop/"}).value();
//
// Redis copies writes to its replicas in the background: a failover may lose the last acknowledged ones. It then
// returns older values, which compare_and_set() compares with. See Options::replicas_min.
// There is no order of keys, no snapshot and no batch; values may expire, at a millisecond.
// Servers: Redis 6.2 or later. Source: Redis Cluster Specification, redis.io.
struct Redis {
    using Backend = redis::Backend;
    using Options = redis::Options;
    static constexpr std::string_view name = "remote::Redis";
};

} // namespace kvilt::remote
