// The Windows implementation of FileSystem.
// docs/decisions/0101-weaken-the-file-system-contract-to-what-windows-can-keep.md
#pragma once

#include <kvilt/detail/env/windows/native_path.hpp>
#include <kvilt/env/file_system.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// New files and directories inherit the access control list of their directory. Symbolic links are followed, except as
// the last path component of a file that is opened for writing.
class WindowsFileSystem final : public FileSystem {
public:
    WindowsFileSystem() = default;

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

    // Windows has no openat(). The result keeps the directory from being moved or removed instead, and bypasses any
    // links that led to it.
    KVILT_DECL Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const override;

    // Also normalizes the path. Returns an invalid path unchanged, so that the call that uses it reports the error.
    KVILT_DECL std::string absolute(const std::string& path) const override;

    KVILT_DECL Result<FileId> identify(const std::string& path) const override;
    KVILT_DECL std::optional<FileStatus> status(const std::string& path) const override;
    KVILT_DECL std::uint64_t free_bytes(const std::string& directory) const override;
    KVILT_DECL std::uint64_t memory_limit_bytes() const override;

private:
    KVILT_DECL Result<std::wstring> resolve(const char* operation, const std::string& path) const;
    // Fails unless `path` is a directory.
    KVILT_DECL Result<std::wstring> resolve_directory(const char* operation, const std::string& path) const;

    WindowsHandle base_{};    // the directory that open_directory() holds
    std::string base_path_{}; // as the caller spelled it
    std::string base_target_{};
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/windows/file_system.ipp>
#endif
