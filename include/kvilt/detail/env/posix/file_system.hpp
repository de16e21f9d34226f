// The POSIX implementation of FileSystem.
#pragma once

#include <kvilt/detail/env/posix/file.hpp>
#include <kvilt/detail/env/posix/lock.hpp>

#include <algorithm>
#include <climits>
#include <dirent.h>

namespace kvilt::inline KVILT_ABI::detail {

// New files and directories inherit the store's permissions; see posix/permissions.hpp. Symbolic links are followed,
// except as the last path component of a file that is opened for writing.
class PosixFileSystem final : public FileSystem {
public:
    PosixFileSystem() = default;

    KVILT_DECL Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override;

    KVILT_DECL Result<void> remove(const std::string& path) override;

    KVILT_DECL Result<void> rename(const std::string& from, const std::string& to) override;

    KVILT_DECL Result<void> link(const std::string& from, const std::string& to) override;

    KVILT_DECL Result<bool> exists(const std::string& path) const override;

    KVILT_DECL Result<std::vector<std::string>> list(const std::string& directory) const override;

    KVILT_DECL Result<void> create_directory(const std::string& path) override;

    KVILT_DECL Result<void> sync_directory(const std::string& path) override;

    KVILT_DECL Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory, LockMode mode) override;

    KVILT_DECL std::unique_ptr<DirectoryLock> queue_for_lock(const std::string& directory) override;

    KVILT_DECL Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const override;

    // Returns `path` unchanged if the working directory's absolute path cannot be determined or accessed.
    KVILT_DECL std::string absolute(const std::string& path) const override;

    KVILT_DECL Result<FileId> identify(const std::string& path) const override;
    KVILT_DECL std::optional<FileStatus> status(const std::string& path) const override;
    KVILT_DECL void set_permissions(const std::string& path, const FileStatus& wanted) override;
    KVILT_DECL std::uint64_t free_bytes(const std::string& directory) const override;
    KVILT_DECL std::uint64_t memory_limit_bytes() const override;

private:
    struct DirectoryStream {
        DIR* entries;
        KVILT_DECL ~DirectoryStream();
    };
    // Arguments for the *at() system calls. `name` points into the path.
    struct Place {
        int directory;
        const char* name;
    };

    PosixFileSystem(FileDescriptor base, std::string base_path)
        : base_(std::move(base)), base_path_(std::move(base_path)) {}

    KVILT_DECL Place place_of(const std::string& path) const noexcept;

    KVILT_DECL FileDescriptor open_at(const std::string& path, int flags) const noexcept;
    // Returns `opened`, the result of open_at(directory), or else base_ if that is the same directory and no descriptor
    // was free. base_ is only a fallback, because a writeback error is reported once for each descriptor.
    KVILT_DECL const FileDescriptor& or_base(const FileDescriptor& opened, const std::string& directory) const noexcept;
    KVILT_DECL int stat_of(const std::string& path, struct stat& status) const noexcept;
    KVILT_DECL int make_directory(const std::string& path) const noexcept;

    KVILT_DECL static Result<void> outcome(int returned, const char* operation, const std::string& path);

    KVILT_DECL static std::string parent_of(std::string path);

    FileDescriptor base_{}; // the directory pinned by open_directory(); base_path_ is its path at that time
    std::string base_path_{};
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/file_system.ipp>
#endif
