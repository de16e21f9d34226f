// Writes a copy of a damaged node that has its intact records, and the lost key ranges from the other replicas.
// docs/decisions/0086-repair-a-damaged-node-beside-its-files.md
//
// 1. The copy has no record that lost data may have superseded; see ReplicaSource.
// 2. Its sources may be damaged elsewhere, even so badly that they cannot start.
// 3. A node that has lost its identity record may be an old copy that still has purged keys, or belong to another ring.
//    All of its records count as lost, unless the caller trusts such nodes as a last resort.
#pragma once

#include <kvilt/detail/ring/leader/key_set.hpp>
#include <kvilt/detail/ring/open/node_lifecycle.hpp>
#include <kvilt/detail/ring/open/staged_files.hpp>
#include <kvilt/detail/ring/repair/last_writes.hpp>
#include <kvilt/detail/ring/repair/throttle.hpp>
#include <kvilt/detail/ring/restore/restore_plan.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// For one attempt. Requires operator_mutex().
class RepairedCopy : ControlContext {
public:
    RepairedCopy(const ControlContext& context, NodeId node) : ControlContext(context), node_(node) {}

    // Call before the node stops. Errc::not_found: its files are outdated.
    Result<void> find_sources(DataLoss loss, bool trusts_unidentified, const std::vector<NodeId>& lost) {
        KVILT_TRY(add_source(node_, loss));
        KVILT_TRY(lifecycle_.stop_old_copies());
        for (const NodeId peer : ring_.members(node_))
            if (const auto why = ring_.slot(peer).read_state().down_reason();
                ring_.is_running(peer) ? !among(lost, peer) : why && is_damage(*why))
                (void)add_source(peer, loss); // the others may suffice
        for (ReplicaSource& source : sources_)
            if (opener_.ring_identity().check_current(source.node))
                lifecycle_.hear_damaged_node(source);
            else if (!trusts_unidentified)
                source.distrust();
        return {};
    }

    // Writes a durable copy into StagedFiles::subdirectory, and returns the plan that it has followed. The node is
    // down.
    Result<RestorePlan> write(RestoreFacts facts, const std::vector<NodeId>& lost) {
        KVILT_ASSERT(!ring_.is_running(node_) && facts.target == node_);
        for (const ReplicaSource& source : sources_) {
            facts.nodes[source.node.number].source = &source;
            if (source.is_distrusted()) facts.loss = DataLoss::refuse; // it may have the keys that would be given up
        }
        KVILT_TRY(own().read({all()}, [this](const Record&) { return throttle_.pace(); })); // finds the holes
        if (ring_.traits().has_leader && own().has_lost_commits()) // then its records only fill the holes of the others
            for (ReplicaSource& source : sources_)
                if (source.node != node_)
                    KVILT_TRY(source.read({all()}, [this](const Record&) { return throttle_.pace(); }));
        for (const NodeId other : lost)
            if (ring_.is_running(other)) KVILT_TRY(stop_unless_needed(other, facts));
        KVILT_TRY(fence(lost));
        KVILT_TRY_ASSIGN(plan, plan_restore(facts));
        KVILT_TRY_ASSIGN(storage, opener_.create_engine_below(node_, StagedFiles::subdirectory));
        NodeMetadata metadata(*storage);
        const auto copy = protocol_.make_copy(*storage, metadata);
        for (ReplicaSource& source : sources_) KVILT_TRY(copy_from(source, plan, *copy));
        KVILT_TRY_ASSIGN(checked, plan_restore(facts, &plan));
        plan.shards_short =
            std::max(plan.shards_short + plan.shards_empty, checked.shards_short + checked.shards_empty);
        plan.shards_empty = 0; // they have lost only some keys
        KVILT_TRY(write_metadata(plan, metadata));
        if (const Result<void> saved = save_last_writes(plan); facts.loss == DataLoss::refuse) KVILT_TRY(saved);
        for (const auto& [group, keys] : unordered_) { // the start of a key log, which spares the node a full copy
            const std::uint64_t sequence = plan.groups[group].position.sequence;
            KVILT_TRY(storage->put(StoredKey::key_log(group, log_entry_after(sequence)), keys.to_list()));
            KVILT_TRY(metadata.write(log_record(group), sequence));
        }
        opener_.ring_identity().assign_ring_id(*ring_.environment().random);
        KVILT_TRY(opener_.ring_identity().write_generation(node_, *storage));
        KVILT_TRY(metadata.set_complete());
        KVILT_TRY(storage->close());
        return plan;
    }
    std::uint64_t cells() const noexcept { return cells_; } // taken from other replicas

private:
    ReplicaSource& own() { return sources_.front(); }

    Result<void> add_source(NodeId node, DataLoss loss) {
        Replica* const replica = ring_.slot(node).replica();
        if (replica == nullptr) {
            KVILT_TRY_ASSIGN(files, opener_.files_of(node));
            KVILT_TRY(StagedFiles(*files, opener_.directory_of(node)).resume());
        }
        ReplicaSource source =
            opener_.source_of(node, replica ? &replica->storage() : nullptr, loss == DataLoss::accept);
        KVILT_TRY(source.load_metadata());
        if (replica == nullptr) KVILT_TRY(check_current(source));
        sources_.push_back(std::move(source));
        return {};
    }

    // The checks of NodeOpener::reopen_engine(), as far as the records that they need have survived.
    Result<void> check_current(const ReplicaSource& source) {
        if (source.number("whole") == 0U) return failure(Errc::not_found, "repair node", "its rebuild did not finish");
        KVILT_TRY(opener_.load_identity(source.node, opener_.record_in(source)));
        if (!source.metadata("ring").value_or("").empty())
            KVILT_TRY(opener_.ring_identity().check_current(source.node));
        if (const auto table = source.metadata("members"); table && *table != members_record())
            return failure(Errc::not_found, "repair node", "it has missed a membership change");
        return {};
    }
    std::string members_record() const {
        return placement_.members_version() == 0 ? std::string() : placement_.members().encode();
    }

    // For a peer that cannot write, but can still be read. A source knows its holes only where it has been read.
    Result<void> stop_unless_needed(NodeId peer, const RestoreFacts& facts) {
        const std::vector<Range> holes = own().holes_in(all());
        for (ReplicaSource& source : sources_)
            if (source.node != node_) KVILT_TRY(source.read(holes, [this](const Record&) { return throttle_.pace(); }));
        KVILT_TRY(plan_restore(facts));
        return lifecycle_.kill(peer);
    }

    // The node may have lost writes or votes on which requests in flight rely; see FenceOperation.
    Result<void> fence(std::vector<NodeId> lost) {
        const RequestGate::Closed closed(ring_.gate());
        for (ReplicaSource& source : sources_) {
            KVILT_TRY(source.load_metadata());
            protocol_.fence_epoch(source.number("era").value_or(0));
        }
        lost.push_back(node_);
        return protocol_.fence(lost);
    }

    Result<void> copy_from(ReplicaSource& source, RestorePlan& plan, ReplicaCopy& copy) {
        const bool is_own = source.node == node_;
        std::vector<Range> ranges;
        for (const auto& [shard, parts] : plan.ranges[source.node])
            ranges.insert(ranges.end(), parts.begin(), parts.end());
        if (is_own) ranges.push_back(prefix(StoredKey::all_hints()));
        bool is_ahead = ring_.traits().has_leader && note_later_writes(source, plan);
        KVILT_TRY(source.read(ranges, [&](const Record& record) -> Result<void> {
            KVILT_TRY_ASSIGN(is_new, copy.add(record, is_own));
            cells_ += is_new && !is_own;
            return throttle_.pace();
        }));
        KVILT_TRY(source.load_metadata()); // it may have advanced, or a new leader may have rolled it back
        is_ahead = (ring_.traits().has_leader && note_later_writes(source, plan)) || is_ahead;
        // The copy has only parts of the later commits, so a power loss must not take the rest.
        if (is_ahead && ring_.is_running(source.node))
            KVILT_TRY(ring_.slot(source.node).replica()->storage().make_durable());
        return copy.flush();
    }

    // An erase leaves no cell, so only a source's position shows whether it is ahead of the copy.
    bool note_later_writes(const ReplicaSource& source, RestorePlan& plan) {
        bool has_any = false;
        for (const auto& [shard, parts] : plan.ranges[source.node]) {
            if (parts.empty()) continue;
            const GroupId id = placement_.group_of(shard);
            GroupProgress& group = plan.groups[id];
            const auto other = GroupProgress::of(source, id);
            if (other && !other->incomplete && group.history.contains(other->last_write(), group.position)) continue;
            has_any = group.incomplete = true;
            for (const Range& part : parts) unordered_[id].ranges.add(part.from, *part.to);
        }
        return has_any;
    }

    Result<void> save_last_writes(RestorePlan& plan) {
        const auto keeps = [&](GroupId group) {
            const auto before = GroupProgress::of(own(), group);
            return before && plan.groups[group].history.contains(before->position, plan.groups[group].position);
        };
        const LastWrites writes(*this);
        const bool withholds = own().has_lost_commits() || own().is_distrusted();
        return withholds ? writes.save_from_files(node_, keeps) : writes.save(own(), keeps);
    }

    // The copy gets a new incarnation, because it may lack stamps that the node has issued.
    Result<void> write_metadata(RestorePlan& plan, NodeMetadata& metadata) {
        auto records = own().all_metadata();
        for (const char* name :
             {"incarnation", "borrowed", "closed", "ended", "digests", "time", "whole", "marks", "unlogged"})
            records.erase(name);
        std::erase_if(records, [](const auto& record) { // the copy has neither undo logs nor key logs
            return record.first.starts_with(fallback_prefix) || record.first.starts_with(log_prefix);
        });
        if (ring_.ttl_state().in_use()) records.erase("expiry"); // so that the new manifest is marked too
        records["members"] = members_record();
        for (const auto& [group, progress] : plan.groups) {
            records[position_record(group)] = progress.encode_position();
            records[terms_record(group)] = progress.history.encode();
            records.erase(commit_record(group)); // it is relative to the old position
        }
        for (const auto& [name, value] : records)
            if (!value.empty()) KVILT_TRY(metadata.write_own(name, value));
        for (const ReplicaSource& source : sources_)
            KVILT_TRY(metadata.reserve_time(source.number("time").value_or(0), 0));
        std::set<GroupId> groups;
        for (ShardId shard = 0; ring_.traits().has_leader && shard < placement_.shards(); ++shard)
            if (const GroupId group = placement_.group_of(shard); groups.insert(group).second)
                KVILT_TRY(restore_vote(group, plan.groups[group].position.term, metadata));
        return {};
    }

    // The node abstains in every term in which it may have cast a vote that is now lost.
    Result<void> restore_vote(GroupId group, std::uint64_t term, NodeMetadata& metadata) {
        const auto term_of = [&](const ReplicaSource& source) {
            return unpack(source.number(vote_record(group)).value_or(0)).term;
        };
        for (const ReplicaSource& source : sources_) term = std::max(term, term_of(source));
        return term == term_of(own()) ? Result<void>() : metadata.write(vote_record(group), pack({term, no_node}));
    }

    const PlacementBase& placement_ = ring_.placement();
    NodeId node_;
    Throttle throttle_{ring_.upkeep().closing}; // never sleeps, because the node is down
    std::list<ReplicaSource> sources_{};        // the node itself comes first
    std::map<GroupId, KeySet> unordered_{};     // the ranges that may have writes beyond the position
    std::uint64_t cells_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
