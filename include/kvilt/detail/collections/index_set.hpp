// Maintains and verifies the secondary indexes of a table.
// docs/decisions/0030-place-table-rows-by-partition-key.md
#pragma once

#include <kvilt/collections/secondary_index.hpp>
#include <kvilt/detail/collections/change_rows.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>
#include <kvilt/detail/collections/id_sequence.hpp>
#include <kvilt/detail/collections/index_cursor.hpp>
#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/collections/schema/rewrite_rows.hpp>
#include <kvilt/detail/collections/visit_keys.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Reads the row `key` and those of its `entries` that are in unique indexes: see IndexSet::prefetch().
template <class Backend>
[[KVILT_NOINLINE]] Result<void> prefetch_unique_keys(const Backend& transaction, const Collection& table,
                                                     const std::string& key, std::span<const IndexEntry> entries) {
    std::vector<std::string> keys{key};
    for (const IndexEntry& entry : entries)
        for (std::size_t n = 0; n < table.indexes().size(); ++n)
            if (table.indexes()[n].unique && entry.key.starts_with(table.index_prefixes()[n]))
                keys.push_back(entry.key);
    return collections::prefetch(transaction, keys);
}

// Whether the store has each of these entries. A remote store is asked for all of them at once.
template <class Backend>
Result<bool> has_all_entries(const Backend& backend, const std::vector<IndexEntry>& entries, ReadAtOf<Backend> at) {
    std::vector<Bytes> keys;
    for (const IndexEntry& entry : entries) keys.push_back(entry.key);
    std::size_t same = 0;
    const auto compare = [&](std::size_t n, const Record& found) { same += found.cell.value == entries[n].value; };
    if constexpr (MayBeRemote<Backend>)
        KVILT_TRY(detail::read_many(backend, keys, at, compare));
    else
        KVILT_TRY(detail::read_one_by_one(backend, keys, at, compare));
    return same == entries.size();
}

// Index maintenance
//
// Each index entry is a separate key that points to a row (index_entry.hpp). A write reads the old row, computes its
// entries before and after the change, and commits the difference through a RowCommit.
//
// Invariants:
//   1. A row and its entries change in one atomic commit, so in any snapshot each row has exactly one entry in each
//      readable index (or one for each distinct element, if the index is multi-valued), and each entry has a row.
//   2. The commit succeeds only if the row is unchanged since it was read. Otherwise the write starts over.
//   3. The commit also requires each unique key that it claims to be still free, or already owned by this row. Two
//      concurrent writers therefore cannot both claim one key.
//   4. Writers maintain every index that is not disabled, including indexes that are still being built and indexes that
//      only other programs declare. The schema check rejects a write that was prepared for an older set of indexes.
//   5. A row and its entries have the same TTL deadline, so they expire together.
//
// If any program declares AutoIncrement, a write also maintains the table's IdSequence.
//
// Thread-safe. The Table keeps the Collection alive.
template <class Row, bool has_sequence, class... Indexes>
class IndexSet {
    static constexpr bool multi_valued = (Indexes::multi_valued || ...);

public:
    static constexpr std::size_t count = sizeof...(Indexes);
    static constexpr bool has_computed_keys = (Indexes::is_computed || ...);
    using RowType = Row;
    // A row's entries in each index. Only tables with a multi-valued index pay for the vectors.
    using Entries = std::array<std::conditional_t<multi_valued, std::vector<IndexEntry>, IndexEntry>, count>;

    // `table` must declare exactly `Indexes`, in the same order.
    explicit IndexSet(const Collection& table) noexcept : table_(&table) {
        KVILT_ASSERT(table.indexes().size() == count);
    }

    // The key prefixes of the rows and of each index.
    const std::string& rows() const noexcept { return table_->rows(); }
    const std::string& prefix(std::size_t index) const noexcept { return table_->index_prefixes()[index]; }

    // Whether writes must maintain index entries, including those of indexes that only other programs declare, or a
    // sequence.
    static bool has_entries(const Definition& current) noexcept {
        return count != 0 || has_sequence || current.has_unknown_entries;
    }

    // Like change_value(), but also updates the index entries. Starts over if another writer changes the row or claims
    // one of its unique keys. If `options` sets no TTL, `keeps_deadline` decides whether the row keeps its deadline.
    // `chosen` is the sequence that has just chosen the row's id, if any. Returns false if another writer got that id.
    template <class Backend, class Options, class Change>
    Result<bool> change_row(Backend& backend, const Definition& current, const std::string& key, const Options& options,
                            bool keeps_deadline, Change& change, const IdSequence<Backend>* chosen = nullptr) const {
        KVILT_ASSERT(key.starts_with(rows()));
        for (bool guesses = !collections::in_transaction(backend) && collections::is_remote(backend);;
             guesses = false) {
            RowCommit<Backend> commit(backend, key, current.schema_check);
            if (guesses) commit.guess_unique_keys();
            if (!guesses || chosen == nullptr) KVILT_TRY(commit.read()); // a new id has no row yet
            const bool present = commit.is_present();
            const auto stored = present ? std::optional<Bytes>(commit.stored()) : std::nullopt;
            std::optional<Row> row;
            if (present) {
                KVILT_TRY_ASSIGN(decoded, decode_row<Row>(*table_, key, *stored));
                row.emplace(std::move(decoded));
            }
            const Entries before = entries_of(row, key);
            // Destroy the Result here. If it outlives the calls below, g++ 12 loses track of its state and warns.
            if (Result<bool> writes = change(row); !writes.ok() || !*writes) return writes;
            const Entries after = entries_of(row, key);

            KVILT_TRY(current.schema_check.check());
            KVILT_TRY(commit.choose_deadline(options, keeps_deadline));
            KVILT_TRY_ASSIGN(encoded, row ? current.encode_over(*row, stored) : Result<std::string>());
            if (row)
                commit.put(key, encoded);
            else
                commit.erase(key);
            EntryChanges<> changes;
            for (std::size_t n = 0; n < count; ++n)
                if constexpr (multi_valued)
                    changes.add(table_->indexes()[n], before[n], after[n]);
                else
                    KVILT_TRY(commit.change_entry(current.entry, table_->indexes()[n], before[n], after[n]));
            std::optional<IdSequence<Backend>> unknown_sequence;
            if (current.has_unknown_entries) [[unlikely]] {
                KVILT_TRY(changes.add_unknown(current, stored, row ? std::optional<Bytes>(encoded) : std::nullopt,
                                              Bytes(key).substr(rows().size())));
                if (current.has_unknown_sequence)
                    KVILT_TRY(unknown_sequence.emplace(backend, *table_, current).raise(commit, key, !present));
            }
            for (const auto& one : changes.list)
                KVILT_TRY(commit.change_entry(current.entry, *one.index, one.before, one.after));
            [[maybe_unused]] auto sequence = sequence_in(backend, current);
            if constexpr (has_sequence)
                if (!present || !row || commit.moves_deadline()) {
                    KVILT_TRY_ASSIGN(is_own, sequence.cover(commit, key, !present, chosen, guesses));
                    if (!is_own) return false;
                }
            KVILT_TRY_ASSIGN(written, commit.commit(options));
            if (written) return true;
        }
    }

    // Precedes a change_row() that will write `row`. A transaction cannot guess that unique keys are free, because it
    // must report a violation at once. In a remote store, it therefore reads them together with the row.
    template <class Backend>
    Result<void> prefetch([[maybe_unused]] const Backend& backend, [[maybe_unused]] const Row& row,
                          [[maybe_unused]] const std::string& key) const {
        if constexpr (count != 0 && MayBeInTransaction<Backend> && MayBeRemote<Backend>)
            if (collections::is_remote(backend) && collections::in_transaction(backend)) [[unlikely]]
                return collections::prefetch_unique_keys(backend, *table_, key, entries_of_row(row, key));
        return {};
    }

    template <class Backend>
    auto sequence_in([[maybe_unused]] Backend& backend, [[maybe_unused]] const Definition& current) const {
        if constexpr (has_sequence)
            return IdSequence<Backend>(backend, *table_, current);
        else
            return nullptr;
    }

    // Returns a single range of the row's entries in all indexes.
    auto entries_of_row(const Row& row, Bytes key) const {
        if constexpr (multi_valued) {
            std::vector<IndexEntry> all;
            for (std::vector<IndexEntry>& list : entries_of(row, key, std::index_sequence_for<Indexes...>()))
                for (IndexEntry& entry : list) all.push_back(std::move(entry));
            return all;
        } else {
            return entries_of(row, key, std::index_sequence_for<Indexes...>());
        }
    }

    // Implements EntriesOf.
    static Result<void> entries_of_encoded(Bytes encoded, Bytes row_key, const std::string* prefixes,
                                           std::vector<IndexEntry>* entries) {
        auto row = decode_value<Row>(encoded);
        if (!row.ok()) return std::unexpected(std::move(row).error());
        (Indexes::assign_entries(*entries++, *row, *prefixes++, row_key), ...);
        return {};
    }

    // Erases all rows and index entries. `S` is the store type.
    template <class S, class Backend>
    Result<void> clear(Backend& backend, const Definition& current, const WriteOptions& options) const {
        constexpr bool erases_ranges = !Provides<Backend, Trait::partition_commits>;
        if constexpr (erases_ranges)
            if (!has_entries(current))
                return collections::erase_rows<S>(backend, kvilt::prefix(rows()), current.schema_check, options);
        if constexpr (erases_ranges && !AlwaysInTransaction<Backend>)
            if (!collections::in_transaction(backend)) {
                Batch batch;
                batch.require(current.schema_check);
                add_range_tombstone(batch, kvilt::prefix(rows()));
                for (const CatalogueIndex& index : current.entry.indexes)
                    add_range_tombstone(batch, kvilt::prefix(entries_of_index(current.entry, index)));
                return backend.erase_ranges(batch, options);
            }
        if constexpr (MayBeInTransaction<Backend> || !erases_ranges) {
            const auto erase = [](std::optional<Row>& row) { return std::exchange(row, std::nullopt).has_value(); };
            return collections::visit_chunks(backend, rows(), every_row, [&](const std::vector<std::string>& keys) {
                return collections::change_each(backend, keys, [&](const std::string& key) -> Result<void> {
                    KVILT_TRY(change_row(backend, current, key, options, true, erase));
                    return {};
                });
            });
        } else {
            std::unreachable();
        }
    }

    // Adds the erasure of a stored row and its entries, if a query over `selected` returns it. No unique index
    // may be `building`, and the caller must have brought the sequence up to date.
    Result<void> add_erase(Batch& batch, const Definition& current, const Range& selected, Bytes key,
                           Bytes stored) const {
        KVILT_TRY_ASSIGN(row, decode_row<Row>(*table_, key, stored));
        if (!selected.contains(key) && !leads_to(selected, row, key)) return {};
        EntryChanges<> unknown;
        KVILT_TRY(unknown.add_unknown(current, stored, std::nullopt, key.substr(rows().size())));
        const auto erase = [&](Bytes one) { batch.add({.key = one, .cell = {.kind = RecordKind::tombstone}}); };
        erase(key);
        for (const IndexEntry& entry : entries_of_row(row, key)) erase(entry.key);
        for (const auto& one : unknown.list) erase(one.before.key);
        return {};
    }

    // Whether a query over `selected`, a range of row keys or index keys, would return this row.
    bool leads_to(const Range& selected, const Row& row, Bytes key) const {
        const auto entries = entries_of_row(row, key);
        return selected.contains(key) || std::any_of(entries.begin(), entries.end(), [&](const IndexEntry& entry) {
                   return selected.contains(entry.key);
               });
    }

    // Checks invariant 1 in the snapshot `pinned`, and that each row is stored under key_of(row). Returns the number of
    // rows.
    template <class Backend, class Pinned, class KeyOf>
    Result<std::uint64_t> verify(const Backend& backend, const Pinned& pinned, KeyOf key_of) const {
        constexpr std::size_t unchecked_max = 1'024;
        std::uint64_t row_count = 0;
        std::uint64_t expected = 0;
        std::vector<IndexEntry> unchecked;
        const auto check_entries = [&]() -> Result<void> {
            KVILT_TRY_ASSIGN(has_all, collections::has_all_entries(backend, unchecked, pinned.at()));
            expected += std::exchange(unchecked, {}).size();
            if (has_all) return {};
            return disagreement("a row is missing from an index; if the index has a computed key whose function has "
                                "changed, raise its version");
        };
        const auto check_row = [&](Bytes key, Bytes value) -> Result<void> {
            ++row_count;
            KVILT_TRY_ASSIGN(row, decode_row<Row>(*table_, key, value));
            if (key != key_of(row)) return disagreement("a row is stored under the wrong key");
            for (IndexEntry& entry : entries_of_row(row, key)) unchecked.push_back(std::move(entry));
            return unchecked.size() < unchecked_max ? Result<void>() : check_entries();
        };
        KVILT_TRY(for_each_entry(backend, rows(), pinned, check_row));
        KVILT_TRY(check_entries());
        std::uint64_t entries = 0;
        for (const std::string& first : table_->index_prefixes())
            KVILT_TRY(for_each_entry(backend, first, pinned, [&](Bytes, Bytes) {
                ++entries;
                return Result<void>();
            }));
        if (entries != expected) return disagreement("an index has an entry that points to no row");
        return row_count;
    }

private:
    // Returns the row's index entries, or empty entries if there is no row.
    Entries entries_of(const std::optional<Row>& row, Bytes key) const {
        return row ? entries_of(*row, key, std::index_sequence_for<Indexes...>()) : Entries();
    }
    template <std::size_t... n>
    Entries entries_of(const Row& row, [[maybe_unused]] Bytes key, std::index_sequence<n...>) const {
        if constexpr (multi_valued)
            return {Indexes::entries_of(row, prefix(n), key.substr(rows().size()))...};
        else
            return {Indexes::entry_of(row, prefix(n), key.substr(rows().size()))...};
    }

    template <class Backend, class Pinned, class Visitor>
    static Result<void> for_each_entry(const Backend& backend, const std::string& first, const Pinned& pinned,
                                       Visitor visit) {
        for (std::size_t shard = 0; shard < collections::shard_count(backend); ++shard) {
            auto pairs = collections::shard_cursor(backend, shard, kvilt::prefix(first), pinned.at());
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

} // namespace kvilt::inline KVILT_ABI::detail::collections
