// Reads a file from a damaged store, tolerating bad sectors.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <memory>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// Unreadable sectors come back as zeros, which fail every checksum, and a missing file reads as empty. Other errors,
// such as missing permissions, say nothing about the data and are returned to the caller. The file is never mapped,
// because a bad sector would raise SIGBUS.
class DamagedFile {
public:
    static Result<DamagedFile> open(FileSystem& files, const std::string& path) {
        DamagedFile opened;
        auto file = files.open(path, OpenMode::read);
        if (!file && (file.error() == Errc::not_found || file.error().os_code == detail::os::device_error))
            return opened;
        if (!file) return std::unexpected(std::move(file).error());
        opened.file_ = std::move(*file);
        KVILT_TRY_ASSIGN(bytes, opened.file_->size());
        opened.size_ = bytes;
        return opened;
    }

    std::uint64_t size() const noexcept { return size_; }

    // Returns fewer than `count` bytes only at the end of the file.
    Result<std::string> read(std::uint64_t offset, std::uint64_t count) const {
        constexpr std::size_t sector_bytes = 512;
        std::string bytes(static_cast<std::size_t>(std::min(count, size_ - std::min(size_, offset))), '\0');
        if (bytes.empty() || file_->read_at(offset, bytes.data(), bytes.size()).ok()) return bytes;
        for (std::size_t at = 0, piece = 0; at < bytes.size(); at += piece) {
            piece = std::min<std::size_t>(sector_bytes - (offset + at) % sector_bytes, bytes.size() - at);
            auto got = file_->read_at(offset + at, bytes.data() + at, piece);
            if (!got.ok() && got.error().os_code != detail::os::device_error)
                return std::unexpected(std::move(got).error());
            if (!got.ok()) std::fill_n(bytes.data() + at, piece, '\0');
        }
        return bytes;
    }

private:
    std::unique_ptr<File> file_{};
    std::uint64_t size_ = 0;
};

// Reads up to `bytes_max` bytes of a file. The default is the largest size that a WAL segment or manifest can have.
inline Result<std::string> read_file(FileSystem& files, const std::string& path,
                                     std::uint64_t bytes_max = 0xffff'fff0) {
    KVILT_TRY_ASSIGN(file, DamagedFile::open(files, path));
    return file.read(0, bytes_max);
}

} // namespace kvilt::inline KVILT_ABI::detail::salvage
