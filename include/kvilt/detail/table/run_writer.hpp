// Writes the SSTables of one sorted run for a flush, compaction or bulk load.
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/table/direct_writer.hpp>
#include <kvilt/detail/table/retention.hpp>
#include <kvilt/detail/table/version.hpp>

#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Determines whether any run older than the output may contain a key. Keys must be queried in ascending order. Not
// thread-safe.
template <class Reader>
class OlderRuns {
public:
    OlderRuns() = default; // for outputs without tombstones, where older runs do not matter

    // Considers the files at level `level_from` and deeper, except for the compaction's own inputs. `inputs` holds
    // their indexes in ascending order.
    OlderRuns(const Version<Reader>& version, std::uint32_t level_from, const std::vector<std::size_t>& inputs) {
        std::size_t input = 0;
        for (std::size_t at = 0; at < version.open_files().size(); ++at) {
            if (input < inputs.size() && inputs[input] == at)
                ++input;
            else if (version.open_files()[at].level >= level_from)
                files_.push_back(version.open_files()[at]);
        }
        sort_files<Reader>(files_, OpenFile<Reader>::by_key);
    }

    // Looks each key up in the runs that are older than `run`, instead of comparing it with their key ranges. This is
    // slower but exact. The Version must outlive this object.
    OlderRuns(const Version<Reader>& version, std::size_t run) : searched_(&version), run_(run) {}

    bool may_contain(Bytes key) {
        if (searched_ != nullptr) [[unlikely]]
            return look_up(key);
        for (; next_ < files_.size() && files_[next_].first <= key; ++next_)
            last_ = std::max(last_, files_[next_].last);
        return next_ != 0 && key <= last_;
    }

private:
    [[KVILT_NOINLINE]] bool look_up(Bytes key) const {
        typename Reader::Found found;
        return searched_->find_below(run_, key, found).value_or(true);
    }

    const Version<Reader>* searched_ = nullptr;
    std::size_t run_ = 0;
    detail::LeanVector<OpenFile<Reader>>
        files_;            // sorted by key; copied, since the Version may be freed before the job ends
    std::size_t next_ = 0; // the first file that starts after the last key queried
    Bytes last_{};         // the largest key in the files before next_
};

// When a RunWriter syncs its files. A bulk load defers syncs, because waiting for the device after each file would take
// longer than writing the file. Its temporary runs exist only to be merged, and are never synced.
enum class SyncFiles : std::uint8_t { when_finished, later, perhaps_never };

// Splits a stream of records into non-overlapping SSTables of bounded size. Destroying the writer before release_to()
// deletes the files. Not thread-safe.
template <class TableDirectory>
class RunWriter {
public:
    using Reader = typename TableDirectory::Reader;
    using Builder = typename TableDirectory::Builder;
    using Retention = typename TableDirectory::Retention;

    RunWriter(TableDirectory& directory, std::uint32_t level, std::uint64_t run, std::uint64_t file_bytes_max,
              const typename Retention::Snapshots& snapshots, OlderRuns<Reader> older,
              RangeTombstonesPtr erased = nullptr, SyncFiles sync_files = SyncFiles::when_finished)
        : directory_(&directory), level_(level), run_(run), file_bytes_max_(file_bytes_max), sync_files_(sync_files),
          retention_(snapshots), older_(std::move(older)), erased_(std::move(erased)) {}
    RunWriter(const RunWriter&) = delete;
    RunWriter& operator=(const RunWriter&) = delete;
    ~RunWriter() {
        for (const OpenFile<Reader>& file : finished_) file.reader->mark_obsolete();
    }

    // Hands the data blocks of every file but the first to `writer`. The first file is written normally, because a
    // small run is likely to be read or compacted soon.
    void use_direct_io(sstable::DirectWriter& writer) noexcept { direct_ = &writer; }

    // Limits the write buffer of the files that have not been started yet.
    void limit_buffer(std::size_t bytes) noexcept { buffer_bytes_max_ = bytes; }

    // Consumes records in merge order and writes those that are visible to at least one reader.
    Result<void> add(const Record& record) {
        if (erased_ != nullptr && erased_->hides(record.key, record.sequence, sequence_max)) return {};
        if (builder_ && builder_->bytes() >= file_bytes_max_ && !retention_.same_key(record.key))
            KVILT_TRY(finish_file());
        return retention_.process(
            record, [this](Bytes key) { return !older_.may_contain(key); },
            [this](const Record& kept) { return write(kept); });
    }

    // A cheaper add() for puts with strictly ascending keys that no range tombstone covers.
    Result<void> add_only_version(const Record& record) {
        if constexpr (Retention::expires) {
            return add(record);
        } else {
            if (builder_ && builder_->bytes() >= file_bytes_max_) KVILT_TRY(finish_file());
            return write(record);
        }
    }

    // Completes the current file, if any, and syncs it as SyncFiles specifies. The caller syncs the directory.
    [[KVILT_NOINLINE]] Result<void> finish_file() {
        if (!builder_) return {};
        finished_.reserve(finished_.size() + 1); // reserve first, so that bad_alloc cannot leak a finished file
        const bool syncs = sync_files_ == SyncFiles::when_finished;
        std::unique_ptr<File> unsynced;
        auto file = builder_->finish(syncs ? nullptr : &unsynced);
        filter_ = builder_->take_filter();
        builder_.reset();
        if (!file) return std::unexpected(std::move(file).error());
        file->level = level_;
        file->run = run_;
        if (erased_ != nullptr) file->erased_until = erased_->newest();
        if constexpr (requires { retention_.take_deadlines(); }) file->deadlines = retention_.take_deadlines();
        auto reader = directory_->open(*file);
        if (reader)
            if (auto loaded = (*reader)->load(); !loaded) reader = std::unexpected(std::move(loaded).error());
        if (!reader) {
            directory_->remove(file->number);
            return std::unexpected(std::move(reader).error());
        }
        finished_.emplace_back(std::move(*reader), level_, run_);
        return syncs ? Result<void>() : keep_unsynced(std::move(unsynced), file->bytes);
    }

    // Like finish_file(), but also frees the memory that is kept for the next file.
    Result<void> finish_last_file() {
        KVILT_TRY(finish_file());
        [[maybe_unused]] const auto freed = std::exchange(filter_, typename Builder::FilterBuilder());
        return {};
    }

    // The number of records in the current file.
    std::uint64_t file_entries() const noexcept { return builder_ ? builder_->entries() : 0; }

    // Completes the current file and syncs every unsynced file.
    Result<void> sync_all() {
        KVILT_TRY(finish_file());
        while (!unsynced_.empty()) KVILT_TRY(sync_first());
        return {};
    }
    // Closes the files without syncing them. Only for a SyncFiles::perhaps_never run that will not be released.
    void forget_syncs() noexcept {
        KVILT_ASSERT(sync_files_ == SyncFiles::perhaps_never);
        unsynced_.clear();
    }

    // The finished files, in key order.
    std::span<const OpenFile<Reader>> files() const noexcept { return finished_; }

    // Adds the files to `edit` and transfers them to the directory, which holds them until a Version includes them.
    void release_to(TableEdit& edit) { release_to(edit, level_, run_); }

    // Like release_to(edit), but assigns the files to the given level and run.
    void release_to(TableEdit& edit, std::uint32_t level, std::uint64_t run) {
        KVILT_ASSERT(!builder_ && unsynced_.empty()); // the manifest may list only complete, durable files
        for (OpenFile<Reader>& file : finished_) {
            file.level = level;
            file.run = run;
            edit.added.push_back(file.reader->file());
            edit.added.back().level = level;
            edit.added.back().run = run;
            directory_->pending.push_back(file);
        }
        finished_.clear();
    }

private:
    static constexpr std::size_t unsynced_max = 16; // each one holds a file descriptor

    Result<void> write(const Record& record) {
        if (!builder_) {
            KVILT_TRY_ASSIGN(builder, directory_->create());
            builder_.emplace(std::move(builder));
            // A small run has only one file, and huge pages are of no use to a file that is not mapped.
            const bool saves_memory = !Reader::mapped && is_first_file_;
            builder_->limit_buffer(saves_memory ? std::min(buffer_bytes_max_, 256_KiB) : buffer_bytes_max_);
            builder_->reuse(std::move(filter_));
            if (!std::exchange(is_first_file_, false) && direct_ != nullptr) builder_->use_direct_io(*direct_);
        }
        return builder_->add(record);
    }

    Result<void> keep_unsynced(std::unique_ptr<File> file, std::uint64_t bytes) {
        if (sync_files_ == SyncFiles::later) file->start_writeback(0, bytes);
        if (!file->keep_open()) { // beyond the budget of descriptors
            KVILT_TRY(file->sync());
            return file->close();
        }
        unsynced_.push_back(std::move(file));
        return unsynced_.size() > unsynced_max ? sync_first() : Result<void>();
    }
    Result<void> sync_first() {
        KVILT_TRY(unsynced_.front()->sync());
        KVILT_TRY(unsynced_.front()->close());
        unsynced_.erase(unsynced_.begin());
        return {};
    }

    TableDirectory* directory_;
    std::uint32_t level_;
    std::uint64_t run_;
    std::uint64_t file_bytes_max_;
    SyncFiles sync_files_;
    detail::LeanVector<std::unique_ptr<File>> unsynced_{}; // finished files, oldest first
    Retention retention_;
    OlderRuns<Reader> older_;
    RangeTombstonesPtr erased_; // range tombstones whose covered records are invisible to every reader
    sstable::DirectWriter* direct_ = nullptr;
    std::size_t buffer_bytes_max_ = ~std::size_t{0};
    bool is_first_file_ = true;
    std::optional<Builder> builder_{};
    typename Builder::FilterBuilder filter_{}; // kept so that the next file can reuse its memory
    detail::LeanVector<OpenFile<Reader>> finished_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
