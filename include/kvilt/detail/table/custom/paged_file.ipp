// Definitions for paged_file.hpp.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/table/custom/paged_file.hpp>

#include <algorithm>
#include <cstring>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL Result<std::optional<PagedFile>> PagedFile::open(const File& file, const std::string& path) {
    char head[FileHeader::bytes];
    KVILT_TRY_ASSIGN(got, file.read_at(0, head, sizeof head));
    const auto header = FileHeader::read({head, got}, header_kind);
    if (!header) return std::optional<PagedFile>();
    if (header->version != FileHeader().version)
        return failure(Errc::incompatible, "read SSTable",
                       path + " has a format version that this build of kvilt cannot read");
    KVILT_TRY_ASSIGN(bytes, file.size());
    if (bytes < FileHeader::bytes + 16 || (bytes - 1) % page_bytes < 8)
        return corruption(path, "the file is truncated");
    return std::optional(PagedFile{&file, path, bytes, *header});
}

KVILT_DECL Result<void> PagedFile::read(std::uint64_t offset, std::size_t count, std::string& to) const {
    KVILT_ASSERT(count != 0 && offset + count <= stream_bytes());
    const std::uint64_t first = offset / payload_bytes;
    const std::uint64_t end = std::min(((offset + count - 1) / payload_bytes + 1) * page_bytes, bytes);
    to.resize(static_cast<std::size_t>(end - first * page_bytes));
    KVILT_TRY_ASSIGN(got, file->read_at(first * page_bytes, to.data(), to.size()));
    if (got != to.size()) return corruption(path, "the file is truncated");
    std::size_t kept = 0;
    for (std::size_t at = 0; at < got; at += page_bytes) {
        const std::uint64_t page = first + at / page_bytes;
        Bytes payload = Bytes(to).substr(at, std::min(page_bytes, got - at) - 8);
        const auto stored = coding::load<std::uint64_t>(payload.data() + payload.size());
        if (stored != checksum(header, page, (page + 1) * page_bytes >= bytes, payload))
            return corruption(path, "the checksum of page " + std::to_string(page) + " does not match");
        if (at == 0) payload.remove_prefix(static_cast<std::size_t>(offset % payload_bytes));
        std::memmove(to.data() + kept, payload.data(), payload.size());
        kept += payload.size();
    }
    to.resize(count);
    return {};
}

KVILT_DECL Result<void> PagedFile::verify() const {
    constexpr std::uint64_t chunk_bytes = 256 * payload_bytes;
    std::string chunk;
    for (std::uint64_t at = 0; at < stream_bytes(); at += chunk_bytes)
        KVILT_TRY(read(at, static_cast<std::size_t>(std::min(chunk_bytes, stream_bytes() - at)), chunk));
    return {};
}

KVILT_DECL Result<Sequence> PagedFile::highest_sequence() const {
    std::string tail;
    KVILT_TRY(read(stream_bytes() - 8, 8, tail));
    return coding::load<Sequence>(tail.data());
}

KVILT_DECL std::unexpected<Error> PagedFile::corruption(const std::string& path, Bytes problem) {
    return failure(Errc::corruption, "read SSTable", path + ": " + std::string(problem) + detail::backup_cure);
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
