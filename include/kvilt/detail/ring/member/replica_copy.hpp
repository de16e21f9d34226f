// Writes the repaired copy of a node.
#pragma once

#include <kvilt/detail/ring/control/ring_protocol.hpp>
#include <kvilt/detail/ring/node/request_handler.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

template <class P>
class ReplicaCopyOf final : public ReplicaCopy {
public:
    ReplicaCopyOf(NodeEngine& storage, NodeMetadata& metadata, const PlacementBase& placement)
        : placement_(placement),
          store_(NodeEngineOf<typename P::Storage>::unwrap(storage), metadata, placement.initial_shards()) {
        store_.follow(placement.splits());
    }

    // The node's own records are mostly in order. They are batched, because each WAL append is a round trip to an I/O
    // thread.
    Result<bool> add(const Record& record, bool is_own) override {
        if (pending_.is_large()) KVILT_TRY(flush());
        if (record.key.starts_with(StoredKey::all_hints())) {
            pending_.add(record.key, record.cell);
            return true;
        }
        KVILT_TRY(check_stamp<typename P::Conflict>(record.cell));
        const Bytes key = StoredKey::key_of_data(record.key);
        if (is_own && record.key > highest_own_key_) {
            highest_own_key_ = record.key;
            KVILT_TRY(store_.add_to_batch(pending_, placement_.shard_of(key), key, record.cell));
            return true;
        }
        KVILT_TRY(flush());
        return store_.write_cold(placement_.shard_of(key), key, record.cell, 0, engine::SyncBy::caller);
    }
    Result<void> flush() override {
        return pending_.count() == 0 ? Result<void>() : write_batch(store_.engine(), std::exchange(pending_, {}));
    }

private:
    const PlacementBase& placement_;
    ReplicaStore<P> store_;
    EngineBatch pending_{};
    std::string highest_own_key_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
