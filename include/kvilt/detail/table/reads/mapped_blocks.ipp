// Definitions for mapped_blocks.hpp.
#pragma once

#include <kvilt/detail/table/reads/mapped_blocks.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL Result<std::uint64_t> MappedBlocks::open(const TableContext& context, const std::string& path) {
    KVILT_TRY_ASSIGN(file, context.environment.files->open(path, OpenMode::read));
    KVILT_TRY_ASSIGN(bytes, file->size());
    if (bytes == 0) return bytes;
    KVILT_TRY_ASSIGN(mapping, file->map(MapMode::read));
    mapping_ = std::move(mapping);
    data_ = mapping_->data();
    clock_ = context.environment.clock;
    mapping_->advise(Mapping::Advice::random, 0, mapping_->bytes()); // a lookup needs only one block
    return std::uint64_t{mapping_->bytes()};
}

KVILT_DECL Result<Bytes> MappedBlocks::tail(const std::string&, std::uint64_t offset) {
    const Bytes bytes = mapping_->view().substr(offset);
    mapping_->advise(Mapping::Advice::will_need, offset, bytes.size());
    return bytes;
}

KVILT_DECL Result<BlockView> MappedBlocks::copy(const FileParts& parts, std::size_t block,
                                                std::vector<char>& buffer) const {
    KVILT_TRY_ASSIGN(mapped, stored(parts, block));
    // A compaction consumes a small run so slowly that the kernel may evict the pages that were read ahead. Checking
    // again at each chunk keeps them from being faulted in one by one.
    constexpr std::uint64_t chunk_bytes = 128_KiB;
    const auto begin = static_cast<std::uint64_t>(mapped.data() - data_);
    if (mapped.size() >= large_bytes)
        request_blocks(parts, block, 1);
    else if (begin / chunk_bytes != (begin + mapped.size()) / chunk_bytes)
        pages_.report(mapping_->advise(Mapping::Advice::will_need, begin, mapped.size() + chunk_bytes));
    buffer.assign(mapped.begin(), mapped.end());
    return checked_view(parts, block, {buffer.data(), buffer.size()});
}

KVILT_DECL Result<Bytes> MappedBlocks::verify_at(const FileParts& parts, const char* address) const {
    const std::uint64_t offset = reinterpret_cast<std::uintptr_t>(address) - reinterpret_cast<std::uintptr_t>(data_);
    if (offset >= parts.footer.data_bytes) return Bytes();
    const std::size_t block = parts.index.block_at(offset);
    KVILT_TRY(check(parts, block));
    return stored(parts, block);
}

KVILT_DECL void MappedBlocks::forget_checks() const noexcept {
    checked_blocks_.clear();
    checked_pages_.clear();
}

KVILT_DECL Result<std::size_t> MappedBlocks::check_ahead(const FileParts& parts, std::size_t first,
                                                         std::size_t bytes) const {
    if (first >= parts.index.blocks()) return parts.index.blocks();
    const std::uint64_t begin = parts.index.handle(first).offset;
    std::size_t last = first;
    std::uint64_t end = begin;
    while (last < parts.index.blocks() && end - begin < bytes) end = parts.index.end(last++);
    if (mapping_->advise(Mapping::Advice::will_need, begin, end - begin)) return parts.index.blocks();
    for (std::size_t block = first; block < last; ++block)
        if (!checked_blocks_.test(block)) KVILT_TRY(check(parts, block));
    for (std::uint64_t page = (begin + page_bytes - 1) / page_bytes; page < end / page_bytes; ++page)
        checked_pages_.set(page);
    return last;
}

KVILT_DECL void MappedBlocks::request_entry(const FileParts& parts, std::uint64_t address) const noexcept {
    if (address >= parts.footer.data_bytes) return;
    const auto [begin, end] = extent(parts, parts.index.block_at(address), address);
    pages_.request(begin, end);
}

KVILT_DECL void MappedBlocks::request_blocks(const FileParts& parts, std::size_t first,
                                             std::size_t count) const noexcept {
    const std::uint64_t begin = parts.index.handle(first).offset;
    std::uint64_t end = parts.index.end(first);
    // The caller may not need the later blocks, so add them only while the read stays about as fast as a single page.
    const std::size_t last = std::min(first + count, parts.index.blocks());
    for (std::size_t next = first + 1; next < last && parts.index.end(next) - begin <= large_bytes; ++next)
        end = parts.index.end(next);
    pages_.request(begin, end);
}

KVILT_DECL void MappedBlocks::read_ahead(const FileParts& parts, std::size_t first, std::size_t last) const noexcept {
    const unsigned useless = useless_read_aheads_.load(std::memory_order_relaxed);
    if (useless >= 2 * read_ahead_one_in && useless % read_ahead_one_in != 0 && !pages_.is_cold()) {
        useless_read_aheads_.store(useless + 1, std::memory_order_relaxed);
        return;
    }
    const std::uint64_t begin = parts.index.handle(first).offset;
    const bool asked = mapping_->advise(Mapping::Advice::will_need, begin, parts.index.end(last - 1) - begin);
    useless_read_aheads_.store(asked ? 0 : useless + 1, std::memory_order_relaxed);
}

KVILT_DECL Result<void> MappedBlocks::check(const FileParts& parts, std::size_t block) const {
    KVILT_TRY_ASSIGN(bytes, stored(parts, block));
    for (std::size_t at = 0; at < std::min(bytes.size(), page_bytes); at += cache_line_bytes)
        prefetch_line(bytes.data() + bytes.size() - 1 - at); // from the end, because the trailer is read first
    KVILT_TRY(checked_view(parts, block, bytes));
    return {};
}

KVILT_DECL std::pair<std::uint64_t, std::uint64_t> MappedBlocks::extent(const FileParts& parts, std::size_t block,
                                                                        std::uint64_t address) const noexcept {
    const BlockHandle handle = parts.index.handle(block);
    const std::uint64_t end = parts.index.end(block);
    if (!checked_blocks_.test(block)) return {handle.offset, end};
    return {address, std::min(end, address + (end - handle.offset) / std::max<std::size_t>(handle.count, 1))};
}

KVILT_DECL Result<void> MappedBlocks::load(const FileParts& parts, std::size_t block) const {
    if (watches(block) || is_large(parts, block))
        pages_.fetch(parts.index.handle(block).offset, parts.index.end(block));
    return checked_blocks_.test(block) ? Result<void>() : check(parts, block);
}

KVILT_DECL Result<void> MappedBlocks::load_entry(const FileParts& parts, std::uint64_t address) const {
    const std::size_t block = parts.index.block_at(address);
    if (watches(address / page_bytes) || !checked_blocks_.test(block)) {
        const auto [first, end] = extent(parts, block, address);
        pages_.fetch(first, end);
    }
    if (!checked_blocks_.test(block)) KVILT_TRY(check(parts, block));
    if (checked_pages_.test(address / page_bytes)) return {};
    const std::uint64_t begin = address & ~std::uint64_t{page_bytes - 1};
    const auto unchecked = [&](std::size_t other) { return !checked_blocks_.test(other); };
    for (std::size_t before = block; before > 0 && parts.index.handle(before).offset > begin; --before)
        if (unchecked(before - 1)) return {};
    for (std::size_t after = block + 1;
         after < parts.index.blocks() && parts.index.handle(after).offset < begin + page_bytes; ++after)
        if (unchecked(after)) return {};
    checked_pages_.set(address / page_bytes);
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
