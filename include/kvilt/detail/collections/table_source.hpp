// The data source for a table query: either the rows or one of the indexes.
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/index_cursor.hpp>
#include <kvilt/detail/collections/upgrading_cursor.hpp>

#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::collections {

// Fails with Errc::incompatible if the snapshot or explicit transaction predates the index and may therefore lack some
// of its entries. The function of transact() cannot open a table, so it does not pay for the extra read.
template <class S, class At>
Result<void> check_index_at([[maybe_unused]] const BackendOf<S>& backend, [[maybe_unused]] const At& at,
                            [[maybe_unused]] const Collection& table, [[maybe_unused]] std::size_t position) {
    if constexpr (is_snapshot<S>) {
        std::optional<std::string> entry;
        KVILT_TRY(
            detail::view_value(backend, table.definition().fence.key, at.at(), [&](Bytes bytes) { entry = bytes; }));
        return table.check_index_in(entry, position);
    } else if constexpr (is_transaction<S>) {
        if (detail::TransactFunction::exists_for(&backend)) return {};
        std::optional<std::string> entry;
        KVILT_TRY(detail::copy_value(backend, table.definition().fence.key, entry));
        return table.check_index_in_transaction(entry, position);
    } else {
        return {};
    }
}

// Reads one shard, or `all` shards if the query does not specify a partition. `Index` is void for a primary key query.
// `Row` and `Key` are void unless a row can match the query through several entries.
template <class S, bool all, class Index = void, class Row = void, class Key = void>
struct TableSource {
    using Store = S;
    static constexpr bool is_map = false;
    static constexpr bool in_all_shards = all;

    detail::BackendRef<BackendOf<S>> backend;
    [[no_unique_address]] typename StoreTraits<S>::At at;
    std::shared_ptr<const Collection> collection;
    std::size_t position = 0; // the position of `Index` in the table

    Result<void> check() const {
        KVILT_TRY(backend.check(read_access<S>));
        if constexpr (std::is_void_v<Index>)
            return {};
        else
            return collections::check_index_at<S>(*backend, at, *collection, position);
    }

    // `placed` selects the shard. It is a row key, or a key prefix completed by append_placed_bytes().
    auto stored_cursor(Bytes placed, Range range) const {
        return collections::scan_placed<all>(*backend, placed, std::move(range), at.at());
    }
    // `whole` is the query's range, of which `range` is the part that remains to be read.
    auto scan(Bytes placed, Range range, [[maybe_unused]] const Range& whole) const {
        if constexpr (std::is_void_v<Row>) {
            return scan_entries(placed, std::move(range));
        } else {
            using Entries = decltype(scan_entries(placed, {}));
            return DistinctCursor<Entries, Row, Key, Index>(scan_entries(placed, std::move(range)), *collection,
                                                            position, whole);
        }
    }
    auto scan_entries(Bytes placed, Range&& range) const {
        if constexpr (std::is_void_v<Index>)
            return UpgradingCursor(stored_cursor(placed, std::move(range)), collection, *backend, at.at());
        else
            return UpgradingCursor(collections::scan_index<Index, all>(*backend, at.pin(*backend), collection->rows(),
                                                                       placed, std::move(range)),
                                   collection, is_snapshot<S> ? std::nullopt : std::optional(position));
    }

    static std::string stored_key(Bytes cursor_key) { return std::string(cursor_key); }
};

} // namespace kvilt::collections
