// Drives a set of SSTables alongside a model of their contents, for testing/laws/table.hpp.
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/merge.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/table/concept.hpp>
#include <kvilt/testing/detail/laws/test_data.hpp>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws::detail {

struct TableWrite {
    Sequence sequence;
    RecordKind kind;
    std::string value;
    std::string stamp{};

    bool matches(const Record& record) const {
        return record.sequence == sequence && record.cell.kind == kind && record.cell.stamp == stamp &&
               record.cell.value == value;
    }
};

// All versions of each key, oldest first.
using TableHistory = std::map<std::string, std::vector<TableWrite>, std::less<>>;

// The input of a flush.
class HistorySource {
public:
    explicit HistorySource(const TableHistory& history) : at_(history.begin()), end_(history.end()) { settle(); }
    bool valid() const { return at_ != end_; }
    void next() {
        ++version_;
        settle();
    }
    Record record() const {
        const TableWrite& write = at_->second[at_->second.size() - 1 - version_];
        return {at_->first, write.sequence, {.kind = write.kind, .stamp = write.stamp, .value = write.value}};
    }
    Result<void> status() const { return {}; }

private:
    void settle() {
        while (at_ != end_ && version_ == at_->second.size()) {
            ++at_;
            version_ = 0;
        }
    }
    TableHistory::const_iterator at_;
    TableHistory::const_iterator end_;
    std::size_t version_ = 0; // index of the version, from the newest
};

template <class T, class Threads>
struct TablesFor {
    using type = table::detail::CustomTables<T, std::vector<Sequence>>;
};
template <BuiltInTable T, class Threads>
struct TablesFor<T, Threads> {
    using type = typename T::template Tables<Threads>;
};

// Functions that return a string return a description of the violation, or an empty string on success.
template <TablePolicy T, ThreadsTag Threads>
class TableHarness {
    using Tables = typename TablesFor<T, Threads>::type;
    using Version = typename Tables::Version;
    using Cursor = typename Tables::Cursor;

public:
    TableHarness(TableContext context, typename T::Options options, std::uint64_t seed, std::size_t keys)
        : context_(std::move(context)), options_(options), random_(seed), keys_(edge_case_keys(random_, keys)) {
        std::sort(keys_.begin(), keys_.end());
    }

    std::string open() {
        tables_.reset();
        auto opened = Tables::open(context_, options_, manifest_);
        if (!opened) return opened.error().message();
        tables_ = std::move(*opened);
        tables_->remove_leftovers(); // safe because the test treats manifest_ as durable
        return {};
    }

    // Changes the keys in a range of random width. About `erased` percent of the changes are tombstones.
    void write(std::size_t times, std::size_t erased) {
        const std::size_t width = random_.one_in(2) ? keys_.size() : 1 + random_.below(keys_.size() / 8);
        const std::size_t first = random_.below(keys_.size() - width + 1);
        while (times-- > 0) {
            const std::string& key = keys_[first + random_.below(width)];
            const bool gone = random_.below(100) < erased;
            TableWrite change{++sequence_, gone ? RecordKind::tombstone : RecordKind::put, {}};
            const auto fill = static_cast<char>(sequence_ % 2 == 0 ? 0 : sequence_ / 2); // a value may contain any byte
            if (!gone) change.value = std::to_string(sequence_) + std::string(random_.below(200), fill);
            if (!gone && sequence_ % 53 == 0) change.value.clear();
            if (!gone && sequence_ % 499 == 0) change.value.resize(70'000, 'w'); // too long for a 16-bit length
            if (sequence_ % 3 == 0) change.stamp.assign(sequence_ % 111 == 0 ? 300 : 8, static_cast<char>(sequence_));
            pending_[key].push_back(std::move(change));
        }
    }
    // Continues with sequence numbers that need all of their bits.
    void skip_sequences() { sequence_ = sequence_max - 10'000; }
    void erase_all() {
        for (const std::string& key : keys_) pending_[key].push_back({++sequence_, RecordKind::tombstone, {}});
    }

    std::string flush() {
        HistorySource source(pending_);
        auto edit = tables_->flush(source, snapshots_);
        if (!edit) return edit.error().message();
        for (auto& [key, writes] : pending_) {
            auto& all = flushed_[key];
            for (TableWrite& write : writes) all.push_back(std::move(write));
        }
        pending_.clear();
        flushed_sequence_ = sequence_;
        apply(*edit);
        return {};
    }

    // Runs a compaction in slices if one is due, and sometimes abandons it partway through.
    std::string compact(bool everything) {
        const Version& version = *tables_->current();
        const auto trigger = everything ? 0 : random_.below(8);
        auto job = trigger < 5   ? tables_->plan(version, snapshots_, everything)
                   : trigger < 7 ? tables_->plan_for_reads(version, snapshots_, random_.below(2'000))
                                 : tables_->plan_for_space(version, snapshots_);
        if constexpr (BuiltInTable<T>)
            if (job == nullptr && !everything) {
                tables_->reclaimer().survey(tables_->sampled(snapshots_, nullptr), {});
                job = tables_->plan_reclamation(snapshots_, {.merge_bytes_max = trigger % 2 * 1_GiB});
                if (job == nullptr && trigger < 2) job = tables_->plan_pair(snapshots_, random_.below(32_KiB), nullptr);
            }
        if (job == nullptr) return {};
        for (;;) {
            auto done = job->step(1 + random_.below(20'000));
            if (!done.ok()) return done.error().message();
            if (*done) break;
            const auto finished = job->take_finished();
            if (!finished) return finished.error().message();
            if (!finished->empty()) {
                apply(*finished);
                if (auto wrong = compare(); !wrong.empty()) return wrong;
                if (!everything && random_.one_in(4)) return {};
            }
            if (!everything && random_.one_in(40)) return {};
            if (!everything && random_.one_in(20)) { // writes continue during a compaction
                write(random_.below(50), 20);
                if (auto wrong = flush(); !wrong.empty()) return wrong;
            }
        }
        apply(job->edit());
        return {};
    }

    // Runs the background verification on some or all of the new files.
    std::string check_ahead() {
        for (;;) {
            const auto more = tables_->check_ahead(1 + random_.below(8'000));
            if (!more.ok()) return more.error().message();
            if (!*more || random_.one_in(8)) return {};
        }
    }

    void take_snapshot() { snapshots_.push_back(sequence_); }
    void drop_snapshot() {
        if (!snapshots_.empty())
            snapshots_.erase(snapshots_.begin() + static_cast<long>(random_.below(snapshots_.size())));
    }
    void drop_snapshots() { snapshots_.clear(); }

    // Checks the contents that a reader sees at the latest sequence number and at each snapshot.
    std::string compare(const Tables& tables) {
        std::vector<Sequence> readers = snapshots_;
        readers.push_back(flushed_sequence_);
        for (const Sequence at : readers) {
            for (const std::string& key : keys_)
                if (auto wrong = compare_find(tables, key, at); !wrong.empty()) return wrong;
            if (auto wrong = compare_scan(tables, at); !wrong.empty()) return wrong;
        }
        for (std::size_t run = 0; run < tables.current()->runs(); ++run)
            if (auto wrong = compare_seeks(tables, run); !wrong.empty()) return wrong;
        return compare_runs(tables);
    }
    std::string compare() { return compare(*tables_); }

    // Checks that the directory contains exactly the files of the current version, and that all of them are intact.
    std::string inspect() {
        const Version& version = *tables_->current();
        const auto names = context_.environment.files->list(context_.directory);
        if (!names) return names.error().message();
        if (names->size() != tables_->files(version).size()) return "the directory contains files that no version uses";
        const auto verified = tables_->verify(version);
        if (!verified.ok()) return verified.error().message();
        if (*verified != tables_->stats(version).bytes) return "verify() does not check every byte";
        return {};
    }

    // Checks that only live keys remain after a full compaction with no snapshots open.
    std::string inspect_settled() {
        std::size_t live = 0;
        for (const auto& [key, writes] : flushed_) live += writes.back().kind == RecordKind::put ? 1 : 0;
        const TableStats stats = tables_->stats(*tables_->current());
        if (stats.runs > 1) return "a full compaction leaves more than one run";
        if (stats.tombstones != 0) return "a full compaction leaves obsolete tombstones";
        if (stats.entries != live) return "a full compaction leaves shadowed records";
        if (tables_->plan(*tables_->current(), snapshots_, true) != nullptr)
            return "plan() finds more work after a full compaction";
        return {};
    }

    // Checks that hard-linking the SSTables into an empty directory yields the same contents.
    std::string compare_linked(const std::string& directory) {
        if (auto linked = tables_->link(*tables_->current(), directory); !linked) return linked.error().message();
        TableContext context = context_;
        context.directory = directory;
        context.read_only = true;
        auto opened = Tables::open(context, options_, manifest_);
        if (!opened) return opened.error().message();
        return compare(**opened);
    }

    // Checks that the estimates for the keys on either side of the median add up. Requires a full compaction.
    std::string check_sizes() {
        const Version& version = *tables_->current();
        const std::string& middle = keys_[keys_.size() / 2];
        const auto below = tables_->approximate_size(version, {"", middle});
        const auto above = tables_->approximate_size(version, {middle, std::nullopt});
        if (!below.ok() || !above.ok()) return (below.ok() ? above : below).error().message();
        const std::uint64_t bytes = tables_->stats(version).bytes;
        if (bytes >= 64_KiB && (*below + *above < bytes / 8 || *below + *above > bytes / 4 * 7))
            return "approximate_size() is far from the size of the files";
        return {};
    }

    // Damages one byte of a file at a time, and checks that read errors are passed on. Requires a full compaction.
    std::string check_damage() {
        if (manifest_.empty()) return {};
        const std::string path = detail::join_path(context_.directory, sstable::table_name(manifest_[0].number));
        for (std::uint64_t eighth = 1; eighth < 8; ++eighth) {
            const std::uint64_t offset = eighth == 1 ? FileHeader::bytes : manifest_[0].bytes / 8 * eighth;
            if (auto flipped = flip_byte(path, offset); !flipped) return flipped.error().message();
            const auto opened = Tables::open(context_, options_, manifest_);
            const std::string wrong = opened ? compare_damaged(**opened) : "";
            if (auto restored = flip_byte(path, offset); !restored) return restored.error().message();
            if (!wrong.empty()) return wrong;
        }
        return {};
    }

private:
    void apply(const TableEdit& edit) {
        for (const std::uint64_t number : edit.removed)
            std::erase_if(manifest_, [number](const TableFile& file) { return file.number == number; });
        manifest_.insert(manifest_.end(), edit.added.begin(), edit.added.end());
        const Version* former = tables_->current();
        tables_->apply(edit);
        delete former;
    }

    const TableWrite* expected(const std::vector<TableWrite>& writes, Sequence at) const {
        const auto above = std::partition_point(writes.begin(), writes.end(),
                                                [at](const TableWrite& write) { return write.sequence <= at; });
        if (above == writes.begin() || (above - 1)->kind == RecordKind::tombstone) return nullptr;
        return &*(above - 1);
    }

    bool was_written(const Record& record) const {
        const auto writes = flushed_.find(record.key);
        return writes != flushed_.end() &&
               std::ranges::any_of(writes->second, [&](const TableWrite& write) { return write.matches(record); });
    }

    Result<void> flip_byte(const std::string& path, std::uint64_t offset) const {
        KVILT_TRY_ASSIGN(file, context_.environment.files->open(path, OpenMode::write));
        char byte = 0;
        KVILT_TRY(file->read_at(offset, &byte, 1));
        byte = static_cast<char>(~byte);
        return file->write_at(offset, {&byte, 1});
    }

    // Any read may fail, but one that succeeds must be complete and correct.
    std::string compare_damaged(const Tables& tables) const {
        const Version& version = *tables.current();
        for (const auto& [key, writes] : flushed_) {
            typename Tables::Found found;
            const auto hit = tables.find(version, key, flushed_sequence_, found);
            const TableWrite* wanted = expected(writes, flushed_sequence_);
            if (hit.ok() && wanted != nullptr && !(*hit && wanted->matches(found.record)))
                return "a lookup ignores a read error";
        }
        for (const bool forwards : {true, false}) {
            Cursor cursor(tables, version, 0);
            std::uint64_t records = 0;
            for (forwards ? cursor.seek_first() : cursor.seek_last(); cursor.valid() && was_written(cursor.record());
                 ++records)
                forwards ? cursor.next() : cursor.previous();
            if (cursor.status() && records != tables.stats(version).entries) return "a cursor ignores a read error";
        }
        return tables.verify(version).ok() ? "verify() misses a damaged byte" : "";
    }

    std::string compare_find(const Tables& tables, const std::string& key, Sequence at) {
        typename Tables::Found found;
        const auto hit = tables.find(*tables.current(), key, at, found);
        if (!hit.ok()) return hit.error().message();
        typename Version::Search search(*tables.current(), key, at);
        while (search.step()) {
        }
        typename Tables::Found searched;
        const auto same = search.find(searched);
        if (!same.ok()) return same.error().message();
        if (*same != *hit || (*hit && (searched.record.sequence != found.record.sequence ||
                                       searched.record.cell.value != found.record.cell.value)))
            return "a search and find() return different records";
        const auto writes = flushed_.find(key);
        const TableWrite* wanted = writes == flushed_.end() ? nullptr : expected(writes->second, at);
        const bool present = *hit && found.record.cell.kind == RecordKind::put;
        if (present != (wanted != nullptr)) return present ? "find() resurrects a deleted key" : "find() misses a key";
        if (!present) return {};
        if (found.record.key != key || !wanted->matches(found.record))
            return "find() does not return the newest version visible at the sequence number";
        return {};
    }

    // Checks that every run is sorted, that a cursor sees the same records in both directions, and that each key
    // survives one step.
    std::string compare_runs(const Tables& tables) {
        const Version& version = *tables.current();
        for (std::size_t run = 0; run < version.runs(); ++run) {
            Cursor cursor(tables, version, run);
            std::vector<std::pair<std::string, Sequence>> seen;
            for (cursor.seek_first(); cursor.valid();) {
                const Bytes key = cursor.record().key;
                seen.emplace_back(key, sequence_max - cursor.record().sequence);
                if (seen.size() > 1 && seen[seen.size() - 2] >= seen.back()) return "a run is not sorted";
                if (!was_written(cursor.record())) return "a cursor returns a record that was never written";
                cursor.next();
                if (key != seen.back().first) return "a key does not survive next()";
            }
            if (!cursor.status()) return cursor.status().error().message();
            for (cursor.seek_last(); cursor.valid(); seen.pop_back()) {
                const Bytes key = cursor.record().key;
                if (seen.empty() || key != seen.back().first) return "a reverse scan of a run returns different keys";
                if (!was_written(cursor.record()) || sequence_max - cursor.record().sequence != seen.back().second)
                    return "a reverse scan of a run returns different records";
                cursor.previous();
                if (key != seen.back().first) return "a key does not survive previous()";
            }
            if (!seen.empty()) return "a reverse scan of a run ends early";
        }
        return {};
    }

    // Checks that a seek does not depend on the cursor's position, and that readers of one file do not share a buffer.
    std::string compare_seeks(const Tables& tables, std::size_t run) const {
        const Version& version = *tables.current();
        Cursor used(tables, version, run);
        for (std::uint64_t round = 0; round < 4; ++round) {
            const std::string& key = keys_[mix(sequence_, round) % keys_.size()];
            used.seek(key);
            if (used.valid()) used.next();
            used.seek(key);
            Cursor fresh(tables, version, run);
            fresh.seek(key);
            if (used.valid() != fresh.valid() || (used.valid() && used.record().sequence != fresh.record().sequence))
                return "the result of seek() depends on the previous position of the cursor";
            typename Tables::Found found, other;
            const bool hit = tables.find(version, key, sequence_max, found).value_or(false);
            fresh.seek_last();
            static_cast<void>(tables.find(version, keys_[round], sequence_max, other));
            if ((used.valid() && !was_written(used.record())) || (hit && !was_written(found.record)))
                return "another cursor or lookup invalidates a record";
        }
        return {};
    }

    // Scans forwards from a random key, and backwards from there.
    std::string compare_scan(const Tables& tables, Sequence at) {
        const Version& version = *tables.current();
        detail::LeanVector<Cursor> cursors;
        for (std::size_t run = 0; run < version.runs(); ++run) cursors.emplace_back(tables, version, run);
        detail::Merge<Cursor> merge(std::move(cursors));
        const std::string& middle = keys_[random_.below(keys_.size())];
        std::vector<std::pair<std::string, std::string>> wanted[2], seen[2];
        for (const auto& [key, writes] : flushed_)
            if (const TableWrite* write = expected(writes, at)) wanted[key < middle].emplace_back(key, write->value);
        std::optional<std::string> decided;
        for (merge.seek(middle); merge.valid(); merge.next()) {
            const Record record = merge.record();
            if (record.sequence > at || record.key == decided) continue;
            decided = record.key;
            if (record.cell.kind == RecordKind::put) seen[0].emplace_back(record.key, record.cell.value);
        }
        // In a reverse scan, the newest version of a key comes last.
        for (merge.seek_before(middle); merge.valid(); merge.previous()) {
            const Record record = merge.record();
            if (record.sequence > at) continue;
            if (!seen[1].empty() && seen[1].back().first == record.key) seen[1].pop_back();
            if (record.cell.kind == RecordKind::put) seen[1].emplace_back(record.key, record.cell.value);
        }
        std::reverse(seen[1].begin(), seen[1].end());
        if (seen[0] != wanted[0]) return "a forward scan does not match the write history";
        if (seen[1] != wanted[1]) return "a reverse scan does not match the write history";
        return {};
    }

    TableContext context_;
    typename T::Options options_;
    TestRandom random_;
    std::vector<std::string> keys_;
    std::unique_ptr<Tables> tables_{};
    std::vector<TableFile> manifest_{};
    TableHistory flushed_{};
    TableHistory pending_{};
    std::vector<Sequence> snapshots_{};
    Sequence sequence_ = 0;
    Sequence flushed_sequence_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::testing::laws::detail
