// Definitions for memory_content.hpp.
#pragma once

#include <kvilt/testing/detail/memory_world/memory_content.hpp>

namespace kvilt::inline KVILT_ABI::detail::memory {

KVILT_DECL std::size_t Content::read(std::uint64_t offset, char* to, std::size_t count) {
    if (offset >= bytes_) return 0;
    count = static_cast<std::size_t>(std::min<std::uint64_t>(count, bytes_ - offset));
    device_copy(to, address() + offset, count);
    return count;
}

KVILT_DECL std::uint64_t Content::seek_data(std::uint64_t offset) {
    const auto zero = [this](std::uint64_t page) {
        return device_equal(address() + page * page_bytes, zero_page.data(), page_bytes);
    };
    while (offset < bytes_ && zero(offset / page_bytes)) offset = (offset / page_bytes + 1) * page_bytes;
    return offset;
}

KVILT_DECL std::size_t Content::write(std::uint64_t offset, Bytes bytes, std::uint64_t pages_free) {
    const std::uint64_t end = offset + bytes.size();
    std::uint64_t fits = offset;
    while (fits < end && allocate_page(fits / page_bytes, pages_free)) fits = (fits / page_bytes + 1) * page_bytes;
    fits = std::min(fits, end);
    const auto count = static_cast<std::size_t>(fits - offset);
    if (count == 0) return 0;
    set_bytes(std::max(bytes_, fits));
    std::memcpy(address() + offset, bytes.data(), count);
    mark_dirty(offset, count);
    flush(offset, count);
    return count;
}

KVILT_DECL void Content::resize(std::uint64_t bytes) {
    if (bytes < bytes_) {
        std::memset(address() + bytes, 0, static_cast<std::size_t>(bytes_ - bytes));
        mark_dirty(bytes, static_cast<std::size_t>(bytes_ - bytes));
        if (flushed_) truncate_pages(*flushed_, bytes);
        allocated_.resize(std::min(allocated_.size(), pages_for(bytes)));
    }
    set_bytes(bytes);
}

KVILT_DECL bool Content::reserve(std::uint64_t bytes, std::uint64_t pages_free) {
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

KVILT_DECL std::uint64_t Content::pages_taken() const noexcept {
    return static_cast<std::uint64_t>(std::count(allocated_.begin(), allocated_.end(), true));
}

KVILT_DECL bool Content::sync(std::uint64_t pages_free) {
    for (std::size_t page = 0; page < pages_for(bytes_); ++page) {
        if (flushed_ ? page_at(*flushed_, page) != page_at(durable_, page) : !is_unchanged(page)) {
            const Page seen = flushed_ ? page_at(*flushed_, page) : visible_page(page);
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

KVILT_DECL void Content::require_flushes() {
    if (flushed_) return;
    flushed_ = durable_;
    flush(0, static_cast<std::size_t>(bytes_));
}

KVILT_DECL void Content::flush(std::uint64_t offset, std::size_t count) {
    if (!flushed_ || count == 0) return;
    for (auto page = static_cast<std::size_t>(offset / page_bytes); page < pages_for(offset + count); ++page)
        if (const Page seen = visible_page(page); seen != page_at(*flushed_, page)) set_page(*flushed_, page, seen);
}

KVILT_DECL void Content::mark_falsely_clean() {
    for (std::size_t page = 0; page < pages_for(bytes_); ++page)
        if (!is_unchanged(page)) falsely_clean_[page] = flushed_ ? page_at(*flushed_, page) : visible_page(page);
}

KVILT_DECL void Content::mark_dirty(std::uint64_t offset, std::size_t count) {
    const auto first = falsely_clean_.lower_bound(static_cast<std::size_t>(offset / page_bytes));
    falsely_clean_.erase(first, falsely_clean_.lower_bound(pages_for(offset + count)));
}

KVILT_DECL std::shared_ptr<Content> Content::after_kill() const {
    auto copy = std::make_shared<Content>(bytes_max_);
    copy->bytes_ = bytes_;
    copy->durable_bytes_ = durable_bytes_;
    copy->durable_ = durable_;
    copy->initial_pages_ = durable_;
    copy->initial_pages_.resize(pages_for(bytes_));
    for (std::size_t page = 0; page < pages_for(bytes_); ++page)
        if (!is_unchanged(page)) set_page(copy->initial_pages_, page, visible_page(page));
    copy->flushed_ = flushed_;
    copy->falsely_clean_ = falsely_clean_;
    copy->allocated_ = allocated_;
    return copy;
}

KVILT_DECL void Content::flip(std::uint64_t offset, char mask) {
    const auto page = static_cast<std::size_t>(offset / page_bytes);
    const auto at = static_cast<std::size_t>(offset % page_bytes);
    address()[offset] = static_cast<char>(address()[offset] ^ mask);
    Page content = page_at(durable_, page);
    content[at] = static_cast<char>(content[at] ^ mask);
    if (offset < durable_bytes_) set_page(durable_, page, content);
    mark_dirty(offset, 1);
    flush(offset, 1);
}

KVILT_DECL void Content::set_bytes(std::uint64_t bytes) {
    if (image_) image_->extend_used(static_cast<std::size_t>(bytes));
    bytes_ = bytes;
}

KVILT_DECL Image& Content::image() {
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

KVILT_DECL Page Content::visible_page(std::size_t page) const {
    if (!image_) return page_at(initial_pages_, page);
    Page copy; // NOLINT: initialized immediately below
    device_copy(copy.data(), image_->data() + page * page_bytes, page_bytes);
    return copy;
}

KVILT_DECL bool Content::is_unchanged(std::size_t page) const {
    const Page& kept = page_at(durable_, page);
    if (image_) return device_equal(image_->data() + page * page_bytes, kept.data(), page_bytes);
    const Page& initial = page_at(initial_pages_, page);
    return &initial == &kept || initial == kept;
}

KVILT_DECL bool Content::is_falsely_clean(std::size_t page, const Page& seen) const {
    const auto found = falsely_clean_.find(page);
    return found != falsely_clean_.end() && found->second == seen;
}

KVILT_DECL bool Content::allocate_page(std::uint64_t page, std::uint64_t& pages_free) {
    if (page >= allocated_.size()) allocated_.resize(static_cast<std::size_t>(page) + 1);
    if (allocated_[static_cast<std::size_t>(page)]) return true;
    if (pages_free == 0) return false;
    --pages_free;
    return allocated_[static_cast<std::size_t>(page)] = true;
}

KVILT_DECL void Content::truncate_pages(PageTable& table, std::uint64_t bytes) {
    table.resize(pages_for(bytes));
    if (const auto tail = static_cast<std::size_t>(bytes % page_bytes); tail != 0) {
        Page last = page_at(table, table.size() - 1);
        std::memset(last.data() + tail, 0, page_bytes - tail);
        set_page(table, table.size() - 1, last);
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::memory
