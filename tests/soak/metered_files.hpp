// Real files on the disks of a Machine. Syncs are counted but skipped, and hints are ignored.
#pragma once

#include <kvilt/detail/env/os_error.hpp>

#include "metered_mapping.hpp"
#include "scheduler.hpp"

namespace soak {

using kvilt::Result;

inline Result<void> check_disk(const Machine& machine, const Disk& device) {
    if (!device.is_out && machine.writes_until_crash != 0) return {};
    return kvilt::detail::os_failure("access", "a simulated disk", EIO);
}

class MeteredFile final : public kvilt::File {
public:
    MeteredFile(Machine& machine, std::shared_ptr<Inode> inode, std::unique_ptr<File> real)
        : machine_(machine), inode_(std::move(inode)), real_(std::move(real)) {}

    bool keep_open() noexcept override { return real_->keep_open(); }
    Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override {
        KVILT_TRY(check());
        KVILT_TRY_ASSIGN(done, real_->read_at(offset, to, count));
        transfer(read_bytes, done, machine_.read_bytes_per_second);
        return done;
    }
    Result<void> write_at(std::uint64_t offset, kvilt::Bytes bytes) override {
        KVILT_TRY(allocate(std::max<std::uint64_t>(length(), offset + bytes.size())));
        if (machine_.writes_until_crash) --*machine_.writes_until_crash;
        transfer(written_bytes, bytes.size(), 4 * machine_.read_bytes_per_second);
        MeteredMapping::touch(bytes);
        return real_->write_at(offset, bytes);
    }
    Result<void> sync() override {
        ++machine_.counts[syncs];
        return check();
    }
    Result<void> resize(std::uint64_t bytes) override {
        KVILT_TRY(allocate(bytes));
        return real_->resize(bytes);
    }
    Result<void> reserve(std::uint64_t bytes) override { return resize(std::max(length(), bytes)); }
    Result<std::unique_ptr<kvilt::Mapping>> map(kvilt::MapMode mode) override {
        KVILT_TRY_ASSIGN(mapping, real_->map(mode));
        return std::unique_ptr<kvilt::Mapping>(new MeteredMapping(machine_.counts, inode_, std::move(mapping)));
    }
    std::uint64_t seek_data(std::uint64_t offset) const noexcept override { return real_->seek_data(offset); }
    bool has_other_links() const noexcept override { return real_->has_other_links(); }
    bool overwrites_in_place() const noexcept override { return true; }
    bool release_descriptor(const kvilt::Mapping& own) noexcept override { return real_->release_descriptor(own); }
    Result<std::uint64_t> size() const override { return real_->size(); }
    Result<void> close() override { return real_->close(); }

private:
    Result<void> check() const { return check_disk(machine_, inode_->device); }
    std::uint64_t length() const { return static_cast<std::uint64_t>(inode_->bytes); }

    void transfer(Quantity work, std::size_t bytes, double bytes_per_second) const {
        machine_.counts[work] += static_cast<double>(bytes);
        Scheduler::spend(static_cast<double>(bytes) / bytes_per_second);
    }
    Result<void> allocate(std::uint64_t new_length) {
        KVILT_TRY(check());
        const double more = static_cast<double>(new_length) - inode_->bytes;
        if (more > inode_->device.free_bytes()) return kvilt::detail::os_failure("write", "a simulated disk", ENOSPC);
        inode_->bytes += more;
        inode_->device.used_bytes += more;
        return {};
    }

    Machine& machine_;
    std::shared_ptr<Inode> inode_;
    std::unique_ptr<File> real_;
};

class MeteredFiles final : public kvilt::FileSystem {
    using Path = const std::string&;

public:
    MeteredFiles(Machine& machine, std::unique_ptr<FileSystem> real) : machine_(machine), real_(std::move(real)) {}

    Result<std::unique_ptr<kvilt::File>> open(Path path, kvilt::OpenMode mode) override {
        KVILT_TRY(check(path));
        KVILT_TRY_ASSIGN(file, real_->open(path, mode));
        return std::unique_ptr<kvilt::File>(new MeteredFile(machine_, inode_of(path), std::move(file)));
    }
    Result<void> remove(Path path) override {
        return unlink(path, [&] { return real_->remove(path); });
    }
    Result<void> rename(Path from, Path to) override {
        return unlink(to, [&] { return real_->rename(from, to); });
    }
    Result<void> link(Path from, Path to) override {
        if (&machine_.disk_of(from) != &machine_.disk_of(to)) return kvilt::detail::os_failure("link", to, EXDEV);
        KVILT_TRY(forward(&FileSystem::link, from, to));
        machine_.links.emplace(number_of(from), inode_of(from));
        return {};
    }
    Result<void> sync_directory(Path path) override {
        ++machine_.counts[syncs];
        return check(path);
    }
    Result<std::unique_ptr<FileSystem>> open_directory(Path path) const override {
        KVILT_TRY_ASSIGN(held, forward(&FileSystem::open_directory, path));
        return std::unique_ptr<FileSystem>(new MeteredFiles(machine_, std::move(held)));
    }
    Result<bool> exists(Path path) const override { return forward(&FileSystem::exists, path); }
    Result<std::vector<std::string>> list(Path path) const override { return forward(&FileSystem::list, path); }
    Result<void> create_directory(Path path) override { return forward(&FileSystem::create_directory, path); }
    Result<kvilt::FileId> identify(Path path) const override {
        KVILT_TRY_ASSIGN(id, forward(&FileSystem::identify, path));
        return kvilt::FileId{reinterpret_cast<std::uintptr_t>(&machine_.disk_of(path)), id.inode};
    }
    Result<std::unique_ptr<kvilt::DirectoryLock>> lock(Path path, kvilt::LockMode mode) override {
        return forward(&FileSystem::lock, path, mode);
    }
    std::uint64_t free_bytes(Path path) const override {
        return static_cast<std::uint64_t>(machine_.disk_of(path).free_bytes());
    }
    std::uint64_t memory_limit_bytes() const override { return static_cast<std::uint64_t>(machine_.memory_bytes); }

private:
    Result<void> check(Path path) const { return check_disk(machine_, machine_.disk_of(path)); }

    template <class Call, class... More>
    std::invoke_result_t<Call, FileSystem&, Path, More...> forward(Call call, Path path, More... more) const {
        KVILT_TRY(check(path));
        return (*real_.*call)(path, more...);
    }

    std::uint64_t number_of(Path path) const { return real_->identify(path).value_or(kvilt::FileId{}).inode; }
    std::shared_ptr<Inode> inode_of(Path path) {
        const std::uint64_t number = number_of(path);
        if (const auto found = machine_.links.find(number); found != machine_.links.end()) return found->second;
        return machine_.links.emplace(number, std::make_shared<Inode>(machine_.disk_of(path)))->second;
    }
    Result<void> unlink(Path path, const std::function<Result<void>()>& call) {
        KVILT_TRY(check(path));
        const auto found = machine_.links.find(number_of(path));
        KVILT_TRY(call());
        if (found != machine_.links.end()) machine_.links.erase(found);
        return {};
    }

    Machine& machine_;
    std::unique_ptr<FileSystem> real_;
};

} // namespace soak
