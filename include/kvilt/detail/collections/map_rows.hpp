// Row keys and scans for maps.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/query_scope.hpp>
#include <kvilt/detail/collections/row_cursor.hpp>
#include <kvilt/detail/collections/upgrading_cursor.hpp>
#include <kvilt/detail/core/containers/small_buffer.hpp>

#include <memory>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::collections {

// A map's row key, with inline storage. The prefix alone overflows std::string's small buffer, and a heap allocation
// would make a get about a third more expensive.
struct RowKey : detail::SmallBuffer<64> {
    [[KVILT_ALWAYS_INLINE]] RowKey(Bytes prefix, Bytes key) {
        append(prefix.data(), prefix.size());
        append(key.data(), key.size());
    }
};

// Returns the backend's cursor over `rows`.
template <class S, class At>
auto scan_stored(const BackendOf<S>& backend, const At& at, Range&& rows) {
    constexpr bool ordered_keys = Has<S, Capability::ordered_keys>;
    static_assert(ordered_keys, "kvilt: the keys of this store are unordered, so its maps do not support scans or "
                                "queries. Use memtable::Art or remote::Etcd.");
    static_assert(!ordered_keys || ordered<S>,
                  "kvilt: this store partitions its keys by hash, so its maps do not support scans or queries. Wrap "
                  "the partition policy, as in partition::ScatterGather<partition::Ring<>>.");
    return collections::scan_all(backend, std::move(rows), at.at());
}

// Returns a cursor over `rows` that strips the map's prefix from keys and upgrades values to the program's type.
template <class S, class At>
auto scan_map(const BackendOf<S>& backend, const At& at, const std::shared_ptr<const Collection>& map, Range&& rows) {
    return RowCursor(UpgradingCursor(collections::scan_stored<S>(backend, at, std::move(rows)), map, backend, at.at()),
                     map->rows());
}

// The data source for a Query on a map.
template <class S>
struct MapSource {
    using Store = S;
    static constexpr bool is_map = true;
    static constexpr bool in_all_shards = true;
    static constexpr bool is_index = false;
    static constexpr bool is_unique_key = false;

    detail::BackendRef<BackendOf<S>> backend;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename StoreTraits<S>::At at;
    std::shared_ptr<const Collection> collection;

    Result<void> check() const { return backend.check(read_access<S>); }
    auto scan(const QueryScope&, Range rows) const {
        return collections::scan_map<S>(*backend, at, collection, std::move(rows));
    }
    auto stored_cursor(Bytes, Range rows) const { return collections::scan_stored<S>(*backend, at, std::move(rows)); }
    std::string stored_key(Bytes cursor_key) const { return collection->rows() + std::string(cursor_key); }
};

// The result of scan_map() for a Database.
using DatabaseMapCursor = RowCursor<UpgradingCursor<detail::ErasedCursor>>;

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifdef KVILT_SEPARATE_COMPILATION
extern template class kvilt::detail::collections::UpgradingCursor<kvilt::detail::ErasedCursor>;
extern template class kvilt::detail::Lease<kvilt::detail::collections::DatabaseMapCursor>;
extern template class kvilt::detail::LeasedCursor<kvilt::detail::collections::DatabaseMapCursor>;
#endif
