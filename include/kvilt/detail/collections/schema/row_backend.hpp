// The type-erased view of a store on which migrations, renames and drops run.
#pragma once

#include <kvilt/detail/database/backend_adapter.hpp>
#include <kvilt/detail/database/erased_backend.hpp>

namespace kvilt::collections {

// Callers must check that the underlying backend supports the operations they use. A backend without fences ignores
// them.
class RowBackend : public detail::ErasedOperations {
public:
    static constexpr Capabilities provides =
        detail::row_work_capabilities | Capabilities{Capability::type_erased, Capability::deadlines};
    using PutOptions = WriteOptions;

    using ErasedOperations::ErasedOperations;

    // Clears the record's stamp unless it is a TTL deadline, because callers assume that every stamp is one.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        return ErasedOperations::read(key, at, [&](Record record) {
            if (!any().actual.has(Capability::deadlines)) record.cell.stamp = {};
            use(record);
        });
    }
};

// Returns the AnyBackend through which a RowBackend calls `backend`. This is a new adapter or, if `backend` is already
// type-erased, a reference to its existing AnyBackend.
template <class B>
decltype(auto) erase_type(B& backend) {
    if constexpr (Provides<B, Capability::type_erased>)
        return backend.any();
    else
        return detail::BackendAdapter<detail::AnyBackend, B, RowBackend>(&backend);
}

} // namespace kvilt::collections
