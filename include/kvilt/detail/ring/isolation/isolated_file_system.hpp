// The file system of one node's engine, whose calls go through a NodeDisk.
#pragma once

#include <kvilt/detail/ring/isolation/isolated_file.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Passes calls on paths outside the node's directory straight through, so that a slow backup target is not mistaken for
// a slow node.
class IsolatedFileSystem final : public FileSystem {
public:
    IsolatedFileSystem(std::shared_ptr<NodeDisk> disk, std::shared_ptr<FileSystem> files)
        : disk_(std::move(disk)), files_(std::move(files)) {}
    ~IsolatedFileSystem() override { disk_->dispose(std::move(files_)); } // it may own an open directory

    const std::shared_ptr<NodeDisk>& disk() const noexcept { return disk_; }
    const std::shared_ptr<FileSystem>& underlying() const noexcept { return files_; }

    Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
        if (!is_within(path, disk_->directory())) return files_->open(path, mode);
        KVILT_TRY_ASSIGN(file, run(path, [path, mode](FileSystem& files) { return files.open(path, mode); }));
        return std::unique_ptr<File>(new IsolatedFile(disk_, std::move(file)));
    }
    Result<void> remove(const std::string& path) override {
        return run(path, [path](FileSystem& files) { return files.remove(path); });
    }
    Result<void> rename(const std::string& from, const std::string& to) override {
        return run(from, [from, to](FileSystem& files) { return files.rename(from, to); });
    }
    Result<void> link(const std::string& from, const std::string& to) override {
        return run(from, [from, to](FileSystem& files) { return files.link(from, to); });
    }
    Result<std::vector<std::string>> list(const std::string& directory) const override {
        return run(directory, [directory](FileSystem& files) { return files.list(directory); });
    }
    Result<void> create_directory(const std::string& path) override {
        return run(path, [path](FileSystem& files) { return files.create_directory(path); });
    }
    Result<void> sync_directory(const std::string& path) override {
        return run(path, [path](FileSystem& files) { return files.sync_directory(path); });
    }
    void set_permissions(const std::string& path, const FileStatus& wanted) override {
        files_->set_permissions(path, wanted); // only for copies, which are outside the node's directory
    }

    Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory, LockMode mode) override {
        if (directory != disk_->directory()) return files_->lock(directory, mode);
        KVILT_TRY_ASSIGN(held, run(directory, [=](FileSystem& files) { return files.lock(directory, mode); }));
        if (mode == LockMode::exclusive) disk_->set_probe_target(files_);
        return std::unique_ptr<DirectoryLock>(new Lock(disk_, std::move(held)));
    }
    std::unique_ptr<DirectoryLock> queue_for_lock(const std::string& directory) override {
        using Place = Result<std::unique_ptr<DirectoryLock>>;
        return run(directory, [=](FileSystem& files) { return Place(files.queue_for_lock(directory)); })
            .value_or(nullptr);
    }
    Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const override {
        if (!is_within(directory, disk_->directory())) return files_->open_directory(directory);
        KVILT_TRY_ASSIGN(opened, run(directory, [=](FileSystem& files) { return files.open_directory(directory); }));
        return std::unique_ptr<FileSystem>(new IsolatedFileSystem(disk_, std::move(opened)));
    }

    // The kernel usually answers these from its caches, but a network file system may not.
    Result<bool> exists(const std::string& path) const override {
        return run(path, [path](FileSystem& files) { return files.exists(path); }, NodeDisk::CallKind::buffered);
    }
    std::string absolute(const std::string& path) const override { return files_->absolute(path); }
    Result<FileId> identify(const std::string& path) const override {
        return run(path, [path](FileSystem& files) { return files.identify(path); }, NodeDisk::CallKind::buffered);
    }
    std::optional<FileStatus> status(const std::string& path) const override {
        if (!is_within(path, disk_->directory())) return files_->status(path);
        return disk_->query(std::optional<FileStatus>(), [files = files_, path] { return files->status(path); });
    }
    std::uint64_t free_bytes(const std::string& directory) const override {
        if (!is_within(directory, disk_->directory())) return files_->free_bytes(directory);
        return disk_->query(~std::uint64_t{0}, [files = files_, directory] { return files->free_bytes(directory); });
    }
    std::uint64_t memory_limit_bytes() const override { return files_->memory_limit_bytes(); } // touches no disk

private:
    class Lock final : public DirectoryLock {
    public:
        Lock(std::shared_ptr<NodeDisk> disk, std::unique_ptr<DirectoryLock> held)
            : disk_(std::move(disk)), held_(std::move(held)) {}
        ~Lock() override { disk_->unlock_directory(std::move(held_)); }

    private:
        std::shared_ptr<NodeDisk> disk_;
        std::shared_ptr<DirectoryLock> held_;
    };

    template <class Act>
    auto run(const std::string& path, Act act, NodeDisk::CallKind kind = NodeDisk::CallKind::other) const
        -> std::invoke_result_t<Act&, FileSystem&> {
        if (!is_within(path, disk_->directory())) return act(*files_);
        return disk_->run(kind, [files = files_, act = std::move(act)] { return act(*files); });
    }

    std::shared_ptr<NodeDisk> disk_;
    std::shared_ptr<FileSystem> files_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
