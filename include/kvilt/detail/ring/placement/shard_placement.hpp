// Maps shards to replicas. The mapping is computed once from the partition policy, or taken from the member table.
#pragma once

#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/ring/placement/member_plan.hpp>
#include <kvilt/partition/concept.hpp>

#include <concepts>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A partition map whose shards can be split while the ring is in use.
template <class Map>
concept SplittingMap = requires(Map& map, std::string key, std::size_t place) {
    map.split(std::move(key));
    { map.shard_at(map.place_of(map.first_key_at(place))) } -> std::same_as<ShardId>;
    { map.is_of_options(ShardId()) } -> std::same_as<bool>;
};

// A partition map whose shards can be divided fairly among other nodes than the initial ones.
template <class Map>
concept MovableMap = requires(const Map& map) { map.shard_sizes(); };

using GroupId = std::uint32_t;

// The policy-independent part of a placement. Code that needs only this part is compiled once for all partition
// policies.
class PlacementBase {
public:
    std::size_t shards() const noexcept { return shards_; }
    PlacementVersion placement_version() const noexcept { return placement_version_; }
    std::uint64_t members_version() const noexcept { return table_.version; }
    // The replication factor. It can differ from the program's only while the ring is being opened.
    std::size_t copies() const noexcept { return table_.copies; }

    // Returns an upper bound on node numbers. After a membership change, some numbers below it are not in use; check
    // with is_member().
    std::size_t nodes() const noexcept { return table_.version == 0 ? initial_nodes_ : table_.members.size(); }
    bool is_member(NodeId node) const noexcept {
        return table_.version == 0 ? node.number < initial_nodes_ : table_.is_member(node);
    }

    // Returns the shard's replicas in preference order.
    std::span<const NodeId> replicas(ShardId shard) const noexcept { return table_.replicas_of(shard); }
    bool is_replica(ShardId shard, NodeId node) const noexcept { return table_.is_replica(shard, node); }

    // is_moving(): some move is in progress. holds(): the node stores the shard, as a replica or as the source of a
    // move. may_lack(): the node is still receiving the shard.
    bool is_moving() const noexcept { return !table_.moves.empty(); }
    bool holds(ShardId shard, NodeId node) const noexcept { return table_.holds(shard, node); }
    bool may_lack(ShardId shard, NodeId node) const noexcept {
        if (!is_moving()) [[likely]]
            return false;
        const ShardMove* const move = table_.move_of(shard);
        return move != nullptr && move->to == node;
    }
    // Returns the shard's move in progress, or null.
    const ShardMove* move_of(ShardId shard) const noexcept { return table_.move_of(shard); }

    // Counts the shard's replicas that are neither dead nor still receiving it. They are not necessarily up.
    std::size_t complete_replicas(ShardId shard) const noexcept {
        std::size_t count = 0;
        for (const NodeId replica : replicas(shard)) count += is_member(replica) && !may_lack(shard, replica);
        return count;
    }
    // Counts the shards that have a dead replica, or whose replacement for a dead replica may still lack data.
    std::size_t shards_with_dead_replicas() const noexcept {
        std::size_t count = 0;
        for (ShardId shard = 0; table_.version != 0 && shard < shards(); ++shard) {
            const ShardMove* const move = table_.move_of(shard);
            bool any = move != nullptr && !is_member(move->from);
            for (const NodeId replica : replicas(shard)) any = any || !is_member(replica);
            count += any;
        }
        return count;
    }

    // Returns the shards that both nodes hold, in ascending order.
    std::vector<ShardId> common(NodeId a, NodeId b) const {
        std::vector<ShardId> shards;
        for (ShardId shard = 0; shard < shards_; ++shard)
            if (holds(shard, a) && holds(shard, b)) shards.push_back(shard);
        return shards;
    }

    // The number of shards at creation, and the splits since then, oldest first.
    std::size_t initial_shards() const noexcept { return shards_ - table_.splits.size(); }
    const std::vector<shards::ShardSplit>& splits() const noexcept { return table_.splits; }
    const shards::StoredShards& stored_shards() const noexcept { return stored_shards_; }

    // See ShardPlacement and GroupedShardPlacement. Requests call these on the derived classes.
    virtual ShardId shard_of(Bytes key) const = 0;
    virtual GroupId group_of(ShardId shard) const noexcept { return shard; }
    virtual MemberTable members() const = 0;
    virtual std::vector<double> shard_sizes() const = 0;
    virtual bool accepts(const MemberTable& table) const = 0;
    virtual void adopt(const MemberTable& table) = 0;
    // Overrides the directories in the options of a ring that has no member table.
    void set_initial_members(const MemberTable& table) { table_.members = table.members; }
    // Returns the number of replicas that must still move before every node has its share.
    virtual std::uint64_t remaining_moves() const { return MovePlan(members(), shard_sizes()).moves().size(); }

    virtual ~PlacementBase() = default;

protected:
    PlacementBase(std::size_t initial_nodes, std::size_t shards)
        : initial_nodes_(initial_nodes), shards_(shards), stored_shards_(shards) {}
    PlacementBase(const PlacementBase&) = default;
    PlacementBase& operator=(const PlacementBase&) = default;

    MemberTable table_{}; // version 0 if the partition policy computed the replicas
    PlacementVersion placement_version_ = 1;
    std::size_t initial_nodes_; // number of nodes that the partition policy lists
    std::size_t shards_;
    shards::StoredShards stored_shards_;
};

// Thread-safe except for adopt(), during which no other thread may use the placement.
template <PartitionPolicy Partition>
class ShardPlacement : public PlacementBase {
public:
    using Map = typename Partition::Map;
    // Whether the ring can be reopened with another replication factor. The stored layout must record the initial
    // nodes.
    static constexpr bool replication_factor_can_change = requires(std::string_view layout) { Map::nodes_of(layout); };

    ShardPlacement(Map map, std::size_t copies)
        : PlacementBase(map.nodes().size(), map.shards()), map_(std::move(map)) {
        table_.copies = std::min(copies, map_.nodes().size()); // the ring may have fewer nodes than `copies`
        std::vector<NodeId> order;
        for (ShardId shard = 0; shard < map_.shards(); ++shard) {
            map_.preference_list(shard, order);
            table_.replicas.insert(table_.replicas.end(), order.begin(),
                                   order.begin() + static_cast<std::ptrdiff_t>(table_.copies));
        }
    }

    const Map& map() const noexcept { return map_; }
    std::size_t shards() const noexcept { return map_.shards(); } // a constant for most partition policies
    ShardId shard_of(Bytes key) const final { return detail::shard_of_key(map_, key); }

    // Returns the prefix number of the shard's stored keys.
    ShardId stored_number(ShardId shard) const noexcept { return stored_shards_.number(shard); }

    // Returns the non-replica nodes in the order in which they stand in for an unreachable replica. A leaving node
    // accepts no more hints, so it is omitted.
    std::vector<NodeId> fallback_nodes(ShardId shard) const {
        std::vector<NodeId> order;
        if (table_.version == 0) {
            map_.preference_list(shard, order);
            std::erase_if(order, [&](NodeId node) { return is_replica(shard, node); });
            return order;
        }
        const std::size_t count = nodes();
        for (std::size_t n = 0; n < count; ++n) {
            const NodeId node{static_cast<std::uint32_t>((shard + n) % count)};
            const bool stays = table_.members[node.number].state == MemberState::present;
            if (stays && !is_replica(shard, node)) order.push_back(node);
        }
        return order;
    }

    // ---- shards in key order, for order-preserving partition policies

    // A shard's place is its zero-based index in key order. A shard that is split keeps its first key and its id.
    ShardId shard_at(std::size_t place) const noexcept {
        if constexpr (SplittingMap<Map>) return map_.shard_at(place);
        return static_cast<ShardId>(place);
    }
    std::size_t place_of(ShardId shard) const noexcept {
        if constexpr (SplittingMap<Map>) {
            std::size_t place = 0;
            while (map_.shard_at(place) != shard) ++place;
            return place;
        }
        return shard;
    }
    // Return the first and the last place that can hold keys in [from, to). An empty `to` means no upper bound.
    std::size_t first_place(Bytes from) const noexcept {
        if constexpr (SplittingMap<Map>) {
            std::size_t place = map_.place_of(from);
            // A row is placed by a prefix of its key, which can sort below a shard's first key even though the full key
            // sorts above it. Only split points given in the options can cause this.
            while (map_.first_key_at(place).starts_with(table_marker) && map_.is_of_options(map_.shard_at(place)))
                --place;
            return place;
        }
        return 0;
    }
    std::size_t last_place(Bytes to) const noexcept {
        std::size_t place = shards() - 1;
        if constexpr (SplittingMap<Map>)
            if (!to.empty()) {
                place = map_.place_of(to);
                if (place != 0 && map_.first_key_at(place) == to) --place;
            }
        return place;
    }

    // ---- membership changes

    // Returns the current member table. Its version is 0 if the membership has never changed.
    MemberTable members() const final {
        MemberTable table = table_;
        if (table.members.empty())
            for (const NodeSpec& node : map_.nodes()) table.members.push_back({node, MemberState::present});
        return table;
    }
    // Returns the fraction of all keys in each shard, or nothing if the shards count as equal.
    std::vector<double> shard_sizes() const final {
        if constexpr (MovableMap<Map>) return map_.shard_sizes();
        return {};
    }
    // Returns whether the partition policy assigned the shard to `node`, before there was a member table.
    bool was_initial_replica(ShardId shard, NodeId node) const {
        std::vector<NodeId> order;
        map_.preference_list(shard, order);
        const auto end = order.begin() + static_cast<std::ptrdiff_t>(table_.copies);
        return std::find(order.begin(), end, node) != end;
    }
    // Returns whether the table is compatible with this ring.
    bool accepts(const MemberTable& table) const override {
        return (replication_factor_can_change || table.copies == table_.copies) &&
               table.members.size() >= map_.nodes().size() &&
               table.shards() - table.splits.size() == initial_shards() && (SplittingMap<Map> || table.splits.empty());
    }
    // Installs the table if it is newer than the current one.
    void adopt(const MemberTable& table) override {
        if (table.version <= table_.version) return;
        for (std::size_t at = table_.splits.size(); at < table.splits.size(); ++at) {
            if constexpr (SplittingMap<Map>) map_.split(table.splits[at].key);
            stored_shards_.split(table.splits[at]);
        }
        table_ = table;
        shards_ = map_.shards();
        placement_version_ = version_of(table);
    }
    // The high bit keeps the result distinct from the version of the initial placement.
    static PlacementVersion version_of(const MemberTable& table) noexcept {
        return table.version | PlacementVersion{1} << 63;
    }

    // Returns the splits to add to `table` so that each of `keys` is the first key of a shard.
    std::vector<shards::ShardSplit> splits_at(const MemberTable& table, const std::vector<std::string>& keys) const
        requires SplittingMap<Map>
    {
        Map map = map_;
        for (std::size_t at = table_.splits.size(); at < table.splits.size(); ++at) map.split(table.splits[at].key);
        std::vector<shards::ShardSplit> splits;
        for (const std::string& key : keys) {
            const std::size_t place = map.place_of(key);
            if (map.first_key_at(place) == key) continue;
            splits.push_back({map.shard_at(place), key});
            map.split(key);
        }
        return splits;
    }

protected:
    // Uses explicit replicas, `copies` per shard, instead of the head of each preference list.
    ShardPlacement(Map map, std::size_t copies, std::vector<NodeId> replicas)
        : PlacementBase(map.nodes().size(), map.shards()), map_(std::move(map)) {
        table_.copies = copies;
        table_.replicas = std::move(replicas);
    }

private:
    Map map_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
