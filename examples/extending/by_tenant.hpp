// A custom partition policy that keeps all of a tenant's keys ("tenant/...") in one shard.
// See docs/policies/partition.md.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/partition/concept.hpp>

namespace extending {

using namespace kvilt;

struct ByTenant {
    struct Options {
        std::size_t shards = 64; // fixed for the life of the store, so allow for the nodes that will join
        NodeList nodes{};
    };

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "ByTenant";
    static constexpr std::string_view format = "by_tenant"; // open() rejects a store with a different format
    static constexpr Capabilities provides{Capability::sharded};

    static Result<void> validate(const Options& options) {
        if (options.shards >= 1 && options.shards <= 4096) return {};
        return failure(Errc::invalid_option, "ByTenant", "shards must be 1 to 4096");
    }

    class Map {
    public:
        static constexpr bool ordered = false; // the shards are not in key order

        // Without a list of nodes, there is one node for each replica.
        Map(const Options& options, std::size_t replication_factor)
            : shards_(options.shards), topology_(options.nodes, replication_factor, replication_factor) {}

        static Bytes partition_key(Bytes key) { return key.substr(0, key.find('/')); }
        ShardId shard_of(Bytes key) const { return static_cast<ShardId>(hash_key(partition_key(key)) % shards_); }
        std::size_t shards() const { return shards_; }
        std::vector<double> shard_sizes() const { return {}; } // lets nodes join a ring; empty means equal sizes

        const NodeList& nodes() const { return topology_.nodes(); }
        NodeId owner(ShardId shard) const { return {shard % static_cast<std::uint32_t>(topology_.count())}; }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(owner(shard), order);
        }
        // Recorded on disk, so that open() rejects options that would look for keys in the wrong place.
        std::string layout() const { return std::to_string(shards_) + "/" + topology_.layout(); }

    private:
        std::size_t shards_;
        partition::Topology topology_;
    };
};

} // namespace extending
