// The bytes of one file of the in-memory environment: the durable ones and the current ones.
#pragma once

#include <kvilt/testing/memory_world/memory_image.hpp>

#include <algorithm>
#include <limits>
#include <map>
#include <optional>

namespace kvilt::memory {

inline constexpr std::uint64_t unlimited = std::numeric_limits<std::uint64_t>::max();

// Once the file has been opened, its current bytes lie in an image at a fixed address. So mappings are pointers into
// the image, and stores through them are found by comparing it with the durable pages. Bytes beyond the length are
// zero.
class Content {
public:
    explicit Content(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    std::uint64_t bytes() const noexcept { return bytes_; }
    std::size_t bytes_max() const noexcept { return bytes_max_; }
    char* address() { return image().data(); }

    KVILT_DECL std::size_t read(std::uint64_t offset, char* to, std::size_t count);

    // Like File::seek_data(), in whole pages.
    KVILT_DECL std::uint64_t seek_data(std::uint64_t offset);

    // Writes as many bytes as fit into the `pages_free` free pages and returns their number. The caller checks
    // bytes_max().
    KVILT_DECL std::size_t write(std::uint64_t offset, Bytes bytes, std::uint64_t pages_free);

    KVILT_DECL void resize(std::uint64_t bytes);

    // Returns false and changes nothing if there is not enough space.
    KVILT_DECL bool reserve(std::uint64_t bytes, std::uint64_t pages_free);

    KVILT_DECL std::uint64_t pages_taken() const noexcept;

    // Makes all bytes durable, except pages that a failed sync has marked as clean. Returns false if a store through a
    // mapping needs space that was not reserved, and the disk is full.
    KVILT_DECL bool sync(std::uint64_t pages_free);

    // Called after a failed sync: dirty pages count as clean from now on, though they are not on the device.
    KVILT_DECL void mark_falsely_clean();

    // Called after a write, even one that changed nothing: the next sync must write these pages again.
    KVILT_DECL void mark_dirty(std::uint64_t offset, std::size_t count);

    // Returns the file after a power loss. Calls `ask` for each unsynced change, without a sector number for the length
    // and with one for each sector. `ask` returns whether the change reached the device.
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

    // Writes some dirty sectors to the device. Calls `ask` as after_crash() does, but not for pages marked as falsely
    // clean.
    template <class Ask>
    void write_back(Ask ask) {
        if (bytes_ != durable_bytes_ && ask(std::optional<std::uint64_t>{})) {
            if (bytes_ < durable_bytes_) truncate_pages(durable_, bytes_);
            durable_bytes_ = bytes_;
        }
        for (std::size_t page = 0; page < pages_for(bytes_); ++page)
            if (!is_unchanged(page) && !is_falsely_clean(page, visible_page(page)))
                set_page(durable_, page, merge_sectors(page, ask));
    }

    // Returns a copy of the file after the death of the process: same current bytes, same durable bytes.
    KVILT_DECL std::shared_ptr<Content> after_kill() const;

    // Flips bits both in the current and in the durable bytes.
    KVILT_DECL void flip(std::uint64_t offset, char mask);

private:
    KVILT_DECL void set_bytes(std::uint64_t bytes) noexcept;

    KVILT_DECL Image& image();

    KVILT_DECL Page visible_page(std::size_t page) const;

    KVILT_DECL bool is_unchanged(std::size_t page) const;

    // The durable page, with those changed sectors for which `ask` returns true.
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
    PageTable initial_pages_;                   // current pages, until there is an image
    std::unique_ptr<Image> image_;              // current bytes, once the file has been opened
    std::map<std::size_t, Page> falsely_clean_; // pages that count as clean but are not durable
    std::vector<bool> allocated_;               // whether each page has space on the device
};

} // namespace kvilt::memory

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/memory_world/memory_content.ipp>
#endif
