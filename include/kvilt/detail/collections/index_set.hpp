// Maintains and verifies the secondary indexes of a table.
// docs/decisions/0030-the-partition-key-places-a-row.md
#pragma once

#include <kvilt/collections/secondary_index.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>
#include <kvilt/detail/collections/index_cursor.hpp>
#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/collections/schema/rewrite_rows.hpp>
#include <kvilt/detail/collections/visit_keys.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// Index maintenance
//
// Each index entry is a separate key that points to a row (index_entry.hpp). A write reads the old row, computes its
// entries before and after the change, and commits the difference through a RowCommit.
//
// Invariants:
//   1. A row and its entries change in one atomic commit, so in any snapshot each row has exactly one entry in each
//      readable index, and each entry has a row.
//   2. The commit succeeds only if the row is unchanged since it was read. Otherwise the write starts over.
//   3. The commit also requires each unique key that it claims to be still free, or already owned by this row. Two
//      concurrent writers therefore cannot both claim one key.
//   4. Writers maintain every index that is not disabled, including indexes that are still being built and indexes that
//      only other programs declare. The fence rejects a write that was prepared for an older set of indexes.
//   5. A row and its entries have the same TTL deadline, so they expire together.
//
// Thread-safe. The Table keeps the Collection alive.
template <class Row, class... Indexes>
class IndexSet {
public:
    static constexpr std::size_t count = sizeof...(Indexes);
    using RowType = Row;
    using Entries = std::array<IndexEntry, count>;

    // `table` must declare exactly `Indexes`, in the same order.
    explicit IndexSet(const Collection& table) noexcept : table_(&table) {}

    // The key prefixes of the rows and of each index.
    const std::string& rows() const noexcept { return table_->rows(); }
    const std::string& prefix(std::size_t index) const noexcept { return table_->index_prefixes()[index]; }

    // Whether writes must maintain index entries, including those of indexes that only other programs declare.
    static bool has_entries(const Definition& current) noexcept {
        return count != 0 || !current.unknown_indexes.empty();
    }

    // Like change_value(), but also updates the index entries. Starts over if another writer changes the row or claims
    // one of its unique keys. If `options` sets no TTL, `keeps_deadline` decides whether the row keeps its deadline.
    template <class Backend, class Options, class Change>
    Result<bool> change_row(Backend& backend, const Definition& current, const std::string& key, const Options& options,
                            bool keeps_deadline, Change& change) const {
        for (;;) {
            RowCommit<Backend> commit(backend, key, current.fence);
            KVILT_TRY_ASSIGN(present, commit.read());
            const auto stored = present ? std::optional<Bytes>(commit.stored()) : std::nullopt;
            std::optional<Row> row;
            if (present) {
                KVILT_TRY_ASSIGN(decoded, decode_row<Row>(*table_, *stored));
                row.emplace(std::move(decoded));
            }
            const Entries before = entries_of(row, key);
            // Destroy the Result here. If it outlives the calls below, g++ 12 loses track of its state and warns.
            if (Result<bool> writes = change(row); !writes.has_value() || !*writes) return writes;
            const Entries after = entries_of(row, key);

            KVILT_TRY(current.fence.check());
            KVILT_TRY(commit.choose_deadline(options, keeps_deadline));
            KVILT_TRY_ASSIGN(encoded, row ? current.encode_over(*row, stored) : Result<std::string>());
            if (row)
                commit.put(key, encoded);
            else
                commit.erase(key);
            for (std::size_t n = 0; n < count; ++n)
                KVILT_TRY(commit.change_entry(current.entry, table_->indexes()[n], before[n], after[n]));
            KVILT_TRY_ASSIGN(unknown_before, unknown_entries(current, stored, key));
            KVILT_TRY_ASSIGN(unknown_after,
                             unknown_entries(current, row ? std::optional<Bytes>(encoded) : std::nullopt, key));
            for (std::size_t n = 0; n < unknown_after.size(); ++n)
                KVILT_TRY(commit.change_entry(current.entry, current.unknown_indexes[n].index, unknown_before[n],
                                              unknown_after[n]));
            KVILT_TRY_ASSIGN(written, commit.commit({.sync = options.sync}));
            if (written) return true;
        }
    }

    Entries entries_of_row(const Row& row, Bytes key) const {
        return entries_of(row, key, std::index_sequence_for<Indexes...>());
    }

    // Implements RowWork::EntriesOf.
    static Result<void> entries_of_encoded(Bytes encoded, Bytes row_key, const std::string* prefixes,
                                           IndexEntry* entries) {
        KVILT_TRY_ASSIGN(row, decode_value<Row>(encoded));
        ((*entries++ = Indexes::entry_of(row, *prefixes++, row_key)), ...);
        return {};
    }

    // Erases all rows and index entries. `S` is the store type.
    template <class S, class Backend>
    Result<void> clear(Backend& backend, const Definition& current, const WriteOptions& options) const {
        if (!has_entries(current)) return erase_rows<S>(backend, kvilt::prefix(rows()), current.fence, options);
        if constexpr (InTransaction<Backend>) {
            const auto erase = [](std::optional<Row>& row) { return std::exchange(row, std::nullopt).has_value(); };
            return visit_keys(backend, rows(), every_row, [&](const std::string& key) -> Result<void> {
                KVILT_TRY(change_row(backend, current, key, options, true, erase));
                return {};
            });
        } else {
            Batch batch;
            batch.require(current.fence);
            add_range_tombstone(batch, kvilt::prefix(rows()));
            for (const CatalogueIndex& index : current.entry.indexes)
                add_range_tombstone(batch, kvilt::prefix(row_prefix(index.number, table_marker)));
            return backend.erase_ranges(batch, options);
        }
    }

    // Whether a query over `selected`, a range of row keys or index keys, would return this row.
    bool leads_to(const Range& selected, const Row& row, Bytes key) const {
        const Entries entries = entries_of(row, key);
        return selected.contains(key) || std::any_of(entries.begin(), entries.end(), [&](const IndexEntry& entry) {
                   return selected.contains(entry.key);
               });
    }

    // Checks invariant 1 in the snapshot `pinned`, and that each row is stored under key_of(row). Returns the number of
    // rows.
    template <class Backend, class Pinned, class KeyOf>
    Result<std::uint64_t> verify(const Backend& backend, const Pinned& pinned, KeyOf key_of) const {
        std::uint64_t row_count = 0;
        const auto check_row = [&](Bytes key, Bytes value) -> Result<void> {
            ++row_count;
            KVILT_TRY_ASSIGN(row, decode_row<Row>(*table_, value));
            if (key != key_of(row)) return disagreement("a row is stored under the wrong key");
            for (const IndexEntry& entry : entries_of(row, key)) {
                bool same = false;
                KVILT_TRY(detail::view_value(backend, entry.key, pinned.at(),
                                             [&](Bytes found) { same = found == entry.value; }));
                if (!same) return disagreement("a row is missing from an index");
            }
            return {};
        };
        KVILT_TRY(for_each_entry(backend, rows(), pinned, check_row));
        for (const std::string& first : table_->index_prefixes()) {
            std::uint64_t entries = 0;
            KVILT_TRY(for_each_entry(backend, first, pinned, [&](Bytes, Bytes) {
                ++entries;
                return Result<void>();
            }));
            if (entries != row_count) return disagreement("an index has an entry that points to no row");
        }
        return row_count;
    }

private:
    // Returns the row's index entries, or empty entries if there is no row.
    Entries entries_of(const std::optional<Row>& row, Bytes key) const {
        return row ? entries_of_row(*row, key) : Entries();
    }
    template <std::size_t... n>
    Entries entries_of(const Row& row, [[maybe_unused]] Bytes key, std::index_sequence<n...>) const {
        return {Indexes::entry_of(row, prefix(n), key.substr(rows().size()))...};
    }

    Result<std::vector<IndexEntry>> unknown_entries(const Definition& current, std::optional<Bytes> row,
                                                    Bytes key) const {
        if (!row || current.unknown_indexes.empty()) return std::vector<IndexEntry>(current.unknown_indexes.size());
        return unknown_entries_of(current, *row, key.substr(rows().size()));
    }

    template <class Backend, class Pinned, class Visitor>
    static Result<void> for_each_entry(const Backend& backend, const std::string& first, const Pinned& pinned,
                                       Visitor visit) {
        for (std::size_t shard = 0; shard < shard_count(backend); ++shard) {
            auto pairs = shard_cursor(backend, shard, kvilt::prefix(first), pinned.at());
            while (pairs.next()) KVILT_TRY(visit(pairs.key(), pairs.value()));
            KVILT_TRY(pairs.status());
        }
        return {};
    }

    static std::unexpected<Error> disagreement(const char* what) {
        return failure(Errc::corruption, "verify table", what);
    }

    const Collection* table_;
};

} // namespace kvilt::collections
