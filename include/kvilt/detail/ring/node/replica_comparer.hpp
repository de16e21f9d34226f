// Serves the Merkle tree side of anti-entropy.
#pragma once

#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <algorithm>
#include <mutex>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Both nodes use this class, so they build the same tree over their shared shards. Thread-safe under threads::Many.
template <class P>
class ReplicaComparer {
public:
    explicit ReplicaComparer(ReplicaStore<P>& replica_store) : replica_store_(replica_store) {}

    // Returns the u64 digests of the tree nodes on `level` whose u32 indexes are in `nodes`. A request for level 0
    // refreshes the tree first. So does any other level if this node has restarted since then, because its leaves would
    // otherwise appear empty.
    Result<std::string> digests(const std::vector<ShardId>& common, std::uint64_t level, Bytes nodes) {
        const std::lock_guard lock(mutex_);
        for (const ShardId shard : common)
            if (level == 0 || !replica_store_.tree().was_rebuilt(shard)) KVILT_TRY(replica_store_.refresh(shard));
        const SharedDigestTree tree(replica_store_.tree(), common);
        if (level >= tree.levels()) return failure(Errc::invalid_argument, "compare", "the tree has no such level");
        std::vector<std::uint64_t> digests;
        for (const std::uint32_t node : payload::decode_numbers<std::uint32_t>(nodes))
            digests.push_back(node < tree.width(level) ? tree.digest(level, node) : 0);
        return payload::encode_numbers(digests);
    }

    // Returns the keys and cell digests in `leaves`, ordered by shard and key. `leaves` must be ascending.
    Result<std::string> key_digests(const std::vector<ShardId>& common, const std::vector<std::uint32_t>& leaves) {
        std::string key_digests;
        const std::size_t per_shard = replica_store_.tree().leaves_per_shard();
        for (std::size_t begin = 0, end = 0; begin < leaves.size(); begin = end) {
            const std::size_t index = leaves[begin] / per_shard;
            if (index >= common.size()) return failure(Errc::invalid_argument, "compare", "the tree has no such leaf");
            std::vector<std::size_t> wanted;
            for (end = begin; end < leaves.size() && leaves[end] / per_shard == index; ++end)
                wanted.push_back(common[index] * per_shard + leaves[end] % per_shard);
            const ShardId shard = common[index];
            KVILT_TRY(replica_store_.walk(shard, {}, false, [&](Bytes key, const Cell& cell) {
                if (replica_store_.is_compared(cell) &&
                    std::binary_search(wanted.begin(), wanted.end(), replica_store_.tree().leaf_of(shard, key)))
                    payload::append_key_digest(key_digests, shard, key, digest_of(cell));
                return true;
            }));
        }
        return key_digests;
    }

private:
    ReplicaStore<P>& replica_store_;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename P::Threads::Mutex mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
