// Definitions for restore_plan.hpp.
#pragma once

#include <kvilt/detail/ring/restore/restore_plan.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

class RestorePlanner {
public:
    RestorePlanner(const RestoreFacts& facts, const RestorePlan* begun) : facts_(facts), begun_(begun) {}

    Result<RestorePlan> run() {
        KVILT_TRY(choose_sources());
        plan_.undoes_moves = facts_.has_leader && placement_.is_moving() && placement_.is_member(target_);
        for (ShardId shard = 0; shard < placement_.shards(); ++shard) {
            const bool holds = placement_.holds(shard, target_);
            const bool may_have_hints = own_ == nullptr && facts_.uses_fallback_nodes && !facts_.is_handed_over;
            if (!holds && !may_have_hints) continue;
            const Loss loss = own_ != nullptr ? plan_holes(shard) : loss_at(shard, std::nullopt);
            plan_.shards += holds;
            plan_.shards_short += loss == Loss::some_writes;
            plan_.shards_empty += loss == Loss::all_writes;
        }
        if (plan_.shards_short + plan_.shards_empty == 0) return std::move(plan_);
        for (const NodeId node : plan_.lost) // the operator must not give up data that can still be read by accident
            if (of(node).is_running)
                return wait_for(node, "cannot write", "fix its disk, or stop() it to do without it");
        if (facts_.loss == DataLoss::accept) return std::move(plan_);
        return failure(Errc::corruption, judge_restore, describe_risk());
    }

private:
    enum class Loss : std::uint8_t { none, some_writes, all_writes };

    const NodeFacts& of(NodeId node) const { return facts_.nodes[node.number]; }
    std::unexpected<Error> wait_for(NodeId node, const char* state, const char* advice) const {
        return failure(Errc::unavailable, "restore node",
                       name_of(node) + " " + state + " and may hold data that no other node has: " + advice);
    }

    Result<void> choose_sources() {
        for (NodeId node{0}; node.number < facts_.nodes.size(); ++node.number) {
            const NodeFacts& peer = of(node);
            if (node == target_ || !peer.is_member) continue;
            if (peer.is_stalled) return wait_for(node, "has a hung disk", "wait until it returns, or stop() it");
            if (!peer.is_running && peer.files == NodeFiles::intact) return wait_for(node, "is down", "start it first");
            if (!peer.is_running || !peer.can_write) plan_.lost.push_back(node);
            if (is_source(node)) plan_.sources.push_back(node);
        }
        return {};
    }
    // Only a ReplicaSource can read around damage.
    bool is_source(NodeId node) const {
        const NodeFacts& peer = of(node);
        if (node == target_ || !peer.is_member || !peer.can_write) return false;
        return own_ != nullptr ? peer.source != nullptr : peer.is_running && peer.files == NodeFiles::intact;
    }
    // With leaders, only replicas that have reached the chosen position contribute to a group.
    bool contributes(NodeId node, ShardId shard) const {
        if (begun_ != nullptr && !(begun_->ranges.contains(node) && begun_->ranges.at(node).contains(shard)))
            return false;
        const auto group = plan_.groups.find(placement_.group_of(shard));
        return group == plan_.groups.end() || group->second.is_reached_by(*of(node).source, group->first);
    }

    // Judges the loss of one key in a hole, or else of the whole shard.
    Loss loss_at(ShardId shard, std::optional<Bytes> key) {
        const auto supplies = [&](NodeId node) {
            return is_source(node) && (!key || (contributes(node, shard) && of(node).source->is_intact_at(*key)));
        };
        const auto is_kept = [&](NodeId node) {
            return node == target_ ? facts_.is_handed_over : supplies(node) && !of(node).is_torn;
        };
        std::size_t survivors = 0, missing = 0;
        bool is_any_current = false, is_any_current_since_open = false;
        for (const NodeId replica : placement_.replicas(shard)) {
            // While a shard moves, its source has the older writes and its receiver, unless there are leaders, the
            // newer ones.
            const NodeId older = placement_.may_lack(shard, replica) ? placement_.move_of(shard)->from : replica;
            survivors += supplies(older);
            missing += !is_kept(older) || (!facts_.has_leader && !is_kept(replica));
            if (!supplies(older) || !supplies(replica) || (facts_.has_leader && older != replica)) continue;
            is_any_current |= of(older).is_current && of(replica).is_current;
            is_any_current_since_open |= of(older).is_current_since_open && of(replica).is_current_since_open;
        }
        for (NodeId node{0}; facts_.uses_fallback_nodes && node.number < facts_.nodes.size(); ++node.number)
            missing += of(node).is_member && !placement_.holds(shard, node) && !is_source(node);
        plan_.is_urgent |= survivors < 2;
        if (survivors == 0) return Loss::all_writes;
        // No other node knows what such files have acknowledged while they ran without it.
        const NodeFiles files = of(target_).files;
        if (files == NodeFiles::diverged || (files == NodeFiles::outdated && facts_.promised_copies == 1))
            return Loss::some_writes;
        if (is_any_current || (key && facts_.has_leader) || missing < facts_.promised_copies) return Loss::none;
        const bool is_gone =
            key ? own_->is_intact_at({}) || own_->is_intact_at("\xff") // or else it withholds everything
                : (facts_.keeps_files ? files != NodeFiles::intact : files == NodeFiles::missing) &&
                      is_any_current_since_open;
        return missing == 1 && is_gone ? Loss::none : Loss::some_writes;
    }

    Loss plan_holes(ShardId shard) {
        Loss loss = facts_.has_leader ? choose_position(shard) : Loss::none;
        const std::vector whole{stored_range(placement_.stored_shards(), shard)};
        const bool keeps_own = contributes(target_, shard);
        const std::vector<Range> holes = keeps_own ? own_->holes_in(whole.front()) : whole;
        // With leaders, a lost frame may have erased any key, and merging would bring it back.
        if (keeps_own)
            plan_.ranges[target_][shard] =
                facts_.has_leader && own_->has_lost_commits() ? lost_on_peers(shard, whole) : whole;
        for (const NodeId node : plan_.sources)
            if (placement_.holds(shard, node) && contributes(node, shard))
                plan_.ranges[node][shard] = own_->has_lost_commits() ? whole : holes;
        for (const Range& hole : holes) { // the intact sources become fewer only where one of their holes begins
            loss = std::max(loss, loss_at(shard, hole.from));
            for (const NodeId node : plan_.sources)
                for (const Range& other : of(node).source->holes_in(hole))
                    loss = std::max(loss, loss_at(shard, other.from));
        }
        // The sources may reveal more holes while they are read, which the target was not asked to fill.
        if (begun_ != nullptr && keeps_own &&
            plan_.ranges[target_][shard].size() > begun_->ranges.at(target_).at(shard).size())
            loss = std::max(loss, Loss::some_writes);
        if (loss != Loss::none) fall_back_on_stale_replicas(shard, holes);
        return loss;
    }
    // Returns the parts of `lost` that no contributing source has intact.
    std::vector<Range> lost_on_peers(ShardId shard, std::vector<Range> lost) const {
        for (const NodeId node : placement_.replicas(shard))
            if (is_source(node) && contributes(node, shard))
                for (const Range& range : std::exchange(lost, {}))
                    for (Range& hole : of(node).source->holes_in(range)) lost.push_back(std::move(hole));
        return lost;
    }

    // Keys that no contributor has get an older value. Otherwise, catching up would erase them from its replica too.
    void fall_back_on_stale_replicas(ShardId shard, const std::vector<Range>& holes) {
        const std::vector<Range> lost = lost_on_peers(shard, holes);
        for (const NodeId node : placement_.replicas(shard))
            if (node == target_ || is_source(node)) plan_.ranges[node].try_emplace(shard, lost);
    }

    // The target keeps its position if it can get all writes up to it. Otherwise it takes the latest position of its
    // peers. That includes every committed write, and only whole commits, if all peers report theirs or one has missed
    // nothing.
    Loss choose_position(ShardId shard) {
        const GroupId group = placement_.group_of(shard);
        if (const auto known = group_losses_.find(group); known != group_losses_.end()) return known->second;
        if (begun_ != nullptr) return plan_.groups[group] = begun_->groups.at(group), Loss::none;
        const auto kept = GroupProgress::of(*own_, group);
        std::optional<GroupProgress> latest;
        std::size_t reported = 0;
        bool can_keep = true, is_any_current = false;
        for (ShardId each = shard; each < placement_.shards(); ++each)
            if (placement_.group_of(each) == group)
                can_keep &= own_->holes_in(stored_range(placement_.stored_shards(), each)).empty();
        for (const NodeId peer : placement_.replicas(shard)) {
            const auto progress = is_source(peer) ? GroupProgress::of(*of(peer).source, group) : std::nullopt;
            if (!progress) continue;
            ++reported;
            is_any_current |= of(peer).is_current;
            can_keep |= kept && kept->is_reached_by(*of(peer).source, group);
            if (!latest ||
                std::pair(latest->position, !latest->incomplete) < std::pair(progress->position, !progress->incomplete))
                latest = progress;
        }
        // A lost WAL frame may have held a later position, which the target has acknowledged.
        const bool keeps =
            kept && can_keep && !(own_->has_lost_commits() && latest && kept->position < latest->position);
        plan_.groups[group] = (keeps || !latest ? kept : latest).value_or(GroupProgress());
        const bool is_safe =
            keeps || is_any_current || (latest && reported + 1 == placement_.copies() && !latest->incomplete);
        return group_losses_[group] = is_safe ? Loss::none : Loss::some_writes;
    }

    std::string describe_risk() const {
        std::string text = (own_ != nullptr ? "some damaged keys of " : "some keys of ") + name_of(target_) +
                           " have no intact replica that is known to be current";
        for (NodeId node{0}; node.number < facts_.nodes.size(); ++node.number)
            if (of(node).source != nullptr && of(node).source->is_distrusted())
                text += "; " + name_of(node) + " may be an old copy";
            else if (node != target_ && of(node).is_member && of(node).files != NodeFiles::intact)
                text +=
                    "; " + name_of(node) + (of(node).files == NodeFiles::damaged ? " is damaged" : " is also missing");
        return text + ": if a disk is missing, bring it back and start() its node. If none can return, restore a "
                      "backup, or give up the lost writes by passing DataLoss::accept to rebuild()";
    }

    const RestoreFacts& facts_;
    const RestorePlan* begun_;
    const PlacementBase& placement_ = facts_.placement;
    const NodeId target_ = facts_.target;
    const ReplicaSource* own_ = of(target_).source;
    RestorePlan plan_{};
    std::map<GroupId, Loss> group_losses_{};
};

KVILT_DECL Result<RestorePlan> plan_restore(const RestoreFacts& facts, const RestorePlan* begun) {
    KVILT_ASSERT(facts.target.number < facts.nodes.size() && facts.nodes.size() >= facts.placement.nodes());
    return RestorePlanner(facts, begun).run();
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
