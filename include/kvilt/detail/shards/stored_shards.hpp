// Where nodes keep the records of each shard, also after shards were split.
// docs/decisions/0047-a-split-moves-nothing.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>

#include <string>
#include <vector>

namespace kvilt::cluster {

inline constexpr std::size_t shards_max = 4096; // to which splits lead; each node has digests of all

// The keys of `shard` from `key` on became a new shard, which got the next number.
struct ShardSplit {
    ShardId shard = 0;
    std::string key{};
    friend bool operator==(const ShardSplit&, const ShardSplit&) = default;
};

// A stored key begins with the number of the shard that its key had when the ring was made: see StoredKey. A split does
// not change that number. It only says between which keys the records of each part are.
class StoredShards {
public:
    explicit StoredShards(std::size_t shards) : first_shards_(shards) {}

    std::size_t count() const noexcept { return parts_.empty() ? first_shards_ : parts_.size(); }
    // The number that stored keys begin with.
    [[gnu::always_inline]] ShardId number(ShardId shard) const noexcept {
        return shard < first_shards_ ? shard : parts_[shard].number;
    }
    // The records of a shard with this number: keys from the first one up to but not including the second one. Empty:
    // there is no limit.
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
    std::vector<Part> parts_{}; // of all shards; empty if none was split
};

} // namespace kvilt::cluster
