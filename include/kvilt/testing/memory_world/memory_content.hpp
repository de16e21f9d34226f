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

    std::size_t read(std::uint64_t offset, char* to, std::size_t count) {
        if (offset >= bytes_) return 0;
        count = static_cast<std::size_t>(std::min<std::uint64_t>(count, bytes_ - offset));
        device_copy(to, address() + offset, count);
        return count;
    }

    // Like File::seek_data(), in whole pages.
    std::uint64_t seek_data(std::uint64_t offset) {
        const auto zero = [this](std::uint64_t page) {
            return device_equal(address() + page * page_bytes, zero_page.data(), page_bytes);
        };
        while (offset < bytes_ && zero(offset / page_bytes)) offset = (offset / page_bytes + 1) * page_bytes;
        return offset;
    }

    // Writes as many bytes as fit into the `pages_free` free pages and returns their number. The caller checks
    // bytes_max().
    std::size_t write(std::uint64_t offset, Bytes bytes, std::uint64_t pages_free) {
        const std::uint64_t end = offset + bytes.size();
        std::uint64_t fits = offset;
        while (fits < end && allocate_page(fits / page_bytes, pages_free)) fits = (fits / page_bytes + 1) * page_bytes;
        fits = std::min(fits, end);
        const auto count = static_cast<std::size_t>(fits - offset);
        if (count == 0) return 0;
        set_bytes(std::max(bytes_, fits));
        std::memcpy(address() + offset, bytes.data(), count);
        mark_dirty(offset, count);
        return count;
    }

    void resize(std::uint64_t bytes) {
        if (bytes < bytes_) {
            std::memset(address() + bytes, 0, static_cast<std::size_t>(bytes_ - bytes));
            mark_dirty(bytes, static_cast<std::size_t>(bytes_ - bytes));
            allocated_.resize(std::min(allocated_.size(), pages_for(bytes)));
        }
        set_bytes(bytes);
    }

    // Returns false and changes nothing if there is not enough space.
    bool reserve(std::uint64_t bytes, std::uint64_t pages_free) {
        const std::size_t pages = pages_for(bytes);
        std::vector<bool> space = allocated_;
        space.resize(std::max(space.size(), pages));
        const auto missing = std::count(space.begin(), space.begin() + static_cast<std::ptrdiff_t>(pages), false);
        if (static_cast<std::uint64_t>(missing) > pages_free) return false;
        std::fill_n(space.begin(), pages, true);
        allocated_ = std::move(space);
        set_bytes(std::max(bytes_, bytes));
        return true;
    }

    std::uint64_t pages_taken() const noexcept {
        return static_cast<std::uint64_t>(std::count(allocated_.begin(), allocated_.end(), true));
    }

    // Makes all bytes durable, except pages that a failed sync has marked as clean. Returns false if a store through a
    // mapping needs space that was not reserved, and the disk is full.
    bool sync(std::uint64_t pages_free) {
        for (std::size_t page = 0; page < pages_for(bytes_); ++page) {
            if (!is_unchanged(page)) {
                const Page seen = visible_page(page);
                if (is_falsely_clean(page, seen)) continue;
                if (seen != zero_page && !allocate_page(page, pages_free)) return false;
                set_page(durable_, page, seen);
            }
            falsely_clean_.erase(page);
        }
        durable_.resize(pages_for(bytes_));
        durable_bytes_ = bytes_;
        return true;
    }

    // Called after a failed sync: dirty pages count as clean from now on, though they are not on the device.
    void mark_falsely_clean() {
        for (std::size_t page = 0; page < pages_for(bytes_); ++page)
            if (!is_unchanged(page)) falsely_clean_[page] = visible_page(page);
    }

    // Called after a write, even one that changed nothing: the next sync must write these pages again.
    void mark_dirty(std::uint64_t offset, std::size_t count) {
        const auto first = falsely_clean_.lower_bound(static_cast<std::size_t>(offset / page_bytes));
        falsely_clean_.erase(first, falsely_clean_.lower_bound(pages_for(offset + count)));
    }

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
    std::shared_ptr<Content> after_kill() const {
        auto copy = std::make_shared<Content>(bytes_max_);
        copy->bytes_ = bytes_;
        copy->durable_bytes_ = durable_bytes_;
        copy->durable_ = durable_;
        copy->initial_pages_ = durable_;
        copy->initial_pages_.resize(pages_for(bytes_));
        for (std::size_t page = 0; page < pages_for(bytes_); ++page)
            if (!is_unchanged(page)) set_page(copy->initial_pages_, page, visible_page(page));
        copy->falsely_clean_ = falsely_clean_;
        copy->allocated_ = allocated_;
        return copy;
    }

    // Flips bits both in the current and in the durable bytes.
    void flip(std::uint64_t offset, char mask) {
        const auto page = static_cast<std::size_t>(offset / page_bytes);
        const auto at = static_cast<std::size_t>(offset % page_bytes);
        address()[offset] = static_cast<char>(address()[offset] ^ mask);
        Page content = page_at(durable_, page);
        content[at] = static_cast<char>(content[at] ^ mask);
        if (offset < durable_bytes_) set_page(durable_, page, content);
        mark_dirty(offset, 1);
    }

private:
    void set_bytes(std::uint64_t bytes) noexcept {
        bytes_ = bytes;
        if (image_) image_->extend_used(static_cast<std::size_t>(bytes));
    }

    Image& image() {
        if (!image_) {
            image_ = std::make_unique<Image>(bytes_max_);
            image_->extend_used(std::max(static_cast<std::size_t>(bytes_), initial_pages_.size() * page_bytes));
            for (std::size_t page = 0; page < initial_pages_.size(); ++page)
                if (initial_pages_[page])
                    std::memcpy(image_->data() + page * page_bytes, initial_pages_[page]->data(), page_bytes);
            initial_pages_.clear();
        }
        return *image_;
    }

    Page visible_page(std::size_t page) const {
        if (!image_) return page_at(initial_pages_, page);
        Page copy; // NOLINT: filled at once
        device_copy(copy.data(), image_->data() + page * page_bytes, page_bytes);
        return copy;
    }

    bool is_unchanged(std::size_t page) const {
        const Page& kept = page_at(durable_, page);
        if (image_) return device_equal(image_->data() + page * page_bytes, kept.data(), page_bytes);
        const Page& initial = page_at(initial_pages_, page);
        return &initial == &kept || initial == kept;
    }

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

    bool is_falsely_clean(std::size_t page, const Page& seen) const {
        const auto found = falsely_clean_.find(page);
        return found != falsely_clean_.end() && found->second == seen;
    }

    bool allocate_page(std::uint64_t page, std::uint64_t& pages_free) {
        if (page >= allocated_.size()) allocated_.resize(static_cast<std::size_t>(page) + 1);
        if (allocated_[static_cast<std::size_t>(page)]) return true;
        if (pages_free == 0) return false;
        --pages_free;
        return allocated_[static_cast<std::size_t>(page)] = true;
    }

    static void truncate_pages(PageTable& table, std::uint64_t bytes) {
        table.resize(pages_for(bytes));
        if (const auto tail = static_cast<std::size_t>(bytes % page_bytes); tail != 0) {
            Page last = page_at(table, table.size() - 1);
            std::memset(last.data() + tail, 0, page_bytes - tail);
            set_page(table, table.size() - 1, last);
        }
    }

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
