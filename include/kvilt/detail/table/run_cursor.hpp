// A cursor that concatenates the SSTables of one sorted run.
#pragma once

#include <kvilt/detail/table/version.hpp>
#include <kvilt/table/reads.hpp>

#include <optional>
#include <span>

namespace kvilt::inline KVILT_ABI::table::detail {

// A bidirectional source for Merge, positioned in one file at a time. `files` must be sorted and non-overlapping, and
// the files and their readers must outlive the cursor. Not thread-safe.
template <class Reader>
class RunCursor {
public:
    RunCursor() = default; // an empty run
    explicit RunCursor(std::span<const OpenFile<Reader>> files, sstable::CacheUse use = sstable::CacheUse::fill)
        : files_(files), use_(use) {}
    template <class Tables>
    RunCursor(const Tables&, const Version<Reader>& version, std::size_t run) : files_(version.files_of(run)) {}

    // Lets the cursor leave out files whose records are all newer than `at`.
    void skip_files_after(Sequence at) noexcept { at_ = at; }

    void seek(Bytes key) {
        seek_index(key);
        seek_block(key);
        seek_entry(key);
    }
    // The three steps of a seek: see TableReader::Cursor.
    void seek_index(Bytes key) {
        if (open(first_wanted(index_of(find_file(files_, key, coding::head(key))), true))) cursor_->seek_index(key);
    }
    void seek_block(Bytes key) {
        if (cursor_) cursor_->seek_block(key);
    }
    void seek_entry(Bytes key) {
        if (!cursor_) return;
        cursor_->seek_entry(key);
        enter_next_file_at_end();
    }
    void seek_first() {
        if (!open(first_wanted(0, true))) return;
        cursor_->seek_first();
        enter_next_file_at_end();
    }
    [[KVILT_ALWAYS_INLINE]] void next() {
        cursor_->next();
        enter_next_file_at_end();
    }

    void seek_before(Bytes key) {
        const OpenFile<Reader>* end = std::partition_point(files_.data(), files_.data() + files_.size(),
                                                           [key](const auto& file) { return file.first < key; });
        if (!open(first_wanted(index_of(end) - 1, false))) return;
        cursor_->seek_before(key);
        enter_previous_file_at_start();
    }
    void seek_last() {
        if (!open(first_wanted(files_.size() - 1, false))) return;
        cursor_->seek_last();
        enter_previous_file_at_start();
    }
    void previous() {
        cursor_->previous();
        enter_previous_file_at_start();
    }

    const Record* peek_next(bool forwards) noexcept { return cursor_->peek_next(forwards); }
    bool is_at_block_start() const noexcept { return cursor_->is_at_block_start(); }
    std::uint64_t skip_live_blocks(Bytes end, Sequence at, std::uint64_t steps_max) {
        return cursor_->skip_live_blocks(end, at, steps_max);
    }

    const TableFile& file() const noexcept { return files_[file_index_].reader->file(); } // requires valid()

    bool valid() const noexcept { return cursor_ && cursor_->valid(); }
    const Record& record() const { return cursor_->record(); } // valid until the cursor moves
    Result<void> status() const {
        if (!cursor_) return {};
        return cursor_->status();
    }

private:
    std::size_t index_of(const OpenFile<Reader>* file) const noexcept {
        return static_cast<std::size_t>(file - files_.data());
    }

    std::size_t first_wanted(std::size_t index, bool forwards) const noexcept {
        while (index < files_.size() && files_[index].sequence_lowest > at_) forwards ? ++index : --index;
        return index;
    }

    // Switches to the file at `index`. If the index is out of range (-1 wraps around), invalidates the cursor and
    // returns false.
    bool open(std::size_t index) {
        if (index >= files_.size()) {
            cursor_.reset();
            return false;
        }
        if (!cursor_)
            cursor_.emplace(*files_[index].reader, use_);
        else if (file_index_ != index)
            cursor_->switch_to(*files_[index].reader); // a new cursor would free the last key
        file_index_ = index;
        return true;
    }

    [[KVILT_ALWAYS_INLINE]] void enter_next_file_at_end() {
        if (!cursor_->valid()) [[unlikely]]
            open_next_file();
    }
    [[KVILT_ALWAYS_INLINE]] void enter_previous_file_at_start() {
        if (!cursor_->valid()) [[unlikely]]
            open_previous_file();
    }
    [[KVILT_NOINLINE]] void open_next_file() {
        while (!cursor_->valid() && cursor_->status()) {
            const std::size_t index = first_wanted(file_index_ + 1, true);
            if (index >= files_.size()) return;
            cursor_->switch_to(*files_[file_index_ = index].reader);
            cursor_->seek_first();
        }
    }
    [[KVILT_NOINLINE]] void open_previous_file() {
        while (!cursor_->valid() && cursor_->status()) {
            const std::size_t index = first_wanted(file_index_ - 1, false);
            if (index >= files_.size()) return;
            cursor_->switch_to(*files_[file_index_ = index].reader);
            cursor_->seek_last();
        }
    }

    std::span<const OpenFile<Reader>> files_{};
    sstable::CacheUse use_ = sstable::CacheUse::fill;
    Sequence at_ = sequence_max;
    std::size_t file_index_ = 0;
    std::optional<typename Reader::Cursor> cursor_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
