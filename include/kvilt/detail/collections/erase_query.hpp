// Erases the rows that a query of a map or table selects.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/collections/query.hpp>
#include <kvilt/detail/collections/change_rows.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Erases the rows that a query selects. This class is a friend of Query. `S` is the store type.
template <class S>
class QueryEraser {
    using Backend = BackendOf<S>;

public:
    QueryEraser(Backend& backend, const Collection& collection) : backend_(backend), collection_(collection) {}

    // Erases from a map.
    template <class Query>
    Result<void> erase(const Query& query, const WriteOptions& options) const {
        const auto erase_some = [&](const Definition& current, const Range&, const std::vector<std::string>& keys) {
            const auto add = [](Bytes key, const detail::StoredValue&, Batch& batch) {
                batch.add({.key = key, .cell = {.kind = RecordKind::tombstone}});
                return Result<void>();
            };
            return collections::change_rows(backend_, current, keys, add, [&](const std::string& key) -> Result<void> {
                KVILT_TRY(collections::erase_value(backend_, current, key, WriteOptions()));
                return {};
            });
        };
        const auto row_key = [](Bytes key, Bytes) { return Result<std::string>(key); };
        return erase_selected<false>(query, options, row_key, erase_some);
    }

    // Erases from a table. key_of(row) returns a row's key.
    template <class Query, class IndexSet, class KeyOf>
    Result<void> erase(const Query& query, const WriteOptions& options, const IndexSet& indexes, KeyOf key_of) const {
        using Row = typename IndexSet::RowType;
        const auto erase_some = [&](const Definition& current, const Range& selected,
                                    const std::vector<std::string>& keys) {
            const auto add = [&](Bytes key, const detail::StoredValue& row, Batch& batch) {
                return indexes.add_erase(batch, current, selected, key, row.value);
            };
            return collections::change_rows(backend_, current, keys, add, [&](const std::string& key) -> Result<void> {
                const auto erase = [&](std::optional<Row>& row) {
                    const bool erases = row && indexes.leads_to(selected, *row, key);
                    if (erases) row.reset();
                    return erases;
                };
                KVILT_TRY(indexes.change_row(backend_, current, key, WriteOptions(), true, erase));
                return {};
            });
        };
        const auto row_key = [&](Bytes, Bytes value) -> Result<std::string> {
            KVILT_TRY_ASSIGN(found, decode_value<Row>(value));
            return key_of(found);
        };
        return erase_selected<(IndexSet::count != 0)>(query, options, row_key, erase_some);
    }

private:
    // Writes a single range tombstone if possible. Otherwise calls erase_some(definition, selected, keys) with
    // chunks of the keys that row_key(key, value) returns for the query's entries.
    template <bool indexed, class Query, class RowKeyOf, class EraseSome>
    Result<void> erase_selected(const Query& query, const WriteOptions& options, RowKeyOf row_key,
                                EraseSome erase_some) const {
        // Reject a query on a snapshot, because a range tombstone would also erase entries written after the snapshot.
        if constexpr (is_snapshot<typename decltype(query.source_)::Store>)
            return failure(Errc::invalid_argument, "erase",
                           "the query reads from a snapshot, but erase() removes current entries: pass a query on the "
                           "map or table itself, or erase the keys one by one");
        KVILT_TRY_ASSIGN(selected, query.selected());
        if (static_cast<const void*>(query.source_.backend.get()) != &backend_ ||
            query.source_.collection->rows() != collection_.rows() || !is_declared(query.first_))
            return failure(Errc::invalid_argument, "erase", "the query belongs to another map or table");
        if (query.starts_over_)
            return failure(Errc::invalid_argument, "erase",
                           "the page token is empty, so the query starts over: test the token, and omit after()");
        if (selected.empty()) return {};
        // The caller syncs once, after all commits. A store that cannot sync must say so before the first one.
        if constexpr (!Provides<Backend, Capability::syncs>)
            if (options.sync) KVILT_TRY(detail::sync_unwritten(backend_, collection_.rows()));
        if constexpr (!indexed && !Provides<Backend, Trait::partition_commits>) {
            KVILT_TRY_ASSIGN(erased,
                             collection_.write(RecordKind::tombstone, [&](const Definition& current) -> Result<bool> {
                                 if (query.rows_max_ != query.no_limit || !current.unknown_indexes.empty())
                                     return false;
                                 KVILT_TRY(erase_range(query, selected, current.schema_check, options));
                                 return true;
                             }));
            if (erased) return {};
        }
        if constexpr (decltype(query.source_)::is_map && !ordered<S>)
            return failure(Errc::invalid_argument, "erase",
                           "the shards of this store are unordered, so the query cannot have a limit");
        else
            return visit(query, selected, row_key, [&](const std::vector<std::string>& keys) {
                return collection_.write(RecordKind::tombstone, [&](const Definition& current) {
                    return erase_some(current, selected, keys);
                });
            });
    }

    // Whether a query that starts at the key `first` reads this collection's rows or one of its declared indexes. It
    // may not, if the query was built from another version of the table that declares other indexes.
    bool is_declared(Bytes first) const {
        for (const std::string& index : collection_.index_prefixes())
            if (first.starts_with(index)) return true;
        return first.empty() || first.starts_with(collection_.rows());
    }

    template <class Query>
    Result<void> erase_range(const Query& query, const Range& selected, const detail::SchemaCheck& schema_check,
                             const WriteOptions& options) const {
        if constexpr (decltype(query.source_)::in_all_shards)
            return collections::erase_rows<S>(backend_, selected, schema_check, options);
        else
            return collections::erase_range_of_shard(backend_, collections::shard_index(backend_, query.placed_key()),
                                                     selected, schema_check, options);
    }

    // Calls visit(row keys) for each chunk of entries. The cursor is closed before the call, because an open cursor
    // would delay the reclamation of erased data.
    template <class Query, class RowKeyOf, class Visitor>
    static Result<void> visit(const Query& query, Range rest, RowKeyOf row_key, Visitor visit) {
        constexpr std::size_t part = 1'000;
        std::vector<std::string> keys;
        for (std::size_t left = query.rows_max_; left != 0; left -= keys.size()) {
            keys.clear();
            std::string last;
            {
                auto some = query.cursor(rest, std::min(left, part));
                while (detail::step(some, query.direction())) {
                    last = query.source_.stored_key(some.key());
                    KVILT_TRY_ASSIGN(key, row_key(last, some.value()));
                    keys.push_back(std::move(key));
                }
                KVILT_TRY(some.status());
            }
            if (!keys.empty()) KVILT_TRY(visit(keys));
            if (keys.size() < part) return {};
            if (query.reverse_)
                rest.to = last;
            else
                rest.from = last + '\0'; // the smallest key after the last one
        }
        return {};
    }

    Backend& backend_;
    const Collection& collection_;
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
