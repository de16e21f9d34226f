// A directory lock that allows one writer or many readers, both across processes and within one process.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/fork_counter.hpp>
#include <kvilt/detail/env/posix/file.hpp>

#include <algorithm>
#include <ctime>
#include <mutex>
#include <new>
#include <sys/file.h>

namespace kvilt::inline KVILT_ABI::detail {

// Uses flock() on both the directory and the LOCK file inside it. The directory lock needs no write permission and
// survives the deletion of LOCK, while LOCK covers network file systems that cannot lock directories. An exclusive
// holder writes its process ID to LOCK. The locks end with the process, and a forked child holds none of them.
class PosixDirectoryLock final : public DirectoryLock {
public:
    // `path` is the path of LOCK, for error messages.
    KVILT_DECL static Result<std::unique_ptr<DirectoryLock>> acquire(FileDescriptor directory, const std::string& path,
                                                                     LockMode mode);

    // Unlocks explicitly, because a newly forked child may still hold copies of the descriptors, in which case closing
    // ours would not release the locks.
    KVILT_DECL ~PosixDirectoryLock() override;

private:
    // The locks that this process holds. On a network file system, flock() treats a whole process as one holder, so we
    // have to detect conflicts within the process ourselves.
    struct Registry {
        std::mutex mutex;
        PosixDirectoryLock* first = nullptr; // linked through next_

        KVILT_DECL Registry();

        KVILT_DECL bool take(PosixDirectoryLock& lock, LockMode mode);

        // In a forked child: closes the parent's descriptors without unlocking, because the parent keeps its locks.
        KVILT_DECL void release_in_child();
    };
    static Registry& registry() {
        static auto* const instance = [] {
            count_forks();
            Process& process = Process::current();
            const std::lock_guard lock(process.creating);
            // Leaked, because static stores unlock during exit.
            if (process.directory_locks == nullptr) process.directory_locks = new Registry;
            return static_cast<Registry*>(process.directory_locks);
        }();
        return *instance;
    }

    explicit PosixDirectoryLock(FileDescriptor directory) : directory_(std::move(directory)) {}

    KVILT_DECL Result<void> take_directory(const std::string& path, LockMode mode);

    KVILT_DECL Result<void> take_file(const std::string& path, LockMode mode);

    KVILT_DECL FileDescriptor open_file(int flags) const noexcept;

    KVILT_DECL Result<void> take(const FileDescriptor& what, const std::string& path, LockMode mode) const;

    KVILT_DECL std::string holder(bool by_readers) const;

    FileDescriptor directory_;
    FileDescriptor file_;
    dev_t device_{}; // with inode_, identifies the directory
    ino_t inode_{};
    PosixDirectoryLock* next_ = nullptr; // in the registry
    LockMode mode_ = LockMode::shared;
    bool registered_ = false;
    bool wrote_id_ = false; // whether our process id is in LOCK
};

#ifdef KVILT_LINUX
// A place in the queue for a directory's lock. It is a byte-range lock on the directory, at an offset equal to the time
// of arrival, so one query finds out whether anyone arrived earlier. It needs no file and ends with its process. If the
// file system does not support such locks, no place has a predecessor.
class PosixLockTicket final : public DirectoryLock {
public:
    KVILT_DECL explicit PosixLockTicket(FileDescriptor directory) noexcept;
    // Unlocks explicitly, for the same reason as PosixDirectoryLock.
    KVILT_DECL ~PosixLockTicket() override;

    KVILT_DECL bool has_predecessor() const noexcept override;

private:
    // Runs an fcntl() command on a byte range, and returns the resulting lock type, or F_UNLCK after an error.
    KVILT_DECL int control(int command, short type, off_t start, off_t length) const noexcept;

    FileDescriptor directory_;
    off_t arrival_ns_ = 0;
};
#endif

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/lock.ipp>
#endif
