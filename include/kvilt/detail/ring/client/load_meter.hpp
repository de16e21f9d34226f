// Measures which shards and keys of a ring get the most requests, by sampling one request in 64.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/ring/load.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The Space-Saving algorithm: finds the heavy hitters of a stream in constant memory, without allocating. A new key
// replaces the least frequent key and inherits its count. A key whose share exceeds 1 / `keys` is therefore always
// tracked, and no count is an underestimate.
// Metwally, Agrawal and El Abbadi, Efficient computation of frequent and top-k elements in data streams, 2005.
class FrequentKeys {
public:
    void add(Bytes key) noexcept {
        const std::uint64_t hash = hash_key(key);
        std::size_t at = 0;
        std::size_t rarest = 0;
        for (; at < keys && (hashes_[at] != hash || counts_[at] == 0); ++at)
            if (counts_[at] < counts_[rarest]) rarest = at;
        if (at == keys) {
            at = rarest;
            overcounted_[at] = counts_[at];
            hashes_[at] = hash;
            names_[at].bytes = key.copy(names_[at].text, name_bytes_max);
        }
        ++counts_[at];
        if (++total_ == halved_at) halve();
    }

    // Returns only keys whose share is guaranteed, most frequent first.
    std::vector<RingLoad::HotKey> list() const {
        std::vector<RingLoad::HotKey> found;
        for (std::size_t at = 0; at < keys; ++at) {
            const double share = static_cast<double>(counts_[at] - overcounted_[at]) / static_cast<double>(total_);
            if (counts_[at] > overcounted_[at] && share >= share_min)
                found.push_back({{names_[at].text, names_[at].bytes}, share});
        }
        std::sort(found.begin(), found.end(),
                  [](const RingLoad::HotKey& a, const RingLoad::HotKey& b) { return a.share > b.share; });
        return found;
    }

private:
    static constexpr std::size_t keys = 64;
    static constexpr std::size_t name_bytes_max = 64;
    static constexpr double share_min = 0.01;
    static constexpr std::uint32_t halved_at = 16'384; // exponential decay of old requests

    struct Name {
        std::size_t bytes = 0;
        char text[name_bytes_max]{};
    };

    void halve() noexcept {
        total_ /= 2;
        for (std::uint32_t& count : counts_) count /= 2;
        for (std::uint32_t& count : overcounted_) count /= 2;
    }

    std::uint32_t total_ = 0;
    std::array<std::uint64_t, keys> hashes_{};
    std::array<std::uint32_t, keys> counts_{};
    std::array<std::uint32_t, keys> overcounted_{}; // the part of the count inherited from evicted keys
    std::array<Name, keys> names_{};
};

// Until load() is first called, costs one flag test per request. Thread-safe under threads::Many. A request that finds
// the meter locked is not counted.
template <ThreadsTag Threads>
class LoadMeter {
public:
    // `operation` is the request's operation number. A request may consume several numbers, so they are hashed before
    // sampling.
    [[KVILT_ALWAYS_INLINE]] void count(std::uint64_t operation, ShardId shard, Bytes key,
                                       std::size_t value_bytes) noexcept {
        if (measures_.load(std::memory_order_relaxed) &&
            operation * 0x9e37'79b9'7f4a'7c15 < ~std::uint64_t{0} / counted_one_in) [[unlikely]]
            add(shard, key, value_bytes);
    }

    bool is_on() const noexcept { return measures_.load(std::memory_order_relaxed); }

    // Makes the meter also remember the most recently sampled keys, or the parts of them that determine their shard.
    void keep_keys() {
        const std::lock_guard lock(mutex_);
        recent_keys_.resize(kept_keys);
    }
    std::vector<std::string> recent_keys() {
        const std::lock_guard lock(mutex_);
        std::vector<std::string> keys = recent_keys_;
        std::erase(keys, "");
        return keys;
    }

    // The first call starts the measurement.
    RingLoad load(std::size_t shards) {
        const std::lock_guard lock(mutex_);
        shards_.resize(shards);
        measures_.store(true);
        return {.shards = shards_, .hot_keys = keys_.list()};
    }

private:
    static constexpr unsigned counted_one_in = 64;
    static constexpr std::size_t kept_keys = 1'024;
    static constexpr std::size_t kept_bytes_max = 64; // per key: a prefix is an equally good split point

    [[KVILT_NOINLINE]] void add(ShardId shard, Bytes key, std::size_t value_bytes) noexcept {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock) return;
        KVILT_TRY_BLOCK { add_locked(shard, key, value_bytes); }
        KVILT_CATCH(...) {} // out of memory: the request is not counted
    }
    void add_locked(ShardId shard, Bytes key, std::size_t value_bytes) {
        if (shard >= shards_.size()) shards_.resize(shard + 1); // after a split
        shards_[shard].requests += counted_one_in;
        shards_[shard].bytes += counted_one_in * (key.size() + value_bytes);
        keys_.add(key);
        if (!recent_keys_.empty()) keep(placed_part(key));
    }
    // The rows of a partition key must stay together, so a truncated one would be useless as a split point.
    void keep(Bytes placed) {
        if (is_row_key(placed) && placed.size() > kept_bytes_max) return;
        recent_keys_[kept_at_].assign(placed.substr(0, kept_bytes_max));
        kept_at_ = (kept_at_ + 1) % kept_keys;
    }

    typename Threads::template Atomic<bool> measures_{false};
    [[KVILT_NO_UNIQUE_ADDRESS]] typename Threads::Mutex mutex_{};
    std::vector<RingLoad::Shard> shards_{};
    FrequentKeys keys_{};
    std::vector<std::string> recent_keys_{};
    std::size_t kept_at_ = 0; // next slot of recent_keys_ to overwrite
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
