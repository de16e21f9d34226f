// Measures which shards and keys of a ring get the most requests, from one request in 64.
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

namespace kvilt::cluster {

// Finds the keys that make up a large part of a stream, in constant memory and without allocations: a new key takes the
// place of the rarest one, and its count. So a key with a share above 1 / `keys` is always there, and no count is too
// low.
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

    // Only keys that certainly have their share, the most frequent first.
    std::vector<HotKey> list() const {
        std::vector<HotKey> found;
        for (std::size_t at = 0; at < keys; ++at) {
            const double share = static_cast<double>(counts_[at] - overcounted_[at]) / static_cast<double>(total_);
            if (counts_[at] > overcounted_[at] && share >= share_min)
                found.push_back({{names_[at].text, names_[at].bytes}, share});
        }
        std::sort(found.begin(), found.end(), [](const HotKey& a, const HotKey& b) { return a.share > b.share; });
        return found;
    }

private:
    static constexpr std::size_t keys = 64;
    static constexpr std::size_t name_bytes_max = 64;
    static constexpr double share_min = 0.01;
    static constexpr std::uint32_t halved_at = 16'384; // so that old requests lose their weight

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
    std::array<std::uint32_t, keys> overcounted_{}; // part of the count that belongs to former keys
    std::array<Name, keys> names_{};
};

// Costs one test of a flag for each request until load() is called. Thread-safe under threads::Many. A request that
// finds the meter busy is not counted.
template <ThreadsTag Threads>
class LoadMeter {
public:
    // `operation` is the request's number. A request may take several numbers, so we mix them before we choose.
    [[gnu::always_inline]] void count(std::uint64_t operation, ShardId shard, Bytes key,
                                      std::size_t value_bytes) noexcept {
        if (measures_.load(std::memory_order_relaxed) &&
            operation * 0x9e37'79b9'7f4a'7c15 < ~std::uint64_t{0} / counted_one_in) [[unlikely]]
            add(shard, key, value_bytes);
    }

    // From now on the meter also remembers the latest keys that it has counted, or the parts of them that decide which
    // shard has them.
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

    // Begins to measure at the first call.
    RingLoad load(std::size_t shards) {
        const std::lock_guard lock(mutex_);
        shards_.resize(shards);
        measures_.store(true);
        return {.shards = shards_, .hot_keys = keys_.list()};
    }

private:
    static constexpr unsigned counted_one_in = 64;
    static constexpr std::size_t kept_keys = 1'024;
    static constexpr std::size_t kept_bytes_max = 64; // of each: the beginning of a key divides a shard as well

    [[gnu::noinline]] void add(ShardId shard, Bytes key, std::size_t value_bytes) noexcept {
        const std::unique_lock lock(mutex_, std::try_to_lock);
        if (!lock) return;
        KVILT_TRY_BLOCK { add_locked(shard, key, value_bytes); }
        KVILT_CATCH(...) {} // without memory the request is not counted
    }
    void add_locked(ShardId shard, Bytes key, std::size_t value_bytes) {
        if (shard >= shards_.size()) shards_.resize(shard + 1); // after a split
        shards_[shard].requests += counted_one_in;
        shards_[shard].bytes += counted_one_in * (key.size() + value_bytes);
        keys_.add(key);
        if (!recent_keys_.empty()) keep(placed_part(key));
    }
    // The rows of a partition key must stay together, so its beginning would be of no use.
    void keep(Bytes placed) {
        if (is_row_key(placed) && placed.size() > kept_bytes_max) return;
        recent_keys_[kept_at_].assign(placed.substr(0, kept_bytes_max));
        kept_at_ = (kept_at_ + 1) % kept_keys;
    }

    typename Threads::template Atomic<bool> measures_{false};
    [[no_unique_address]] typename Threads::Mutex mutex_{};
    std::vector<ShardLoad> shards_{};
    FrequentKeys keys_{};
    std::vector<std::string> recent_keys_{};
    std::size_t kept_at_ = 0; // in recent_keys_: the next one to be replaced
};

} // namespace kvilt::cluster
