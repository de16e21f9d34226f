// Implements the passes over all rows of a collection.
#pragma once

#include <kvilt/detail/collections/change_rows.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>
#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/collections/schema/batched_upgrade.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/rewrite_rows.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>
#include <kvilt/detail/collections/visit_keys.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Step 4 of an upgrade while others may write: see Upgrade. A staged row is erased in the commit that moves it, so the
// pass resumes by itself. Every write changes a row's tag, so a batch need not compare deadlines or staged rows.
template <class Backend>
class ConcurrentMove {
public:
    ConcurrentMove(const RowWork& work, const Definition& table)
        : backend_(*work.backend), table_(table), rows_(rows_of(table.entry)),
          staging_(row_prefix(table.entry.staging)) {}

    Result<void> run() {
        detail::engine::WorkMemory::Loan memory(detail::work_memory_of(backend_));
        for (std::string from;; from = staged_.back().key + '\0') {
            staged_.clear();
            KVILT_TRY_ASSIGN(chunk, scan_chunk(backend_, memory, staging_, from));
            if (chunk.empty()) break;
            staged_ = std::move(chunk);
            KVILT_TRY(move_chunk());
        }
        KVILT_TRY_ASSIGN(orphans, scan_chunk(backend_, memory, staging_, {}, 1)); // their rows have been erased
        if (orphans.empty()) return {};
        KVILT_TRY(table_.catalogue->settle());
        return erase_unused(backend_, prefix(staging_));
    }

private:
    Result<void> move_chunk() {
        std::vector<std::string> keys;
        for (const ScannedRow& one : staged_) keys.push_back(rows_ + one.key);
        const auto add = [&](Bytes key, const detail::StoredValue& row, Batch& batch) {
            const ScannedRow& staged = staged_form(key);
            batch.add({.key = staging_ + staged.key, .cell = {.kind = RecordKind::tombstone}});
            const DeadlineStamp stamp(row.deadline);
            if (table_.predates_migration(row.value))
                batch.add({.key = key, .cell = {.stamp = stamp.bytes(), .value = staged.stored.value}});
            return Result<void>();
        };
        KVILT_TRY(change_rows(backend_, table_, keys, add,
                              [&](const std::string& key) { return until_committed([&] { return move_row(key); }); }));
        return {};
    }

    Result<bool> move_row(const std::string& key) {
        const ScannedRow& staged = staged_form(key);
        RowCommit<Backend> commit(backend_, key, table_.schema_check);
        KVILT_TRY_ASSIGN(present, commit.read());
        KVILT_TRY(commit.choose_deadline(WriteOptions(), true));
        commit.erase(staging_ + staged.key);
        if (present && table_.predates_migration(commit.stored())) commit.put(key, staged.stored.value);
        return commit.commit({});
    }

    const ScannedRow& staged_form(Bytes key) const {
        return *std::lower_bound(staged_.begin(), staged_.end(), key.substr(rows_.size()),
                                 [](const ScannedRow& row, Bytes wanted) { return row.key < wanted; });
    }

    Backend backend_;
    const Definition& table_;
    std::string rows_;
    std::string staging_;
    std::vector<ScannedRow> staged_{};
};

// Returns a copy of the entry with every superseded schema set to `state`.
inline CatalogueEntry with_state(const Definition& current, SchemaState state) {
    CatalogueEntry entry = current.entry;
    for (std::size_t n = 0; n < entry.schemas.size(); ++n)
        if (entry.schemas[n].state != SchemaState::retired && current.history->supersedes(n))
            entry.schemas[n].state = state;
    return entry;
}

template <class Backend>
class RowConverter {
public:
    RowConverter(detail::AnyBackend& backend, const Collection& collection)
        : backend_(backend), collection_(collection) {}

    Result<std::uint64_t> run() {
        for (;;) {
            KVILT_TRY_ASSIGN(current, collection_.writable(RecordKind::tombstone)); // rows keep their meaning
            // Three phases: stop new rows with these schemas, rewrite the existing rows, then retire the schemas.
            const CatalogueEntry draining = with_state(*current, SchemaState::draining);
            const CatalogueEntry retired = with_state(*current, SchemaState::retired);
            if (retired == current->entry) return converted_;
            const Catalogue& catalogue = collection_.catalogue();
            auto exclusive = catalogue.in_use()->add(retired.number, collection_.program().signature(), true);
            if (!exclusive)
                return failure(Errc::locked, "convert rows", retired.name + ": " + exclusive.error().subject);
            const bool is_draining = draining == current->entry;
            if (is_draining) {
                const Result<void> done = convert_all(*current);
                if (!current->schema_check.holds()) continue;
                KVILT_TRY(done);
            }
            StoredEntry stored = current->stored();
            KVILT_TRY(catalogue.replace(stored, is_draining ? retired : draining));
        }
    }

private:
    Result<void> convert_all(const Definition& current) {
        const auto is_other = [&](Bytes row) { return coding::Reader(row).fixed<std::uint32_t>() != current.tag; };
        const auto convert = [&](Bytes key, const detail::StoredValue& stored, Batch& batch) -> Result<void> {
            KVILT_TRY(collection_.recognize(stored.value));
            KVILT_TRY(current.schema_check.check());
            KVILT_TRY_ASSIGN(is_older, current.history->supersedes_row(stored.value));
            if (!is_older) return {};
            KVILT_TRY_ASSIGN(row, current.upgrade(key, stored.value));
            set_tag(row, current.tag);
            batch.add({.key = key, .cell = {.stamp = DeadlineStamp(stored.deadline).bytes(), .value = row}});
            return {};
        };
        const auto convert_some = [&](const std::vector<std::string>& keys) -> Result<void> {
            KVILT_TRY_ASSIGN(records, change_rows(backend_, current, keys, convert, [&](const std::string& key) {
                                 return until_committed([&] { return convert_row(current, key); });
                             }));
            converted_ += records;
            return {};
        };
        return visit_chunks(backend_, collection_.rows(), is_other, convert_some);
    }

    Result<bool> convert_row(const Definition& current, Bytes key) {
        KVILT_TRY_ASSIGN(stored, read_replaced(backend_, collection_, current, key));
        if (!stored) return true;
        KVILT_TRY_ASSIGN(is_older, current.history->supersedes_row(*stored));
        if (!is_older) return true;
        KVILT_TRY_ASSIGN(row, current.upgrade(key, *stored));
        set_tag(row, current.tag);
        KVILT_TRY_ASSIGN(written, swap_value(backend_, current, key, stored, Bytes(row), WriteOptions()));
        converted_ += written;
        return written;
    }

    Backend backend_;
    const Collection& collection_;
    std::uint64_t converted_ = 0;
};

template <class Backend>
Result<void> move_staged_rows(const RowWork& work, const Definition& table, bool is_alone) {
    if (is_alone) {
        Result<void> moved = BatchedUpgrade<Backend>(work, table).move_staged(*table.catalogue);
        if (moved || moved.error() != Errc::full) return moved;
        KVILT_TRY(table.catalogue->settle()); // a nearly full store may still have room to move one row at a time
    }
    return ConcurrentMove<Backend>(work, table).run();
}

template <class Backend>
Result<void> erase_number(const RowWork& work, std::uint64_t number) {
    Backend backend(*work.backend);
    for (const std::string& first : prefixes_of_number(number)) KVILT_TRY(erase_unused(backend, prefix(first)));
    const std::string sequence = sequence_key(number);
    return erase_rows_of_shard(backend, backend.shard_index(sequence), prefix(sequence));
}

template <class Backend>
Result<const CatalogueIndex*> find_stale_index(const RowWork& work, const Definition& table,
                                               const Declaration& program) {
    constexpr int rows_per_end = 16;
    const Backend backend(*work.backend);
    const std::string first = rows_of(table.entry);
    std::vector<const CatalogueIndex*> built; // null for an index that needs no check
    std::vector<std::string> prefixes;
    for (const CatalogueIndex& own : program.indexes) {
        const CatalogueIndex* const index = table.entry.find_index(own);
        const bool is_checked = index != nullptr && index->state == IndexState::readable && own.members.contains('@');
        built.push_back(is_checked ? index : nullptr);
        prefixes.push_back(is_checked ? entries_of_index(table.entry, *index) : row_prefix(0, table_marker));
    }
    const auto check_row = [&](Bytes key, Bytes stored) -> Result<const CatalogueIndex*> {
        KVILT_TRY_ASSIGN(row, table.is_tagged ? table.history->upgrade(stored) : Result<std::string>(stored));
        std::vector<std::vector<IndexEntry>> entries(built.size());
        KVILT_TRY(work.entries_of(row, key.substr(first.size()), prefixes.data(), entries.data()));
        for (std::size_t n = 0; n < built.size(); ++n)
            for (std::size_t at = 0; built[n] != nullptr && at < entries[n].size(); ++at) {
                std::optional<std::string> found;
                KVILT_TRY(detail::copy_value(backend, entries[n][at].key, found));
                if (found == entries[n][at].value) continue;
                found.reset();
                KVILT_TRY(detail::copy_value(backend, key, found)); // the row may have expired since it was read
                if (found == stored) return built[n];
            }
        return nullptr;
    };
    for (std::size_t end = 0; end < 2 * backend.shard_count(); ++end) {
        auto rows = backend.shard_cursor(end / 2, prefix(first), {});
        for (int n = 0; n < rows_per_end && (end % 2 == 0 ? rows.next() : rows.prev()); ++n)
            if (auto stale = check_row(rows.key(), rows.value()); !stale || *stale != nullptr) return stale;
    }
    return nullptr;
}

template <class Backend>
Result<std::uint64_t> convert_rows(detail::AnyBackend& backend, const Collection& collection) {
    return RowConverter<Backend>(backend, collection).run();
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
