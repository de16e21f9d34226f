// Definitions for lock.hpp.
#pragma once

#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/env/windows/lock.hpp>

namespace kvilt::inline KVILT_ABI::detail {

inline constexpr std::uint64_t locked_byte = std::uint64_t{1} << 30;
inline constexpr std::uint64_t first_ticket_byte = locked_byte + 1;

inline bool try_lock_bytes(const WindowsHandle& file, std::uint64_t offset, std::uint64_t count,
                           LockMode mode) noexcept {
    win32::Overlapped at{.offset = offset};
    const win32::Dword flags =
        win32::lockfile_fail_immediately | (mode == LockMode::exclusive ? win32::lockfile_exclusive_lock : 0);
    return win32::LockFileEx(file.get(), flags, 0, static_cast<win32::Dword>(count),
                             static_cast<win32::Dword>(count >> 32), at) != 0;
}

inline void unlock_bytes(const WindowsHandle& file, std::uint64_t offset, std::uint64_t count) noexcept {
    win32::Overlapped at{.offset = offset};
    win32::UnlockFileEx(file.get(), 0, static_cast<win32::Dword>(count), static_cast<win32::Dword>(count >> 32), at);
}

inline std::string read_lock_file(const WindowsHandle& file) {
    char text[32];
    win32::Overlapped start;
    win32::Dword count = 0;
    if (!file || win32::ReadFile(file.get(), text, sizeof text, &count, start) == 0) return {};
    return std::string(text, count);
}

inline void empty_lock_file(const WindowsHandle& file) noexcept {
    std::uint64_t bytes = 0;
    win32::set_file_information(file.get(), win32::file_end_of_file_info, &bytes, sizeof bytes);
}

KVILT_DECL Result<std::unique_ptr<DirectoryLock>>
WindowsDirectoryLock::acquire(FileId directory, const std::wstring& file, const std::string& path, LockMode mode) {
    auto* const lock = new WindowsDirectoryLock(file, path);
    std::unique_ptr<DirectoryLock> owner(lock);
    KVILT_TRY(lock->take_directory(directory, mode));
    KVILT_TRY(lock->take_file(mode));
    return owner;
}

KVILT_DECL WindowsDirectoryLock::~WindowsDirectoryLock() {
    if (wrote_id_) empty_lock_file(file_);
    if (file_) unlock_bytes(file_, locked_byte, 1);
}

KVILT_DECL Result<void> WindowsDirectoryLock::take_directory(FileId directory, LockMode mode) {
    const bool writes = mode == LockMode::exclusive;
    const std::wstring name =
        LR"(Global\kvilt-)" + std::to_wstring(directory.device) + L"-" + std::to_wstring(directory.inode);
    const std::wstring own = name + (writes ? L"-writer" : L"-readers");
    const std::wstring other = name + (writes ? L"-readers" : L"-writer");
    const auto is_other_held = [&] {
        return static_cast<bool>(WindowsHandle(win32::OpenEventW(win32::synchronize, 0, other.c_str())));
    };
    if (is_other_held()) return held(writes); // looking first keeps a failing attempt from making another one fail
    win32::SetLastError(0);
    WindowsHandle event(win32::CreateEventW(nullptr, 1, 0, own.c_str()));
    const bool has_rival = writes && event && win32::GetLastError() == win32::error_already_exists;
    if (!has_rival && !is_other_held()) return event_ = std::move(event), Result<void>();
    event = {};
    return held(writes && !has_rival);
}

KVILT_DECL Result<void> WindowsDirectoryLock::take_file(LockMode mode) {
    const bool writes = mode == LockMode::exclusive;
    if (writes && is_link(file_path_, win32::GetFileAttributesW(file_path_.c_str())))
        return os_failure("lock", path_, ELOOP);
    WindowsHandle file;
    retry_while_in_use([&] {
        file = WindowsHandle::open(file_path_.c_str(), win32::generic_read | (writes ? win32::generic_write : 0),
                                   writes ? win32::open_always : win32::open_existing);
        return static_cast<bool>(file);
    });
    const win32::Dword code = win32::GetLastError();
    // Without a LOCK file, the event is enough.
    if (!file && !writes && (code == win32::error_file_not_found || code == win32::error_access_denied)) return {};
    if (!file) return windows_failure("lock", path_, code);
    if (!try_lock_bytes(file, locked_byte, 1, mode))
        return win32::GetLastError() == win32::error_lock_violation ? held(false) : last_failure("lock", path_);
    file_ = std::move(file);
    if (writes) write_process_id();
    return {};
}

// The ID is only for error messages, so the lock still works on a full disk. If LOCK is the user's file, it is locked
// but never written.
KVILT_DECL void WindowsDirectoryLock::write_process_id() {
    wrote_id_ = is_number_line(read_lock_file(file_));
    if (!wrote_id_) return;
    empty_lock_file(file_);
    const std::string id = std::to_string(win32::GetCurrentProcessId()) + "\n";
    win32::Overlapped start;
    win32::Dword count = 0;
    win32::WriteFile(file_.get(), id.data(), static_cast<win32::Dword>(id.size()), &count, start);
}

KVILT_DECL std::unexpected<Error> WindowsDirectoryLock::held(bool by_readers) const {
    if (by_readers) return failure(Errc::locked, "lock", path_ + " is held by a reader: close that store first");
    std::string id = read_lock_file(WindowsHandle::open(file_path_.c_str(), win32::generic_read));
    id.resize(std::min(id.size(), id.find_first_not_of("0123456789")));
    if (id == std::to_string(win32::GetCurrentProcessId()))
        return failure(Errc::locked, "lock", path_ + " is held by this process: close the other store first");
    return failure(Errc::locked, "lock",
                   path_ + " is held by " + (id.empty() ? "another process" : "process " + id) +
                       ": close the store in that process");
}

KVILT_DECL WindowsLockTicket::WindowsLockTicket(const std::wstring& file) noexcept
    : file_(WindowsHandle::open(file.c_str(), win32::generic_read)), arrival_ns_(os::monotonic_ns() + 1) {
    if (!file_) return;
    // A later arrival may be testing this byte.
    for (int attempt = 0; attempt < 100; ++attempt, os::yield())
        if (try_lock_bytes(file_, first_ticket_byte + arrival_ns_, 1, LockMode::shared)) return;
    file_ = {};
}

KVILT_DECL WindowsLockTicket::~WindowsLockTicket() {
    if (file_) unlock_bytes(file_, first_ticket_byte + arrival_ns_, 1);
}

KVILT_DECL bool WindowsLockTicket::has_predecessor() const noexcept {
    if (!file_) return false;
    if (!try_lock_bytes(file_, first_ticket_byte, arrival_ns_, LockMode::exclusive)) return true;
    unlock_bytes(file_, first_ticket_byte, arrival_ns_);
    return false;
}

} // namespace kvilt::inline KVILT_ABI::detail
