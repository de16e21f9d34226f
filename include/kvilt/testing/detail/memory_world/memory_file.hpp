// The File and Mapping implementations of MemoryWorld.
#pragma once

#include <kvilt/env/file_system.hpp>
#include <kvilt/testing/detail/memory_world/memory_disk.hpp>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::memory {

// Keeps a file's disk space allocated while the file is open, even if it has been removed.
class Handle {
public:
    // Call with the disk's lock held.
    KVILT_DECL Handle(std::shared_ptr<Disk> disk, NodePtr node);
    Handle(const Handle&) = delete;
    Handle& operator=(const Handle&) = delete;
    ~Handle() { close(); }

    void close() noexcept {
        if (std::exchange(is_open_, false)) --node_->handles;
    }

    Disk& disk() const noexcept { return *disk_; }
    const std::shared_ptr<Disk>& shared_disk() const noexcept { return disk_; }
    const NodePtr& node() const noexcept { return node_; }
    Content& content() const noexcept { return *node_->content; }

private:
    std::shared_ptr<Disk> disk_;
    NodePtr node_;
    bool is_open_ = true;
};

class MemoryMapping final : public Mapping {
public:
    // Call with the disk's lock held.
    KVILT_DECL MemoryMapping(const Handle& file, MapMode mode);
    ~MemoryMapping() override { --handle_.node()->mappings; }

    char* data() const noexcept override { return data_; }
    std::size_t bytes() const noexcept override { return bytes_; }

    // will_write marks pages dirty, because on a real system it triggers write faults.
    KVILT_DECL bool advise(Advice advice, std::size_t offset, std::size_t count) const noexcept override;

    // Never fails and is not counted, because the sync that follows it can do both.
    KVILT_DECL Result<void> flush(std::size_t offset, std::size_t count) const override;

private:
    Handle handle_;
    MapMode mode_;
    std::unique_ptr<Image> copy_;
    char* data_ = nullptr;
    std::size_t bytes_ = 0;
};

class MemoryFile final : public File {
public:
    // Call with the disk's lock held.
    MemoryFile(std::shared_ptr<Disk> disk, NodePtr node, std::string path, bool writable)
        : handle_(std::move(disk), std::move(node)), path_(std::move(path)), writable_(writable) {}

    KVILT_DECL Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override;

    KVILT_DECL Result<void> write_at(std::uint64_t offset, Bytes bytes) override;

    KVILT_DECL Result<void> sync() override;

    // Never fails and is not counted, since its result is only a hint.
    KVILT_DECL std::uint64_t seek_data(std::uint64_t offset) const noexcept override;

    bool overwrites_in_place() const noexcept override { return true; }

    KVILT_DECL Result<std::uint64_t> size() const override;

    KVILT_DECL Result<void> resize(std::uint64_t bytes) override;

    KVILT_DECL Result<void> reserve(std::uint64_t bytes) override;

    KVILT_DECL Result<std::unique_ptr<Mapping>> map(MapMode mode) override;

    KVILT_DECL Result<void> close() override;

private:
    Disk& disk() const noexcept { return handle_.disk(); }
    KVILT_DECL testing::Call call(testing::CallKind kind, std::uint64_t offset, std::uint64_t bytes) const;
    template <class Act>
    std::invoke_result_t<Act> perform(testing::CallKind kind, std::uint64_t offset, std::uint64_t bytes,
                                      Act act) const {
        return disk().perform(call(kind, offset, bytes), act);
    }
    KVILT_DECL std::unexpected<Error> failed(const char* operation, int os_code) const;
    KVILT_DECL int write_error(std::uint64_t end) const noexcept;

    Handle handle_;
    std::string path_;
    bool writable_;
    bool closed_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::memory
/// @endcond

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/memory_world/memory_file.ipp>
#endif
