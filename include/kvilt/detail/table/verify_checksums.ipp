// Definitions for verify_checksums.hpp.
#pragma once

#include <kvilt/detail/table/custom/paged_file.hpp>
#include <kvilt/detail/table/verify_checksums.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL Result<void> verify_checksums(const File& file, const std::string& path) {
    KVILT_TRY_ASSIGN(paged, PagedFile::open(file, path));
    if (paged) return paged->verify();
    FileParts parts{.path = path};
    const auto read = [&](std::uint64_t offset, std::uint64_t count, std::string& to) -> Result<void> {
        to.resize(static_cast<std::size_t>(count));
        KVILT_TRY_ASSIGN(got, file.read_at(offset, to.data(), to.size()));
        return got == count ? Result<void>() : parts.corruption("the file is truncated");
    };
    KVILT_TRY_ASSIGN(bytes, file.size());
    std::string tail;
    KVILT_TRY(read(bytes - std::min<std::uint64_t>(bytes, Footer::bytes), Footer::bytes, tail));
    const auto footer = Footer::read(tail, bytes);
    if (!footer) return parts.corruption(footer.error());
    if (!footer->is_supported())
        return failure(Errc::incompatible, "read SSTable",
                       path + " has a format version that this build of kvilt cannot read");
    parts.footer = *footer;
    KVILT_TRY(read(footer->data_bytes, bytes - footer->data_bytes, tail));
    KVILT_TRY(parts.check_sections(tail, footer->data_bytes));

    std::string chunk;
    std::uint64_t chunk_offset = 0;
    for (std::size_t block = 0; block < parts.index.blocks(); ++block) {
        const std::uint64_t begin = parts.index.handle(block).offset;
        const std::uint64_t end = parts.index.end(block);
        if (end > chunk_offset + chunk.size()) {
            chunk_offset = begin;
            KVILT_TRY(read(begin, std::clamp<std::uint64_t>(begin + 1_MiB, end, footer->data_bytes) - begin, chunk));
        }
        KVILT_TRY(parts.check_stored(block, Bytes(chunk).substr(begin - chunk_offset, end - begin)));
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
