// A cursor over one SSTable.
#pragma once

#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/reader.hpp>

#include <vector>

namespace kvilt::table_file {

// Yields every version of every key, in ascending key order and newest first within a key. The cursor pins its current
// block in memory. After an error, valid() is false and status() returns the error until the next seek. The reader must
// outlive the cursor. Not thread-safe.
template <filter::FilterPolicy Filter, compression::CompressionPolicy Compression, reads::ReadsPolicy Reads,
          ThreadsTag Threads>
class TableReader<Filter, Compression, Reads, Threads>::Cursor {
public:
    explicit Cursor(const TableReader& reader, reads::CacheUse use = reads::CacheUse::fill) noexcept
        : reader_(&reader), use_(use) {}

    // Moves to the newest version of the first key >= `key`.
    void seek(Bytes key) {
        seek_index(key);
        seek_block(key);
        seek_entry(key);
    }

    // seek() split into three steps, each of which prefetches the data for the next. Running each step on several
    // cursors before starting the next step lets their cache misses overlap.
    void seek_index(Bytes key) {
        number_ = no_position;
        if (!start()) return;
        number_ = block_for(key);
        // A short scan usually ends within three blocks.
        if (reader_->blocks_.watches(number_)) reader_->blocks_.request_blocks(reader_->parts_, number_, 3);
        reader_->blocks_.prefetch_heads(reader_->parts_, number_);
    }
    void seek_block(Bytes key) {
        if (number_ == no_position || !open_block(number_)) return;
        at_ = block_.guess(key);
        block_.prefetch(std::min(at_, block_.count() - 1));
        valid_ = true; // provisional until seek_entry()
    }
    void seek_entry(Bytes key) {
        if (!valid_) return;
        if (const std::size_t at = block_.lower_bound(key, at_); at < block_.count())
            position_at(at);
        else
            open_first_entry(number_ + 1);
    }

    // Moves to the oldest version of the last key < `key`.
    void seek_before(Bytes key) {
        if (!start() || !open_block(block_for(key))) return;
        const std::size_t at = block_.lower_bound(key);
        if (at > 0)
            position_at(at - 1);
        else
            open_last_entry(number_);
    }

    void seek_first() {
        if (start()) open_first_entry(0);
    }
    void seek_last() {
        if (start()) open_last_entry(blocks());
    }

    void next() {
        prefetch_ahead(prefetch_distance_);
        if (at_ + 1 < block_.count()) [[likely]]
            position_at(at_ + 1, end_); // entries are contiguous
        else
            open_next_block(number_ + 1);
    }

    void previous() {
        prefetch_ahead(-prefetch_distance_);
        if (at_ > 0)
            position_at(at_ - 1);
        else
            open_previous_block();
    }

    // Returns the record that next() or previous() would move to, or null if it is not in this block. Merge uses this
    // to compare keys before advancing. The record is valid until the cursor moves.
    const Record* peek_next(bool forwards) noexcept {
        const std::size_t there = forwards ? at_ + 1 : at_ - 1;
        if (there >= block_.count()) return nullptr;
        peeked_end_ = read_entry(forwards ? end_ : block_.entry_at(block_.offset(there)), peeked_);
        peeked_at_ = there;
        return peeked_end_ == nullptr ? nullptr : &peeked_;
    }

    bool valid() const noexcept { return valid_; }

    // Requires valid(). The record is valid until the cursor moves.
    const Record& record() const noexcept { return record_; }

    Result<void> status() const { return status_; }

private:
    // The prefetch distance: 1 KiB or four average entries, whichever is larger. Hardware prefetchers stop at page
    // boundaries, so the cursor prefetches explicitly. Blocks are contiguous, so this also reaches the next block in
    // time.
    static std::ptrdiff_t prefetch_distance_of(const BlockView& block) noexcept {
        constexpr std::ptrdiff_t least = 1024;
        return std::max(least, 4 * (block.entries_end() - block.entry_at(0)) / static_cast<int>(block.count()));
    }
    static constexpr std::size_t no_position = ~std::size_t{0};
    void prefetch_ahead(std::ptrdiff_t distance) const noexcept {
        const auto there = reinterpret_cast<std::uintptr_t>(record_.key.data()) + static_cast<std::uintptr_t>(distance);
        prefetch_lines(there, 3); // may point past the end of the file
    }

    [[gnu::noinline]] void open_next_block(std::size_t number) {
        read_ahead(number, blocks() - number, true);
        open_first_entry(number);
    }
    [[gnu::noinline]] void open_previous_block() {
        read_ahead(number_, number_, false);
        open_last_entry(number_);
    }
    // Issues readahead during a sequential scan, in case the data is not in memory. The window is twice the number of
    // blocks scanned so far, up to 128 blocks. `left` is the number of blocks that remain in the direction of the scan.
    void read_ahead(std::size_t here, std::size_t left, bool forwards) noexcept {
        constexpr std::size_t begins_after = 4;
        constexpr std::size_t blocks_max = 64;
        const std::size_t come = std::min(++blocks_walked_, blocks_max);
        if (blocks_walked_ < begins_after || (blocks_walked_ & (come - 1)) != 0 || left == 0) return;
        const std::size_t count = std::min(left, 2 * come);
        const std::size_t first = forwards ? here : here - count;
        reader_->blocks_.read_ahead(reader_->parts_, first, first + count);
    }

    std::size_t blocks() const noexcept { return reader_->parts_.index.blocks(); }
    std::size_t block_for(Bytes key) const noexcept {
        return reader_->parts_.index.find(key, reader_->parts_.footer.single_version);
    }

    // Must be called before anything else reads the file. Returns false on an error.
    bool start() {
        blocks_walked_ = 0;
        valid_ = false;
        auto loaded = reader_->load();
        if (loaded) [[likely]]
            return true;
        status_ = std::move(loaded);
        return false;
    }

    [[gnu::always_inline]] Result<BlockView> read_block(std::size_t number) {
        if constexpr (checked_once)
            if (use_ == reads::CacheUse::bypass) return reader_->blocks_.copy(reader_->parts_, number, copy_);
        return reader_->blocks_.block(reader_->parts_, number, pin_, use_);
    }

    bool open_block(std::size_t number) {
        status_ = {};
        auto block = read_block(number);
        if (block) {
            block_ = *block;
            prefetch_distance_ = prefetch_distance_of(block_);
            number_ = number;
            peeked_at_ = no_position;
            return true;
        }
        status_ = std::unexpected(std::move(block).error());
        valid_ = false;
        return false;
    }
    void open_first_entry(std::size_t number) {
        valid_ = false;
        if (number >= blocks() || !open_block(number)) return;
        block_.prefetch(0); // next() fell short, because the previous block's heads lie in between
        position_at(0);
    }
    void open_last_entry(std::size_t number_after) {
        valid_ = false;
        if (number_after > 0 && open_block(number_after - 1)) position_at(block_.count() - 1);
    }
    void position_at(std::size_t at) { position_at(at, block_.entry_at(block_.offset(at))); }
    [[gnu::always_inline]] void position_at(std::size_t at, const char* entry) {
        at_ = at;
        if (peeked_at_ == at) {
            record_ = peeked_;
            end_ = peeked_end_;
        } else {
            end_ = read_entry(entry, record_);
        }
        valid_ = end_ != nullptr;
        if (!valid_) [[unlikely]] // the entry was valid when its block was verified
            status_ = reader_->parts_.damaged(reader_->parts_.index.place(number_).offset,
                                              "an entry changed after its block was verified");
    }
    [[gnu::always_inline]] const char* read_entry(const char* at, Record& record) const noexcept {
        return table_file::entry::read(at, block_.entries_end(), record);
    }

    const TableReader* reader_;
    reads::CacheUse use_;
    Pin pin_{};
    std::vector<char> copy_{}; // a copy of the mapped block, for CacheUse::bypass
    BlockView block_{};
    std::ptrdiff_t prefetch_distance_ = 0;
    std::size_t number_ = 0;
    std::size_t blocks_walked_ = 0; // blocks crossed since the last seek
    std::size_t at_ = 0;
    const char* end_ = nullptr; // the end of the current entry
    Record record_{};
    std::size_t peeked_at_ = no_position; // the index of the entry that peek_next() decoded
    const char* peeked_end_ = nullptr;
    Record peeked_{};
    Result<void> status_{};
    bool valid_ = false;
};

} // namespace kvilt::table_file
