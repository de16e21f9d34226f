// The current and the durable contents of one file in a MemoryWorld.
#pragma once

#include <kvilt/testing/detail/memory_world/memory_image.hpp>

#include <algorithm>
#include <limits>
#include <map>
#include <optional>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::memory {

inline constexpr std::uint64_t unlimited = std::numeric_limits<std::uint64_t>::max();

// Once a file has been opened, its current contents live in an Image at a fixed address. Mappings are plain pointers
// into the image, and writes through them are detected by comparing the image with the durable pages. Bytes past the
// end of the file are zero.
class Content {
public:
    explicit Content(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    std::uint64_t bytes() const noexcept { return bytes_; }
    std::size_t bytes_max() const noexcept { return bytes_max_; }
    char* address() { return image().data(); }

    KVILT_DECL std::size_t read(std::uint64_t offset, char* to, std::size_t count);

    // Like File::seek_data(), but with page granularity.
    KVILT_DECL std::uint64_t seek_data(std::uint64_t offset);

    // Writes as many bytes as fit in `pages_free` free pages and returns the count. The caller checks bytes_max().
    KVILT_DECL std::size_t write(std::uint64_t offset, Bytes bytes, std::uint64_t pages_free);

    KVILT_DECL void resize(std::uint64_t bytes);

    // Returns false and changes nothing if there is not enough space.
    KVILT_DECL bool reserve(std::uint64_t bytes, std::uint64_t pages_free);

    KVILT_DECL std::uint64_t pages_taken() const noexcept;

    // Makes the contents durable, except for pages that a failed sync marked clean. Returns false if a write through a
    // mapping needs unreserved space and the disk is full.
    KVILT_DECL bool sync(std::uint64_t pages_free);

    // From now on, sync() persists each page as it was at its last write() or flush(), and not as a mapping has left
    // it.
    KVILT_DECL void require_flushes();
    KVILT_DECL void flush(std::uint64_t offset, std::size_t count);

    // Called after a failed sync. Marks the dirty pages clean even though they never reached the disk.
    KVILT_DECL void mark_falsely_clean();

    // Called after every write, even one that changed nothing, so that the next sync writes these pages again.
    KVILT_DECL void mark_dirty(std::uint64_t offset, std::size_t count);

    // Returns the file as it would be after a power loss. `ask` decides whether each unsynced change reached the disk.
    // Its argument is a sector number, or an empty optional if the change is to the file length.
    template <class Ask>
    std::shared_ptr<Content> after_crash(Ask ask) const {
        auto left = std::make_shared<Content>(bytes_max_);
        const bool grown = bytes_ != durable_bytes_ && ask(std::optional<std::uint64_t>{});
        left->bytes_ = left->durable_bytes_ = grown ? bytes_ : durable_bytes_;
        left->durable_ = durable_;
        for (std::size_t page = 0; page < pages_for(bytes_); ++page)
            if (!is_unchanged(page)) set_page(left->durable_, page, merge_sectors(page, ask));
        truncate_pages(left->durable_, left->bytes_);
        left->initial_pages_ = left->durable_;
        left->allocated_ = allocated_;
        left->allocated_.resize(pages_for(left->bytes_));
        return left;
    }

    // Writes the dirty sectors that `ask` selects to the disk. Unlike after_crash(), skips pages that a failed sync
    // marked clean.
    template <class Ask>
    void write_back(Ask ask) {
        if (bytes_ != durable_bytes_ && ask(std::optional<std::uint64_t>{})) {
            if (bytes_ < durable_bytes_) truncate_pages(durable_, bytes_);
            durable_bytes_ = bytes_;
        }
        for (std::size_t page = 0; page < pages_for(bytes_); ++page)
            if (!is_unchanged(page) && !is_falsely_clean(page, visible_page(page))) {
                const bool was_synced = flushed_ && page_at(*flushed_, page) == page_at(durable_, page);
                set_page(durable_, page, merge_sectors(page, ask));
                if (was_synced) set_page(*flushed_, page, page_at(durable_, page)); // a sync must not undo this
            }
    }

    // Returns the file as it would be after the process is killed, with the same current and durable contents.
    KVILT_DECL std::shared_ptr<Content> after_kill() const;

    // Flips bits in both the current and the durable contents.
    KVILT_DECL void flip(std::uint64_t offset, char mask);

private:
    KVILT_DECL void set_bytes(std::uint64_t bytes);

    KVILT_DECL Image& image();

    KVILT_DECL Page visible_page(std::size_t page) const;

    KVILT_DECL bool is_unchanged(std::size_t page) const;

    // Returns the durable page, overlaid with the changed sectors that `ask` keeps.
    template <class Ask>
    Page merge_sectors(std::size_t page, Ask& ask) const {
        const Page seen = visible_page(page);
        Page result = page_at(durable_, page);
        for (std::size_t at = 0; at < page_bytes; at += sector_bytes)
            if (std::memcmp(result.data() + at, seen.data() + at, sector_bytes) != 0 &&
                ask(std::optional<std::uint64_t>{(page * page_bytes + at) / sector_bytes}))
                std::memcpy(result.data() + at, seen.data() + at, sector_bytes);
        return result;
    }

    KVILT_DECL bool is_falsely_clean(std::size_t page, const Page& seen) const;

    KVILT_DECL bool allocate_page(std::uint64_t page, std::uint64_t& pages_free);

    KVILT_DECL static void truncate_pages(PageTable& table, std::uint64_t bytes);

    std::size_t bytes_max_;
    std::uint64_t bytes_ = 0;
    std::uint64_t durable_bytes_ = 0;
    PageTable durable_;
    PageTable initial_pages_;                   // holds the contents until image_ is created
    std::unique_ptr<Image> image_;              // current bytes, once the file has been opened
    std::map<std::size_t, Page> falsely_clean_; // pages that count as clean but are not durable
    std::optional<PageTable> flushed_;          // see require_flushes()
    std::vector<bool> allocated_;               // whether each page has disk space allocated
};

} // namespace kvilt::inline KVILT_ABI::detail::memory
/// @endcond

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/memory_world/memory_content.ipp>
#endif
