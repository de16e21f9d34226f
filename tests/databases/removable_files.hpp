// Wraps a file system, so that the disks of a ring can be pulled out and mounted again.
#pragma once

#include <kvilt/detail/env/os_error.hpp>
#include <kvilt/env/file_system.hpp>

#include <atomic>
#include <span>

namespace databases {

// Read without synchronization, which would hide races from TSan.
struct RemovableDisk {
    std::atomic<bool> is_out;
    std::atomic<unsigned> mounts;
};

// The connection of a file or directory to its disk, which ends for good when the disk is mounted anew.
class Mount {
public:
    static constexpr const char* pulled_disk = "a pulled disk"; // the subject of its errors

    Mount() = default; // outside the removable disks
    explicit Mount(const RemovableDisk& disk) : disk_(&disk), number_(disk.mounts.load(relaxed)) {}

    bool is_on_disk_of(const Mount& other) const { return disk_ == other.disk_; }
    bool works() const { return !disk_ || (!disk_->is_out.load(relaxed) && disk_->mounts.load(relaxed) == number_); }

    template <class Real, class Call, class... Arguments>
    std::invoke_result_t<Call, Real&, Arguments...> call(Real& real, Call member, const Arguments&... arguments) const {
        if (!works()) return kvilt::detail::os_failure("access", pulled_disk, EIO);
        return (real.*member)(arguments...);
    }

private:
    static constexpr auto relaxed = std::memory_order_relaxed;

    const RemovableDisk* disk_ = nullptr;
    unsigned number_ = 0;
};

class RemovableFile final : public kvilt::File {
    using Done = kvilt::Result<void>;

public:
    RemovableFile(Mount mount, std::unique_ptr<File> real) : mount_(mount), real_(std::move(real)) {}

    kvilt::Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override {
        return mount_.call(*real_, &File::read_at, offset, to, count);
    }
    std::size_t read_cached_at(std::uint64_t offset, char* to, std::size_t count) const noexcept override {
        return mount_.works() ? real_->read_cached_at(offset, to, count) : 0;
    }
    Done write_at(std::uint64_t offset, kvilt::Bytes bytes) override {
        return mount_.call(*real_, &File::write_at, offset, bytes);
    }
    Done write_direct(std::uint64_t offset, kvilt::Bytes bytes) override {
        return mount_.call(*real_, &File::write_direct, offset, bytes);
    }
    Done sync() override { return mount_.call(*real_, &File::sync); }
    Done resize(std::uint64_t bytes) override { return mount_.call(*real_, &File::resize, bytes); }
    Done reserve(std::uint64_t bytes) override { return mount_.call(*real_, &File::reserve, bytes); }
    kvilt::Result<std::uint64_t> size() const override { return mount_.call(*real_, &File::size); }
    kvilt::Result<std::unique_ptr<kvilt::Mapping>> map(kvilt::MapMode mode) override {
        return mount_.call(*real_, &File::map, mode);
    }

    std::uint64_t seek_data(std::uint64_t offset) const noexcept override { return real_->seek_data(offset); }
    bool has_other_links() const noexcept override { return real_->has_other_links(); }
    bool overwrites_in_place() const noexcept override { return real_->overwrites_in_place(); }
    bool keep_open() noexcept override { return real_->keep_open(); }
    Done close() override { return real_->close(); }

private:
    Mount mount_;
    std::unique_ptr<File> real_;
};

class RemovableFiles final : public kvilt::FileSystem {
    using Done = kvilt::Result<void>;
    using Path = const std::string&;

public:
    // In the path of a file on one of the `disks`, the number of that disk follows `stem`, which is a string literal.
    RemovableFiles(std::span<const RemovableDisk> disks, std::string_view stem, std::unique_ptr<FileSystem> real,
                   Mount held = {})
        : disks_(disks), stem_(stem), real_(std::move(real)), held_(held) {}

    kvilt::Result<std::unique_ptr<kvilt::File>> open(Path path, kvilt::OpenMode mode) override {
        const Mount mount = mount_of(path);
        KVILT_TRY_ASSIGN(file, mount.call(*real_, &FileSystem::open, path, mode));
        return std::unique_ptr<kvilt::File>(new RemovableFile(mount, std::move(file)));
    }
    kvilt::Result<std::unique_ptr<FileSystem>> open_directory(Path path) const override {
        const Mount mount = mount_of(path);
        KVILT_TRY_ASSIGN(held, mount.call(*real_, &FileSystem::open_directory, path));
        return std::unique_ptr<FileSystem>(new RemovableFiles(disks_, stem_, std::move(held), mount));
    }
    Done remove(Path path) override { return call(&FileSystem::remove, path); }
    Done rename(Path from, Path to) override { return call(&FileSystem::rename, from, to); }
    Done link(Path from, Path to) override { return call(&FileSystem::link, from, to); }
    Done create_directory(Path path) override { return call(&FileSystem::create_directory, path); }
    Done sync_directory(Path path) override { return call(&FileSystem::sync_directory, path); }
    kvilt::Result<bool> exists(Path path) const override { return call(&FileSystem::exists, path); }
    kvilt::Result<std::vector<std::string>> list(Path path) const override { return call(&FileSystem::list, path); }
    kvilt::Result<kvilt::FileId> identify(Path path) const override { return call(&FileSystem::identify, path); }
    kvilt::Result<std::unique_ptr<kvilt::DirectoryLock>> lock(Path path, kvilt::LockMode mode) override {
        return call(&FileSystem::lock, path, mode);
    }

    std::string absolute(Path path) const override { return real_->absolute(path); }
    std::uint64_t free_bytes(Path path) const override { return real_->free_bytes(path); }
    std::uint64_t memory_limit_bytes() const override { return real_->memory_limit_bytes(); }

private:
    Mount mount_of(Path path) const {
        const std::size_t at = path.rfind(stem_);
        if (at == std::string::npos) return {};
        const Mount current(disks_[static_cast<std::size_t>(path[at + stem_.size()] - '0')]);
        return held_.is_on_disk_of(current) ? held_ : current;
    }

    template <class Call, class... More>
    std::invoke_result_t<Call, FileSystem&, Path, More...> call(Call member, Path path, const More&... more) const {
        return mount_of(path).call(*real_, member, path, more...);
    }

    std::span<const RemovableDisk> disks_;
    std::string_view stem_;
    std::unique_ptr<FileSystem> real_;
    Mount held_; // of the directory that real_ keeps open
};

} // namespace databases
