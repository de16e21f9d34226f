// Erases ranges of rows from a map or table.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/database/erased_backend.hpp>

#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::collections {

inline void add_range_tombstone(Batch& batch, const Range& rows) {
    if (!rows.empty()) batch.add({.key = rows.from, .cell = {.kind = RecordKind::range_tombstone, .value = *rows.to}});
}

// Erases a bounded range of rows that lies within one shard.
template <class Backend>
Result<void> erase_range_of_shard(Backend& backend, std::size_t shard, const Range& rows,
                                  const detail::SchemaCheck& schema_check, const WriteOptions& options) {
    Batch batch;
    batch.require(schema_check);
    add_range_tombstone(batch, rows);
    return detail::erase_ranges_in_shard(backend, shard, batch, options);
}

// Erases rows in batches. Each scan resumes at the last key, so it does not have to skip the earlier tombstones.
template <class Backend>
Result<void> erase_rows_of_shard(Backend& backend, std::size_t shard, Range rows) {
    constexpr std::size_t batch_bytes = 256_KiB;
    for (;;) {
        Batch erased;
        {
            auto scan = collections::shard_cursor(backend, shard, rows);
            while (erased.bytes().size() < batch_bytes && scan.next()) {
                rows.from = scan.key();
                erased.add({.key = rows.from, .cell = {.kind = RecordKind::tombstone}});
            }
            KVILT_TRY(scan.status());
        }
        if (erased.empty()) return {};
        KVILT_TRY(backend.commit(erased, Always(), {}));
    }
}

// Erases a bounded range that no collection uses any more, with a range tombstone if possible. A store's first range
// tombstone changes its manifest, which a full disk may not allow. A ring would collect all keys in one commit.
template <class Backend>
Result<void> erase_unused(Backend& backend, const Range& keys) {
    if (const Capabilities actual = detail::actual_capabilities(backend);
        actual.has(Capability::range_erase) && !actual.has(Capability::replicated)) {
        Batch range;
        add_range_tombstone(range, keys);
        Result<void> erased = backend.erase_ranges(range, {});
        if (erased || erased.error() != Errc::full) return erased;
    }
    for (std::size_t shard = 0; shard < backend.shard_count(); ++shard)
        KVILT_TRY(erase_rows_of_shard(backend, shard, keys));
    return {};
}

// Erases a bounded range of rows from every shard of a store of type S.
template <class S, class Backend>
Result<void> erase_rows(Backend& backend, const Range& rows, const detail::SchemaCheck& schema_check,
                        const WriteOptions& options) {
    static_assert(Has<S, Capability::ordered_keys>,
                  "kvilt: the keys of this store are unordered, so it cannot find the rows of a single collection. Use "
                  "memtable::Art or remote::Etcd.");
    Batch batch;
    batch.require(schema_check);
    add_range_tombstone(batch, rows);
    return backend.erase_ranges(batch, options);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
