// The request load of a ring, by shard and by key.
#pragma once

#include <kvilt/core/duration.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace kvilt {

struct ShardLoad {
    std::uint64_t requests = 0;
    std::uint64_t bytes = 0; // of keys and values
};

// A key that gets many requests, and its share of the recent ones, from 0 to 1.
struct HotKey {
    std::string key{}; // or its first 64 bytes
    double share = 0;
};

// Puts, erases and gets since the load was first asked for. All numbers are estimates.
struct RingLoad {
    std::vector<ShardLoad> shards{};  // by number
    std::vector<HotKey> hot_keys{};   // the hottest first; those with a share below 2 % may be missing
    std::chrono::microseconds time{}; // Clock::monotonic_time() when it was read

    std::uint64_t requests() const noexcept {
        std::uint64_t sum = 0;
        for (const ShardLoad& shard : shards) sum += shard.requests;
        return sum;
    }
};

} // namespace kvilt
