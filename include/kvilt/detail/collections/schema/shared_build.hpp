// Stages migrated rows and fills new indexes in a store that other processes share, in batches that can be resumed.
// docs/decisions/0097-give-an-upgrade-on-a-shared-server-a-lease-and-a-position.md
#pragma once

#include <kvilt/detail/collections/change_rows.hpp>
#include <kvilt/detail/collections/schema/batched_upgrade.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/pause.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Step 2 of an upgrade in a shared store: see Upgrade and UpgradeLease.
//
// Invariants:
//   1. A batch only creates keys. An entry that exists already is correct, because writers maintain the index.
//   2. Unless a staging area keeps writers out, a batch requires its rows to be unchanged and their entries to be
//      absent. The second condition stands in for comparing deadlines: a write that changes only a row's TTL creates
//      all of its entries.
//   3. With a staging area, a batch requires only its staged rows and unique keys to be absent. kvilt 0.17 and earlier
//      join an upgrade without regard to the lease, and commit each staged row together with its entries.
//   4. A duplicate is reported only once a commit has confirmed that the row and the other row's entry coexist.
//   5. A row beyond the one that was last at some time during the build is newer, so it has its entries.
//   6. Likewise, a range is done if all rows that one snapshot shows in it have their entries. Skipping such ranges
//      takes the build past a writer that adds rows faster than it commits batches.
template <class Backend>
class SharedBuild {
public:
    SharedBuild(const Catalogue& catalogue, const RowWork& work, const Definition& table, const Declaration& program,
                std::string lease_key, std::uint64_t lease_us)
        : catalogue_(catalogue), backend_(*work.backend), entries_of_(work.entries_of), table_(table),
          program_(program), rows_(rows_of(table.entry)), staging_(row_prefix(table.entry.staging)),
          leases_(*work.leases), lease_key_(std::move(lease_key)), lease_us_(lease_us),
          size_(catalogue.in_use()->pace().batch_rows_max) {
        for (const CatalogueIndex& own : program.indexes) {
            indexes_.push_back(table_.entry.find_index(own));
            prefixes_.push_back(entries_of_index(table_.entry, *indexes_.back()));
        }
    }

    // Succeeds once the position has passed the last row.
    Result<void> run() {
        KVILT_TRY(take_over());
        std::optional<Result<std::string>> last; // without it, the build merely ends later
        detail::engine::WorkMemory::Loan memory(detail::work_memory_of(backend_));
        while (!last || !last->ok() || lease_.position <= **last) {
            if (idle_rows_ >= idle_rows_max_) {
                const Result<bool> is_done = skip_indexed_rows();
                if (is_done.value_or(false)) return {};
                if (!is_done.ok()) idle_rows_max_ *= 4; // the program may hold all snapshots
                idle_rows_ = 0;
            }
            const std::string from = std::max(lease_.position, skipped_to_);
            // After a conflict, read only one batch ahead, because writers would make the other rows stale.
            KVILT_TRY_ASSIGN(chunk, is_contended_ ? scan_chunk(backend_, memory, rows_, from, size_.rows())
                                                  : scan_chunk(backend_, memory, rows_, from));
            if (chunk.empty()) return {};
            for (std::span<const ScannedRow> rest(chunk); !rest.empty();) {
                const std::uint64_t start = monotonic_us();
                KVILT_TRY_ASSIGN(done, build_batch(rest.first(std::min(rest.size(), size_.rows()))));
                rest = rest.subspan(done != 0 ? done : rest.size());
                if (done == 0) KVILT_TRY(yield_to_successor(monotonic_us() - start));
            }
            if (may_trail_writer_ && !last) last.emplace(last_key());
        }
        return {};
    }

private:
    struct Put {
        const CatalogueIndex* index; // null for a staged row
        std::string key;
        std::string value;
    };
    struct RowPuts {
        const ScannedRow* row;
        std::string key;
        std::vector<Put> puts{}; // the staged row comes first
    };
    using Values = std::map<Bytes, std::string>;

    // Excludes the prefix of the rows, like the lease's position. etcd reads the whole table to answer this.
    Result<std::string> last_key() const {
        const detail::BriefScan brief;
        std::string last;
        for (std::size_t shard = 0; shard < backend_.shard_count(); ++shard) {
            const Range all = prefix(rows_);
            auto rows = backend_.shard_cursor(shard, all, {});
            rows.seek(*all.to);
            if (rows.prev() && rows.key().substr(rows_.size()) > last) last = rows.key().substr(rows_.size());
            KVILT_TRY(rows.status());
        }
        return last;
    }

    // Advances `skipped_to_` to the first row that lacks an entry, or returns true if there is none. Stops in time to
    // renew the lease, because a commit during the snapshot would need a second connection.
    Result<bool> skip_indexed_rows() {
        if (!backend_.any().actual.has({Trait::remote, Capability::snapshots})) return false;
        const std::uint64_t end_us = monotonic_us() + lease_.duration_us / 2;
        struct Pin {
            const Backend& backend;
            typename Backend::ReadPoint point;
            ~Pin() { backend.release_snapshot(point); }
        } const pin{backend_, backend_.take_snapshot()};
        std::optional<detail::BriefScan> brief(std::in_place); // so that the scan notes its SkippedDeadlines
        PrefixScan<Backend> rows(backend_, rows_, std::max(lease_.position, skipped_to_), {&pin.point});
        brief.reset();
        for (std::size_t count = 16; rows.valid(); count = std::min<std::size_t>(2 * count, 4'096)) {
            std::vector<RowPuts> planned;
            for (std::size_t bytes = 0; rows.valid() && planned.size() < count && bytes < 1_MiB; rows.next()) {
                if (monotonic_us() >= end_us) return false;
                KVILT_TRY_ASSIGN(one, plan_row({std::string(rows.key()), {std::string(rows.value())}}));
                for (const Put& put : one.puts) bytes += put.key.size() + put.value.size();
                planned.push_back({nullptr, std::string(rows.key()), std::move(one.puts)});
            }
            KVILT_TRY_ASSIGN(known, look_up(planned, {&pin.point}));
            for (const RowPuts& one : planned) {
                skipped_to_ = one.key;
                for (const Put& put : one.puts)
                    if (!known.contains(put.key) || known[put.key] != put.value) return false;
            }
        }
        KVILT_TRY(rows.status());
        return true;
    }

    // ---- the lease

    // Takes the lease at once, because its holder may have died. A holder that is alive loses one batch.
    Result<void> take_over() {
        for (std::size_t losses = 1;; back_off(losses++)) {
            KVILT_TRY_ASSIGN(bytes, catalogue_.read(lease_key_));
            lease_ = UpgradeLease::decode(stored_lease_ = std::move(bytes));
            KVILT_TRY_ASSIGN(taken, commit(Batch(), {}, lease_.position));
            if (taken) return {};
        }
    }

    // If another process has taken the lease, waits for as long as that process makes progress.
    Result<void> yield_to_successor(std::uint64_t batch_us) {
        KVILT_TRY_ASSIGN(seen, catalogue_.read(lease_key_));
        if (seen == stored_lease_) return {};
        const std::uint64_t patience_us = std::min(4 * batch_us, lease_.duration_us / 4);
        for (Catalogue::Value before = stored_lease_; seen && seen != before;) {
            pause_for_us(patience_us);
            KVILT_TRY_ASSIGN(later, catalogue_.read(lease_key_));
            before = std::exchange(seen, std::move(later));
        }
        return take_over();
    }

    // Commits `batch` and renews the lease, unless the lease or one of the `expected` values has changed.
    Result<bool> commit(Batch batch, std::vector<ExpectedValue> expected, std::string position) {
        KVILT_TRY(leases_.keep_alive(lease_key_));
        KVILT_TRY_ASSIGN(next, lease_.renewed(catalogue_, lease_us_));
        next.position = std::move(position);
        std::string bytes = next.encode();
        batch.require(table_.schema_check);
        batch.add({.key = lease_key_, .cell = {.value = bytes}});
        expected.insert(expected.begin(), {lease_key_, stored_lease_});
        KVILT_TRY_ASSIGN(committed, backend_.commit(batch, AllEqual{expected}, {}));
        if (!committed) return false;
        lease_ = std::move(next);
        stored_lease_ = std::move(bytes);
        return true;
    }

    // ---- one batch

    // Returns how many of the rows are done. If none are, the caller must read them again.
    Result<std::size_t> build_batch(std::span<const ScannedRow> rows) {
        KVILT_TRY_ASSIGN(planned, plan(rows));
        KVILT_TRY_ASSIGN(known, is_contended_ ? look_up(planned) : Result<Values>());
        Batch batch;
        std::vector<ExpectedValue> expected;
        std::size_t count = 0;
        for (const RowPuts& one : planned) {
            const bool is_staged = !one.puts.empty() && !one.puts[0].index && known.contains(one.puts[0].key);
            const Put* const duplicate = is_staged ? nullptr : find_duplicate(one, known);
            if (duplicate != nullptr && count == 0) return report_duplicate(one, *duplicate, known[duplicate->key]);
            if (duplicate != nullptr) break; // the next batch starts with this row
            if (!is_staged) add(one, known, batch, expected);
            ++count;
        }
        idle_rows_ = batch.empty() && table_.entry.staging == 0 ? idle_rows_ + count : 0;
        may_trail_writer_ |= idle_rows_ != 0;
        const Result<bool> committed = commit(std::move(batch), std::move(expected), rows[count - 1].key + '\0');
        if (!size_.adapt(count, committed)) KVILT_TRY(committed);
        is_contended_ |= !committed.value_or(false);
        return committed.value_or(false) ? count : 0;
    }

    // Computes the puts of as many rows as fit into a commit, and into a tenth of the lease.
    Result<std::vector<RowPuts>> plan(std::span<const ScannedRow> rows) const {
        const std::uint64_t end_us = monotonic_us() + lease_.duration_us / 10;
        std::vector<RowPuts> planned;
        std::size_t bytes = 0;
        for (const ScannedRow& row : rows) {
            KVILT_TRY_ASSIGN(one, plan_row(row));
            if (table_.entry.staging == 0) bytes += one.key.size() + row.stored.value.size();
            for (const Put& put : one.puts) bytes += 2 * put.key.size() + put.value.size(); // a condition and a put
            planned.push_back(std::move(one));
            if (bytes >= remote_batch_bytes_max || monotonic_us() >= end_us) break;
        }
        return planned;
    }

    Result<RowPuts> plan_row(const ScannedRow& row) const {
        auto migrated =
            table_.is_tagged ? table_.history->upgrade(row.stored.value) : Result<std::string>(row.stored.value);
        if (!migrated) return failed_conversion(table_.entry, row.key, std::move(migrated).error());
        std::vector<std::vector<IndexEntry>> entries(indexes_.size());
        if (!entries.empty()) KVILT_TRY(entries_of_(*migrated, row.key, prefixes_.data(), entries.data()));
        RowPuts planned{&row, rows_ + row.key};
        if (table_.predates_migration(row.stored.value)) {
            set_tag(*migrated, table_.tag);
            planned.puts.push_back({nullptr, staging_ + row.key, std::move(*migrated)});
        }
        for (std::size_t n = 0; n < indexes_.size(); ++n)
            for (IndexEntry& entry : entries[n])
                if (indexes_[n]->state == IndexState::building)
                    planned.puts.push_back({indexes_[n], std::move(entry.key), std::move(entry.value)});
        return planned;
    }

    bool must_be_absent(const Put& put) const noexcept {
        return table_.entry.staging == 0 || put.index == nullptr || put.index->unique;
    }

    // Returns the current values of the keys that the batch would require to be absent.
    Result<Values> look_up(const std::vector<RowPuts>& planned, ReadAtOf<Backend> at = {}) const {
        std::vector<Bytes> keys;
        for (const RowPuts& one : planned)
            for (const Put& put : one.puts)
                if (must_be_absent(put)) keys.push_back(put.key);
        Values found;
        const auto keep = [&](std::size_t n, const Record& record) { found.emplace(keys[n], record.cell.value); };
        KVILT_TRY(detail::read_many(backend_, keys, at, keep));
        return found;
    }

    static const Put* find_duplicate(const RowPuts& one, const Values& known) {
        for (const Put& put : one.puts)
            if (const auto owner = known.find(put.key);
                owner != known.end() && put.index != nullptr && put.index->unique && owner->second != put.value)
                return &put;
        return nullptr;
    }

    void add(const RowPuts& one, Values& known, Batch& batch, std::vector<ExpectedValue>& expected) const {
        if (table_.entry.staging == 0) expected.push_back({one.key, one.row->stored.value});
        const DeadlineStamp stamp(one.row->stored.deadline);
        for (const Put& put : one.puts) {
            if (put.index != nullptr && !known.emplace(put.key, put.value).second) continue;
            if (must_be_absent(put)) expected.push_back({put.key, std::nullopt});
            batch.add({.key = put.key, .cell = {.stamp = stamp.bytes(), .value = put.value}});
        }
    }

    // Fails with Errc::exists, unless one of the two rows has changed in the meantime.
    Result<std::size_t> report_duplicate(const RowPuts& one, const Put& entry, Bytes owner) {
        KVILT_TRY_ASSIGN(coexist,
                         commit(Batch(), {{one.key, one.row->stored.value}, {entry.key, owner}}, lease_.position));
        if (!coexist) return 0;
        return duplicate_in_new_index(table_.entry, *entry.index, entry.value);
    }

    const Catalogue& catalogue_;
    Backend backend_;
    EntriesOf entries_of_;
    const Definition& table_;
    const Declaration& program_;
    std::string rows_;
    std::string staging_;
    std::vector<const CatalogueIndex*> indexes_{}; // in the program's order
    std::vector<std::string> prefixes_{};

    Leases& leases_;
    std::string lease_key_;
    std::uint64_t lease_us_;
    Catalogue::Value stored_lease_{};
    UpgradeLease lease_{};
    BatchSize size_;
    bool is_contended_ = false;     // a commit has failed, so batches no longer assume that their keys are absent
    bool may_trail_writer_ = false; // a whole batch has needed no entries
    std::size_t idle_rows_ = 0;     // the rows of the latest such batches in a row
    std::size_t idle_rows_max_ = 32;
    std::string skipped_to_{}; // valid whoever holds the lease; the next batch saves it
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
