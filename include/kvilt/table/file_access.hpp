// The files that a custom table policy writes and reads. Include <kvilt/table/custom.hpp> instead of this header.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/table/custom/paged_file.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::ext {

/// The new file that the `Writer` of a TablePolicy fills. The store buffers, checksums and syncs it. Not thread-safe.
class TableOutput {
public:
    /// Appends `bytes`. If the disk fails or is full, the store ends the flush or merge and reports the error itself.
    void append(Bytes bytes) {
        size_ += bytes.size();
        append_to_stream(bytes);
    }
    /// Returns the number of bytes appended so far, which is the offset of the next byte for TableInput::read().
    std::uint64_t size() const noexcept { return size_; }

    /// @cond
    TableOutput(File& file, const FileHeader& header) : file_(file), header_(header), pages_(FileHeader::bytes, '\0') {
        header.write(pages_.data(), Paged::header_kind);
    }
    TableOutput(const TableOutput&) = delete;
    TableOutput& operator=(const TableOutput&) = delete;

    const Result<void>& status() const noexcept { return status_; }

    // Writes the rest of the file, and returns its size.
    Result<std::uint64_t> finish(Sequence highest) {
        char tail[8];
        kvilt::detail::coding::store(tail, highest);
        append_to_stream({tail, sizeof tail});
        end_page(true);
        KVILT_TRY(status());
        return written_;
    }
    /// @endcond

private:
    using Paged = kvilt::detail::sstable::PagedFile;

    // A full page is ended only when another byte arrives, because it may be the last.
    void append_to_stream(Bytes bytes) {
        while (!bytes.empty()) {
            if (pages_.size() % Paged::page_bytes == Paged::payload_bytes) end_page(false);
            const Bytes part = bytes.substr(0, Paged::payload_bytes - pages_.size() % Paged::page_bytes);
            pages_.append(part);
            bytes.remove_prefix(part.size());
        }
    }
    void end_page(bool is_last) {
        const std::size_t begin = pages_.size() / Paged::page_bytes * Paged::page_bytes;
        const std::uint64_t page = (written_ + begin) / Paged::page_bytes;
        kvilt::detail::coding::append(pages_, Paged::checksum(header_, page, is_last, Bytes(pages_).substr(begin)));
        if (!is_last && pages_.size() < 1_MiB) return;
        if (status_) status_ = file_.write_at(written_, pages_);
        written_ += pages_.size();
        pages_.clear();
    }

    File& file_;
    FileHeader header_;
    std::string pages_; // not written yet
    std::uint64_t size_ = 0;
    std::uint64_t written_ = 0;
    Result<void> status_{};
};

/// The file that the `Reader` of a TablePolicy reads: the bytes that its `Writer` appended. Thread-safe.
class TableInput {
public:
    /// Returns the number of bytes that the writer appended.
    std::uint64_t size() const noexcept { return pages_.stream_bytes() - FileHeader::bytes - 8; }

    /// Replaces the contents of `to` with the `count` bytes at `offset`.
    ///
    /// Costs one system call, and verifies the checksum of each 4 KiB page that it touches. Nothing is cached.
    ///
    /// @retval Errc::corruption The file is damaged, or the bytes extend beyond size().
    /// @retval Errc::io The read failed.
    Result<void> read(std::uint64_t offset, std::uint64_t count, std::string& to) const {
        if (offset > size() || count > size() - offset) return corruption("the table policy reads beyond its end");
        if (count != 0) return pages_.read(FileHeader::bytes + offset, static_cast<std::size_t>(count), to);
        to.clear();
        return {};
    }

    /// Returns an Errc::corruption that names the file and `problem`, for contents that the policy cannot decode.
    std::unexpected<Error> corruption(Bytes problem) const { return pages_.corruption(pages_.path, problem); }

    /// @cond
    explicit TableInput(const kvilt::detail::sstable::PagedFile& pages) noexcept : pages_(pages) {}
    /// @endcond

private:
    const kvilt::detail::sstable::PagedFile& pages_;
};

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
