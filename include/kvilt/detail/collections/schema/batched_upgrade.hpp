// The passes of an upgrade over a collection that nobody else can write to. They scan, and commit in batches.
// docs/decisions/0078-publish-an-upgrade-of-several-collections-in-one-commit.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/backend/work_memory_of.hpp>
#include <kvilt/detail/collections/change_rows.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>
#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/row_errors.hpp>
#include <kvilt/detail/collections/schema/open.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/process/brief_scan.hpp>
#include <kvilt/detail/engine/space/work_memory.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Scans the keys that start with `first` in all shards, in key order. `from` and key() exclude that prefix.
template <class Backend>
class PrefixScan {
public:
    PrefixScan(const Backend& backend, const std::string& first, Bytes from, ReadAtOf<Backend> at = {})
        : skipped_(first.size()) {
        Range rest = prefix(first);
        rest.from.append(from);
        for (std::size_t shard = 0; shard < backend.shard_count(); ++shard) {
            at_ = shards_.size();
            shards_.push_back(backend.shard_cursor(shard, rest, at));
            next();
        }
    }

    bool valid() const noexcept { return !shards_.empty() && status_.has_value(); }
    Bytes key() const noexcept { return shards_[at_].key().substr(skipped_); }
    Bytes value() const noexcept { return shards_[at_].value(); }
    Cell cell() { return shards_[at_].cell(); }
    Result<void> status() const { return status_; }

    void next() {
        if (!shards_[at_].next()) {
            if (status_) status_ = shards_[at_].status();
            std::swap(shards_[at_], shards_.back());
            shards_.pop_back();
        }
        at_ = 0;
        for (std::size_t n = 1; n < shards_.size(); ++n)
            if (shards_[n].key() < shards_[at_].key()) at_ = n;
    }

private:
    std::vector<typename Backend::ShardCursor> shards_{}; // only those that are on a key
    std::size_t at_ = 0;
    std::size_t skipped_;
    Result<void> status_{};
};

struct ScannedRow {
    std::string key; // without the prefix of the scan
    detail::StoredValue stored;
};

// Copies the first rows of a PrefixScan, at most `rows_max` and about 8 MiB, so that no cursor stays open. The caller
// keeps `memory` for as long as the rows.
template <class Backend>
Result<std::vector<ScannedRow>> scan_chunk(const Backend& backend, detail::engine::WorkMemory::Loan& memory,
                                           const std::string& first, Bytes from, std::size_t rows_max = 4'096) {
    std::vector<ScannedRow> chunk;
    std::optional<detail::BriefScan> brief; // the transaction of an upgrade may hold the only snapshot
    if (collections::is_remote(backend) && !collections::in_transaction(backend)) brief.emplace();
    PrefixScan<Backend> rows(backend, first, from);
    const std::size_t bytes_max = std::max(memory.resize(8_MiB), detail::engine::WorkMemory::small_bytes);
    std::size_t bytes = 0;
    for (; rows.valid(); rows.next()) {
        chunk.push_back({std::string(rows.key()), {std::string(rows.value()), DeadlineStamp::read(rows.cell())}});
        bytes += rows.key().size() + rows.value().size();
        if (chunk.size() == rows_max || bytes >= bytes_max) break;
    }
    memory.resize(bytes);
    KVILT_TRY(rows.status());
    return chunk;
}

// Like PrefixScan, but reads a remote store in chunks, so that it holds no connection between its steps.
template <class Backend>
class ChunkedScan {
public:
    ChunkedScan(const Backend& backend, const std::string& first, Bytes from) : backend_(backend), first_(first) {
        if (collections::is_remote(backend))
            status_ = read_chunk(std::string(from));
        else
            local_.emplace(backend, first, from);
    }

    bool valid() const noexcept { return local_ ? local_->valid() : at_ < chunk_.size(); }
    Bytes key() const noexcept { return local_ ? local_->key() : Bytes(chunk_[at_].key); }
    Bytes value() const noexcept { return local_ ? local_->value() : Bytes(chunk_[at_].stored.value); }
    Result<void> status() const { return local_ ? local_->status() : status_; }

    Cell cell() {
        if (local_) return local_->cell();
        stamp_ = DeadlineStamp(chunk_[at_].stored.deadline);
        return {.stamp = stamp_.bytes(), .value = value()};
    }

    void next() {
        if (local_) return local_->next();
        if (++at_ == chunk_.size()) status_ = read_chunk(chunk_.back().key + '\0');
    }

private:
    Result<void> read_chunk(const std::string& from) {
        chunk_.clear();
        at_ = 0;
        detail::engine::WorkMemory::Loan memory(detail::work_memory_of(backend_)); // a remote store has no budget
        std::optional<std::string> unused; // a transaction's snapshot must not begin as a brief one
        if (collections::in_transaction(backend_)) KVILT_TRY(detail::copy_value(backend_, first_, unused));
        const detail::BriefScan brief;
        KVILT_TRY_ASSIGN(rows, scan_chunk(backend_, memory, first_, from));
        if (collections::in_transaction(backend_)) KVILT_TRY(read_deadlines(rows));
        chunk_ = std::move(rows);
        return {};
    }

    // The cursor of a transaction does not report them.
    Result<void> read_deadlines(std::vector<ScannedRow>& rows) const {
        std::vector<std::string> keys;
        for (const ScannedRow& row : rows) keys.push_back(first_ + row.key);
        const auto keep = [&](std::size_t n, const Record& row) {
            rows[n].stored.deadline = DeadlineStamp::read(row.cell);
        };
        return detail::read_many(backend_, std::vector<Bytes>(keys.begin(), keys.end()), {}, keep);
    }

    const Backend& backend_;
    std::string first_;
    std::optional<PrefixScan<Backend>> local_{};
    std::vector<ScannedRow> chunk_{};
    std::size_t at_ = 0;
    DeadlineStamp stamp_{};
    Result<void> status_{};
};

// An order-independent checksum of index entries. It compares the entries that the rows call for with those that an
// index has, in one scan instead of a point lookup per row.
struct IndexDigest {
    std::uint64_t count = 0;
    std::uint64_t sum = 0;

    // `key` excludes the index prefix. Its `placed` suffix depends on that prefix's length, so an index with one of
    // kvilt 0.6.0's short numbers never matches a new one.
    void add(Bytes key, Bytes value) noexcept {
        ++count;
        sum += checksum64(key, checksum64(value, 0));
    }
    bool operator==(const IndexDigest&) const = default;
};

inline std::unexpected<Error> duplicate_in_new_index(const CatalogueEntry& table, const CatalogueIndex& index,
                                                     Bytes row_key) {
    auto violation = unique_violation(table, index, row_key);
    violation.error().operation = "build index";
    violation.error().subject += ": resolve the duplicates in a migration, or before you declare the index";
    return violation;
}

// Steps 2 and 4 of an upgrade in a local store, and step 2 for a held collection of a shared store: see Upgrade.
template <class Backend>
class BatchedUpgrade {
public:
    // Rows are read through `reader` and written through `writer`, where these are the transaction of the upgrade. The
    // staging area is never in the transaction. Without one, rows are converted in place.
    BatchedUpgrade(const RowWork& work, const Definition& table, detail::AnyBackend* reader = nullptr,
                   detail::AnyBackend* writer = nullptr)
        : store_(*work.backend), reader_(reader != nullptr ? *reader : *work.backend),
          backend_(writer != nullptr ? *writer : *work.backend), reads_transaction_(reader != nullptr),
          entries_of_(work.entries_of), leases_(work.leases), table_(table), rows_(rows_of(table.entry)),
          staging_(row_prefix(table.entry.staging)) {
        batch_.require(table.schema_check);
    }

    // Stages the migrated rows, and fills the `building` indexes of `target`. An index of `before` that already has the
    // right entries takes the place of its successor in `target` instead. Earlier passes have reached `staged`.
    Result<void> build(const Declaration& program, const CatalogueEntry& before, CatalogueEntry& target, Stage staged) {
        select_indexes(program, target);
        if (table_.entry.staging != 0 &&
            !reads_transaction_) { // MigrationOrder has staged all rows of a used collection
            KVILT_TRY(stage(staged, nullptr));
            KVILT_TRY(keep_unchanged_indexes(before, target));
        }
        return fill_indexes();
    }

    // Only fills the indexes.
    Result<void> index(const Declaration& program, CatalogueEntry& target) {
        select_indexes(program, target);
        return fill_indexes();
    }

    // Only converts the rows. Those from before the stage `staged` continue from their staged form.
    Result<void> stage(Stage staged, MigrationCall* call) {
        const SchemaHistory& history = *table_.history;
        const Stage target = table_.entry.stage();
        std::string row, scratch;
        const auto stage_row = [&](Bytes key, const Cell& stored, std::optional<Bytes> newest) -> Result<void> {
            if (!history.is_before(stored.value, staged)) newest = stored.value;
            if (!newest) return {}; // it expired before the second cursor was opened
            if (call != nullptr) call->deadline = DeadlineStamp::read(stored);
            auto migrated = history.upgrade_into(row, scratch, *newest, call);
            if (!migrated) return failed_conversion(table_.entry, key, std::move(migrated).error());
            if (!pending_.empty()) KVILT_TRY(entries_of_(row, key, prefixes_.data(), entries_.data()));
            for (PendingIndex& one : pending_)
                for (const IndexEntry& entry : entries_[one.position]) add_to_digest(one, entry);
            set_tag(row, table_.tag);
            if (!history.is_before(*newest, target)) return {};
            if (table_.entry.staging == 0) return put(rows_, key, stored, row);
            // A transaction still sees the row after it has expired, and then needs its staged form.
            return put(staging_, key, reads_transaction_ ? Cell() : stored, row);
        };
        return for_each_row(table_.entry.staging != 0 && staged != Stage(), stage_row, nothing);
    }

    // Erases the staged rows as it goes, so that the disk never holds three copies of the collection.
    Result<void> move_staged(const Catalogue& catalogue) {
        constexpr std::uint64_t release_bytes = 8_MiB;
        const auto move = [&](Bytes key, const Cell& row, std::optional<Bytes> staged) {
            if (staged && table_.predates_migration(row.value)) return put(rows_, key, row, *staged);
            return Result<void>();
        };
        Range moved = prefix(staging_);
        std::uint64_t released = 0;
        return for_each_row(true, move, [&](const std::optional<std::string>& next) -> Result<void> {
            if (next && written_ - released < release_bytes) return {};
            released = written_;
            moved.to = next ? std::optional(staging_ + *next) : prefix(staging_).to;
            KVILT_TRY(catalogue.settle()); // a row and its staged form may be in different shards
            KVILT_TRY(erase_unused(backend_, moved));
            moved.from = *moved.to;
            return {};
        });
    }

private:
    struct PendingIndex {
        std::size_t position; // among the program's indexes
        CatalogueIndex* index;
        IndexDigest digest{};
    };
    struct Claim {
        const CatalogueIndex* index;
        IndexEntry entry;
        Deadline deadline;
    };
    using VisitRow = detail::FunctionRef<Result<void>(Bytes key, const Cell& row, std::optional<Bytes> staged)>;
    using VisitEntry = detail::FunctionRef<Result<void>(PendingIndex&, const IndexEntry&, const Cell& row)>;
    using AfterCommit = detail::FunctionRef<Result<void>(const std::optional<std::string>& next)>;
    static constexpr auto nothing = [](const std::optional<std::string>&) { return Result<void>(); };

    // Visits each row, with its staged form if `joins` is set, and commits the writes that the visitor adds to batch_.
    Result<void> for_each_row(bool joins, VisitRow visit, AfterCommit after_commit) {
        for (std::optional<std::string> next(std::in_place); next;) {
            KVILT_TRY(fill_batch(next, joins, visit));
            KVILT_TRY(commit_batch());
            KVILT_TRY(after_commit(next));
        }
        return {};
    }

    Result<void> commit_batch() {
        KVILT_TRY(backend_.commit(batch_, Always(), {}));
        written_ += batch_.bytes().size();
        batch_.clear_records();
        return {};
    }

    // Batches start small, so that they fit in a store with a small memory budget. The cursors are closed before each
    // commit, because they would delay the reclamation of overwritten rows. A shared store has no open cursors, so it
    // commits along the way and keeps the rows that it has read ahead.
    Result<void> fill_batch(std::optional<std::string>& next, bool joins, VisitRow visit) {
        const std::uint64_t bytes_max =
            leases_ != nullptr ? remote_batch_bytes_max : std::clamp<std::uint64_t>(written_ / 4, 16_KiB, 1_MiB);
        const bool rereads = reads_transaction_ && leases_ == nullptr;
        ChunkedScan<Backend> rows(reader_, rows_, *next);
        std::optional<ChunkedScan<Backend>> staged;
        if (joins) staged.emplace(store_, staging_, *next);
        for (; rows.valid() && batch_.bytes().size() < bytes_max; rows.next()) {
            std::optional<Bytes> newer;
            if (staged) {
                while (staged->valid() && staged->key() < rows.key()) staged->next();
                if (!staged->valid())
                    KVILT_TRY(staged->status());
                else if (staged->key() == rows.key())
                    newer = staged->value();
            }
            detail::StoredValue row; // the cursor of a transaction does not report deadlines
            if (rereads) KVILT_TRY(detail::read_stored(reader_, rows_ + std::string(rows.key()), {}, row));
            const DeadlineStamp stamp(row.deadline);
            KVILT_TRY(
                visit(rows.key(), rereads ? Cell{.stamp = stamp.bytes(), .value = row.value} : rows.cell(), newer));
            if (leases_ == nullptr) continue;
            KVILT_TRY(leases_->keep_alive({}));
            if (batch_.bytes().size() >= bytes_max || batch_.count() >= remote_batch_rows_max)
                KVILT_TRY(commit_batch());
        }
        next = rows.valid() ? std::optional<std::string>(rows.key()) : std::nullopt;
        return rows.status();
    }

    // Adds a put that expires together with `row`. On a server, a large value may fit only into a commit of its own.
    Result<void> put(Bytes first, Bytes rest, const Cell& row, Bytes value) {
        if (leases_ != nullptr && !batch_.empty() && batch_.bytes().size() + value.size() > remote_batch_bytes_max)
            KVILT_TRY(commit_batch());
        batch_.add({.key = key_.assign(first).append(rest), .cell = {.stamp = row.stamp, .value = value}});
        return {};
    }

    void add_to_digest(PendingIndex& one, const IndexEntry& entry) const noexcept {
        one.digest.add(Bytes(entry.key).substr(prefixes_[one.position].size()), entry.value);
    }

    Result<bool> has_digest(const CatalogueIndex& index, const IndexDigest& expected) const {
        IndexDigest found;
        ChunkedScan<Backend> entries(backend_, entries_of_index(table_.entry, index), {});
        for (; entries.valid(); entries.next()) {
            found.add(entries.key(), entries.value());
            if (leases_ != nullptr) KVILT_TRY(leases_->keep_alive({}));
        }
        KVILT_TRY(entries.status());
        return found == expected;
    }

    void select_indexes(const Declaration& program, CatalogueEntry& target) {
        for (const CatalogueIndex& own : program.indexes) {
            const auto position = static_cast<std::size_t>(target.find_index(own) - target.indexes.data());
            CatalogueIndex& index = target.indexes[position];
            const std::string first = entries_of_index(table_.entry, index);
            const bool repeats = std::find(prefixes_.begin(), prefixes_.end(), first) != prefixes_.end();
            if (index.state == IndexState::building && !repeats) pending_.push_back({prefixes_.size(), &index});
            prefixes_.push_back(first);
        }
        entries_.resize(prefixes_.size());
    }

    Result<void> keep_unchanged_indexes(const CatalogueEntry& before, CatalogueEntry& target) {
        for (const PendingIndex& one : std::exchange(pending_, {})) {
            const CatalogueIndex* const old = before.find_index(*one.index);
            KVILT_ASSERT(old != nullptr); // the older index comes first; without one, this finds the new index
            KVILT_TRY_ASSIGN(is_unchanged,
                             old->state == IndexState::readable ? has_digest(*old, one.digest) : Result<bool>(false));
            if (is_unchanged) {
                one.index->number = old->number;
                std::erase(target.garbage, old->number);
            } else {
                pending_.push_back({one.position, one.index});
            }
        }
        return {};
    }

    // Visits the entries that the pending indexes must have. Calls no migration function.
    Result<void> for_each_entry(VisitEntry visit) {
        std::string row, scratch;
        const auto visit_row = [&](Bytes key, const Cell& stored, std::optional<Bytes> staged) -> Result<void> {
            const Bytes newest = staged && table_.predates_migration(stored.value) ? *staged : stored.value;
            if (table_.predates_migration(newest)) return {}; // it expired before the second cursor was opened
            if (table_.is_tagged) KVILT_TRY(table_.history->upgrade_into(row, scratch, newest, nullptr));
            KVILT_TRY(entries_of_(table_.is_tagged ? Bytes(row) : newest, key, prefixes_.data(), entries_.data()));
            for (PendingIndex& one : pending_)
                for (const IndexEntry& entry : entries_[one.position]) KVILT_TRY(visit(one, entry, stored));
            return {};
        };
        return for_each_row(table_.entry.staging != 0, visit_row, nothing);
    }

    Result<void> fill_indexes() {
        if (pending_.empty()) return {};
        const auto fill = [&](PendingIndex& one, const IndexEntry& entry, const Cell& row) {
            if (one.index->unique) add_to_digest(one, entry);
            return put({}, entry.key, row, entry.value);
        };
        KVILT_TRY(for_each_entry(fill));
        return check_unique_indexes();
    }

    // Rows with the same unique key have overwritten each other's entries, so the digest differs. It also differs if a
    // row has expired. Only then is each entry looked up.
    Result<void> check_unique_indexes() {
        for (const PendingIndex& one : std::exchange(pending_, {})) {
            if (!one.index->unique) continue;
            KVILT_TRY_ASSIGN(is_complete, has_digest(*one.index, one.digest));
            if (!is_complete) pending_.push_back(one);
        }
        if (pending_.empty()) return {};
        detail::LeanVector<Claim> claims;
        const auto add = [&](PendingIndex& one, const IndexEntry& entry, const Cell& row) {
            claims.push_back({one.index, entry, DeadlineStamp::read(row)});
            return leases_ != nullptr && claims.size() < remote_batch_rows_max ? Result<void>() : check_claims(claims);
        };
        KVILT_TRY(for_each_entry(add));
        return check_claims(claims);
    }

    // Checks that these rows own their unique keys, and clears the list. A local store can read only one at a time.
    Result<void> check_claims(detail::LeanVector<Claim>& claims) {
        std::vector<Bytes> keys;
        for (const Claim& claim : claims) keys.push_back(claim.entry.key);
        std::vector<std::optional<detail::StoredValue>> owners(keys.size());
        KVILT_TRY(detail::read_many_stored(backend_, keys, {}, owners.data()));
        for (std::size_t n = 0; n < keys.size(); ++n) {
            const Claim& claim = claims[n];
            if (!owners[n]) KVILT_TRY(detail::read_many_stored(backend_, {&keys[n], 1}, {}, &owners[n]));
            if (owners[n] && owners[n]->value != claim.entry.value)
                return duplicate_in_new_index(table_.entry, *claim.index, claim.entry.value);
            if (owners[n]) continue;
            // A duplicate may have overwritten the entry and then expired. Commit now, for the next row to reread it.
            KVILT_TRY(put({}, keys[n], {.stamp = DeadlineStamp(claim.deadline).bytes()}, claim.entry.value));
            KVILT_TRY(commit_batch());
        }
        claims.clear();
        return {};
    }

    Backend store_;
    Backend reader_;
    Backend backend_; // takes the writes
    bool reads_transaction_;
    EntriesOf entries_of_;
    Leases* leases_; // null in a local store
    const Definition& table_;
    std::string rows_;
    std::string staging_;
    std::vector<std::string> prefixes_{};            // of the program's indexes
    std::vector<std::vector<IndexEntry>> entries_{}; // of the current row, parallel to prefixes_
    std::vector<PendingIndex> pending_{};
    Batch batch_{};
    std::uint64_t written_ = 0; // bytes
    std::string key_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
