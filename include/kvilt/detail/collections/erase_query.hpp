// Erases the rows that a query of a map or table selects.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/collections/query.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// Calls erase(options), which makes several commits, and syncs once at the end instead of after each commit.
template <class Backend, class Erase>
Result<void> sync_once(Backend& backend, const WriteOptions& options, Erase erase) {
    if constexpr (Provides<Backend, Capability::syncs>) {
        KVILT_TRY(erase(WriteOptions()));
        return options.sync ? backend.sync() : Result<void>();
    } else {
        return erase(options);
    }
}

// Erases the rows that a query selects. This class is a friend of Query. `S` is the store type.
template <class S>
class QueryEraser {
    using Backend = BackendOf<S>;

public:
    QueryEraser(Backend& backend, const Collection& collection) : backend_(backend), collection_(collection) {}

    // Erases from a map.
    template <class Query>
    Result<void> erase(const Query& query, const WriteOptions& options) const {
        return erase_selected<false>(query, options, [&](const Range&, Bytes key, Bytes, const WriteOptions& each) {
            return collection_.write(
                [&](const Definition& current) { return erase_value(backend_, current, key, each); });
        });
    }

    // Erases from a table. key_of(row) returns a row's key.
    template <class Query, class IndexSet, class KeyOf>
    Result<void> erase(const Query& query, const WriteOptions& options, const IndexSet& indexes, KeyOf key_of) const {
        using Row = typename IndexSet::RowType;
        const auto erase_one = [&](const Range& selected, Bytes, Bytes value,
                                   const WriteOptions& each) -> Result<void> {
            KVILT_TRY_ASSIGN(found, decode_value<Row>(value));
            const std::string key = key_of(found);
            const auto erase = [&](std::optional<Row>& row) {
                const bool erases = row && indexes.leads_to(selected, *row, key);
                if (erases) row.reset();
                return erases;
            };
            KVILT_TRY(collection_.write([&](const Definition& current) {
                return indexes.change_row(backend_, current, key, each, true, erase);
            }));
            return {};
        };
        return erase_selected < IndexSet::count != 0 > (query, options, erase_one);
    }

private:
    // Writes a single range tombstone if possible. Otherwise calls erase_one(selected, key, value, options) per entry.
    template <bool indexed, class Query, class EraseOne>
    Result<void> erase_selected(const Query& query, const WriteOptions& options, EraseOne erase_one) const {
        // Reject a query on a snapshot, because a range tombstone would also erase entries written after the snapshot.
        if constexpr (is_snapshot<typename decltype(query.source_)::Store>)
            return failure(Errc::invalid_argument, "erase",
                           "the query reads from a snapshot, but erase() removes current entries: pass a query on the "
                           "map or table itself, or erase the keys one by one");
        KVILT_TRY_ASSIGN(selected, query.selected());
        if (static_cast<const void*>(query.source_.backend.get()) != &backend_ ||
            query.source_.collection->rows() != collection_.rows() || !is_declared(query.first_))
            return failure(Errc::invalid_argument, "erase", "the query belongs to another map or table");
        if (selected.empty()) return {};
        if constexpr (!indexed) {
            KVILT_TRY_ASSIGN(erased, collection_.write([&](const Definition& current) -> Result<bool> {
                if (query.rows_max_ != query.no_limit || !current.unknown_indexes.empty()) return false;
                KVILT_TRY(erase_range(query, selected, current.fence, options));
                return true;
            }));
            if (erased) return {};
        }
        if constexpr (decltype(query.source_)::is_map && !ordered<S>)
            return failure(Errc::invalid_argument, "erase",
                           "the shards of this store are unordered, so the query cannot have a limit");
        else
            return sync_once(backend_, options, [&](const WriteOptions& each) {
                return visit(query, selected,
                             [&](Bytes key, Bytes value) { return erase_one(selected, key, value, each); });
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
    Result<void> erase_range(const Query& query, const Range& selected, const detail::Fence& fence,
                             const WriteOptions& options) const {
        if constexpr (decltype(query.source_)::in_all_shards)
            return erase_rows<S>(backend_, selected, fence, options);
        else
            return erase_range_of_shard(backend_, shard_index(backend_, query.placed_key()), selected, fence, options);
    }

    // Calls visit(key, value) for each entry. Entries are read in chunks and the cursor is closed before visiting them,
    // because an open cursor would delay the reclamation of erased data.
    template <class Query, class Visitor>
    static Result<void> visit(const Query& query, Range rest, Visitor visit) {
        constexpr std::size_t part = 1'000;
        std::vector<std::pair<std::string, std::string>> entries;
        for (std::size_t left = query.rows_max_; left != 0; left -= entries.size()) {
            entries.clear();
            {
                auto some = query.cursor(rest, std::min(left, part));
                while (detail::step(some, query.direction()))
                    entries.emplace_back(query.source_.stored_key(some.key()), some.value());
                KVILT_TRY(some.status());
            }
            for (const auto& [key, value] : entries) KVILT_TRY(visit(key, value));
            if (entries.size() < part) return {};
            if (query.reverse_)
                rest.to = entries.back().first;
            else
                rest.from = entries.back().first + '\0'; // the smallest key after the last one
        }
        return {};
    }

    Backend& backend_;
    const Collection& collection_;
};

} // namespace kvilt::collections
