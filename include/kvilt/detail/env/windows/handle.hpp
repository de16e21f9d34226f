// Owns a Windows handle.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/win32.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

class WindowsHandle {
public:
    static constexpr win32::Dword shares_all =
        win32::file_share_read | win32::file_share_write | win32::file_share_delete;

    WindowsHandle() = default;
    // Some functions report failure with null, and others with INVALID_HANDLE_VALUE.
    explicit WindowsHandle(win32::Handle handle) noexcept
        : handle_(handle == win32::invalid_handle_value() ? nullptr : handle) {}
    WindowsHandle(WindowsHandle&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
    WindowsHandle& operator=(WindowsHandle&& other) noexcept {
        std::swap(handle_, other.handle_);
        return *this;
    }
    // Keeps GetLastError(), which the caller may not have read yet.
    ~WindowsHandle() {
        if (handle_ == nullptr) return;
        const win32::Dword error = win32::GetLastError();
        win32::CloseHandle(handle_);
        win32::SetLastError(error);
    }

    // Opens a file or a directory. As on POSIX, others may still read, write, rename and remove it. Child processes do
    // not inherit the handle.
    static WindowsHandle open(win32::Text path, win32::Dword access, win32::Dword disposition = win32::open_existing,
                              win32::Dword flags = 0) noexcept {
        return WindowsHandle(win32::CreateFileW(path, access, shares_all, nullptr, disposition,
                                                flags | win32::file_flag_backup_semantics, nullptr));
    }

    win32::Handle get() const noexcept { return handle_; }
    explicit operator bool() const noexcept { return handle_ != nullptr; }

private:
    win32::Handle handle_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI::detail
