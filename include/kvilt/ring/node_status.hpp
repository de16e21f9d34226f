// What a ring tells its operator about each of its nodes.
#pragma once

#include <kvilt/core/error.hpp>
#include <kvilt/core/node_id.hpp>

#include <cstdint>
#include <optional>
#include <string>

namespace kvilt {

// The state of a node when it was asked for. It does not change afterwards.
struct NodeStatus {
    NodeId node{};
    std::string directory{};            // absolute; empty in a ring in memory
    bool is_up = false;                 // whether it answers requests
    std::optional<Error> down_reason{}; // if the node could not be started
    std::uint64_t shards = 0;           // of which it has a copy
    std::uint64_t memtable_keys = 0;    // and tombstones of erased ones
    std::uint64_t disk_bytes = 0;
    std::uint64_t memory_bytes = 0;
    std::uint64_t hints = 0; // stored for other nodes
    std::uint64_t hint_bytes = 0;
    std::uint64_t hints_dropped = 0;     // refused because of hint_bytes_max, since the node started
    std::uint64_t superseded_writes = 0; // writes that came when a later one was stored already, since the node started
    std::uint64_t corruption_errors = 0; // requests that found damaged data, since the node started
};

} // namespace kvilt
