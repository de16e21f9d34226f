// The cells that an unfinished catch-up has replaced, so that the follower can return to a state of its own history.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/ring/leader/key_set.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// An undo record holds the key's previous cell, or has no stamp if there was none. The records count only while
// GroupState::fallback() is set. They are written atomically with the first change to their key. Not thread-safe.
template <class P>
class UndoLog {
public:
    // `own` has the stored keys of the group.
    UndoLog(ReplicaStore<P>& store, const RangeSet& own) : store_(store), own_(own) {}

    // Call before adding a change of the stored key to `records`, which must not have one yet. Returns false if the
    // change is needless, because the key already has the cell `next`. A cell without a stamp stands for none.
    Result<bool> save(EngineBatch& records, Bytes key, const Cell& next) const {
        const std::string undo_key = in_space(StoredKey::undo_space, key);
        KVILT_TRY_ASSIGN(is_saved, store_.read_stored(undo_key, [](const Cell&) {}));
        if (is_saved) return true;
        bool differs = !next.stamp.empty();
        KVILT_TRY_ASSIGN(exists, store_.read_stored(key, [&](const Cell& cell) {
            differs = cell.stamp != next.stamp || cell.value != next.value;
            if (differs) records.add(undo_key, cell);
        }));
        if (!exists && differs) records.add(undo_key, {});
        return differs;
    }

    // Restores the saved cells. May be repeated after a crash.
    Result<void> roll_back() const {
        for (const auto& [from, to] : own_)
            KVILT_TRY(store_.rewrite(undo_range(from, to), [](EngineBatch& records, Bytes undo_key, const Cell& cell) {
                const std::string key = in_space(StoredKey::data_space, undo_key);
                cell.stamp.empty() ? records.remove(key) : records.add(key, cell);
            }));
        return {};
    }

    Result<void> clear() const {
        bool has_any = false; // a group may have thousands of ranges, and there is usually nothing to clear
        KVILT_TRY(store_.walk_stored(prefix(Bytes(&StoredKey::undo_space, 1)),
                                     [&](Bytes, const Cell&) { return !(has_any = true); }));
        if (has_any)
            for (const auto& [from, to] : own_) KVILT_TRY(store_.erase_keys(undo_range(from, to)));
        return {};
    }

private:
    static std::string in_space(char space, Bytes stored) {
        std::string key(stored);
        key.front() = space;
        return key;
    }
    static Range undo_range(Bytes from, Bytes to) {
        return {in_space(StoredKey::undo_space, from), in_space(StoredKey::undo_space, to)};
    }

    ReplicaStore<P>& store_;
    const RangeSet& own_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
