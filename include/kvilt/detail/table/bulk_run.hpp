// Writes the sorted run for a bulk load. Its SSTables belong to no Version until the run is installed.
// docs/decisions/0035-bulk-load-by-writing-sstables-with-reserved-sequence-numbers.md
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/merge.hpp>
#include <kvilt/detail/table/builder.hpp>
#include <kvilt/detail/table/run_cursor.hpp>
#include <kvilt/detail/table/run_writer.hpp>
#include <kvilt/detail/table/write_behind.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Records arrive in sorted groups, and each group is written as a separate piece. Records that arrive already in order
// are streamed into the first piece, however many there are. If the pieces do not overlap, they already form a sorted
// run; otherwise finish() merges them, in several passes if there is not enough memory to read all of them at once.
//
// All records in a piece share one sequence number, which must exceed every committed sequence number when the run is
// installed. Writes continue during the load, so the sequence numbers are chosen well ahead of the writers. If the
// writers catch up, finish() rewrites the records with a higher sequence number.
//
// Destroying the run before release_to() deletes its files. write() is thread-safe, but the other methods are not. The
// run may be written concurrently with flushes and compactions of `Tables`, which must outlive it.
template <class Tables, ThreadsTag Threads>
class BulkRun {
    using Directory = typename Tables::Directory;
    using Reader = typename Tables::Reader;
    using Writer = RunWriter<Directory>;

public:
    BulkRun(Tables& tables, bool direct_io) noexcept
        : tables_(&tables), direct_io_(direct_io), write_behind_(*tables.directory().environment().executor) {}

    // Returns the sequence number for the next group. `committed` is the store's latest sequence number. `last` means
    // that this is the final group, so finish() will follow soon.
    Sequence next_sequence(Sequence committed, bool last) noexcept {
        if (sequence_lowest_ != 0) return ++sequence_highest_;
        if (last) ahead_ = ahead_short;
        return sequence_lowest_ = sequence_highest_ = committed + ahead_;
    }

    static constexpr std::size_t buffer_bytes_max = sstable::OutputFile::write_bytes;

    // The memory with which append() can continue a file of `entries` records, with buffers of full size.
    static std::size_t wanted_bytes(std::size_t entries) noexcept {
        return 8 * buffer_bytes_max + entries * filter_bytes_per_key;
    }

    // Sets the memory for append() and finish(). Two write buffers get up to an eighth each. If the memory has halved,
    // this ends the current file, which frees its buffers.
    Result<void> limit_memory(std::size_t bytes) {
        buffer_bytes_ = std::min(bytes / 8, buffer_bytes_max);
        memory_bytes_ = bytes - 2 * buffer_bytes_;
        file_entries_max_ = std::max<std::size_t>(memory_bytes_ / filter_bytes_per_key, 1 << 13);
        peak_bytes_ = std::max(peak_bytes_, bytes);
        if (!is_appending_) return {};
        pieces_.front().writer->limit_buffer(buffer_bytes_);
        if (bytes > peak_bytes_ / 2) return {};
        peak_bytes_ = bytes;
        return pieces_.front().writer->finish_last_file();
    }

    // The size of the records passed to write(), which finish() may have to write again. Thread-safe.
    std::size_t grouped_bytes() {
        const std::lock_guard lock(mutex_);
        return grouped_bytes_;
    }

    // Appends a record whose key is greater than all previous keys. Must not be called after end_appending().
    Result<void> append(const LogRecord& record, Sequence sequence) {
        if (pieces_.empty()) {
            pieces_.push_back({new_writer(SyncFiles::later, long_run_writer()), sequence, true});
            is_appending_ = true;
        }
        Writer& writer = *pieces_.front().writer;
        if (writer.file_entries() >= file_entries_max_) KVILT_TRY(writer.finish_file());
        return writer.add_only_version({record.key(), sequence, record.cell()});
    }

    // The number of records in the file that append() is writing.
    std::size_t appended_entries() const noexcept { return is_appending_ ? pieces_.front().writer->file_entries() : 0; }

    // Frees the memory of append(). Must precede write() and finish().
    Result<void> end_appending() {
        return std::exchange(is_appending_, false) ? pieces_.front().writer->finish_last_file() : Result<void>();
    }

    // Writes a group of records with strictly ascending keys. `in_order` means that they arrived sorted. Such a group
    // is unlikely to overlap the others, so its files are synced early. Needs one write buffer of `buffer_bytes`, and
    // memory in proportion to the group.
    Result<void> write(std::span<const LogRecord* const> records, Sequence sequence, bool in_order,
                       std::size_t buffer_bytes) {
        if (records.empty()) return {};
        std::size_t bytes = 0;
        Piece piece{new_writer(in_order ? SyncFiles::later : SyncFiles::perhaps_never, direct_writer_), sequence,
                    in_order};
        piece.writer->limit_buffer(buffer_bytes);
        for (std::size_t n = 0; n < records.size(); ++n) {
            if (n + prefetch_distance < records.size()) LogRecord::prefetch(records[n + prefetch_distance]);
            KVILT_TRY(piece.writer->add({records[n]->key(), sequence, records[n]->cell()}));
            bytes += records[n]->bytes();
            piece.record_bytes_max = std::max<std::size_t>(piece.record_bytes_max, records[n]->bytes());
        }
        KVILT_TRY(piece.writer->finish_last_file());
        Writer* older = nullptr;
        bool syncs = false;
        {
            const std::lock_guard lock(mutex_);
            grouped_bytes_ += bytes;
            pieces_.push_back(std::move(piece));
            if (pieces_.size() > unsynced_max) {
                Piece& one = pieces_[pieces_.size() - unsynced_max - 1];
                older = one.writer.get();
                syncs = one.stays;
            }
        }
        if (older == nullptr) return {};
        if (syncs) return older->sync_all();
        older->forget_syncs();
        return {};
    }

    // Makes the merge fail if it finds two different values for one key.
    void refuse_two_values() noexcept { one_value_ = true; }
    static std::unexpected<Error> two_values(Bytes key) {
        auto violation =
            failure(Errc::exists, "bulk load",
                    "duplicate key: when loading a table with indexes, each primary key and each value of a unique "
                    "index may appear only once");
        violation.error().constraint = key;
        return violation;
    }

    bool empty() const noexcept { return pieces_.empty(); }

    // Combines the pieces into one sorted run with sequence numbers above `committed`, and syncs it.
    Result<void> finish(Sequence committed) {
        if (pieces_.empty()) return {};
        const bool used_up = sequence_lowest_ <= committed;
        if (used_up) ahead_ = std::min(ahead_ * 16, ahead_most);
        if (used_up || !are_one_run()) KVILT_TRY(merge(committed));
        for (const Piece& piece : pieces_) KVILT_TRY(piece.writer->sync_all());
        return tables_->directory().sync();
    }

    // Valid after finish().
    Sequence sequence_lowest() const noexcept { return sequence_lowest_; }
    Sequence sequence_highest() const noexcept { return sequence_highest_; }

    // Transfers the files to `edit` as a new sorted run.
    void release_to(TableEdit& edit) {
        const std::uint64_t run = tables_->directory().allocate_number();
        for (const Piece& piece : pieces_) piece.writer->release_to(edit, 0, run);
        pieces_.clear();
    }

private:
    // How many sequence numbers to leave for concurrent writers: few if the run will be installed soon, and more
    // otherwise. Unused numbers are lost, and larger sequence numbers take more space in SSTables.
    static constexpr Sequence ahead_short = Sequence{1} << 16;
    static constexpr Sequence ahead_long = Sequence{1} << 24;
    static constexpr Sequence ahead_most = Sequence{1} << 40;
    static constexpr std::size_t prefetch_distance = 8;     // sorted records are scattered in memory
    static constexpr std::size_t unsynced_max = 16;         // maximum number of pieces with open, unsynced files
    static constexpr std::size_t filter_bytes_per_key = 48; // while the filter of a file is being built
    static constexpr std::size_t source_bytes = 128_KiB;    // for a block of a merge input, and some of its readahead

    struct Piece {
        std::unique_ptr<Writer> writer;
        Sequence sequence;
        bool stays; // if false, the piece is only merge input, unless it is among the last unsynced_max
        std::size_t record_bytes_max = 0; // set by write()
    };

    // The writer for a run that a single thread writes from start to finish.
    sstable::DirectWriter& long_run_writer() noexcept {
        if constexpr (Threads::many) return write_behind_;
        return direct_writer_;
    }

    std::unique_ptr<Writer> new_writer(SyncFiles sync_files, sstable::DirectWriter& direct) const {
        auto writer = std::make_unique<Writer>(tables_->directory(), 0, 0, tables_->options().file_bytes_max,
                                               typename Directory::Retention::Snapshots{}, OlderRuns<Reader>(), nullptr,
                                               sync_files);
        writer->limit_buffer(buffer_bytes_);
        if (direct_io_ && sync_files == SyncFiles::later) writer->use_direct_io(direct); // the rest is merged soon
        return writer;
    }

    // Whether the pieces are disjoint, and every piece has been synced or still can be.
    bool are_one_run() const {
        detail::LeanVector<OpenFile<Reader>> files;
        for (std::size_t n = 0; n < pieces_.size(); ++n) {
            if (!pieces_[n].stays && n + unsynced_max < pieces_.size()) return false;
            for (const auto& file : pieces_[n].writer->files()) files.push_back(file);
        }
        sort_files<Reader>(files, OpenFile<Reader>::by_key);
        const auto overlap = [](const auto& a, const auto& b) { return a.last >= b.first; };
        return std::adjacent_find(files.begin(), files.end(), overlap) == files.end();
    }

    // Merges the pieces into a new run that keeps the newest version of each key, and deletes the old pieces' files.
    Result<void> merge(Sequence committed) {
        std::sort(pieces_.begin(), pieces_.end(),
                  [](const Piece& a, const Piece& b) { return a.sequence > b.sequence; });
        const std::size_t fan_in = fan_in_max();
        // Only neighbours are merged, which keeps the pieces in order of age, and no more of them than necessary.
        for (std::size_t first = 0; pieces_.size() > fan_in; ++first) {
            const std::size_t count = std::min(fan_in, pieces_.size() - fan_in + 1);
            if (first + count > pieces_.size()) first = 0;
            KVILT_TRY(replace(first, count,
                              {new_writer(SyncFiles::perhaps_never, direct_writer_), pieces_[first].sequence, false}));
            pieces_[first].writer->forget_syncs();
        }
        const Sequence sequence = committed + ahead_;
        KVILT_TRY(replace(0, pieces_.size(), {new_writer(SyncFiles::later, long_run_writer()), sequence, true}));
        sequence_lowest_ = sequence_highest_ = sequence;
        return {};
    }

    // The number of pieces that a merge has the memory to read at once.
    std::size_t fan_in_max() const noexcept {
        std::size_t bytes = 0;
        for (const Piece& piece : pieces_) bytes += std::max(source_bytes, 2 * piece.record_bytes_max);
        return std::max<std::size_t>(memory_bytes_ / (bytes / pieces_.size()), 4);
    }

    // Merges `count` pieces into `merged`, which takes their place.
    Result<void> replace(std::size_t first, std::size_t count, Piece merged) {
        KVILT_TRY(write_merged(first, count, merged));
        const auto begin = pieces_.begin() + static_cast<std::ptrdiff_t>(first);
        *begin = std::move(merged);
        pieces_.erase(begin + 1, begin + static_cast<std::ptrdiff_t>(count));
        return {};
    }

    Result<void> write_merged(std::size_t first, std::size_t count, const Piece& merged) const {
        detail::LeanVector<RunCursor<Reader>> sources;
        for (std::size_t n = first; n < first + count; ++n)
            sources.emplace_back(pieces_[n].writer->files(), sstable::CacheUse::bypass);
        detail::Merge<RunCursor<Reader>> records(std::move(sources));
        std::string key_before;
        std::string value_before;
        for (records.seek_first(); records.valid(); records.next()) {
            Record record = records.record();
            if (one_value_) {
                if (record.key == Bytes(key_before) && record.cell.value != Bytes(value_before))
                    return two_values(record.key);
                key_before = record.key;
                value_before = record.cell.value;
            }
            record.sequence = merged.sequence;
            if (merged.writer->file_entries() >= file_entries_max_) KVILT_TRY(merged.writer->finish_file());
            KVILT_TRY(merged.writer->add(record)); // keeps only the first (newest) version of each key
        }
        KVILT_TRY(records.status());
        return merged.writer->finish_last_file();
    }

    Tables* tables_;
    bool direct_io_;
    sstable::DirectWriter direct_writer_{};
    sstable::WriteBehind write_behind_;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename Threads::Mutex mutex_{};
    std::vector<Piece> pieces_{};
    std::size_t grouped_bytes_ = 0;
    std::size_t peak_bytes_ = 0; // the highest limit since the buffers of append() were last freed
    std::size_t buffer_bytes_ = buffer_bytes_max;
    std::size_t memory_bytes_ = ~std::size_t{0}; // without the write buffers
    std::size_t file_entries_max_ = ~std::size_t{0};
    bool is_appending_ = false; // the first piece has an unfinished file
    bool one_value_ = false;    // set by refuse_two_values()
    Sequence ahead_ = ahead_long;
    Sequence sequence_lowest_ = 0; // 0 until the first sequence number is assigned
    Sequence sequence_highest_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::table::detail
