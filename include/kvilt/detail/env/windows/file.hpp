// An open file on Windows.
#pragma once

#include <kvilt/detail/env/windows/mapping.hpp>

#include <atomic>

namespace kvilt::inline KVILT_ABI::detail {

// Thread-safe, except for close(). Every call names its offset, because threads share the handle's file pointer.
class WindowsFile final : public File {
public:
    WindowsFile(WindowsHandle handle, std::string path)
        : file_(std::make_shared<const OpenWindowsFile>(OpenWindowsFile{std::move(handle), std::move(path)})) {}
    ~WindowsFile() override { const WindowsHandle closed(syncing_.load()); }

    KVILT_DECL Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override;
    KVILT_DECL Result<void> write_at(std::uint64_t offset, Bytes bytes) override;
    KVILT_DECL Result<void> sync() override;

    KVILT_DECL bool has_other_links() const noexcept override;
    // Trusts only a plain file on a local NTFS volume. ReFS copies on write, and the views of a remote file need not
    // agree with ReadFile() and WriteFile().
    KVILT_DECL bool overwrites_in_place() const noexcept override;

    KVILT_DECL Result<std::uint64_t> size() const override;
    KVILT_DECL Result<void> resize(std::uint64_t bytes) override;
    // Windows allocates the space whenever a file grows, unless the file is sparse or compressed.
    KVILT_DECL Result<void> reserve(std::uint64_t bytes) override;

    KVILT_DECL Result<std::unique_ptr<Mapping>> map(MapMode mode) override;
    KVILT_DECL Result<void> close() override;

private:
    // One call transfers at most this much. Larger ones can exhaust the kernel's resources on a network share.
    static constexpr std::size_t transfer_bytes_max = 16_MiB;

    win32::Handle handle() const noexcept { return file_->handle.get(); }
    KVILT_DECL Result<void> set_size(const char* operation, std::uint64_t bytes);

    std::shared_ptr<const OpenWindowsFile> file_;
    // A second handle, because calls on one handle take turns, and a write must not wait for a sync. It also has the
    // write access that FlushFileBuffers() needs. Null until the first sync.
    std::atomic<win32::Handle> syncing_{nullptr};
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/windows/file.ipp>
#endif
