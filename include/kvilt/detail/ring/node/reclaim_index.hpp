// Indexes the tombstones and the deadlines of a node in a leaderless ring, so that purges and expiry need no scan.
// docs/decisions/0121-log-and-index-the-keys-of-leaderless-rings.md
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/node/engine_batch.hpp>
#include <kvilt/detail/ring/node/stored_key.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The entries that a cell has in the two indexes, which are written in the cell's frame.
//
// 1. An entry may be stale, because some writes do not read the cell that they replace. Readers look up the cell.
// 2. An entry may be missing, as it is for the cells of earlier releases. The purge after a full round of anti-entropy
//    scans the cells instead.
struct ReclaimEntries {
    bool is_purgeable = false;
    Deadline deadline = no_deadline;

    bool any() const noexcept { return is_purgeable || deadline != no_deadline; }

    // Calls write() with the records that replace the entries of the previous cell.
    void replace(const ReclaimEntries& previous, ShardId stored_shard, Bytes key,
                 detail::FunctionRef<void(Bytes, const Cell&)> write) const {
        const Cell present{.kind = RecordKind::put}, absent{.kind = RecordKind::tombstone};
        if (is_purgeable || previous.is_purgeable)
            write(StoredKey::purgeable(stored_shard, key), is_purgeable ? present : absent);
        if (previous.deadline != no_deadline && previous.deadline != deadline)
            write(StoredKey::expiring(previous.deadline, key), absent);
        if (deadline != no_deadline) write(StoredKey::expiring(deadline, key), present);
    }
};

// A lower bound on the deadlines in the index. A deadline is noted after its write, and a reader resets the bound
// before it reads, so it either finds the entry or leaves the note in place. Thread-safe.
class EarliestDeadline {
public:
    Deadline get() const noexcept { return earliest_.load(); }
    Deadline reset(Deadline deadline) noexcept { return earliest_.exchange(deadline); }
    void note(Deadline deadline) noexcept {
        for (Deadline earliest = get(); deadline < earliest && !earliest_.compare_exchange_weak(earliest, deadline);) {
        }
    }

private:
    std::atomic<Deadline> earliest_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
