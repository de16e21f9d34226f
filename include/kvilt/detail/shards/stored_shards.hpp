// Maps each shard of a ring to the location of its records on a node, taking shard splits into account.
// docs/decisions/0047-split-range-shards-without-moving-data.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

inline constexpr std::size_t shards_max = 4096; // limits splitting, because every node keeps a digest per shard

// Records that the keys of `shard` from `key` onwards became a new shard, with the next unused number.
struct ShardSplit {
    ShardId shard = 0;
    std::string key{};
    friend bool operator==(const ShardSplit&, const ShardSplit&) = default;
};

// A stored key starts with the number of the shard that owned it when the ring was created (see StoredKey). A split
// never changes that prefix. It only defines the key range that each resulting shard covers.
class StoredShards {
public:
    explicit StoredShards(std::size_t shards) : first_shards_(shards) {}

    std::size_t count() const noexcept { return parts_.empty() ? first_shards_ : parts_.size(); }
    // Returns the prefix of this shard's stored keys.
    [[KVILT_ALWAYS_INLINE]] ShardId number(ShardId shard) const noexcept {
        return shard < first_shards_ ? shard : parts_[shard].number;
    }
    // Among the keys with the prefix number(shard), the shard covers those in [from, to). An empty bound means
    // unbounded.
    Bytes from(ShardId shard) const noexcept { return parts_.empty() ? Bytes() : Bytes(parts_[shard].from); }
    Bytes to(ShardId shard) const noexcept { return parts_.empty() ? Bytes() : Bytes(parts_[shard].to); }

    void split(const ShardSplit& split) {
        if (parts_.empty())
            for (ShardId shard = 0; shard < first_shards_; ++shard) parts_.push_back({.number = shard});
        parts_.push_back({.number = parts_[split.shard].number, .from = split.key, .to = parts_[split.shard].to});
        parts_[split.shard].to = split.key;
    }

private:
    struct Part {
        ShardId number = 0;
        std::string from{};
        std::string to{};
    };

    std::size_t first_shards_;
    std::vector<Part> parts_{}; // one per shard; empty until the first split
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
