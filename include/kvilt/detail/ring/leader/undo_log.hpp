// The cells that an unfinished catch-up has replaced, so that the follower can return to a state of its own history.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/ring/node/engine_batch.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>

#include <set>
#include <span>

namespace kvilt::inline KVILT_ABI::detail::ring {

// An undo record holds the key's previous cell, or has no stamp if there was none. The records count only while
// GroupState::fallback() is set. They are written atomically with the first change to their key. Not thread-safe.
template <class P>
class UndoLog {
public:
    UndoLog(ReplicaStore<P>& replica_store, std::span<const ShardId> shards)
        : replica_store_(replica_store), shards_(shards) {}

    // Call before adding a change of `key` to `records`, which must not have one yet. Returns false if the change is
    // needless, because the key already has the cell `next`.
    Result<bool> save(EngineBatch& records, ShardId shard, Bytes key, const Cell* next) const {
        const StoredKey undo_key = replica_store_.undo_key(shard, key);
        KVILT_TRY_ASSIGN(is_saved, detail::view_value(replica_store_.engine(), undo_key, {}, [](Bytes) {}));
        if (is_saved) return true;
        bool differs = true;
        KVILT_TRY_ASSIGN(exists, replica_store_.read_cold(shard, key, [&](const Cell& cell) {
            differs = next == nullptr || cell.stamp != next->stamp || cell.value != next->value;
            if (differs) records.add(undo_key, cell);
        }));
        if (!exists) records.add(undo_key, {});
        return differs;
    }

    // Restores the saved cells. May be repeated after a crash.
    Result<void> roll_back() {
        for (const ShardId shard : shards_) {
            std::set<std::size_t> leaves;
            const Result<void> restored = replica_store_.rewrite(
                replica_store_.undo_range(shard), [&](EngineBatch& records, Bytes undo_key, const Cell& cell) {
                    const Bytes key = StoredKey::key_of_data(undo_key);
                    const StoredKey stored = replica_store_.stored(shard, key);
                    cell.stamp.empty() ? records.remove(stored) : records.add(stored, cell);
                    leaves.insert(replica_store_.tree().leaf_of(shard, key));
                });
            for (const std::size_t leaf : leaves) replica_store_.tree().mark_dirty(leaf);
            KVILT_TRY(restored);
        }
        return {};
    }

    Result<void> clear() {
        { // a group may have thousands of shards, and there is usually nothing to clear
            auto any = replica_store_.engine().cursor(prefix(Bytes(&StoredKey::undo_space, 1)), {}, KeySpace::all);
            if (!any.next()) return any.status();
        }
        for (const ShardId shard : shards_) KVILT_TRY(replica_store_.erase_keys(replica_store_.undo_range(shard)));
        return {};
    }

private:
    ReplicaStore<P>& replica_store_;
    std::span<const ShardId> shards_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
