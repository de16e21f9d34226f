// Repairs a node with damaged files: keeps what is intact, and fetches the lost key ranges from the other replicas.
// docs/decisions/0086-repair-a-damaged-node-beside-its-files.md
//
// 1. The old files stay untouched until a complete, durable copy exists beside them; see StagedFiles.
// 2. The copy has no record that lost data may have superseded; see ReplicaSource.
// 3. Each lost range is filled from replicas that are intact in that range and, together, have every acknowledged
//    write. They may be damaged elsewhere, even so badly that they cannot start. If there are none, the node keeps its
//    damaged files, and reads of the range keep failing on it.
// 4. The node serves no requests and casts no votes during the repair.
// 5. A node that has lost its identity record is unidentified: it may be an old copy that still has purged keys, or
//    belong to another ring. All of its records count as lost, unless the caller trusts such nodes as a last resort.
#pragma once

#include <kvilt/detail/ring/repair/dirty_replicas.hpp>
#include <kvilt/detail/ring/restore/group_repair.hpp>
#include <kvilt/detail/ring/restore/rebuild.hpp>
#include <kvilt/detail/ring/restore/staged_files.hpp>

#include <list>

namespace kvilt::inline KVILT_ABI::detail::ring {

// For one run. Requires operator_mutex() and a ring on disk.
template <class Ring>
class DamageRepair {
public:
    DamageRepair(Cluster<Ring>& cluster, NodeId node, AcceptedLoss accepted, bool trusts_unidentified)
        : cluster_(cluster), placement_(cluster.placement()), node_(node), accepted_(accepted),
          trusts_unidentified_(trusts_unidentified) {}

    // On success, the node is down and can be started. Errc::corruption: invariant 3 cannot be met. Errc::not_found:
    // the node's files are outdated. Errc::full: there is no room for the copy.
    Result<void> run() {
        const auto reserve = cluster_.opener().use_reserve();
        auto& slot = cluster_.node_slot(node_);
        KVILT_TRY(check_ready());
        KVILT_TRY_ASSIGN(files, cluster_.opener().files_of(node_));
        StagedFiles staged(*files, cluster_.opener().directory_of(node_));
        KVILT_TRY_ASSIGN(was_interrupted, staged.resume());
        if (was_interrupted) return {};
        KVILT_TRY(staged.discard());
        KVILT_TRY(find_sources());
        slot.set_down_reason({Errc::corruption, 0, "repair node", "its files are being repaired"});
        std::unique_ptr<Node> old = slot.detach();
        if (Result<void> copied = write_copy(); !copied) {
            (void)staged.discard();
            if (old != nullptr) slot.reattach(std::move(old));
            return copied;
        }
        old.reset();
        return staged.install();
    }

    bool was_settled() const noexcept { return !sources_.empty() && sources_.front().is_settled; }
    bool has_ignored_nodes() const noexcept { return ignored_ != no_node; } // see invariant 5
    std::uint64_t cells() const noexcept { return cells_; }                 // taken from other replicas
    // The shards in which invariant 3 was waived, because some loss is accepted.
    std::uint64_t shards_short() const noexcept { return short_.size(); }

private:
    using P = typename Ring::P;
    using Node = Member<Ring>;

    ReplicaSource& own() { return sources_.front(); }

    Result<void> check_ready() {
        KVILT_TRY(cluster_.nodes().check_none_congested());
        KVILT_TRY_ASSIGN(lost, lost_nodes(cluster_, node_));
        down_ = std::move(lost);
        if (accepted_ == AcceptedLoss::none && !down_.empty() && cluster_.node_slot(node_).is_running())
            return failure(Errc::unavailable, "repair node",
                           "node " + std::to_string(down_.front().number) + " is also lost: rebuild() it first");
        for (NodeId peer{0}; peer.number < placement_.nodes(); ++peer.number)
            if (peer != node_ && cluster_.known(peer) && !cluster_.network().connected(node_, peer))
                return failure(Errc::unavailable, "repair node", "it cannot reach all nodes: heal() its links first");
        KVILT_TRY(check_peers_writable());
        cluster_.nodes().drain();
        if constexpr (Ring::has_leader) {
            if (placement_.is_moving()) return failure(Errc::not_found, "repair node", "its groups are moving");
            RepairWork work; // a follower that lags is of no use as a source
            if (cluster_.node_slot(node_).is_running())
                (void)cluster_.scheduler().repairer().repair_followers(node_, work);
        }
        return {};
    }

    // The fence would fail on a peer's broken disk, but only after the ring has done without both nodes for a while.
    Result<void> check_peers_writable() const {
        for (NodeId peer{0}; peer.number < placement_.nodes(); ++peer.number)
            if (peer != node_ && cluster_.node_slot(peer).is_failing())
                if (const auto probed = cluster_.opener().probe_disk(peer); !probed && probed.error() != Errc::full)
                    return failure(Errc::unavailable, "repair node",
                                   "node " + std::to_string(peer.number) +
                                       " cannot write: fix or replace its disk first");
        return {};
    }

    // ---- Sources

    Result<void> find_sources() {
        KVILT_TRY(add_source(node_));
        for (NodeId peer{0}; peer.number < placement_.nodes(); ++peer.number) {
            const auto& slot = cluster_.node_slot(peer);
            if (peer != node_ && cluster_.known(peer) && (slot.is_running() || slot.record().is_down_with_damage()))
                (void)add_source(peer); // the others may suffice
        }
        if (down_.size() + !cluster_.node_slot(node_).is_running() > 1) // otherwise, a running node has told the ring
            for (const ReplicaSource& source : sources_)
                if (cluster_.node_slot(source.node).record().runs == 0) adopt_dirtiness_of(source);
        for (ReplicaSource& source : sources_) {
            if (trusts_unidentified_ || cluster_.opener().ring_identity().check_current(source.node)) continue;
            source.distrust();
            if (ignored_ == no_node) ignored_ = source.node;
            accepted_ = std::min(accepted_, AcceptedLoss::some_writes); // it may have the keys that would be given up
        }
        return {};
    }

    // Like RepairScheduler::mark_unsettled_nodes_dirty(), for a node that has not been able to start.
    void adopt_dirtiness_of(const ReplicaSource& witness) {
        const std::uint64_t orderly_end =
            NodeMetadata<P>::end_of_run(*cluster_.environment().clock, witness.number("incarnation").value_or(0));
        const bool was_killed =
            witness.number("closed") == 0U && witness.number("ended").value_or(orderly_end) != orderly_end;
        const std::string encoded = witness.metadata("unsettled").value_or("");
        const auto numbers = payload::decode_numbers<std::uint32_t>(encoded);
        for (ReplicaSource& source : sources_)
            if (was_killed || std::find(numbers.begin(), numbers.end(), source.node.number) != numbers.end())
                source.is_settled = false;
    }

    Result<void> add_source(NodeId node) {
        auto& opener = cluster_.opener();
        Node* const member = cluster_.node_slot(node).member();
        KVILT_TRY_ASSIGN(access, opener.access_to(node));
        if (member == nullptr) KVILT_TRY(StagedFiles(*access.files, access.directory).resume());
        access.accepts_stale = accepted_ == AcceptedLoss::everything;
        if (member != nullptr) {
            access.scan = [member](const Range& range, const ReplicaSource::Use& use) {
                return scan(*member, range, use);
            };
            if constexpr (P::tables) access.flush = [member] { return member->engine().flush().has_value(); };
        }
        ReplicaSource source(node, std::move(access));
        KVILT_TRY(source.load_metadata());
        const NodeRecord record = cluster_.node_slot(node).record();
        if (member != nullptr) {
            source.is_settled =
                member->failed_writes() == record.settled_failed_writes &&
                (record.dirty_epoch == record.settled_epoch || record.dirty_epoch == record.epoch_after_repair);
        } else {
            KVILT_TRY(check_current(source));
            source.is_settled = record.runs == 0 && record.dirty_epoch == 0 && source.number("closed") == 1U;
        }
        if (record.is_unconfirmed) source.is_settled = false;
        sources_.push_back(std::move(source));
        return {};
    }

    // The checks of NodeEngines::admit(), as far as the records that they need have survived.
    Result<void> check_current(const ReplicaSource& source) {
        if (source.number("whole") == 0U) return failure(Errc::not_found, "repair node", "its rebuild did not finish");
        RingIdentity& identity = cluster_.opener().ring_identity();
        KVILT_TRY(identity.load_salvaged(source.node, source.identity(), cluster_.opener().directory_of(source.node)));
        if (!source.metadata("ring").value_or("").empty()) KVILT_TRY(identity.check_current(source.node));
        if constexpr (Ring::has_member_table)
            if (const auto table = source.metadata("members"); table && *table != members_record())
                return failure(Errc::not_found, "repair node", "it has missed a membership change");
        return {};
    }
    std::string members_record() const {
        return placement_.members_version() == 0 ? std::string() : placement_.members().encode();
    }

    static Result<void> scan(Node& member, const Range& range, const ReplicaSource::Use& use) {
        auto cursor = member.engine().cursor(range, {}, KeySpace::all);
        for (typename engine::Scan<typename P::Storage>::Verified verified; cursor.next();) {
            KVILT_TRY(cursor.verify_current(verified));
            KVILT_TRY(use({.key = cursor.key(), .cell = cursor.cell()}));
        }
        return cursor.status();
    }

    Sources peers_of(ShardId shard) const {
        Sources peers;
        for (const ReplicaSource& source : sources_)
            if (source.node != node_ && placement_.is_replica(shard, source.node) &&
                !placement_.may_lack(shard, source.node))
                peers.push_back(&source);
        return peers;
    }

    // With leaders, only replicas that have reached the chosen position contribute to a group.
    bool contributes([[maybe_unused]] const ReplicaSource& source, [[maybe_unused]] ShardId shard) const {
        if constexpr (Ring::has_leader)
            if (const auto group = groups_.find(placement_.group_of(shard)); group != groups_.end())
                return group->second.is_reached_by(source, group->first);
        return true;
    }

    // ---- The copy

    Result<void> write_copy() {
        throttle_.begin(nullptr, cluster_.upkeep().closing); // the node is down, so speed matters most
        KVILT_TRY(own().read({all()}, [this](const Record&) { return throttle_.pace(); })); // finds the holes
        KVILT_TRY(fence_and_load_metadata());
        KVILT_TRY_ASSIGN(copy, cluster_.opener().create_engine_below(node_, StagedFiles::subdirectory));
        NodeMetadata<P> metadata(*copy);
        ReplicaStore<P> store(*copy, metadata, placement_.initial_shards());
        store.follow(placement_.splits());
        if constexpr (Ring::has_leader) KVILT_TRY(choose_positions(store));
        for (ReplicaSource& source : sources_) KVILT_TRY(copy_from(source, store));
        for (ShardId shard = 0; shard < placement_.shards(); ++shard) {
            if (is_restored(shard, store, /*accepts_stale=*/false)) continue;
            if (accepted_ != AcceptedLoss::everything && !is_restored(shard, store, accepted_ != AcceptedLoss::none))
                return no_copy(shard);
            short_.insert(shard);
        }
        KVILT_TRY(write_metadata(metadata));
        cluster_.opener().ring_identity().assign_ring_id(*cluster_.environment().random);
        KVILT_TRY(cluster_.opener().ring_identity().write_generation(node_, *copy));
        KVILT_TRY(metadata.set_complete());
        return copy->close();
    }

    // The node may have lost writes or votes on which requests in flight rely; see FenceOperation.
    Result<void> fence_and_load_metadata() {
        auto& front = cluster_.front_coordinator();
        const typename Cluster<Ring>::Gate::Closed closed(cluster_.nodes().gate());
        for (ReplicaSource& source : sources_) {
            KVILT_TRY(source.load_metadata());
            front.learn_fence_epoch(source.number("era").value_or(0));
        }
        down_.push_back(node_);
        FenceOperation<typename Ring::CoordinatorBase> fence(front, down_);
        const Result<void> fenced = fence.run();
        front.learn_fence_epoch(fence.new_fence_epoch());
        return fenced;
    }

    Result<void> choose_positions(const ReplicaStore<P>& store) {
        for (GroupId group = placement_.begin_group(); group < placement_.end_group(); ++group) {
            const ShardId first = placement_.first_shard(group);
            if (!placement_.is_replica(first, node_)) continue;
            bool has_holes = false;
            for (const ShardId shard : placement_.shards_of(group))
                has_holes = has_holes || !own().holes_in(store.stored_range(shard)).empty();
            const auto choose = [&](bool accepts_stale) {
                return choose_progress(group, own(), has_holes, peers_of(first), placement_.replicas(first).size(),
                                       accepts_stale);
            };
            const auto chosen = choose(accepted_ != AcceptedLoss::none);
            if (!chosen) return no_copy(first);
            if (!choose(false))
                for (const ShardId shard : placement_.shards_of(group)) short_.insert(shard);
            groups_[group] = *chosen;
        }
        return {};
    }

    std::vector<Range> lost_ranges(ShardId shard, const ReplicaStore<P>& store) {
        if (!placement_.holds(shard, node_)) return {};
        return contributes(own(), shard) ? own().holes_in(store.stored_range(shard))
                                         : std::vector{store.stored_range(shard)};
    }

    Result<void> copy_from(ReplicaSource& source, ReplicaStore<P>& store) {
        const bool is_own = source.node == node_;
        std::vector<Range> ranges;
        for (ShardId shard = 0; shard < placement_.shards(); ++shard) {
            if (!placement_.holds(shard, node_) || !placement_.holds(shard, source.node) || !contributes(source, shard))
                continue;
            copied_.emplace(source.node.number, shard);
            if (is_own || own().has_lost_commits())
                ranges.push_back(store.stored_range(shard));
            else
                for (Range& range : lost_ranges(shard, store)) ranges.push_back(std::move(range));
        }
        if (is_own) ranges.push_back(prefix(StoredKey::all_hints()));
        KVILT_TRY(source.read(ranges, [&](const Record& record) { return copy_record(record, store, is_own); }));
        KVILT_TRY(write_pending(store));
        return source.load_metadata(); // a new leader may have rolled the source back
    }

    Result<void> copy_record(const Record& record, ReplicaStore<P>& store, bool is_own) {
        KVILT_TRY(throttle_.pace());
        if (record.key.starts_with(StoredKey::all_hints())) {
            EngineBatch hint;
            hint.add(record.key, record.cell);
            return write_batch(store.engine(), hint);
        }
        KVILT_TRY(check_stamp<typename Ring::Conflict>(record.cell));
        const Bytes key = StoredKey::key_of_data(record.key);
        const ShardId shard = placement_.shard_of(key);
        if constexpr (Ring::has_leader) {
            GroupProgress& group = groups_[placement_.group_of(shard)];
            if (Ring::Conflict::position(record.cell) > group.position) group.incomplete = true;
        }
        // The node's own records come first, and mostly in order. Each WAL append is a round trip to an I/O thread.
        if (is_own && record.key > highest_own_key_) {
            highest_own_key_ = record.key;
            KVILT_TRY(store.add_to_batch(pending_, shard, key, record.cell));
            return pending_.is_large() ? write_pending(store) : Result<void>();
        }
        KVILT_TRY(write_pending(store));
        KVILT_TRY_ASSIGN(is_new, store.write_cold(shard, key, record.cell, 0, engine::SyncBy::caller));
        cells_ += is_new && !is_own;
        return {};
    }

    Result<void> write_pending(ReplicaStore<P>& store) {
        return pending_.count() == 0 ? Result<void>() : write_batch(store.engine(), std::exchange(pending_, {}));
    }

    // Checks invariant 3. A write that only this node has acknowledged cannot be recovered.
    bool is_restored(ShardId shard, const ReplicaStore<P>& store, bool accepts_stale) {
        Sources peers;
        for (const ReplicaSource& source : sources_)
            if (source.node != node_ && copied_.contains({source.node.number, shard}) && contributes(source, shard))
                peers.push_back(&source);
        // With W = 1, the node's intact but ignored records may be the only copies of acknowledged writes.
        const bool needs_settled = ignored_ == node_ && cluster_.opener().ring_identity().written() < 2;
        const auto is_enough = [&](const Sources& intact_nodes) {
            const Sources intact = replicas_among(intact_nodes, shard);
            if (intact.empty()) return false;
            return Ring::has_leader || accepts_stale ||
                   (!needs_settled && intact.size() + 1 >= placement_.replicas(shard).size()) ||
                   std::any_of(intact.begin(), intact.end(),
                               [](const ReplicaSource* peer) { return peer->is_settled; });
        };
        for (const Range& range : lost_ranges(shard, store))
            if (!is_covered(range, peers, is_enough)) return false;
        return true;
    }

    // While a shard moves, its source has the older writes and its receiver the newer ones. Only together do they make
    // one replica, which the less certain of the two represents.
    Sources replicas_among(Sources nodes, ShardId shard) const {
        const ShardMove* const move = placement_.move_of(shard);
        if (move == nullptr) return nodes;
        const auto take = [&](NodeId node) -> const ReplicaSource* {
            const auto at = std::find_if(nodes.begin(), nodes.end(), [&](auto* one) { return one->node == node; });
            if (at == nodes.end()) return nullptr;
            const ReplicaSource* const found = *at;
            nodes.erase(at);
            return found;
        };
        const ReplicaSource* const source = take(move->from);
        const ReplicaSource* const receiver = take(move->to);
        if (source != nullptr && receiver != nullptr) nodes.push_back(source->is_settled ? receiver : source);
        return nodes;
    }

    Result<void> no_copy(ShardId shard) const {
        if (has_ignored_nodes())
            return failure(Errc::corruption, "repair node",
                           "node " + std::to_string(ignored_.number) +
                               " may be an old copy, and no other replica of shard " + std::to_string(shard) +
                               " is known to be intact and current: restore a backup, or accept older values and "
                               "erased keys with rebuild({...})");
        return failure(
            Errc::corruption, "repair node",
            "some damaged keys of shard " + std::to_string(shard) +
                (accepted_ == AcceptedLoss::none
                     ? " have no intact replica that is known to be current: rebuild() the node to accept older values"
                     : " have no intact replica: restore a backup, or accept their loss with rebuild({...})"));
    }

    // The copy gets a new incarnation, because it may lack stamps that the node has issued.
    Result<void> write_metadata(NodeMetadata<P>& metadata) {
        auto records = own().all_metadata();
        for (const char* name : {"incarnation", "borrowed", "closed", "ended", "digests", "time", "whole"})
            records.erase(name);
        std::erase_if(records, [](const auto& record) { return record.first.starts_with(fallback_prefix); }); // no undo
        if (cluster_.ttl_state().in_use()) records.erase("expiry"); // so that the new manifest is marked too
        if constexpr (Ring::has_member_table) records["members"] = members_record();
        for (const auto& [group, progress] : groups_) {
            records[position_record(group)] = progress.encode_position();
            records[terms_record(group)] = progress.history.encode();
        }
        for (const auto& [name, value] : records)
            if (!value.empty()) KVILT_TRY(metadata.write_own(name, value));
        for (const ReplicaSource& source : sources_)
            KVILT_TRY(metadata.reserve_time(source.number("time").value_or(0), 0));
        if constexpr (Ring::has_leader)
            for (GroupId group = placement_.begin_group(); group < placement_.end_group(); ++group)
                KVILT_TRY(restore_vote(group, metadata));
        return {};
    }

    // The node abstains in every term in which it may have cast a vote that is now lost.
    Result<void> restore_vote(GroupId group, NodeMetadata<P>& metadata) {
        const auto term_of = [&](const ReplicaSource& source) {
            return unpack(source.number(vote_record(group)).value_or(0)).term;
        };
        std::uint64_t term = groups_.contains(group) ? groups_[group].position.term : 0;
        for (const ReplicaSource& source : sources_) term = std::max(term, term_of(source));
        return term == term_of(own()) ? Result<void>() : metadata.write(vote_record(group), pack({term, no_node}));
    }

    Cluster<Ring>& cluster_;
    const typename Ring::Placement& placement_;
    NodeId node_;
    AcceptedLoss accepted_;
    bool trusts_unidentified_;
    NodeId ignored_ = no_node; // the first source that invariant 5 rules out
    Throttle throttle_{};
    std::vector<NodeId> down_{};
    std::list<ReplicaSource> sources_{};                   // the node itself comes first
    std::set<std::pair<std::uint32_t, ShardId>> copied_{}; // the shards that each source was asked for
    std::map<GroupId, GroupProgress> groups_{};
    std::set<ShardId> short_{};
    EngineBatch pending_{};
    std::string highest_own_key_{}; // the highest stored key that has been copied from the node itself
    std::uint64_t cells_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
