// Groups the shards of a ring by replica set. In a ring with leaders, each group has one leader.
// docs/decisions/0045-never-merge-replica-groups.md
#pragma once

#include <kvilt/detail/ring/placement/shard_placement.hpp>

#include <algorithm>
#include <map>
#include <span>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Initially, shards with the same replica set form one group. At the first membership change, each group splits into
// smaller groups, which from then on move between nodes as a whole. Both sets of groups are derived from the partition
// policy alone, and a shard created by a later split forms its own group, so all nodes assign the same group ids. Like
// ShardPlacement, thread-safe except for adopt().
template <PartitionPolicy Partition>
class GroupedShardPlacement : public ShardPlacement<Partition> {
public:
    using Base = ShardPlacement<Partition>;
    using typename Base::Map;

    GroupedShardPlacement(typename Partition::Map map, std::size_t copies) : Base(std::move(map), copies) {
        std::map<std::vector<NodeId>, GroupId> known;
        for (ShardId shard = 0; shard < this->shards(); ++shard) {
            const auto replicas = this->replicas(shard);
            const auto next = static_cast<GroupId>(groups_.size());
            const auto [at, fresh] = known.try_emplace(std::vector<NodeId>(replicas.begin(), replicas.end()), next);
            if (fresh) groups_.push_back({next, {}});
            groups_[at->second].shards.push_back(shard);
            group_of_.push_back(at->second);
        }
        end_ = static_cast<GroupId>(groups_.size());
        if constexpr (MovableMap<Map>) split_groups();
    }

    // The current groups are [begin_group(), end_group()). Every group id that can ever exist is below groups_max().
    GroupId begin_group() const noexcept { return begin_; }
    GroupId end_group() const noexcept { return end_; }
    std::size_t groups_max() const noexcept {
        return groups_.size() + (SplittingMap<Map> ? std::max(shards::shards_max, this->shards()) - this->shards() : 0);
    }

    GroupId group_of(ShardId shard) const noexcept final { return group_of_[shard]; }
    std::span<const ShardId> shards_of(GroupId group) const noexcept { return groups_[group].shards; } // ascending
    // This shard identifies the group in messages.
    ShardId first_shard(GroupId group) const noexcept { return groups_[group].shards.front(); }
    std::span<const NodeId> replicas_of(GroupId group) const noexcept { return this->replicas(first_shard(group)); }
    // Returns the group that `group` was split from, or `group` itself if it is an initial group.
    GroupId parent_group(GroupId group) const noexcept { return groups_[group].parent; }

    // ---- membership changes

    struct Part {
        GroupId group;
        GroupId of;
    };
    // Returns the groups that exist in `table` but not in `before`, each after its parent. `before` is null if the node
    // has not recorded a table yet.
    std::vector<Part> new_groups(const MemberTable& table, const MemberTable* before) const {
        std::vector<Part> parts;
        if (before == nullptr)
            for (GroupId group = first_movable_; group < first_movable_ + initial_units_; ++group)
                parts.push_back({group, groups_[group].parent});
        for (std::size_t at = before == nullptr ? 0 : before->splits.size(); at < table.splits.size(); ++at)
            parts.push_back(
                {static_cast<GroupId>(first_movable_ + initial_units_ + at), movable_group_of(table.splits[at].shard)});
        return parts;
    }
    // Returns the shard's group after the first membership change.
    GroupId movable_group_of(ShardId shard) const noexcept { return first_movable_ + unit_of(shard); }

    // Units are the groups that move between nodes, numbered from 0. by_group() converts a table to one with a shard
    // per unit, and by_shard() converts it back.
    MemberTable by_group(const MemberTable& table) const {
        MemberTable groups = table;
        groups.replicas.clear();
        groups.moves.clear();
        for (ShardId unit = 0; unit < initial_units_ + table.splits.size(); ++unit) {
            const ShardId shard = first_shard_of_unit(unit);
            const auto replicas = table.replicas_of(shard);
            groups.replicas.insert(groups.replicas.end(), replicas.begin(), replicas.end());
            if (const ShardMove* const move = table.move_of(shard))
                groups.moves.push_back({unit, move->from, move->to});
        }
        return groups;
    }
    MemberTable by_shard(const MemberTable& groups) const {
        MemberTable table = groups;
        table.replicas.clear();
        table.moves.clear();
        for (ShardId shard = 0; shard < this->initial_shards() + groups.splits.size(); ++shard) {
            const ShardId unit = unit_of(shard);
            const auto replicas = groups.replicas_of(unit);
            table.replicas.insert(table.replicas.end(), replicas.begin(), replicas.end());
            if (const ShardMove* const move = groups.move_of(unit))
                table.moves.push_back({shard, move->from, move->to});
        }
        return table;
    }

    ShardId unit_of(ShardId shard) const noexcept {
        const auto initial_shards = static_cast<ShardId>(this->initial_shards());
        return shard < initial_shards ? unit_of_[shard] : static_cast<ShardId>(initial_units_) + shard - initial_shards;
    }
    ShardId first_shard_of_unit(ShardId unit) const noexcept {
        const auto units = static_cast<ShardId>(initial_units_);
        return unit < units ? first_shard(first_movable_ + unit)
                            : static_cast<ShardId>(this->initial_shards()) + unit - units;
    }
    std::size_t shards_in_unit(ShardId unit) const noexcept {
        return unit < initial_units_ ? groups_[first_movable_ + unit].shards.size() : 1;
    }
    // Like shard_sizes(), for the table that by_group() returns.
    std::vector<double> unit_sizes() const {
        const std::vector<double> of_shards = this->shard_sizes();
        std::vector<double> sizes(of_shards.empty() ? 0 : initial_units_);
        for (ShardId shard = 0; shard < of_shards.size(); ++shard) sizes[unit_of(shard)] += of_shards[shard];
        return sizes;
    }

    std::uint64_t remaining_moves() const final {
        const MemberTable groups = by_group(this->members());
        const MovePlan plan(groups, unit_sizes());
        std::uint64_t remaining = 0;
        for (const ShardMove& move : plan.moves()) remaining += shards_in_unit(move.shard);
        return remaining;
    }

    bool accepts(const MemberTable& table) const final {
        if (!Base::accepts(table) || table.copies != this->copies()) return false;
        const MemberTable whole = by_shard(by_group(table));
        return whole.replicas == table.replicas && whole.moves == table.moves;
    }
    void adopt(const MemberTable& table) final {
        if (table.version <= this->members_version()) return;
        const auto known = static_cast<ShardId>(this->shards());
        Base::adopt(table);
        for (ShardId shard = known; shard < this->shards(); ++shard) {
            const ShardId parent = table.splits[shard - this->initial_shards()].shard;
            groups_.push_back({movable_group_of(parent), {shard}});
        }
        group_of_.resize(this->shards());
        for (ShardId shard = 0; shard < this->shards(); ++shard) group_of_[shard] = movable_group_of(shard);
        begin_ = first_movable_;
        end_ = static_cast<GroupId>(groups_.size());
    }

private:
    // More groups let a joining node get closer to its exact share, but each group needs an election after a restart.
    // Tests, which have few shards, ask for fewer groups.
    static std::size_t units_wanted() noexcept {
        if constexpr (requires { Partition::units; }) return Partition::units;
        return 256;
    }

    struct Group {
        GroupId parent = 0;
        std::vector<ShardId> shards{}; // ascending
    };

    void split_groups() {
        first_movable_ = end_;
        unit_of_.resize(this->shards());
        const std::size_t size_max = (this->shards() + units_wanted() - 1) / units_wanted();
        for (GroupId parent = 0; parent < first_movable_; ++parent) {
            const std::vector<ShardId> shards = groups_[parent].shards;
            const std::size_t parts = (shards.size() + size_max - 1) / size_max;
            for (std::size_t part = 0; part < parts; ++part) {
                Group group{parent, {}};
                for (std::size_t at = part * shards.size() / parts; at < (part + 1) * shards.size() / parts; ++at) {
                    group.shards.push_back(shards[at]);
                    unit_of_[shards[at]] = static_cast<ShardId>(groups_.size()) - first_movable_;
                }
                groups_.push_back(std::move(group));
            }
        }
        initial_units_ = groups_.size() - first_movable_;
    }

    std::vector<Group> groups_{}; // initial groups, then movable groups, then one per shard split
    std::vector<GroupId> group_of_{};
    std::vector<ShardId> unit_of_{}; // indexed by initial shard
    GroupId begin_ = 0;
    GroupId end_ = 0;
    GroupId first_movable_ = 0;
    std::size_t initial_units_ = 0; // number of units before any shard split
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
