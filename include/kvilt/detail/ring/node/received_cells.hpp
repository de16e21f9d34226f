// Stores the cells that other nodes send when replicas are compared or hints are delivered.
#pragma once

#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

namespace kvilt::cluster {

inline Result<void> malformed_message() { return failure(Errc::corruption, "exchange", "the message is malformed"); }

template <class Conflict>
Result<void> check_stamp(const Cell& cell) {
    if (Conflict::well_formed(cell)) return {};
    return failure(Errc::corruption, "write", "a cell has a malformed stamp");
}

// `cells` as written by payload::append_cell(). One device sync makes all of them as durable as `sync` asks.
// Errc::unavailable if there was a fence after `fence_epoch`.
template <class P, class Coordinator>
Result<void> store_cells(ReplicaStore<P>& replica_store, Coordinator& coordinator, Bytes cells, bool sync,
                         std::uint64_t fence_epoch) {
    if (cells.empty()) return {};
    const auto store = [&](const payload::Entry& entry) -> Result<void> {
        if (entry.shard >= replica_store.shards()) return malformed_message();
        KVILT_TRY(check_stamp<typename P::Conflict>(entry.cell));
        coordinator.adopt(entry.cell);
        KVILT_TRY(replica_store.write(entry.shard, entry.key, entry.cell, false, fence_epoch, engine::SyncBy::caller));
        return {};
    };
    bool read = true;
    KVILT_TRY(replica_store.write_and_sync(sync, [&] {
        Result<void> written;
        read = payload::for_each_cell(cells, [&](const payload::Entry& entry) {
            if (written) written = store(entry);
        });
        return written;
    }));
    return read ? Result<void>{} : malformed_message();
}

} // namespace kvilt::cluster
