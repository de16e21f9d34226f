// Reads one SSTable.
// docs/formats/table.md
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/search.hpp>
#include <kvilt/detail/env/no_wait.hpp>
#include <kvilt/detail/table/cache/cached_metadata.hpp>
#include <kvilt/detail/table/file_parts.hpp>
#include <kvilt/table/reads.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Immutable, except that the filter and index are loaded on first use. Thread-safe under threads::Many.
// detail/compose/rules.def rejects the combination of compression and mapped reads.
template <filter::detail::FilterPolicy Filter, CompressionPolicy Compression, ReadsPolicy Reads,
          ThreadsTag Threads = threads::Many>
class TableReader {
    using Blocks = typename Reads::template Blocks<Compression, Threads>;
    using BlockView = sstable::BlockView;
    static constexpr bool has_cache = !std::same_as<Blocks, MappedBlocks>;
    using Metadata =
        std::conditional_t<has_cache, CachedMetadata<Filter, CachedBlocks<Compression, Threads>>, MappedMetadata>;
    static constexpr bool can_page_filter = has_cache && requires { typename Filter::PagedView; };

public:
    using Cache = typename Reads::template Cache<Threads>;
    using Pin = typename Blocks::Pin; // keeps a block in memory; empty for Mapped
    static constexpr bool mapped = Reads::mapped;
    static constexpr bool stable_values = Blocks::stable_values;
    static constexpr bool checked_once = Blocks::checked_once; // whether a block is verified only on its first read

    struct Found {
        Record record{};
        Pin pin{}; // the record stays valid while this pin, the reader and the key passed to find() exist
    };

    // Checks only the footer and that the file matches the manifest, so the time to open a store does not depend on
    // file sizes. `cache` may be null for Mapped.
    static Result<std::shared_ptr<TableReader>> open(const TableContext& context, const TableFile& file,
                                                     std::shared_ptr<Cache> cache) {
        std::shared_ptr<TableReader> reader(new TableReader(context, file, std::move(cache)));
        KVILT_TRY(reader->parts_.open(context, file, detail::codecs_of<Compression>(context.codecs), reader->blocks_));
        if constexpr (has_cache)
            if (!reader->is_mapped()) reader->metadata_.reserve_index(reader->parts_, reader->blocks_.cached());
        return reader;
    }
    TableReader(const TableReader&) = delete;
    TableReader& operator=(const TableReader&) = delete;
    ~TableReader() {
        if (!obsolete_.load(std::memory_order_acquire)) return;
        remove_table(context_, file_.number);
        if constexpr (has_cache)
            if (!is_mapped() && loaded_.load(std::memory_order_acquire))
                blocks_.cached().cache().erase(file_.number, parts_.index.blocks());
    }

    // Loads and verifies the properties, index and filter on first use. find() and cursors call this automatically and
    // propagate its errors. After a failure, the next call tries again.
    Result<void> load() const {
        if (loaded_.load(std::memory_order_acquire)) [[likely]]
            return {};
        return load_now();
    }

    // Finds the newest version of `key` at or below `at`, which may be a tombstone. `hash` is hash_key(key). The
    // contents of `found` are unspecified unless the result is true.
    Result<bool> find(Bytes key, std::uint64_t hash, Sequence at, Found& found) const {
        KVILT_TRY(load());
        if constexpr (can_page_filter)
            if (metadata_.paged()) return find_paged(key, hash, at, found);
        if constexpr (Filter::locates) {
            if (filter_)
                return blocks_.is_cold() ? find_cold(key, hash, at, found) : find_located(key, hash, at, found);
        } else {
            if (filter_ && !filter_->may_contain(hash)) return false;
        }
        return find_by_index(key, at, found);
    }

    // Prefetching for batched lookups. prefetch() covers the filter, which find() reads first. prefetch_entry(), called
    // a little later, covers the entry and returns whether the file may contain the key.
    void prefetch(std::uint64_t hash) const noexcept {
        if (loaded_.load(std::memory_order_acquire) && filter_resident()) filter_->prefetch(hash);
    }
    bool prefetch_entry(std::uint64_t hash) const noexcept {
        if (!loaded_.load(std::memory_order_acquire) || !filter_resident()) return true;
        if constexpr (Filter::locates)
            return filter_->find(hash, [&](std::uint64_t address) {
                blocks_.prefetch(parts_, address * entry_unit);
                return true;
            });
        else
            return filter_->may_contain(hash);
    }

    // Like prefetch() and prefetch_entry(), but these also start reading from the device if the file is not in memory.
    void request_filter(std::uint64_t hash) const noexcept {
        if (!loaded_.load(std::memory_order_acquire) || !filter_resident()) return;
        if (skips_filter()) return;
        filter_->prefetch(hash);
        blocks_.request_filter(parts_, hash);
    }
    bool request_entry(Bytes key, std::uint64_t hash) const noexcept {
        // Locators ignore bits 16 to 31 of the hash, so the sample is spread over all buckets.
        if (!loaded_.load(std::memory_order_acquire) || !blocks_.watches(hash >> 16)) [[likely]]
            return prefetch_entry(hash);
        return request_from_device(key, hash);
    }

    // Verifies about `bytes` bytes of blocks ahead of their first read, starting at `block` and advancing it. Skips
    // blocks that are not in memory. Returns true if blocks remain. If a block is corrupt, later reads of it fail too.
    Result<bool> check_ahead(std::size_t& block, std::size_t bytes) const
        requires checked_once
    {
        KVILT_TRY(load());
        KVILT_TRY_ASSIGN(next, blocks_.check_ahead(parts_, block, bytes));
        block = next;
        return block < parts_.index.blocks();
    }

    // Iterates over every version of every key; see reader_cursor.hpp.
    class Cursor;

    // Estimates the size of the entries between `from` and `to` in whole blocks. An empty `to` means the end of the
    // file. Returns 0 if the index cannot be read.
    std::uint64_t bytes_between(Bytes from, Bytes to) const {
        if (!load()) return 0;
        const IndexView& index = parts_.index;
        return index.end(to.empty() ? index.blocks() - 1 : index.find(to, true)) -
               index.handle(index.find(from, true)).offset;
    }

    // Estimates the share of the file that `range` takes, including a proportional share of the filter and the index.
    // The index is too coarse for a range within two blocks, so the entries of such a range are added up.
    Result<std::uint64_t> approximate_size(const Range& range) const {
        const bool reaches_end = range.before_end(file_.key_last);
        if (reaches_end && range.from <= file_.key_first) return file_.bytes;
        KVILT_TRY(load());
        const IndexView& index = parts_.index;
        const std::size_t first = index.find(range.from, true);
        const std::size_t last = reaches_end ? index.blocks() - 1 : index.find(*range.to, true);
        if (last > first + 1) {
            const std::uint64_t data_bytes = index.end(index.blocks() - 1);
            const auto bytes = (reaches_end ? data_bytes : index.handle(last).offset) - index.handle(first).offset;
            const double share = static_cast<double>(bytes) / static_cast<double>(data_bytes);
            return static_cast<std::uint64_t>(share * static_cast<double>(file_.bytes));
        }
        std::uint64_t bytes = 0;
        Cursor cursor(*this, sstable::CacheUse::bypass);
        for (cursor.seek(range.from); cursor.valid() && range.before_end(cursor.record().key); cursor.next())
            bytes += LogRecord::bytes_for(cursor.record());
        KVILT_TRY(cursor.status());
        return bytes;
    }

    struct HeldBlock {
        const TableReader* reader = nullptr;
        std::size_t number = 0;
        Pin pin{};
        std::optional<BlockView> view{};
    };

    // Reads the block at `position`, which runs from 0 to 1 over the bytes of all blocks, and changes `position` to the
    // same place within that block. Bypasses the block cache, and reads nothing if `held` already has the block.
    Result<BlockView> block_at(double& position, HeldBlock& held) const {
        KVILT_TRY(load());
        const IndexView& index = parts_.index;
        const double offset = position * static_cast<double>(index.end(index.blocks() - 1));
        const auto end_of = [&](std::size_t block) { return static_cast<double>(index.end(block)); };
        const std::size_t block = first_index(index.blocks() - 1, [&](std::size_t n) { return end_of(n) > offset; });
        const auto begin = static_cast<double>(index.handle(block).offset);
        position = std::min((offset - begin) / (end_of(block) - begin), 1.0);
        if (held.reader == this && held.number == block) return *held.view;
        held.reader = nullptr;
        KVILT_TRY_ASSIGN(view, blocks_.verify(parts_, block, held.pin));
        held.reader = this;
        held.number = block;
        return held.view.emplace(view);
    }

    const TableFile& file() const noexcept { return file_; }
    compression::Kind compressed_with() const noexcept { return parts_.footer.compression; }
    bool single_version() const noexcept { return parts_.footer.single_version; } // no key has two versions

    // Rereads the whole file, bypassing the block cache, and verifies every byte and the order of the entries. Returns
    // the file size.
    Result<std::uint64_t> verify() const {
        auto verified = verify_file();
        if constexpr (checked_once)
            if (!verified.ok() && loaded_.load(std::memory_order_acquire)) blocks_.forget_checks();
        return verified;
    }

    // See Tables::verify_at().
    Result<Bytes> verify_at(const char* address) const
        requires checked_once
    {
        if (!loaded_.load(std::memory_order_acquire)) return Bytes();
        return blocks_.verify_at(parts_, address);
    }

    // Makes the destructor delete the file from disk.
    void mark_obsolete() noexcept { obsolete_.store(true, std::memory_order_release); }

private:
    static constexpr std::size_t verify_ahead = 256; // verify()'s readahead, in blocks
    // A hit adds 1 to hit_score_, so the score rises while at least 7 in 8 lookups find their key.
    static constexpr int miss_penalty = 7;
    static constexpr int hit_score_to_skip = 16;

    TableReader(const TableContext& context, const TableFile& file, std::shared_ptr<Cache> cache)
        : context_(context), file_(file), blocks_(std::move(cache)) {}

    // If not, the filter and the index count against the cache.
    bool is_mapped() const noexcept { return mapped && (!has_cache || context_.map_files); }

    // Whether every entry is a put without a TTL, and the only version of its key.
    bool is_all_live() const noexcept {
        return single_version() && file_.tombstones == 0 && file_.deadlines.first == 0;
    }

    // For each block, the number of its entries if all are live in that sense, or 0 until a cursor has counted them.
    // The array is allocated on first use.
    using LiveCount = typename Threads::template Atomic<std::uint16_t>;
    LiveCount* live_counts() const {
        const std::lock_guard lock(loading_);
        if (live_counts_ == nullptr) live_counts_.reset(new LiveCount[parts_.index.blocks()]());
        return live_counts_.get();
    }

    Result<std::uint64_t> verify_file() const {
        Blocks blocks{std::shared_ptr<Cache>()};
        FileParts parts;
        KVILT_TRY(parts.open(context_, file_, detail::codecs_of<Compression>(context_.codecs), blocks));
        KVILT_TRY(parts.load(file_, blocks));
        KVILT_TRY(blocks.prepare(parts));
        TableFile counted;
        std::string key_before;
        for (std::size_t number = 0; number < parts.index.blocks(); ++number) {
            if (number % verify_ahead == 0)
                blocks.read_ahead(parts, number, std::min(number + verify_ahead, parts.index.blocks()));
            Pin pin;
            KVILT_TRY_ASSIGN(block, blocks.verify(parts, number, pin));
            const Bytes separator = parts.index.separator(number);
            if (separator > block.first_record(0).key || (number > 0 && separator < key_before))
                return parts.corruption(parts.index.handle(number).offset,
                                        "a separator in the index does not match the block");
            block.for_each([&](const Record& record) {
                ++counted.entries;
                counted.tombstones += record.cell.kind == RecordKind::tombstone ? 1 : 0;
                key_before = record.key;
            });
        }
        if (counted.entries != file_.entries || counted.tombstones != file_.tombstones)
            return parts.corruption("the number of entries does not match the properties block");
        return file_.bytes;
    }

    [[KVILT_NOINLINE]] Result<void> load_now() const {
        if (Threads::many && detail::NoWait::is_active()) return detail::would_wait();
        const std::lock_guard lock(loading_);
        if (loaded_.load(std::memory_order_relaxed)) return {};
        if (is_mapped()) {
            KVILT_TRY_ASSIGN(filter_bytes, parts_.load(file_, blocks_));
            filter_ = Filter::View::open(parts_.footer.filter, filter_bytes);
        } else if constexpr (has_cache) {
            filter_.reset(); // an earlier attempt may have failed after reading the filter
            KVILT_TRY(metadata_.load(file_, parts_, blocks_.cached(), filter_));
        }
        KVILT_TRY(blocks_.prepare(parts_));
        loaded_.store(true, std::memory_order_release);
        return {};
    }

    [[KVILT_NOINLINE]] bool request_from_device(Bytes key, std::uint64_t hash) const noexcept {
        if constexpr (Filter::locates) {
            if (filter_resident() && !skips_filter())
                return filter_->find(hash, [&](std::uint64_t address) {
                    blocks_.request_entry(parts_, address * entry_unit);
                    return true;
                });
        } else {
            if (filter_resident() && !filter_->may_contain(hash)) return false;
        }
        blocks_.request_blocks(parts_, parts_.index.find(key, parts_.footer.single_version), 1);
        return true;
    }

    // Whether filter_ may be used. The file must be loaded.
    [[KVILT_ALWAYS_INLINE]] bool filter_resident() const noexcept {
        if constexpr (can_page_filter)
            if (metadata_.paged()) return false;
        return filter_.has_value();
    }

    [[KVILT_NOINLINE]] Result<bool> find_paged(Bytes key, std::uint64_t hash, Sequence at, Found& found) const
        requires can_page_filter
    {
        if (metadata_.can_promote(parts_, blocks_.cached())) {
            if (Threads::many && detail::NoWait::is_active()) return detail::would_wait();
            const std::lock_guard lock(loading_);
            KVILT_TRY(metadata_.promote(parts_, blocks_.cached(), filter_));
        }
        Result<bool> hit = metadata_.may_contain(parts_, blocks_.cached(), hash);
        if (hit.ok() && *hit) hit = find_by_index(key, at, found);
        metadata_.count_lookup(hit.ok() && *hit);
        return hit;
    }

    Result<bool> find_located(Bytes key, std::uint64_t hash, Sequence at, Found& found) const
        requires Filter::locates
    {
        Result<bool> result = true;
        Record& record = found.record;
        const bool hit = filter_->find(hash, [&](std::uint64_t address) {
            blocks_.prefetch(parts_, address * entry_unit);
            auto entry = blocks_.entry(parts_, address * entry_unit, key, record, found.pin);
            if (entry) [[likely]] // a search in a group has already compared the keys, and returns `key` itself
                return record.key.size() == key.size() &&
                       (record.key.data() == key.data() || coding::equal(record.key, key));
            result = std::unexpected(std::move(entry).error());
            return true;
        });
        if (!result.ok()) return result;
        if (!hit)
            *result = false;
        else if (record.sequence > at) [[unlikely]]
            result = parts_.footer.single_version ? Result<bool>(false) : find_by_index(key, at, found);
        return result;
    }

    // When a file does not fit in memory, its locator competes with the data for the page cache, and lookups often
    // have to read one of its pages first. That pays off only for absent keys. If nearly all recent lookups found their
    // key, the much smaller index serves them with fewer device reads.
    // docs/decisions/0067-request-whole-ranges-of-mapped-sstables-that-are-not-in-memory.md
    bool skips_filter() const noexcept {
        return Filter::locates && blocks_.is_cold() && hit_score_.load(std::memory_order_relaxed) >= hit_score_to_skip;
    }

    [[KVILT_NOINLINE]] Result<bool> find_cold(Bytes key, std::uint64_t hash, Sequence at, Found& found) const
        requires Filter::locates
    {
        Result<bool> hit = skips_filter() ? find_by_index(key, at, found) : find_located(key, hash, at, found);
        const int before = hit_score_.load(std::memory_order_relaxed);
        const int after = std::clamp(before + (hit.value_or(false) ? 1 : -miss_penalty), 0, 2 * hit_score_to_skip);
        if (after != before) hit_score_.store(after, std::memory_order_relaxed);
        return hit;
    }

    Result<bool> find_by_index(Bytes key, Sequence at, Found& found) const {
        const std::size_t first = parts_.index.find(key, parts_.footer.single_version);
        for (std::size_t number = first; number < parts_.index.blocks(); ++number) {
            KVILT_TRY_ASSIGN(block, blocks_.block(parts_, number, found.pin));
            const auto in_group = [&](std::size_t restart) {
                return parts_.footer.has_groups() && block.find_in_group(restart, key, at, found.record);
            };
            std::size_t restart = number == first ? block.lower_bound(key) : 0;
            if (restart > 0 && in_group(restart - 1)) return true;
            for (; restart < block.count(); ++restart) {
                const Record record = block.first_record(restart);
                if (record.key != key) return false;
                if (record.sequence <= at) {
                    found.record = record;
                    return true;
                }
                if (in_group(restart)) return true;
            }
        }
        return false;
    }

    TableContext context_;
    TableFile file_;
    mutable Blocks blocks_;                               // after open(), only load_now() modifies these three fields
    mutable FileParts parts_;                             // open() sets path and footer
    mutable std::optional<typename Filter::View> filter_; // empty if the file has no filter of this kind
    mutable typename Threads::template Atomic<bool> loaded_{false};
    mutable typename Threads::template Atomic<int> hit_score_{0}; // only a hint, so updates may be lost
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable Metadata
        metadata_; // may set filter_ later; destroyed before blocks_ and its cache
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable typename Threads::Mutex loading_{};
    mutable std::unique_ptr<LiveCount[]> live_counts_{}; // the pointer is guarded by loading_
    std::atomic<bool> obsolete_{false};
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
