// A node's view of the ring's membership, and the shards that it is still receiving.
// docs/decisions/0042-move-shards-with-a-versioned-member-table-and-a-fence.md
#pragma once

#include <kvilt/detail/ring/node/group_records.hpp>
#include <kvilt/detail/ring/node/hints.hpp>
#include <kvilt/detail/ring/node/node_metadata.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/placement/shard_placement.hpp>

#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Returns the member table that the node has recorded, if any, or Errc::corruption if it is malformed.
inline Result<std::optional<MemberTable>> read_member_table(const NodeMetadata& metadata) {
    KVILT_TRY_ASSIGN(encoded, metadata.read_text("members"));
    if (encoded.empty()) return std::optional<MemberTable>();
    auto table = MemberTable::decode(encoded);
    if (!table) return failure(Errc::corruption, "open node", "the stored member table is malformed");
    return table;
}

// Replaces NodeMembers in a ring whose membership cannot change.
class FixedMembers {
public:
    static constexpr bool has_table = false;

    explicit FixedMembers(const PlacementBase& placement) : placement_(placement) {}
    PlacementVersion version() const noexcept { return placement_.placement_version(); }
    static bool lacks(ShardId) noexcept { return false; }
    static bool has_copied_source(ShardId) noexcept { return false; }

private:
    const PlacementBase& placement_;
};

// The node keeps two metadata records:
// - "members": the latest MemberTable, once the membership has changed.
// - "received": the MemberTable::moves_version of the last moves whose data it has received completely.
//
// In a ring with leaders, a node that has received a shard continues to reject all requests for it until it records the
// next table: docs/decisions/0045-never-merge-replica-groups.md.
//
// `placement` may be private to this node or shared by all nodes of the process. open() and adopt() require exclusive
// access to the ring; the other functions are thread-safe under threads::Many.
template <class P, class Placement>
class NodeMembers {
public:
    static constexpr bool has_table = true;

    NodeMembers(NodeId self, Placement& placement, NodeMetadata& metadata, ReplicaStore<P>& replica_store,
                Hints<P>& hints)
        : self_(self), placement_(placement), metadata_(metadata), replica_store_(replica_store), hints_(hints),
          version_(placement.placement_version()) {}

    // Adopts the newer of this node's recorded table and the placement's table. Neither exists if the membership has
    // never changed.
    Result<void> open(std::uint64_t now_us) {
        KVILT_TRY_ASSIGN(own, read_member_table(metadata_));
        KVILT_TRY_ASSIGN(received, metadata_.read("received"));
        received_version_ = received;
        if (own && !placement_.accepts(*own)) return wrong_ring_error();
        if (own) placement_.adopt(*own);
        replica_store_.follow(placement_.splits());
        const MemberTable table = placement_.members();
        if (table.version == 0) return {};
        if (!own || own->version < table.version) return adopt(table, now_us);
        KVILT_TRY(metadata_.set_fence_epoch(table.version));
        for (ShardId shard = 0; shard < table.shards(); ++shard)
            if (!table.holds(shard, self_)) given_up_.push_back(shard);
        return enter(table, now_us);
    }

    PlacementVersion version() const noexcept { return version_; } // of this node's recorded table

    // Returns this node's recorded table, encoded. Empty if there is none, or if the placement is shared and this node
    // has not recorded its table yet.
    std::string encoded_table() const {
        const bool recorded = placement_.members_version() != 0 && version_ == placement_.placement_version();
        return recorded ? placement_.members().encode() : std::string();
    }

    // Durably records the table and applies it. Shards that the node is about to receive are emptied first, because
    // they could still hold an old value whose tombstone has since been purged.
    Result<void> adopt(const MemberTable& table, std::uint64_t now_us) {
        if (!placement_.accepts(table)) return wrong_ring_error();
        replica_store_.follow(placement_.splits()); // another node of this process may have changed the placement
        KVILT_TRY_ASSIGN(own, read_member_table(metadata_));
        const std::size_t shards_before = own ? own->shards() : table.shards() - table.splits.size();
        const auto held = [&](ShardId shard) {
            const ShardId before = table.origin(shard, shards_before);
            return own ? own->holds(before, self_) : placement_.was_initial_replica(before, self_);
        };
        for (ShardId shard = 0; shard < table.shards(); ++shard) // the marks say nothing about additional shards
            if (table.is_replica(shard, self_) &&
                !(own ? own->is_replica(table.origin(shard, shards_before), self_) : held(shard)))
                KVILT_TRY(replica_store_.change_log().clear());
        for (const ShardMove& move : table.moves)
            if (move.to == self_ && !held(move.shard))
                KVILT_TRY(replica_store_.erase_shard(table.origin(move.shard, replica_store_.shards())));
        std::vector<ShardId> given_up; // includes new shards whose keys an earlier table had already moved away
        for (ShardId shard = 0; shard < table.shards(); ++shard)
            if (!table.holds(shard, self_) && (shard >= shards_before || held(shard))) given_up.push_back(shard);
        if constexpr (has_groups) KVILT_TRY(enter_groups(table, own ? &*own : nullptr, held));
        // The record may survive even if its sync fails, so the node must not go back to serving under the old table.
        const std::string encoded = table.encode();
        Result<void> synced = metadata_.write_own("members", encoded);
        if (!synced && metadata_.read_text("members").value_or("") != encoded) return synced;
        if (synced) synced = metadata_.set_fence_epoch(table.version);
        if (synced) synced = metadata_.make_durable();
        given_up_.insert(given_up_.end(), given_up.begin(), given_up.end());
        placement_.adopt(table);
        replica_store_.follow(placement_.splits());
        KVILT_TRY(enter(table, now_us));
        return synced;
    }

    // Adopts the placement's table if this node has not recorded it yet. That happens when the nodes of a process share
    // the placement and a change reached only some of them.
    Result<void> catch_up(std::uint64_t now_us) {
        if (version_ == placement_.placement_version()) return {};
        return adopt(placement_.members(), now_us);
    }

    // ---- incoming shards

    // Returns whether this node may lack data of the shard, and so must not serve it.
    [[KVILT_ALWAYS_INLINE]] bool lacks(ShardId shard) const noexcept {
        if constexpr (has_groups)
            return !moves_.empty() && is_incoming(shard);
        else
            return receives_.load(std::memory_order_acquire) && is_incoming(shard);
    }
    bool receives() const noexcept { return receives_.load(std::memory_order_acquire); }
    const std::vector<ShardMove>& received_moves() const noexcept { return moves_; }

    std::uint64_t moves_version() const noexcept { return moves_version_; }

    // One bad disk keeps a node from finishing its moves, but not from copying the other sources. It can then answer
    // reads in their place. This is not recorded, so a restarted node compares itself with those sources again.
    void note_copied_source(NodeId source) {
        const std::lock_guard lock(copied_mutex_);
        copied_sources_.insert(source.number);
    }
    [[KVILT_NOINLINE]] bool has_copied_source(ShardId shard) const {
        const ShardMove* const move = incoming(shard);
        const std::lock_guard lock(copied_mutex_);
        return move != nullptr && copied_sources_.contains(move->from.number);
    }

    // Call once the node has received everything that the others had for the moves of `version`. Does nothing if other
    // moves have started since.
    Result<void> finish_receiving(std::uint64_t version) {
        if (version != moves_version_ || !receives()) return {};
        KVILT_TRY(metadata_.write_durably("received", version)); // also syncs all received data
        received_version_ = version;
        receives_.store(false, std::memory_order_release);
        return {};
    }
    std::uint64_t received_version() const noexcept { return received_version_; }

    // Erases the shards that other nodes have taken over. If the node stops first, it erases them after reopening.
    Result<void> erase_given_up() {
        while (!given_up_.empty()) {
            if (!placement_.holds(given_up_.back(), self_)) KVILT_TRY(replica_store_.erase_shard(given_up_.back()));
            given_up_.pop_back();
        }
        return {};
    }

private:
    static constexpr bool has_groups = requires(const Placement& placement) { placement.begin_group(); };

    // Updates the per-group records in a ring with leaders. The node has no writes of the groups that it will receive.
    template <class Held>
    Result<void> enter_groups(const MemberTable& table, const MemberTable* before, Held held) {
        GroupRecords<P> records(metadata_);
        for (const auto& [group, of] : placement_.new_groups(table, before)) KVILT_TRY(records.begin(group, of));
        for (const ShardMove& move : table.moves)
            if (move.to == self_ && !held(move.shard))
                KVILT_TRY(records.forget_writes(placement_.movable_group_of(move.shard)));
        return records.write(replica_store_.engine());
    }

    static Result<void> wrong_ring_error() {
        return failure(Errc::incompatible, "adopt members", "the member table belongs to another ring");
    }

    bool is_incoming(ShardId shard) const noexcept { return incoming(shard) != nullptr; }
    const ShardMove* incoming(ShardId shard) const noexcept {
        const auto at = std::lower_bound(moves_.begin(), moves_.end(), shard,
                                         [](const ShardMove& move, ShardId wanted) { return move.shard < wanted; });
        return at != moves_.end() && at->shard == shard ? &*at : nullptr;
    }

    // Applies a table that is already recorded. Runs again after a crash.
    Result<void> enter(const MemberTable& table, std::uint64_t now_us) {
        version_ = Placement::version_of(table);
        moves_.clear();
        for (const ShardMove& move : table.moves)
            if (move.to == self_) moves_.push_back(move);
        if (std::exchange(moves_version_, table.moves_version) != table.moves_version) copied_sources_.clear();
        receives_.store(!moves_.empty() && received_version_ != moves_version_, std::memory_order_release);
        if (hints_.count() == 0) return {};
        KVILT_TRY(readdress_hints(table, now_us));
        return metadata_.make_durable();
    }

    // Readdresses hints whose target is no longer a replica of the shard. They go to all current replicas, because this
    // node may have missed the table that named the target's successor. After a split, a hint's key may also belong to
    // another shard.
    Result<void> readdress_hints(const MemberTable& table, std::uint64_t now_us) {
        const std::uint64_t fence_epoch = metadata_.fence_epoch();
        const auto is_misaddressed = [&](NodeId node, ShardId shard, Bytes key) {
            return !table.is_replica(shard, node) || (!table.splits.empty() && placement_.shard_of(key) != shard);
        };
        return hints_.take_misaddressed(is_misaddressed, [&](NodeId node, const Hint& hint) -> Result<void> {
            const ShardId shard = placement_.shard_of(hint.key);
            const bool stays = table.is_replica(shard, node);
            for (const NodeId replica : table.replicas_of(shard)) {
                if (stays && replica != node) continue;
                if (replica == self_)
                    KVILT_TRY(
                        replica_store_.write_cold(shard, hint.key, hint.cell(), fence_epoch, engine::SyncBy::commit));
                else
                    KVILT_TRY(hints_.store_moved({replica, shard, hint.key, fence_epoch}, hint.cell(), now_us));
            }
            return {};
        });
    }

    NodeId self_;
    Placement& placement_;
    NodeMetadata& metadata_;
    ReplicaStore<P>& replica_store_;
    Hints<P>& hints_;
    PlacementVersion version_;
    std::vector<ShardMove> moves_{}; // incoming moves, ascending by shard
    std::uint64_t moves_version_ = 0;
    std::uint64_t received_version_ = 0;
    std::vector<ShardId> given_up_{};
    typename P::Threads::template Atomic<bool> receives_{false};
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable typename P::Threads::Mutex copied_mutex_{};
    std::set<std::uint32_t> copied_sources_{}; // in the moves of moves_version_
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
