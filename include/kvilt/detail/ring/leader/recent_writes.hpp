// The keys that a replica wrote most recently, so that a slightly lagging follower can catch up without a scan.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <set>
#include <span>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Holds all writes after the sequence number `floor`. Drops the oldest when the count or byte limit is exceeded. The
// keys of a commit share a sequence number, and count as one write.
class RecentWrites {
public:
    RecentWrites(std::size_t count_max, std::size_t bytes_max) : count_max_(count_max), bytes_max_(bytes_max) {}

    void begin(std::uint64_t floor) {
        writes_.clear();
        bytes_ = 0;
        floor_ = floor;
        count_during_scan_ = 0;
    }

    // Call when a catch-up has scanned all keys, and asks for the writes made in the meantime. If some are gone, it
    // scans again. Under a steady load that would never end, so more writes are kept until a scan has succeeded.
    void end_scan(std::uint64_t began_after) noexcept {
        count_during_scan_ = contains_all_after(began_after) ? 0 : 4 * (last() - began_after);
    }

    // Returns the writes whose keys now belong to `shards`, which must be ascending. The keys may have been in other
    // shards when they were written.
    template <class ShardOf>
    RecentWrites part(std::span<const ShardId> shards, ShardOf shard_of) const {
        RecentWrites part(count_max_, bytes_max_);
        part.floor_ = floor_;
        for (const Write& write : writes_) {
            const ShardId shard = shard_of(write.key);
            if (!std::binary_search(shards.begin(), shards.end(), shard)) continue;
            part.writes_.push_back({write.sequence, shard, write.key, write.bytes});
            part.bytes_ += write.bytes;
        }
        return part;
    }

    void add(std::uint64_t sequence, ShardId shard, Bytes key, std::size_t cell_bytes) {
        writes_.push_back({sequence, shard, std::string(key), key.size() + cell_bytes});
        bytes_ += writes_.back().bytes;
        while (!writes_.empty() && (sequence - writes_.front().sequence >= std::max(count_max_, count_during_scan_) ||
                                    (bytes_ > bytes_max_ && writes_.size() > 1))) {
            floor_ = writes_.front().sequence;
            bytes_ -= writes_.front().bytes;
            writes_.pop_front();
        }
    }

    bool contains_all_after(std::uint64_t sequence) const noexcept { return floor_ <= sequence; }

    // Calls visit(shard, key) once for each key that was written after `sequence`.
    template <class Visit>
    void for_each_key_after(std::uint64_t sequence, Visit visit) const {
        std::set<std::pair<ShardId, Bytes>> seen;
        for (const Write& write : writes_)
            if (write.sequence > sequence && seen.insert({write.shard, write.key}).second)
                visit(write.shard, write.key);
    }

    // The views are valid until the next change.
    detail::LeanVector<Bytes> sorted_keys_after(std::uint64_t sequence) const {
        detail::LeanVector<Bytes> keys;
        for (auto write = writes_.rbegin(); write != writes_.rend() && write->sequence > sequence; ++write)
            keys.push_back(write->key);
        std::sort(keys.begin(), keys.end());
        return keys;
    }

private:
    std::uint64_t last() const noexcept { return writes_.empty() ? floor_ : writes_.back().sequence; }

    struct Write {
        std::uint64_t sequence;
        ShardId shard;
        std::string key;
        std::size_t bytes;
    };
    std::size_t count_max_;
    std::size_t bytes_max_;
    std::size_t count_during_scan_ = 0; // raises count_max_; see end_scan()
    std::deque<Write> writes_{};
    std::size_t bytes_ = 0;
    std::uint64_t floor_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
