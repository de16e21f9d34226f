// Erases many rows of a map or table at once.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/database/erased_backend.hpp>

#include <string>
#include <utility>

namespace kvilt::collections {

inline void add_range_tombstone(Batch& batch, const Range& rows) {
    if (!rows.empty()) batch.add({.key = rows.from, .cell = {.kind = Kind::range_tombstone, .value = *rows.to}});
}

// Erases the rows of a range, which has an end. They are all in this shard.
template <class Backend>
Result<void> erase_range_of_shard(Backend& backend, std::size_t shard, const Range& rows, const detail::Fence& fence,
                                  const WriteOptions& options) {
    Batch batch;
    batch.require(fence);
    add_range_tombstone(batch, rows);
    return detail::erase_ranges_in_shard(backend, shard, batch, options);
}

// Erases many rows at a time, each time from the last key on, so as not to pass the erased ones again.
template <class Backend>
Result<void> erase_rows_of_shard(Backend& backend, std::size_t shard, Range rows) {
    if constexpr (Provides<Backend, Capability::range_erase>)
        if (detail::actual_capabilities(backend).has({Capability::remote, Capability::range_erase})) {
            Batch range;
            add_range_tombstone(range, rows);
            return backend.erase_ranges(range, {});
        }
    constexpr std::size_t batch_bytes = 256_KiB;
    for (;;) {
        Batch erased;
        {
            auto scan = shard_cursor(backend, shard, rows);
            while (erased.bytes().size() < batch_bytes && scan.next()) {
                rows.from = scan.key();
                erased.add({.key = rows.from, .cell = {.kind = Kind::tombstone}});
            }
            KVILT_TRY(scan.status());
        }
        if (erased.empty()) return {};
        KVILT_TRY(backend.commit(erased, Always(), {}));
    }
}

// Erases the rows of a range, which has an end, in all shards of a store of type S.
template <class S, class Backend>
Result<void> erase_rows(Backend& backend, const Range& rows, const detail::Fence& fence, const WriteOptions& options) {
    static_assert(S::template has<Capability::ordered_keys>,
                  "kvilt: this store keeps its keys in no order, so it cannot find the rows of one collection. Use "
                  "memtable::Art or remote::Etcd.");
    Batch batch;
    batch.require(fence);
    add_range_tombstone(batch, rows);
    return backend.erase_ranges(batch, options);
}

} // namespace kvilt::collections
