// The indexes of a table: writes their entries in the same commit as the row, builds and checks them.
// docs/decisions/0030-the-partition-key-places-a-row.md
#pragma once

#include <kvilt/collections/catalogue.hpp>
#include <kvilt/collections/erase_rows.hpp>
#include <kvilt/collections/index_cursor.hpp>
#include <kvilt/collections/row_commit.hpp>
#include <kvilt/collections/secondary_index.hpp>
#include <kvilt/collections/unique_violation.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// Copies are cheap enough for a table to be copied. Thread-safe.
template <class Row, class... Indexes>
class IndexSet {
    static constexpr std::size_t count = sizeof...(Indexes);
    using Entries = std::array<IndexEntry, count>;

public:
    // The indexes of `table` are these, in the same order.
    IndexSet(const CatalogueEntry& table, std::shared_ptr<const OlderRows> older)
        : rows_(row_prefix(table.number, table_marker)), older_(std::move(older)) {
        for (std::size_t n = 0; n < count; ++n) prefixes_[n] = row_prefix(table.indexes[n].number, table_marker);
        if constexpr (count != 0) table_ = std::make_shared<const CatalogueEntry>(table);
    }

    // The beginning of the keys of all rows, and of all entries of an index.
    const std::string& rows() const noexcept { return rows_; }
    const std::string& prefix(std::size_t index) const noexcept { return prefixes_[index]; }
    const std::shared_ptr<const OlderRows>& older() const noexcept { return older_; }

    // Calls change(std::optional<Row>&) with the row of `key`, which it may replace, set or reset, and writes the
    // result with all entries that differ. As change_value() does, it begins again if another thread has changed the
    // row, or has taken a place in a unique index. `deadline_stays` says whether a row without a new deadline keeps the
    // one that it has.
    template <class Node, class Options, class Change>
    Result<bool> change_row(Node& node, const std::string& key, const Options& options, bool deadline_stays,
                            Change change) const {
        for (;;) {
            RowCommit<Node> commit(node, key);
            KVILT_TRY_ASSIGN(present, commit.read());
            std::optional<Row> row;
            if (present) {
                KVILT_TRY_ASSIGN(decoded, decode_row<Row>(older_.get(), commit.stored()));
                row.emplace(std::move(decoded));
            }
            const Entries before = entries_of(row, key);
            KVILT_TRY_ASSIGN(writes, Result<bool>(change(row)));
            if (!writes) return false;
            const Entries after = entries_of(row, key);

            KVILT_TRY(commit.choose_deadline(options, deadline_stays));
            if (row)
                commit.put(key, ValueBytes<Row>(*row));
            else
                commit.erase(key);
            for (std::size_t index = 0; index < count; ++index)
                KVILT_TRY(change_entry(node, index, before[index], after[index], commit));
            KVILT_TRY_ASSIGN(written, commit.commit({.sync = options.sync}));
            if (written) return true;
        }
    }

    // For a bulk load into a table without rows: adds a row with its entries to a batch.
    void load_in(Batch& batch, const Row& row, const std::string& key, const void* node,
                 const std::shared_ptr<const void>& use) const {
        batch.add_row({.key = key, .cell = {.value = ValueBytes<Row>(row)}}, node, use);
        for (const IndexEntry& entry : entries_of(row, key, std::index_sequence_for<Indexes...>()))
            batch.add_row({.key = entry.key, .cell = {.value = entry.value}}, node, use);
    }

    // Adds the entries of all rows to these indexes, beside threads that write rows. Errc::exists: two rows have the
    // same members of a unique index.
    template <class Node>
    Result<void> build(Node& node, const std::vector<std::size_t>& indexes) const {
        return visit_keys(node, [&](const std::string& key) { return build_row(node, key, indexes); });
    }

    // Erases all rows and entries of the table, which is in a store of type S.
    template <class S, class Node>
    Result<void> clear(Node& node, const WriteOptions& options) const {
        if constexpr (count == 0) {
            return erase_rows<S>(node, kvilt::prefix(rows_), options);
        } else if constexpr (InTransaction<Node>) {
            const auto erase = [](std::optional<Row>& row) { return std::exchange(row, std::nullopt).has_value(); };
            return visit_keys(node, [&](const std::string& key) -> Result<void> {
                KVILT_TRY(change_row(node, key, options, true, erase));
                return {};
            });
        } else {
            Batch batch;
            add_range_tombstone(batch, kvilt::prefix(rows_));
            for (const std::string& prefix : prefixes_) add_range_tombstone(batch, kvilt::prefix(prefix));
            return cluster::erase_ranges(node, batch, options);
        }
    }

    // Whether a query whose keys begin with `first` is one of this table.
    bool answers(Bytes first) const noexcept {
        return first.starts_with(rows_) || std::any_of(prefixes_.begin(), prefixes_.end(),
                                                       [&](const auto& prefix) { return first.starts_with(prefix); });
    }
    // Whether a query that selects these keys, of rows or of entries, finds the row.
    bool leads_to(const Range& selected, const Row& row, Bytes key) const {
        const Entries entries = entries_of(row, key);
        return selected.contains(key) || std::any_of(entries.begin(), entries.end(), [&](const IndexEntry& entry) {
                   return selected.contains(entry.key);
               });
    }

    // Checks that each row lies under its own key, which key_of(row) returns, and that it has its entries and no entry
    // is without a row, all as of one moment. Returns the number of rows.
    template <class Node, class KeyOf>
    Result<std::uint64_t> verify(const Node& node, KeyOf key_of) const {
        const ReadPoint<Node> moment(node);
        std::uint64_t rows = 0;
        const auto check_row = [&](Bytes key, Bytes value) -> Result<void> {
            ++rows;
            KVILT_TRY_ASSIGN(row, decode_row<Row>(older_.get(), value));
            if (key != key_of(row)) return disagreement("a row lies under the key of another one");
            for (const IndexEntry& entry : entries_of(row, key)) {
                bool same = false;
                KVILT_TRY(node.view(entry.key, moment.mark(), [&](Bytes found) { same = found == entry.value; }));
                if (!same) return disagreement("a row has no entry in an index");
            }
            return {};
        };
        KVILT_TRY(for_each_pair(node, rows_, moment, check_row));
        for (const std::string& prefix : prefixes_) {
            std::uint64_t entries = 0;
            KVILT_TRY(for_each_pair(node, prefix, moment, [&](Bytes, Bytes) {
                ++entries;
                return Result<void>();
            }));
            if (entries != rows) return disagreement("an index has an entry without a row");
        }
        return rows;
    }

private:
    // Calls visit(key) for each row. No scan is open meanwhile, because it would hold back what is freed.
    template <class Node, class Visitor>
    Result<void> visit_keys(Node& node, Visitor visit) const {
        constexpr std::size_t keys_max = 1'000;
        std::vector<std::string> keys;
        for (std::size_t shard = 0; shard < shard_count(node); ++shard) {
            Range rest = kvilt::prefix(rows_);
            do {
                keys.clear();
                {
                    auto rows = scan_shard(node, shard, rest);
                    while (keys.size() < keys_max && rows.next()) keys.emplace_back(rows.key());
                    KVILT_TRY(rows.status());
                }
                for (const std::string& key : keys) KVILT_TRY(visit(key));
                if (!keys.empty()) rest.from = keys.back() + '\0';
            } while (keys.size() == keys_max);
        }
        return {};
    }

    // The entries of a row, all empty if there is no row.
    Entries entries_of(const std::optional<Row>& row, Bytes key) const {
        if (!row) return {};
        return entries_of(*row, key, std::index_sequence_for<Indexes...>());
    }
    template <std::size_t... n>
    Entries entries_of(const Row& row, Bytes key, std::index_sequence<n...>) const {
        return {Indexes::entry_of(row, prefixes_[n], key.substr(rows_.size()))...};
    }

    template <class Node>
    Result<void> change_entry(const Node& node, std::size_t index, const IndexEntry& before, const IndexEntry& after,
                              RowCommit<Node>& commit) const {
        if (before == after && !commit.moves_deadline()) return {};
        if (before != after && !before.key.empty()) commit.erase(before.key);
        return after.key.empty() ? Result<void>() : put_entry(node, index, after, commit);
    }

    template <class Node>
    Result<void> put_entry(const Node& node, std::size_t index, const IndexEntry& entry,
                           RowCommit<Node>& commit) const {
        constexpr std::array<bool, count> unique{Indexes::unique...};
        if (unique[index]) {
            std::string row;
            KVILT_TRY_ASSIGN(taken, node.view(entry.key, std::nullopt, [&](Bytes value) { row = value; }));
            if (taken && row != entry.value) return unique_violation(*table_, index, row);
            // Another thread may take or free the place before the commit.
            commit.expect(entry.key, taken ? std::optional<Bytes>(entry.value) : std::nullopt);
            if (taken && !commit.moves_deadline()) return {};
        }
        commit.put(entry.key, entry.value);
        return {};
    }

    // Adds the entries of one row, unless it has gone meanwhile. Writes the row with the present type: an older one
    // could get other members later, from another initializer or function, and its entries would not fit any more.
    template <class Node>
    Result<void> build_row(Node& node, const std::string& key, const std::vector<std::size_t>& indexes) const {
        for (;;) {
            RowCommit<Node> commit(node, key);
            KVILT_TRY_ASSIGN(present, commit.read());
            if (!present) return {};
            KVILT_TRY_ASSIGN(row, decode_row<Row>(older_.get(), commit.stored()));
            const Entries entries = entries_of(row, key);
            KVILT_TRY(commit.choose_deadline(WriteOptions(), true));
            if (older_ != nullptr && !older_->is_present(commit.stored())) commit.put(key, ValueBytes<Row>(row));
            for (const std::size_t index : indexes) KVILT_TRY(put_entry(node, index, entries[index], commit));
            KVILT_TRY_ASSIGN(written, commit.commit({}));
            if (written) return {};
        }
    }

    template <class Node, class Visitor>
    static Result<void> for_each_pair(const Node& node, const std::string& first, const ReadPoint<Node>& moment,
                                      Visitor visit) {
        for (std::size_t shard = 0; shard < shard_count(node); ++shard) {
            auto pairs = scan_shard(node, shard, kvilt::prefix(first), moment.mark());
            while (pairs.next()) KVILT_TRY(visit(pairs.key(), pairs.value()));
            KVILT_TRY(pairs.status());
        }
        return {};
    }

    static std::unexpected<Error> disagreement(const char* what) {
        return failure(Errc::corruption, "verify table", what);
    }

    std::string rows_;
    std::array<std::string, count> prefixes_{};
    std::shared_ptr<const OlderRows> older_;
    std::shared_ptr<const CatalogueEntry> table_{}; // for messages; nullptr if there are no indexes
};

} // namespace kvilt::collections
