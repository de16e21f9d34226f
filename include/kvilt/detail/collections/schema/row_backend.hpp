// The type-erased view of a store on which migrations, renames and drops run.
#pragma once

#include <kvilt/detail/database/backend_adapter.hpp>
#include <kvilt/detail/database/erased_backend.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Callers must check that the underlying backend supports the operations they use. A backend without schema checks
// ignores them. Only a remote store has read_many().
class RowBackend : public detail::ErasedOperations {
public:
    static constexpr Capabilities provides =
        detail::row_work_capabilities | Capabilities{Trait::type_erased, Trait::deadlines, Trait::multi_get};
    using PutOptions = WriteOptions;

    using ErasedOperations::ErasedOperations;

    // Clears the record's stamp unless it is a TTL deadline, because callers assume that every stamp is one.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        return ErasedOperations::read(key, at, [&](Record record) {
            if (!any().actual.has(Trait::deadlines)) record.cell.stamp = {};
            use(record);
        });
    }

    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions& options) {
        return ErasedOperations::commit(batch, condition, options);
    }

    // Callers use unconditional batches only to save commits, so a partitioned ring gets one for each partition key.
    template <class = void>
    Result<void> commit(const Batch& batch, Always, const WriteOptions& options) {
        if (!any().actual.has(Trait::partition_commits)) return any().commit(batch, options);
        Batch part;
        for (const auto& schema_check : batch.schema_checks()) part.require(*schema_check);
        Bytes partition;
        Result<void> done;
        batch.for_each([&](const LogRecord& record) {
            if (std::exchange(partition, placed_part(record.key())) != placed_part(record.key())) {
                if (done) done = any().commit(part, options);
                part.clear_records();
            }
            part.add(record.record());
        });
        return done ? any().commit(part, options) : done;
    }
};

// The operations that a RowBackend calls in a store with the backend B. A local store's read_many() is slow to compile.
template <class B>
struct RowOperations {
    static constexpr Capabilities provides =
        RowBackend::provides - Capabilities{Trait::multi_get}.when(!Provides<B, Trait::remote>);
};

// Returns the AnyBackend through which a RowBackend calls `backend`. This is a new adapter or, if `backend` is already
// type-erased, a reference to its existing AnyBackend.
template <class B>
decltype(auto) erase_type(B& backend) {
    if constexpr (Provides<B, Trait::type_erased>)
        return backend.any();
    else
        return detail::BackendAdapter<detail::AnyBackend, B, RowOperations<B>>(&backend);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
