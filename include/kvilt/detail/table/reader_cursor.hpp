// A cursor over one SSTable.
#pragma once

#include <kvilt/detail/core/prefetch.hpp>
#include <kvilt/detail/table/reader.hpp>

#include <bit>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Yields every version of every key, in ascending key order and newest first within a key. The cursor pins its current
// block in memory. After an error, valid() is false and status() returns the error until the next seek. The reader must
// outlive the cursor. Not thread-safe.
//
// A key survives one call of next() or previous(), except with CacheUse::bypass. For that, the cursor also pins its
// previous block, and rebuilds prefix-compressed keys in two buffers in turn (see DecodedGroup).
template <filter::detail::FilterPolicy Filter, CompressionPolicy Compression, ReadsPolicy Reads, ThreadsTag Threads>
class TableReader<Filter, Compression, Reads, Threads>::Cursor {
public:
    explicit Cursor(const TableReader& reader, sstable::CacheUse use = sstable::CacheUse::fill) noexcept
        : reader_(&reader), use_(use) {}

    // Continues with another file, and must be followed by a seek. seek_first() and seek_last() keep the last key
    // valid.
    void switch_to(const TableReader& reader) noexcept {
        reader_ = &reader;
        valid_ = false;
        status_ = {};
    }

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
        // If the key is in a group, that group usually starts before the guess.
        const bool is_before = reader_->parts_.footer.has_groups() && at_ > 0;
        block_.prefetch(is_before ? at_ - 1 : std::min(at_, block_.count() - 1));
        valid_ = true; // provisional until seek_entry()
    }
    void seek_entry(Bytes key) {
        if (!valid_) return;
        const std::size_t at = block_.lower_bound(key, at_);
        if (reader_->parts_.footer.has_groups() && at > 0 && seek_in_group(at - 1, key)) return;
        if (at < block_.count())
            position_at(at);
        else
            open_first_entry(number_ + 1);
    }

    // Moves to the oldest version of the last key < `key`.
    void seek_before(Bytes key) {
        if (!start() || !open_block(block_for(key))) return;
        const std::size_t at = block_.lower_bound(key);
        if (at == 0)
            open_last_entry(number_);
        else if (!seek_in_group(at - 1, key))
            position_at_last(at - 1);
        else if (valid_)
            previous();
    }

    void seek_first() {
        if (start()) open_first_entry(0);
    }
    void seek_last() {
        if (start()) open_last_entry(blocks());
    }

    [[KVILT_ALWAYS_INLINE]] void next() {
        if (in_group_) [[unlikely]] {
            if (group_.is_at_last()) return leave_group_forwards();
            return group_.next();
        }
        prefetch_ahead(prefetch_distance_);
        if (at_ + 1 < block_.count()) [[likely]]
            position_at(at_ + 1, end_); // entries are contiguous
        else
            open_next_block(number_ + 1);
    }

    void previous() {
        if (in_group_) [[unlikely]] {
            if (group_.is_at_first()) return leave_group_backwards();
            return group_.previous();
        }
        prefetch_ahead(-prefetch_distance_);
        if (at_ > 0)
            position_at_last(at_ - 1);
        else
            open_previous_block();
    }

    // Returns the record that next() or previous() would move to, or null if it is in another block or either record is
    // in a group. Merge uses this to compare keys before advancing. The record is valid until the cursor moves.
    const Record* peek_next(bool forwards) noexcept {
        const std::size_t there = forwards ? at_ + 1 : at_ - 1;
        if (there >= block_.count() || in_group_) return nullptr;
        peeked_end_ = read_entry(forwards ? end_ : block_.entry_at(block_.offset(there)), peeked_);
        peeked_at_ = there;
        return peeked_end_ == nullptr ? nullptr : &peeked_;
    }

    bool is_at_block_start() const noexcept { return at_ == 0 && (!in_group_ || group_.is_at_first()); }

    // Moves from the start of a block to the last entry of that or a later block, provided that all entries on the way
    // are puts without a TTL, have distinct keys below `end` and are visible at `at`. Returns the number of calls of
    // next() that this replaces, which is at most `steps_max`. If that is 0, the cursor has stayed or failed.
    [[KVILT_NOINLINE]] std::uint64_t skip_live_blocks(Bytes end, Sequence at, std::uint64_t steps_max) {
        const TableFile& file = reader_->file();
        const bool is_all_before_end = file.key_last < end;
        const auto ends_in_time = [&](std::size_t number) {
            if (number + 1 >= blocks()) return number < blocks() && is_all_before_end;
            return is_all_before_end || reader_->parts_.index.separator(number + 1) < end;
        };
        if (file.sequence_highest > at || !ends_in_time(number_)) return 0;
        std::uint64_t entries = 0;
        std::size_t number = number_;
        if (number == 0 && is_all_before_end && reader_->is_all_live() && file.entries - 1 <= steps_max) {
            entries = file.entries;
            number = blocks();
        }
        constexpr std::size_t blocks_max = 256;
        auto* const known = entries == 0 ? reader_->live_counts() : nullptr;
        for (const std::size_t first = number; number - first < blocks_max && ends_in_time(number); ++number) {
            std::uint16_t live = known[number].load(std::memory_order_relaxed);
            if (live == 0) known[number].store(live = count_live_entries(number), std::memory_order_relaxed);
            if (!valid_) return 0;
            if (live == not_all_live || entries + live - 1 > steps_max) break;
            entries += live;
        }
        if (entries == 0) return 0;
        in_group_ = false;
        open_last_entry(number);
        return entries - 1;
    }

    bool valid() const noexcept { return valid_; }

    // Requires valid(). The record is valid until the cursor moves.
    const Record& record() const noexcept { return in_group_ ? group_.record() : record_; }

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
    [[KVILT_ALWAYS_INLINE]] void prefetch_ahead(std::ptrdiff_t distance,
                                                std::size_t lines = entry_lines) const noexcept {
        const auto there =
            reinterpret_cast<std::uintptr_t>(record().cell.value.data()) + static_cast<std::uintptr_t>(distance);
        prefetch_lines(there, lines); // may point past the end of the file
    }

    // Prefetches twice as much if the block's groups are long. A variable number of lines would be mispredicted.
    [[KVILT_ALWAYS_INLINE]] void prefetch_group(std::ptrdiff_t distance) const noexcept {
        constexpr std::ptrdiff_t group_bytes = group_lines * cache_line_bytes;
        prefetch_ahead(distance, group_lines);
        if (prefetch_distance_ > 4 * group_bytes) prefetch_ahead(distance + group_bytes, group_lines);
    }

    [[KVILT_NOINLINE]] void open_next_block(std::size_t number) {
        read_ahead(number, blocks() - number, true);
        open_first_entry(number);
    }
    [[KVILT_NOINLINE]] void open_previous_block() {
        read_ahead(number_, number_, false);
        open_last_entry(number_);
    }
    // Issues readahead during a sequential scan, in case the data is not in memory. The window is twice the number of
    // blocks scanned so far, up to 128 blocks. It is also limited in bytes, especially for compactions, whose many
    // inputs would otherwise evict each other's windows. `left` is the number of blocks that remain in the scan's
    // direction.
    void read_ahead(std::size_t here, std::size_t left, bool forwards) noexcept {
        constexpr std::size_t begins_after = 4;
        const std::size_t half_window_bytes = use_ == sstable::CacheUse::bypass ? 512_KiB : 4_MiB;
        const auto block_bytes = static_cast<std::size_t>(block_.entries_end() - block_.entry_at(0));
        const std::size_t blocks_max = std::clamp<std::size_t>(half_window_bytes >> std::bit_width(block_bytes), 1, 64);
        const std::size_t walked = std::min(++blocks_walked_, blocks_max);
        if (blocks_walked_ < begins_after || (blocks_walked_ & (walked - 1)) != 0 || left == 0) return;
        const std::size_t count = std::min(left, 2 * walked);
        const std::size_t first = forwards ? here : here - count;
        reader_->blocks_.read_ahead(reader_->parts_, first, first + count);
    }

    // Computes an element of TableReader::live_counts(), and may open the block for that. Returns 0 on an error.
    static constexpr std::uint16_t not_all_live = 0xffff;
    std::uint16_t count_live_entries(std::size_t number) {
        const FileParts& parts = reader_->parts_;
        if (reader_->is_all_live() && !parts.footer.has_groups())
            return static_cast<std::uint16_t>(parts.index.handle(number).count);
        if (number != number_) {
            read_ahead(number, blocks() - number, true);
            if (!open_block(number)) return 0;
        }
        std::size_t entries = 0;
        bool is_live = true;
        std::string last;
        block_.for_each([&](const Record& record) {
            ++entries;
            is_live &= record.cell.kind == RecordKind::put && record.cell.stamp.empty();
            if (parts.footer.single_version) return;
            is_live &= record.key != last;
            last = record.key;
        });
        // A key that continues in the next block is also that block's separator.
        if (number + 1 < blocks() && parts.index.separator(number + 1) == last) is_live = false;
        return is_live && entries < not_all_live ? static_cast<std::uint16_t>(entries) : not_all_live;
    }

    std::size_t blocks() const noexcept { return reader_->parts_.index.blocks(); }
    std::size_t block_for(Bytes key) const noexcept {
        return reader_->parts_.index.find(key, reader_->parts_.footer.single_version);
    }

    // Must be called before anything else reads the file. Returns false on an error.
    bool start() {
        blocks_walked_ = 0;
        in_group_ = false;
        valid_ = false;
        auto loaded = reader_->load();
        if (loaded) [[likely]]
            return true;
        status_ = std::move(loaded);
        return false;
    }

    [[KVILT_ALWAYS_INLINE]] Result<BlockView> read_block(std::size_t number) {
        if constexpr (checked_once)
            if (use_ == sstable::CacheUse::bypass && reader_->blocks_.reads_in_place())
                return reader_->blocks_.copy(reader_->parts_, number, copy_);
        if (use_ != sstable::CacheUse::bypass) previous_pin_ = std::move(pin_);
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
        if (number_after == 0 || !open_block(number_after - 1)) return;
        if constexpr (!Reads::mapped) // cached blocks are not contiguous, so previous() has not prefetched this one
            prefetch_lines(reinterpret_cast<std::uintptr_t>(block_.entries_end()) - 16 * cache_line_bytes, 16);
        position_at_last(block_.count() - 1);
    }

    // These move to the first or the last entry of the restart point `at`. They require that in_group_ is false.
    void position_at_last(std::size_t at) {
        position_at(at);
        if (in_group_) [[unlikely]]
            group_.move_to_last();
    }
    void position_at(std::size_t at) { position_at(at, block_.entry_at(block_.offset(at))); }
    [[KVILT_ALWAYS_INLINE]] void position_at(std::size_t at, const char* entry) {
        at_ = at;
        if (peeked_at_ == at) {
            record_ = peeked_;
            end_ = peeked_end_;
        } else {
            end_ = read_entry(entry, record_);
        }
        valid_ = end_ != nullptr;
        if (!valid_) [[unlikely]]
            open_group();
    }

    // Moves to the first entry of the group at at_, or fails if there is no group.
    [[KVILT_NOINLINE]] void open_group() {
        valid_ = in_group_ = false; // decode() may throw
        if (!group_.decode(block_.group(at_))) return report_changed_entry();
        valid_ = in_group_ = true;
    }
    [[KVILT_COLD, KVILT_NOINLINE]] void report_changed_entry() {
        status_ = reader_->parts_.corruption(reader_->parts_.index.handle(number_).offset,
                                             "an entry changed after its block was verified");
    }
    [[KVILT_NOINLINE]] void leave_group_forwards() {
        prefetch_group(prefetch_distance_);
        in_group_ = false;
        if (at_ + 1 == block_.count()) return open_next_block(number_ + 1);
        is_group(++at_) ? open_group() : position_at(at_);
    }
    [[KVILT_NOINLINE]] void leave_group_backwards() {
        prefetch_group(-prefetch_distance_);
        in_group_ = false;
        if (at_ == 0) return open_previous_block();
        is_group(--at_) ? open_group() : position_at(at_);
        if (in_group_) group_.move_to_last();
    }
    bool is_group(std::size_t at) const noexcept { return block_.group(at).has_next(); }

    // Moves to the first entry >= `key` in the group at the restart point `at`, or fails. Returns false instead if
    // there is no group or all its keys are smaller; the caller must then position the cursor.
    [[KVILT_NOINLINE]] bool seek_in_group(std::size_t at, Bytes key) {
        if (!is_group(at)) return false;
        at_ = at;
        for (open_group(); valid_ && group_.record().key < key; group_.next()) {
            if (!group_.is_at_last()) continue;
            group_.swap_buffers();
            in_group_ = false;
            return false;
        }
        return true;
    }

    [[KVILT_ALWAYS_INLINE]] const char* read_entry(const char* at, Record& record) const noexcept {
        return entry::read(at, block_.entries_end(), record);
    }

    const TableReader* reader_;
    sstable::CacheUse use_;
    bool valid_ = false;
    bool in_group_ = false; // whether the current entry is in a group
    Pin pin_{};
    Pin previous_pin_{};
    std::vector<char> copy_{}; // a copy of the mapped block, for CacheUse::bypass
    BlockView block_{};
    std::ptrdiff_t prefetch_distance_ = 0;
    std::size_t number_ = 0;
    std::size_t blocks_walked_ = 0; // blocks crossed since the last seek
    std::size_t at_ = 0;            // the current restart point
    const char* end_ = nullptr;     // the end of the current entry, unless it is in a group
    DecodedGroup group_{};
    Record record_{};                     // the current entry, unless it is in a group
    std::size_t peeked_at_ = no_position; // the restart point that peek_next() decoded
    const char* peeked_end_ = nullptr;
    Record peeked_{};
    Result<void> status_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
