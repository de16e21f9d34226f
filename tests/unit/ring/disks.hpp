// A file system for rings whose nodes have disks of their own.
#pragma once

#include "ring.hpp"

namespace ring {

// Several disks, each with its own capacity. The first character of a path is the number of its disk.
class Disks final : public FileSystem {
public:
    explicit Disks(std::span<MemoryWorld> disks, bool reports_space = false)
        : Disks([disks](char name) -> MemoryWorld& { return disks[static_cast<std::size_t>(name - '0')]; },
                reports_space) {}
    Disks(std::function<MemoryWorld&(char)> disks, bool reports_space)
        : disks_(std::move(disks)), reports_space_(reports_space) {}

    Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
        return of(path).open(path, mode);
    }
    Result<void> remove(const std::string& path) override { return of(path).remove(path); }
    Result<void> rename(const std::string& from, const std::string& to) override { return of(from).rename(from, to); }
    Result<void> link(const std::string& from, const std::string& to) override { return of(from).link(from, to); }
    Result<bool> exists(const std::string& path) const override { return of(path).exists(path); }
    Result<std::vector<std::string>> list(const std::string& path) const override { return of(path).list(path); }
    Result<void> create_directory(const std::string& path) override { return of(path).create_directory(path); }
    Result<void> sync_directory(const std::string& path) override { return of(path).sync_directory(path); }
    Result<std::unique_ptr<DirectoryLock>> lock(const std::string& path, LockMode mode) override {
        return of(path).lock(path, mode);
    }
    Result<std::unique_ptr<FileSystem>> open_directory(const std::string&) const override {
        return std::make_unique<Disks>(disks_, reports_space_);
    }
    Result<FileId> identify(const std::string& path) const override {
        if (path.empty()) return FileId();
        KVILT_TRY_ASSIGN(id, FileSystem::identify(path));
        return FileId{static_cast<std::uint64_t>(path[0]), id.inode};
    }
    std::uint64_t free_bytes(const std::string& path) const override {
        return reports_space_ ? of(path).free_bytes(path) : FileSystem::free_bytes(path);
    }

private:
    FileSystem& of(const std::string& path) const { return disks_(path[0]).files(); }

    std::function<MemoryWorld&(char)> disks_;
    bool reports_space_;
};

} // namespace ring
