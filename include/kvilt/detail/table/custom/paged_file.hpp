// The container of a custom table policy's files: a stream of bytes, stored in checksummed pages.
// docs/formats/table.md
//
//   file   = pages of 4,096 bytes, of which the last may be shorter
//   page   = bytes of the stream | u64 checksum
//   stream = FileHeader | the policy's bytes | u64 highest sequence
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/env/file_system.hpp>

#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// A view of an open file. Thread-safe.
struct PagedFile {
    static constexpr Bytes header_kind = "pgd";
    static constexpr std::size_t page_bytes = 4096;
    static constexpr std::size_t payload_bytes = page_bytes - 8;

    // Returns nothing if the file does not start with an intact header of this format.
    KVILT_DECL static Result<std::optional<PagedFile>> open(const File& file, const std::string& path);

    // The last page has a seed of its own, so that a file that is truncated between two pages fails verification.
    static std::uint64_t checksum(const FileHeader& header, std::uint64_t page, bool is_last, Bytes payload) noexcept {
        return checksum64(payload,
                          sstable::seed(header.identity, header.number, page * page_bytes + (is_last ? 1 : 0)));
    }

    std::uint64_t stream_bytes() const noexcept { return bytes - (bytes + page_bytes - 1) / page_bytes * 8; }

    // Replaces `to` with a part of the stream, which must exist, and verifies the pages that hold it.
    KVILT_DECL Result<void> read(std::uint64_t offset, std::size_t count, std::string& to) const;
    KVILT_DECL Result<void> verify() const;
    KVILT_DECL Result<Sequence> highest_sequence() const;

    KVILT_DECL static std::unexpected<Error> corruption(const std::string& path, Bytes problem);

    const File* file;
    std::string path;
    std::uint64_t bytes;
    FileHeader header;
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/custom/paged_file.ipp>
#endif
