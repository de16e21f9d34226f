// Builds the body of a block from records.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/table/block.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Records must be added in ascending key order, and newest first within a key. Not thread-safe.
//
// An entry in a group takes longer to read than a whole one, so the builder forms a group only where keys share long
// prefixes that make up much of their entries.
class BlockBuilder {
public:
    // `block_bytes` must not exceed 256 KiB, so that the number of restart points and their offsets fit in 16 bits.
    //
    // Long groups save more space, and short groups are faster to search. A restart point costs about one key, so a
    // group gets one entry for every `key_bytes_per_entry` bytes of the average key, within the limits below. Using the
    // average gives all groups the same length, which lets the CPU predict where they end.
    explicit BlockBuilder(std::size_t block_bytes, std::size_t key_bytes_per_entry = 1) noexcept
        : block_bytes_(block_bytes), key_bytes_per_entry_(key_bytes_per_entry) {}

    bool empty() const noexcept { return restarts_.empty(); }
    std::size_t count() const noexcept { return restarts_.size(); }
    std::size_t entries_bytes() const noexcept { return entries_.size(); }

    // A record and its size as a whole entry, so that fits() and add() need to compute the size only once.
    struct SizedRecord {
        [[KVILT_ALWAYS_INLINE]] SizedRecord(const Record& sized) noexcept : record(sized), bytes(entry::bytes(sized)) {}
        const Record& record;
        std::size_t bytes;
    };

    // Whether the record can be added without exceeding the block size. An empty block accepts any record.
    bool fits(SizedRecord sized) const noexcept {
        const std::size_t tail = BlockView::tail_bytes(count() + 1) + BlockTrailer::bytes;
        return entries_.size() + sized.bytes + tail <= block_bytes_ || empty();
    }

    // Returns the offset of the record's restart point in the body. `is_newest` is false if the file already has a
    // version of this key. Such a record never starts a group. Otherwise the locator, which may offer the address of
    // any key with the same fingerprint, could lead a lookup to an old version.
    [[KVILT_ALWAYS_INLINE]] std::size_t add(SizedRecord sized, bool is_newest = true) {
        const Record& record = sized.record;
        const std::size_t size = sized.bytes;
        if (group_entries_ != 0 && try_append_to_group(record, size)) return restarts_.back().at;
        KVILT_ASSERT(entries_.size() % entry_unit == 0 && entries_.size() / entry_unit <= 0xffff); // see finish()
        const std::size_t at = entries_.size();
        std::size_t key_at = 0;
        entries_.resize_and_overwrite(at + size, [&](char* entries, std::size_t) noexcept {
            key_at = static_cast<std::size_t>(entry::write(entries + at, record, size) - entries);
            return at + size; // not the second argument: libstdc++ 12 passes the capacity
        });
        Restart& restart = restarts_.emplace_back();
        restart = {static_cast<std::uint32_t>(at), static_cast<std::uint32_t>(key_at), record.key.size()};
        group_entries_ = 0;
        if (record.key.size() >= shared_bytes_min && record.key.size() <= GroupReader::key_bytes_max && is_newest) {
            group_entries_ = 1;
            group_end_ = key_at + record.key.size() + record.cell.stamp.size() + record.cell.value.size();
        }
        return at;
    }

    // The last key added, valid until the next non-const call. The block must not be empty.
    Bytes key_last() const noexcept { return group_entries_ > 1 ? Bytes(group_key_) : key_of(restarts_.back()); }

    // Whether any block of this builder has had a group.
    bool used_groups() const noexcept { return grouped_keys_ != 0; }

    // Completes the body and fills in `trailer` as if the block were uncompressed. The caller may append to the
    // returned string until it calls clear().
    std::string& finish(BlockTrailer& trailer);

    void clear() noexcept {
        if (entries_.capacity() > keep_bytes_max) entries_ = {};
        entries_.clear();
        restarts_.clear();
        group_entries_ = 0;
    }

private:
    static constexpr std::size_t keep_bytes_max = std::size_t{1} << 20; // clear() frees a larger buffer

    // A group starts where a key shares at least `shared_bytes_min` bytes, and a fifth of its entry, with the previous
    // key. Extending the group needs half as much.
    static constexpr std::size_t shared_bytes_min = 24;
    static constexpr std::size_t shared_fraction_min = 5;
    // Other rows of collections must share this much more. Their collection's prefix alone would otherwise put rows
    // with short keys, such as integers, into groups.
    static constexpr std::size_t row_prefix_bytes = 20;
    static constexpr std::size_t group_entries_min = 4;
    static constexpr std::size_t group_entries_max = 16;

    // The keys of a table's rows and index entries have at least this much in common, and each row has several such
    // keys. They are grouped unless their values are large, and a group ends once it has `table_group_bytes`.
    static constexpr std::size_t table_prefix_bytes = 18;
    static constexpr std::size_t table_entry_bytes_max = 128;
    static constexpr std::size_t table_group_bytes = group_lines * cache_line_bytes;

    bool is_group_full(bool in_table) const noexcept {
        if (group_entries_ < group_entries_min) return false;
        if (in_table && group_entries_ < group_entries_max && group_end_ - restarts_.back().at < table_group_bytes)
            return false;
        return group_entries_ == group_entries_max ||
               group_entries_ * key_bytes_per_entry_ * grouped_keys_ >= grouped_key_bytes_;
    }
    bool try_append_to_group(const Record& record, std::size_t whole_bytes);

    // The position of a restart point and of its first key in entries_.
    struct Restart {
        std::uint32_t at = 0;
        std::uint32_t key_at = 0;
        std::size_t key_bytes = 0;
    };
    Bytes key_of(const Restart& restart) const noexcept {
        return {entries_.data() + restart.key_at, restart.key_bytes};
    }

    std::size_t block_bytes_;
    std::size_t key_bytes_per_entry_;
    std::string entries_;
    detail::LeanVector<Restart> restarts_;
    std::size_t group_entries_ = 0;  // in the last restart point; 0 if it cannot become a group
    std::size_t group_end_ = 0;      // the end of the last entry without padding, if group_entries_ is not 0
    std::string group_key_;          // the last key, if group_entries_ exceeds 1
    std::uint64_t grouped_keys_ = 0; // the keys appended to groups in all blocks so far, and their total size
    std::uint64_t grouped_key_bytes_ = 0;
};

// The body grows by less than fits() allows for, because an entry in a group needs no head and no offset.
[[KVILT_NOINLINE]] inline bool BlockBuilder::try_append_to_group(const Record& record, std::size_t whole_bytes) {
    const bool in_table = is_row_key(record.key) && record.key.starts_with(table_marker);
    if (is_group_full(in_table) || record.key.size() > GroupReader::key_bytes_max) return false;
    const std::size_t shared = common_prefix(key_last(), record.key);
    const std::size_t benefit = group_entries_ == 1 ? shared : 2 * shared;
    const std::size_t benefit_min = shared_bytes_min + (is_row_key(record.key) ? row_prefix_bytes : 0);
    const bool is_small_table_entry = in_table && shared >= table_prefix_bytes && whole_bytes <= table_entry_bytes_max;
    if (!is_small_table_entry && (benefit < benefit_min || benefit * shared_fraction_min < whole_bytes)) return false;
    KVILT_ASSERT(group_entries_ < group_entries_max && group_end_ <= entries_.size());
    Restart& restart = restarts_.back();
    if (group_entries_ == 1) {                                            // turn the previous entry into a group
        constexpr std::uint32_t inserted = GroupReader::header_bytes + 1; // and its shared length of 0
        entries_.insert(restart.at, inserted, '\0');
        coding::store(entries_.data() + restart.at, group_marker);
        restart.key_at += inserted;
        group_end_ += inserted;
    }
    const Record delta{record.key.substr(shared), record.sequence, record.cell};
    const std::size_t size = entry::bytes<1>(delta);
    const std::size_t entry_at = group_end_ + entry::varint_bytes(shared);
    entries_.resize(round_up(entry_at + size, entry_unit)); // everything after group_end_ is zero
    coding::put_varint(entries_.data() + group_end_, shared);
    entry::write<1>(entries_.data() + entry_at, delta, size);
    group_end_ = entry_at + size;
    group_key_.assign(record.key);
    ++grouped_keys_;
    grouped_key_bytes_ += record.key.size();
    entries_[restart.at + GroupReader::header_bytes - 1] = static_cast<char>(++group_entries_);
    return true;
}

inline std::string& BlockBuilder::finish(BlockTrailer& trailer) {
    KVILT_ASSERT(!empty());
    const std::size_t end = entries_.size();
    trailer.count = count();
    trailer.skip = std::min(skip_max, common_prefix(key_of(restarts_.front()), key_last()));
    entries_.resize(end + BlockView::tail_bytes(count()));
    char* to = entries_.data() + end;
    for (const Restart& restart : restarts_) {
        coding::store(to, coding::head(key_of(restart).substr(trailer.skip)));
        to += 8;
    }
    for (const Restart& restart : restarts_) {
        coding::store(to, static_cast<std::uint16_t>(restart.at / entry_unit));
        to += 2;
    }
    trailer.body_bytes = trailer.payload_bytes = entries_.size();
    return entries_;
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
