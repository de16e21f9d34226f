// The FileSystem implementation of MemoryWorld.
#pragma once

#include <kvilt/testing/detail/memory_world/memory_file.hpp>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::memory {

class MemoryDirectoryLock final : public DirectoryLock {
public:
    // Call with the disk's lock held and the directory already marked as locked.
    MemoryDirectoryLock(std::shared_ptr<Disk> disk, NodePtr directory)
        : disk_(std::move(disk)), directory_(std::move(directory)) {
        if (const auto file = directory_->names.find("LOCK"); file != directory_->names.end())
            file_.emplace(disk_, file->second);
    }
    KVILT_DECL ~MemoryDirectoryLock() override;

private:
    std::shared_ptr<Disk> disk_;
    NodePtr directory_;
    std::optional<Handle> file_{};
};

class MemoryFileSystem final : public FileSystem {
public:
    explicit MemoryFileSystem(std::shared_ptr<Disk> disk) : disk_(std::move(disk)) {}

    KVILT_DECL Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override;

    KVILT_DECL Result<void> remove(const std::string& path) override;

    KVILT_DECL Result<void> rename(const std::string& from, const std::string& to) override;

    KVILT_DECL Result<void> link(const std::string& from, const std::string& to) override;

    KVILT_DECL Result<bool> exists(const std::string& path) const override;

    KVILT_DECL Result<std::vector<std::string>> list(const std::string& directory) const override;

    KVILT_DECL Result<void> create_directory(const std::string& path) override;

    KVILT_DECL Result<void> sync_directory(const std::string& path) override;

    KVILT_DECL Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory, LockMode mode) override;

    KVILT_DECL Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const override;

    // These two are not counted as calls, and are never subject to injected faults.
    KVILT_DECL Result<FileId> identify(const std::string& path) const override;
    KVILT_DECL std::uint64_t free_bytes(const std::string& directory) const override;

private:
    // Call with the disk's lock held.
    MemoryFileSystem(std::shared_ptr<Disk> disk, NodePtr held, std::string base_path)
        : disk_(std::move(disk)), base_(std::move(held)), base_path_(std::move(base_path)),
          hold_(std::in_place, disk_, base_) {}

    KVILT_DECL Path at(const std::string& spelled) const;

    template <class Act>
    std::invoke_result_t<Act> perform(testing::CallKind kind, const std::string& path, Act act) const {
        return disk_->perform({.kind = kind, .path = path}, act);
    }

    // `act` returns an errno, or 0.
    template <class Act>
    Result<void> change(testing::CallKind kind, const std::string& path, const std::string& subject, Act act) {
        return perform(kind, path, [&]() -> Result<void> {
            if (const int wrong = act()) return detail::os_failure(name_of(kind), subject, wrong);
            return {};
        });
    }

    KVILT_DECL Result<NodePtr> find_directory(const char* operation, const std::string& path) const;

    std::shared_ptr<Disk> disk_;
    NodePtr base_{};          // the directory that open_directory() holds open
    std::string base_path_{}; // the path that base_ had when it was opened
    std::optional<Handle> hold_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::memory
/// @endcond

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/memory_world/memory_file_system.ipp>
#endif
