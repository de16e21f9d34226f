// The files of a MemoryWorld as a process sees them that has used up the budget of File::keep_open().
#pragma once

#include <kvilt/testing/memory_world.hpp>

namespace kvilt::test_files {

class UnkeptFile final : public File {
public:
    explicit UnkeptFile(std::unique_ptr<File> file) : file_(std::move(file)) {}

    bool keep_open() noexcept override { return false; }

    Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override {
        return file_->read_at(offset, to, count);
    }
    Result<void> write_at(std::uint64_t offset, Bytes bytes) override { return file_->write_at(offset, bytes); }
    Result<void> sync() override { return file_->sync(); }
    bool overwrites_in_place() const noexcept override { return file_->overwrites_in_place(); }
    Result<std::uint64_t> size() const override { return file_->size(); }
    Result<void> resize(std::uint64_t bytes) override { return file_->resize(bytes); }
    Result<void> reserve(std::uint64_t bytes) override { return file_->reserve(bytes); }
    Result<std::unique_ptr<Mapping>> map(MapMode mode) override { return file_->map(mode); }
    Result<void> close() override { return file_->close(); }

private:
    std::unique_ptr<File> file_;
};

class SpentBudget final : public FileSystem {
    using Name = const std::string&;

public:
    explicit SpentBudget(testing::MemoryWorld& world) : world_(world) {}

    Environment environment() {
        Environment result = world_.environment();
        result.files = this;
        return result;
    }

    Result<std::unique_ptr<File>> open(Name path, OpenMode mode) override {
        KVILT_TRY_ASSIGN(file, world_.files().open(path, mode));
        return std::make_unique<UnkeptFile>(std::move(file));
    }
    Result<std::unique_ptr<FileSystem>> open_directory(Name) const override {
        return std::make_unique<SpentBudget>(world_);
    }
    Result<void> remove(Name path) override { return world_.files().remove(path); }
    Result<void> rename(Name from, Name to) override { return world_.files().rename(from, to); }
    Result<void> link(Name from, Name to) override { return world_.files().link(from, to); }
    Result<bool> exists(Name path) const override { return world_.files().exists(path); }
    Result<std::vector<std::string>> list(Name path) const override { return world_.files().list(path); }
    Result<void> create_directory(Name path) override { return world_.files().create_directory(path); }
    Result<void> sync_directory(Name path) override { return world_.files().sync_directory(path); }
    Result<std::unique_ptr<DirectoryLock>> lock(Name path, LockMode mode) override {
        return world_.files().lock(path, mode);
    }

private:
    testing::MemoryWorld& world_;
};

} // namespace kvilt::test_files
