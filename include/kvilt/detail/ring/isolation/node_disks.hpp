// The disks of all engines that a ring has opened, including closed engines whose calls are still stuck.
#pragma once

#include <kvilt/detail/ring/isolation/isolated_file_system.hpp>

#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Thread-safe.
class NodeDisks {
public:
    // Stuck calls keep `files` alive after the ring has closed.
    NodeDisks(std::shared_ptr<FileSystem> files, const replication::SlowDiskOptions& options)
        : files_(std::move(files)), options_(options) {}
    ~NodeDisks() {
        for (auto& [directory, delay_us] : delays_) delay_us->store(0);
    }

    // Returns the file system with which to open an engine in `directory`.
    Result<std::unique_ptr<FileSystem>> file_system_for(const std::string& directory) {
        KVILT_TRY(check_not_hung(directory));
        const std::lock_guard lock(mutex_);
        const auto disk = std::make_shared<NodeDisk>(directory, delay_of(directory), lanes_, options_);
        std::erase_if(disks_, [](const auto& each) { return each.expired(); });
        disks_.push_back(disk);
        // The I/O threads own the disk too, so its users are counted separately.
        std::shared_ptr<NodeDisk> used(
            disk.get(), [owner = disk](NodeDisk*) mutable { std::exchange(owner, nullptr)->shut_down(); });
        return std::unique_ptr<FileSystem>(new IsolatedFileSystem(std::move(used), files_));
    }

    // Fails while a call of an earlier engine may still change the files in `directory`.
    Result<void> check_not_hung(const std::string& directory) const {
        for (const auto& disk : all())
            if (disk->directory() == directory && disk->is_hung()) return disk->quarantine_error();
        return {};
    }

    std::vector<std::shared_ptr<NodeDisk>> all() const {
        const std::lock_guard lock(mutex_);
        std::vector<std::shared_ptr<NodeDisk>> alive;
        for (const auto& each : disks_)
            if (auto disk = each.lock()) alive.push_back(std::move(disk));
        return alive;
    }

    // Every directory that has been used.
    std::vector<std::string> directories() const {
        const std::lock_guard lock(mutex_);
        std::vector<std::string> used;
        for (const auto& [directory, delay_us] : delays_) used.push_back(directory);
        return used;
    }

    // Replaces the file system on which file_system_for() builds.
    void rebase(std::shared_ptr<FileSystem> files) {
        const std::lock_guard lock(mutex_);
        files_ = std::move(files);
    }

    void quarantine(const std::string& directory) const {
        for (const auto& disk : all())
            if (disk->directory() == directory) disk->quarantine();
    }

    // The delay stays with the directory when its node restarts.
    void inject_delay(const std::string& directory, std::uint64_t delay_us) {
        const std::lock_guard lock(mutex_);
        delay_of(directory)->store(delay_us);
    }

private:
    const std::shared_ptr<InjectedDelay>& delay_of(const std::string& directory) {
        return delays_.try_emplace(directory, std::make_shared<InjectedDelay>(0U)).first->second;
    }

    std::shared_ptr<FileSystem> files_;
    const replication::SlowDiskOptions options_;
    const std::shared_ptr<WriteLanes> lanes_ = std::make_shared<WriteLanes>();
    mutable std::mutex mutex_{};
    std::vector<std::weak_ptr<NodeDisk>> disks_{};
    std::map<std::string, std::shared_ptr<InjectedDelay>> delays_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
