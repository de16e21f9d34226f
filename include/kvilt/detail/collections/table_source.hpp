// The data source for a table query: either the rows or one of the indexes.
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/distinct_rows.hpp>
#include <kvilt/detail/collections/index_cursor.hpp>
#include <kvilt/detail/collections/query_scope.hpp>
#include <kvilt/detail/collections/upgrading_cursor.hpp>

#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Fails with Errc::incompatible if the snapshot or transaction predates the index and may therefore lack some of its
// entries. transact() normally saves the extra read. In a shared store, the query itself reads and checks the entry.
template <class S, class At>
Result<void> check_index_at([[maybe_unused]] const BackendOf<S>& backend, [[maybe_unused]] const At& at,
                            [[maybe_unused]] const Collection& table, [[maybe_unused]] std::size_t position) {
    if constexpr (is_snapshot<S>) {
        std::optional<std::string> entry;
        KVILT_TRY(detail::view_value(backend, table.definition().schema_check.key, at.at(),
                                     [&](Bytes bytes) { entry = bytes; }));
        return table.check_index_in(entry, position);
    } else if constexpr (MayBeInTransaction<BackendOf<S>>) {
        if (!collections::in_transaction(backend)) return {};
        if (detail::TransactFunction::exists_for(&backend) && !table.may_have_new_indexes()) return {};
        std::optional<std::string> entry;
        KVILT_TRY(detail::copy_value(backend, table.definition().schema_check.key, entry));
        return table.check_index_in_transaction(entry, position);
    } else {
        return {};
    }
}

// Lets a transaction on a remote store read `key` and check the table's index in one round trip.
template <class Backend>
[[KVILT_NOINLINE]] Result<void> prefetch_with_entry(const Backend& transaction, const Collection& table,
                                                    std::string key) {
    const std::string keys[]{std::move(key), table.entry_key()};
    return collections::prefetch(transaction, keys);
}

// Reads one shard, or `all` shards if the query does not specify a partition. `Index` is void for a primary key query.
// `one_entry` is true if the query names a key of a unique index. `Row` and `Key` are void unless a row can match the
// query through several entries.
template <class S, bool all, class Index = void, bool one_entry = false, class Row = void, class Key = void>
struct TableSource {
    using Store = S;
    static constexpr bool is_map = false;
    static constexpr bool in_all_shards = all;
    static constexpr bool is_index = !std::is_void_v<Index>;
    static constexpr bool is_unique_key = one_entry;

    detail::BackendRef<BackendOf<S>> backend;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename StoreTraits<S>::At at;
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
    auto scan(const QueryScope& scope, Range range) const {
        if constexpr (!is_index) {
            return UpgradingCursor(stored_cursor(scope.placed_key(), std::move(range)), collection, *backend, at.at());
        } else if constexpr (std::is_void_v<Row>) {
            return rows_of(scope, [&](auto pinned) { return entries(scope, std::move(range), pinned); });
        } else {
            auto seen = std::make_unique<SeenRows>(*backend, scope.is_whole(range));
            auto rows =
                rows_of(scope, [&](auto pinned) { return unseen(entries(scope, std::move(range), pinned), *seen); });
            return DistinctCursor<decltype(rows), Row, Key, Index>(std::move(rows), std::move(seen), *collection,
                                                                   position, scope.whole);
        }
    }

    // Reads the row of a unique key without the cost of a cursor.
    template <class Value>
    Result<std::optional<Value>> look_up(const QueryScope& scope, const Range& range) const {
        std::string row_key;
        detail::StoredValue row;
        if constexpr (MayBeRemote<BackendOf<S>> && MayBeInTransaction<BackendOf<S>>)
            if (collections::is_remote(*backend) && collections::in_transaction(*backend)) [[unlikely]]
                KVILT_TRY(collections::prefetch_with_entry(*backend, *collection, scope.whole_key()));
        KVILT_TRY_ASSIGN(found, read_through_entry(scope, range, row_key, row));
        if constexpr (!is_snapshot<S>) KVILT_TRY(collections::check_index(*backend, *collection, position, {}));
        if (!found) return std::optional<Value>();
        KVILT_TRY_ASSIGN(decoded, decode_row<Value>(*collection, row_key, row.value));
        return std::optional<Value>(std::move(decoded));
    }

    Result<bool> read_through_entry(const QueryScope& scope, const Range& range, std::string& row_key,
                                    detail::StoredValue& row) const {
        const auto pinned = at.pin(*backend);
        LookupCursor entry(*backend, scope.whole_key(), range, pinned.at());
        KVILT_TRY(entry.status());
        if (!entry.next()) return false;
        row_key.reserve(collection->rows().size() + entry.value().size());
        Index::append_row_key(row_key.append(collection->rows()), entry.key(), entry.value());
        KVILT_TRY_ASSIGN(has_row, detail::read_stored(*backend, row_key, pinned.at(), row));
        if (!has_row) KVILT_TRY(IndexBatch::missing_row());
        return true;
    }

    // Counts up to scope.rows_max rows from the index alone. Returns nothing if the rows are needed to tell which of
    // them the query has returned before.
    Result<std::optional<std::uint64_t>> count_entries(const QueryScope& scope, Range range,
                                                       detail::Direction direction) const {
        std::uint64_t count = 0;
        if constexpr (std::is_void_v<Row>) {
            auto cursor = entries(scope, std::move(range), at.at());
            count = detail::count_entries(cursor, direction, scope.rows_max);
            KVILT_TRY(cursor.status());
        } else {
            SeenRows seen(*backend, scope.is_whole(range));
            auto cursor = unseen(entries(scope, std::move(range), at.at()), seen);
            while (count < scope.rows_max && seen.is_complete() && detail::step(cursor, direction)) ++count;
            KVILT_TRY(cursor.status());
            if (!seen.is_complete()) return std::optional<std::uint64_t>();
        }
        if constexpr (!is_snapshot<S>) KVILT_TRY(collections::check_index(*backend, *collection, position, {}));
        return std::optional(count);
    }

    auto entries(const QueryScope& scope, Range&& range, ReadAtOf<BackendOf<S>> pinned) const {
        if constexpr (one_entry)
            return LookupCursor(*backend, scope.whole_key(), range, pinned);
        else
            return collections::scan_placed<all>(*backend, scope.placed_key(), std::move(range), pinned);
    }

    template <class Entries>
    static auto unseen(Entries entries, SeenRows& seen) {
        return UnseenEntries<Entries, Index>(std::move(entries), seen);
    }

    template <class Open>
    auto rows_of(const QueryScope& scope, Open open_entries) const {
        using Rows = IndexCursor<BackendOf<S>, decltype(at.pin(*backend)), decltype(open_entries(at.at())), Index>;
        return UpgradingCursor(
            Rows(*backend, at.pin(*backend), collection->rows(), collection->entry_key(), scope.rows_max, open_entries),
            collection, is_snapshot<S> ? std::nullopt : std::optional(position));
    }

    static std::string stored_key(Bytes cursor_key) { return std::string(cursor_key); }
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
