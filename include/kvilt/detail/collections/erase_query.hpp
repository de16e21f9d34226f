// Erases the rows that a query of a table selects.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/collections/query.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>
#include <kvilt/detail/collections/index_set.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// Calls erase(options), which commits several times. All of it is synced together at the end.
template <class Backend, class Erase>
Result<void> sync_once(Backend& backend, const WriteOptions& options, Erase erase) {
    if constexpr (Provides<Backend, Capability::syncs>) {
        KVILT_TRY(erase(WriteOptions()));
        return options.sync ? backend.sync() : Result<void>();
    } else {
        return erase(options);
    }
}

// A friend of Query. `S` is the type of the store.
template <class S, class Row, class... Indexes>
class QueryEraser {
    using Backend = BackendOf<S>;

public:
    QueryEraser(Backend& backend, const IndexSet<Row, Indexes...>& indexes) : backend_(backend), indexes_(indexes) {}

    // key_of(row) returns the key of a row.
    template <class Query, class KeyOf>
    Result<void> erase(const Query& query, const WriteOptions& options, KeyOf key_of) const {
        KVILT_TRY_ASSIGN(selected, query.selected());
        if (selected.empty()) return {};
        if (query.source_.source.backend.get() != &backend_ || !indexes_.answers(query.first_))
            return failure(Errc::invalid_argument, "erase", "the query is one of another table");
        const Collection& table = *indexes_.collection();
        if constexpr (sizeof...(Indexes) == 0 && !InTransaction<Backend>) {
            KVILT_TRY_ASSIGN(erased, write_rows(backend_, table, [&](const Definition& current) -> Result<bool> {
                                 if (query.rows_max_ != query.no_limit || indexes_.has_entries(current)) return false;
                                 KVILT_TRY(erase_range(query, selected, current.fence, options));
                                 return true;
                             }));
            if (erased) return {};
        }
        return sync_once(backend_, options, [&](const WriteOptions& each) {
            return visit(query, selected, [&](const Row& found) -> Result<void> {
                const std::string key = key_of(found);
                const auto erase = [&](std::optional<Row>& row) {
                    const bool erases = row && indexes_.leads_to(selected, *row, key);
                    if (erases) row.reset();
                    return erases;
                };
                KVILT_TRY(write_rows(backend_, table, [&](const Definition& current) {
                    return indexes_.change_row(backend_, current, key, each, true, erase);
                }));
                return {};
            });
        });
    }

private:
    template <class Query>
    Result<void> erase_range(const Query& query, const Range& selected, const Fence& fence,
                             const WriteOptions& options) const {
        if constexpr (decltype(query.source_.source)::in_all_shards)
            return erase_rows<S>(backend_, selected, fence, options);
        else
            return erase_range_of_shard(backend_, shard_index(backend_, query.placed_key()), selected, fence, options);
    }

    // Calls visit(row) for each row. No scan is open meanwhile, because it would hold back what is freed.
    template <class Query, class Visitor>
    static Result<void> visit(const Query& query, Range rest, Visitor visit) {
        constexpr std::size_t part = 1'000;
        std::vector<Row> rows;
        for (std::size_t left = query.rows_max_; left != 0; left -= rows.size()) {
            rows.clear();
            {
                auto some = query.cursor(rest, std::min(left, part));
                while (detail::step(some, query.direction())) {
                    KVILT_TRY_ASSIGN(row, decode_value<Row>(some.value()));
                    rows.push_back(std::move(row));
                    (query.reverse_ ? *rest.to : rest.from) = some.key();
                }
                KVILT_TRY(some.status());
            }
            if (!query.reverse_) rest.from.push_back('\0'); // the least key above the last one
            for (const Row& row : rows) KVILT_TRY(visit(row));
            if (rows.size() < part) return {};
        }
        return {};
    }

    Backend& backend_;
    const IndexSet<Row, Indexes...>& indexes_;
};

} // namespace kvilt::collections
