// The request load of a ring, by shard and by key.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// The traffic of a ring since the first call to ClusterAdmin::load(). All figures are estimates, based on a sample of
/// one in 64 requests.
struct RingLoad {
    /// The estimated traffic of one shard since sampling began.
    struct Shard {
        std::uint64_t requests = 0; ///< The number of puts, erases and gets.
        std::uint64_t bytes = 0;    ///< The total size of the keys and values in these requests, in bytes.
    };

    /// A key that receives a large share of the requests.
    struct HotKey {
        std::string key{}; ///< The key, truncated to 64 bytes.
        double share = 0;  ///< The key's share of recent requests, from 0 to 1.
    };

    /// The traffic of each shard, indexed by shard number.
    std::vector<Shard> shards{};
    /// The most requested keys, hottest first. Keys with a share below 2% may be missing.
    std::vector<HotKey> hot_keys{};
    /// The value of Clock::monotonic_time() when these figures were read.
    std::chrono::microseconds time{};

    /// Returns the total number of requests across all shards.
    std::uint64_t requests() const noexcept {
        std::uint64_t sum = 0;
        for (const Shard& shard : shards) sum += shard.requests;
        return sum;
    }
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
