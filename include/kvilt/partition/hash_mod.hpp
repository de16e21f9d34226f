// A fixed number of shards, chosen by the hash of the key. Distributes all keys evenly and keeps no order among shards.
// docs/policies/partition.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/partition/node_list.hpp>
#include <kvilt/detail/partition/slot_assignment.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/partition/topology.hpp>

namespace kvilt::partition {

// A store cannot be opened with another number of shards, because nearly every key would move.
// Provides: sharded. Needs: nothing.
struct HashMod {
    struct Options {
        std::size_t shards = 4; // 1 to shards_max
        NodeList nodes{}; // shards are assigned to nodes in turn; empty: one node for each shard, or for each replica
    };
    static constexpr std::size_t shards_max = 4096; // each shard may be an engine with its own log and index

    static constexpr Slot slot = Slot::partition;
    static constexpr std::string_view name = "partition::HashMod";
    static constexpr std::string_view format = "hash_mod";
    static constexpr Capabilities provides{Capability::sharded};
    static constexpr Capabilities needs{};

    static Result<void> validate(const Options& options) {
        if (options.shards < 1 || options.shards > shards_max)
            return failure(Errc::invalid_option, "partition::HashMod",
                           "shards is " + std::to_string(options.shards) + ", but must be 1 to " +
                               std::to_string(shards_max));
        return detail::check_node_list("partition::HashMod", options.nodes);
    }

    class Map {
    public:
        static constexpr bool ordered = false;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : shards_(options.shards),
              topology_(options.nodes, std::max(options.shards, replication_factor), replication_factor),
              owners_(detail::assign_in_turn(topology_.nodes(), shards_)),
              nodes_text_(
                  detail::text_unless_default(topology_.nodes(), std::max(options.shards, replication_factor))) {}

        // Mixes the hash once more. Indexes and filters inside a shard use bits of the same hash, which must stay
        // evenly distributed.
        ShardId shard_of(Bytes key) const noexcept { return static_cast<ShardId>(mix(hash_key(key)) % shards_); }
        std::size_t shards() const noexcept { return shards_; }
        const NodeList& nodes() const noexcept { return topology_.nodes(); }
        NodeId owner(ShardId shard) const noexcept { return owners_[shard]; }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            topology_.owner_and_successors(owners_[shard], order);
        }
        PlacementVersion placement_version() const noexcept { return 1; }
        std::string layout() const {
            return "hash_mod/" + std::to_string(shards_) + (nodes_text_.empty() ? "" : "/") + nodes_text_;
        }

    private:
        std::size_t shards_;
        detail::Topology topology_;
        std::vector<NodeId> owners_;
        std::string nodes_text_;
    };
};

} // namespace kvilt::partition
