// A directory lock on Windows that allows one writer or many readers, both across processes and within one process.
#pragma once

#include <kvilt/detail/env/windows/native_path.hpp>
#include <kvilt/env/file_system.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Like PosixDirectoryLock, this locks both the directory and the LOCK file inside it. The locks end with the process.
//
//   1. Windows cannot lock a directory, so a holder keeps a named event in existence: one name for the writer, and one
//      for all readers. It creates its own event before it looks for the other. This needs no write permission, and
//      survives the deletion of LOCK.
//   2. LOCK covers other machines, and users who may not open each other's events.
//   3. Locked bytes cannot be read or copied, so they lie far beyond the end of LOCK.
class WindowsDirectoryLock final : public DirectoryLock {
public:
    // `file` is the native path of LOCK, and `path` its path for error messages.
    KVILT_DECL static Result<std::unique_ptr<DirectoryLock>> acquire(FileId directory, const std::wstring& file,
                                                                     const std::string& path, LockMode mode);
    // Unlocks explicitly, because Windows may take its time to release the locks of a closed handle.
    KVILT_DECL ~WindowsDirectoryLock() override;

private:
    WindowsDirectoryLock(std::wstring file_path, std::string path)
        : file_path_(std::move(file_path)), path_(std::move(path)) {}

    KVILT_DECL Result<void> take_directory(FileId directory, LockMode mode);
    KVILT_DECL Result<void> take_file(LockMode mode);
    KVILT_DECL void write_process_id();
    KVILT_DECL std::unexpected<Error> held(bool by_readers) const;

    std::wstring file_path_;
    std::string path_;
    WindowsHandle event_{};
    WindowsHandle file_{}; // set once it is locked
    bool wrote_id_ = false;
};

// A place in the queue for a directory's lock: a lock on one byte of LOCK, at an offset that grows with the time of
// arrival. Without that file, no place has a predecessor.
class WindowsLockTicket final : public DirectoryLock {
public:
    KVILT_DECL explicit WindowsLockTicket(const std::wstring& file) noexcept;
    KVILT_DECL ~WindowsLockTicket() override;

    KVILT_DECL bool has_predecessor() const noexcept override;

private:
    WindowsHandle file_;
    std::uint64_t arrival_ns_;
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/windows/lock.ipp>
#endif
