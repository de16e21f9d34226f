// Gives the directories of a MemoryWorld device numbers, as if disks were mounted on them.
#pragma once

#include <kvilt/env/file_system.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <set>

namespace mounts {

using namespace kvilt;

// For absolute paths and one thread. Unmounting a directory keeps its files.
class Mounts final : public FileSystem {
public:
    using Points = std::set<std::string>;

    Mounts(testing::MemoryWorld& world, Points points) : Mounts(world, std::make_shared<Points>(std::move(points))) {}
    Mounts(testing::MemoryWorld& world, std::shared_ptr<Points> points) : world_(world), points_(std::move(points)) {}

    Points& points() { return *points_; }
    Environment environment() {
        Environment environment = world_.environment();
        environment.files = this;
        return environment;
    }

    Result<FileId> identify(const std::string& spelled) const override {
        const std::string path = detail::lexically_normal(spelled);
        if (path == "/") return FileId{1, 1};
        KVILT_TRY_ASSIGN(id, files_.identify(path));
        id.device = 1;
        for (const std::string& point : *points_)
            if (detail::is_within(path, point)) id.device = ext::checksum64(point, 0);
        return id;
    }
    Result<std::unique_ptr<FileSystem>> open_directory(const std::string&) const override {
        return std::make_unique<Mounts>(world_, points_);
    }

    Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
        return files_.open(path, mode);
    }
    Result<void> remove(const std::string& path) override { return files_.remove(path); }
    Result<void> rename(const std::string& from, const std::string& to) override { return files_.rename(from, to); }
    Result<void> link(const std::string& from, const std::string& to) override { return files_.link(from, to); }
    Result<bool> exists(const std::string& path) const override { return files_.exists(path); }
    Result<std::vector<std::string>> list(const std::string& path) const override { return files_.list(path); }
    Result<void> create_directory(const std::string& path) override { return files_.create_directory(path); }
    Result<void> sync_directory(const std::string& path) override { return files_.sync_directory(path); }
    Result<std::unique_ptr<DirectoryLock>> lock(const std::string& path, LockMode mode) override {
        return files_.lock(path, mode);
    }
    std::uint64_t free_bytes(const std::string& path) const override { return files_.free_bytes(path); }

private:
    testing::MemoryWorld& world_;
    FileSystem& files_ = world_.files();
    std::shared_ptr<Points> points_;
};

} // namespace mounts
