// Keeps the index and the filter of an SSTable within the block cache's budget, if the file is not mapped.
// docs/decisions/0069-charge-filters-and-indexes-to-the-block-caches-budget.md
#pragma once

#include <kvilt/detail/table/cache/block_cache.hpp>
#include <kvilt/detail/table/file_parts.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <new>
#include <optional>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Takes the place of CachedMetadata with reads::Mapped, where the kernel pages filters and indexes.
struct MappedMetadata {};

// Takes the place of PagedView for a filter policy that has none.
struct NoPagedView {};
template <class Filter>
struct PagedViewOf {
    using Type = NoPagedView;
};
template <class Filter>
    requires requires { typename Filter::PagedView; }
struct PagedViewOf<Filter> {
    using Type = typename Filter::PagedView;
};

// The index of a file that has been used is always resident. The filter is resident too if the cache has room for it.
// Otherwise it is *paged*: lookups read it through the cache, 4 KiB at a time. The file has only one checksum for the
// whole filter, so load() computes a checksum for each page while it verifies the filter.
//
// Invariants:
// 1. Resident memory is charged to the cache, which evicts blocks to make up for it.
// 2. No byte of the filter is used unless it matches the file's checksum, directly or through its page's checksum.
// 3. A paged filter becomes resident once there is room, for example after a compaction has released its inputs. A
//    resident filter stays until the file is closed, because lookups read it without a lock or a pin.
// 4. The caller's resident view is written only before load() returns or while paged() is true.
//
// The caller serializes load() and promote(). All else is thread-safe once load() has succeeded.
template <class Filter, class Blocks>
class CachedMetadata {
    using Cache = typename Blocks::Cache;
    using Pin = typename Cache::Pin;
    using Reservation = typename Cache::Reservation;
    using View = std::optional<typename Filter::View>;
    using PagedView = typename PagedViewOf<Filter>::Type;

public:
    static constexpr bool can_page = !std::is_same_v<PagedView, NoPagedView>;

    // Sets room aside for the index when the file is opened, so that the filters of other files do not take it.
    void reserve_index(const FileParts& parts, const Blocks& blocks) noexcept {
        index_memory_ = blocks.cache().reserve(index_bytes(parts.footer));
    }

    // Reads and verifies the filter, index and properties. Sets `view` if the filter is resident.
    Result<void> load(const TableFile& file, FileParts& parts, Blocks& blocks, View& view) {
        const std::size_t bytes = section_bytes(parts.footer);
        Reservation memory = can_page ? blocks.cache().try_reserve(bytes) : blocks.cache().reserve(bytes);
        const bool resident = static_cast<bool>(memory);
        if (resident)
            KVILT_TRY(read_filter(parts, blocks, std::move(memory), view));
        else if constexpr (can_page)
            KVILT_TRY(checksum_pages(parts, blocks));
        KVILT_TRY(parts.load_index(file, blocks));
        index_memory_.charge();
        paged_.store(!resident && paged_view_.has_value(), std::memory_order_relaxed);
        return {};
    }

    bool paged() const noexcept { return can_page && paged_.load(std::memory_order_acquire); }

    bool can_promote(const FileParts& parts, const Blocks& blocks) const noexcept {
        return blocks.cache().can_reserve(section_bytes(parts.footer));
    }

    // Makes a paged filter resident and sets `view`, unless another thread has done so or has taken the room.
    Result<void> promote(const FileParts& parts, const Blocks& blocks, View& view) {
        if (!paged()) return {};
        Reservation memory = blocks.cache().try_reserve(section_bytes(parts.footer));
        if (!memory) return {};
        KVILT_TRY(read_filter(parts, blocks, std::move(memory), view));
        paged_.store(false, std::memory_order_release);
        return {};
    }

    // Consults the paged filter. A filter page costs as much to read as the data block that it may save, so the filter
    // is skipped while lookups keep finding their keys in this file, as they tend to in the oldest run.
    Result<bool> may_contain(const FileParts& parts, const Blocks& blocks, std::uint64_t hash) const {
        if (hit_streak_.load(std::memory_order_relaxed) >= hit_streak_to_skip) return true;
        Pin pin;
        Result<void> status;
        const bool passed = paged_view_->may_contain(hash, [&](std::size_t line) -> const char* {
            const std::uint64_t offset = parts.footer.filter_offset() + line * filter_alignment;
            status = read_page(parts, blocks, offset / page_bytes, pin);
            return status ? pin.bytes().data() + (offset - page_begin(parts.footer, offset / page_bytes)) : nullptr;
        });
        KVILT_TRY(std::move(status));
        return passed;
    }

    // Records the outcome of a lookup for may_contain(). Concurrent calls may lose an update.
    void count_lookup(bool hit) noexcept {
        const unsigned streak = hit_streak_.load(std::memory_order_relaxed);
        const unsigned next = hit ? std::min(streak + 1, hit_streak_to_skip) : 0;
        if (next != streak) hit_streak_.store(next, std::memory_order_relaxed);
    }

private:
    static constexpr std::uint64_t page_bytes = 4096; // pages are aligned in the file, like the kernel's
    static constexpr std::uint64_t pages_per_read = 64;
    static constexpr std::uint64_t first_page_key = std::uint64_t{1} << 63; // above all block numbers
    static constexpr unsigned hit_streak_to_skip = 4;

    // The filter's section includes the padding before it.
    static std::uint64_t section_begin(const Footer& footer) noexcept {
        return footer.data_bytes / filter_alignment * filter_alignment;
    }
    static std::size_t section_bytes(const Footer& footer) noexcept {
        return static_cast<std::size_t>(footer.index_offset() - section_begin(footer));
    }
    static std::uint64_t page_begin(const Footer& footer, std::uint64_t page) noexcept {
        return std::clamp(page * page_bytes, section_begin(footer), footer.index_offset());
    }

    // The end of the file from the index on, plus an upper bound for the samples that IndexView keeps.
    static std::size_t index_bytes(const Footer& footer) noexcept {
        return static_cast<std::size_t>(footer.index_bytes + footer.index_bytes / 40 + footer.properties_bytes +
                                        Footer::bytes);
    }

    Result<void> read_filter(const FileParts& parts, const Blocks& blocks, Reservation memory, View& view) {
        const Footer& footer = parts.footer;
        const std::uint64_t from = section_begin(footer);
        const std::size_t bytes = section_bytes(footer);
        memory.charge();
        typename Blocks::Buffer buffer = Blocks::allocate(bytes);
        KVILT_TRY(blocks.read(parts.path, from, buffer.get(), bytes));
        const Bytes section(buffer.get(), bytes);
        const Bytes filter_bytes = section.substr(footer.filter_offset() - from);
        KVILT_TRY(parts.check_padding(section, from));
        KVILT_TRY(parts.check_filter(checksum64(filter_bytes, footer.seed(footer.filter_offset()))));
        view = Filter::View::open(footer.filter, filter_bytes);
        if (!view) return {}; // a filter of another kind is of no use
        filter_ = std::move(buffer);
        filter_memory_ = std::move(memory);
        return {};
    }

    // Verifies the filter without holding all of it in memory, and records the checksum of each page.
    Result<void> checksum_pages(const FileParts& parts, const Blocks& blocks) {
        const Footer& footer = parts.footer;
        const std::uint64_t first = section_begin(footer) / page_bytes;
        const std::uint64_t end = (footer.index_offset() + page_bytes - 1) / page_bytes;
        std::vector<std::uint64_t> checksums;
        checksums.reserve(static_cast<std::size_t>(end - first));
        const auto buffer = Blocks::allocate(std::min<std::size_t>(section_bytes(footer), pages_per_read * page_bytes));
        XXH3_state_t whole{};
        XXH3_64bits_reset_withSeed(&whole, footer.seed(footer.filter_offset()));
        Bytes chunk;
        for (std::uint64_t page = first; page < end;) {
            const std::uint64_t from = page_begin(footer, page);
            const std::uint64_t stop = std::min(page + pages_per_read, end);
            chunk = {buffer.get(), static_cast<std::size_t>(page_begin(footer, stop) - from)};
            KVILT_TRY(blocks.read(parts.path, from, buffer.get(), chunk.size()));
            if (page == first) KVILT_TRY(parts.check_padding(chunk, from));
            const Bytes filter_bytes = chunk.substr(page == first ? footer.filter_offset() - from : 0);
            XXH3_64bits_update(&whole, filter_bytes.data(), filter_bytes.size());
            for (; page < stop; ++page) {
                const std::uint64_t begin = page_begin(footer, page);
                checksums.push_back(checksum64(chunk.substr(begin - from, page_begin(footer, page + 1) - begin), 0));
            }
        }
        KVILT_TRY(parts.check_filter(XXH3_64bits_digest(&whole)));
        if (footer.filter_bytes == 0) return {};
        paged_view_ = PagedView::open(footer.filter, static_cast<std::size_t>(footer.filter_bytes),
                                      chunk.data() + chunk.size() - filter_alignment);
        if (!paged_view_) return {};
        page_checksums_ = std::move(checksums);
        checksum_memory_ = blocks.cache().reserve(page_checksums_.size() * sizeof(std::uint64_t));
        checksum_memory_.charge();
        return {};
    }

    Result<void> read_page(const FileParts& parts, const Blocks& blocks, std::uint64_t page, Pin& pin) const {
        const typename Cache::Key key{parts.footer.number, first_page_key + page};
        pin = blocks.cache().find(key);
        if (pin) return {};
        const std::uint64_t begin = page_begin(parts.footer, page);
        const auto bytes = static_cast<std::size_t>(page_begin(parts.footer, page + 1) - begin);
        char* data = nullptr;
        Pin fresh = Cache::allocate(bytes, data);
        KVILT_TRY(blocks.read(parts.path, begin, data, bytes));
        if (checksum64({data, bytes}, 0) != page_checksums_[page - section_begin(parts.footer) / page_bytes])
            return parts.corruption(begin, "the filter changed after it was verified");
        pin = blocks.cache().insert(key, std::move(fresh), {});
        return {};
    }

    std::atomic<bool> paged_{false}; // first, so that it lies next to the other fields that every lookup reads
    std::atomic<unsigned> hit_streak_{0};
    Reservation index_memory_;
    Reservation filter_memory_;
    Reservation checksum_memory_;
    typename Blocks::Buffer filter_;
    std::optional<PagedView> paged_view_;
    std::vector<std::uint64_t> page_checksums_; // kept after promote(), since other threads may still be using them
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
