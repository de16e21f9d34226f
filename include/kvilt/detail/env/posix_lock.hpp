// The lock of a directory: one writer or many readers, between processes and within one process.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/env/posix_file.hpp>

#include <algorithm>
#include <mutex>
#include <new>
#include <pthread.h>
#include <sys/file.h>

namespace kvilt::detail {

// Locks both the directory itself and the file LOCK in it, with flock(). The lock on the directory needs no write
// permission and survives the deletion of LOCK; LOCK is for network file systems that cannot lock directories. An
// exclusive holder writes its process id into LOCK. The locks end with the process; a forked child holds none of them.
class PosixDirectoryLock final : public DirectoryLock {
public:
    // `path` is the path of LOCK, for error messages.
    KVILT_DECL static Result<std::unique_ptr<DirectoryLock>> acquire(FileDescriptor directory, const std::string& path,
                                                                     LockMode mode);

    // Unlocks explicitly: a process that was forked just now may still hold copies of the descriptors, so closing ours
    // would not release the locks at once.
    KVILT_DECL ~PosixDirectoryLock() override;

private:
    // The locks that this process holds. Needed because flock() on a network file system treats a process as one
    // holder.
    struct Registry {
        std::mutex mutex;
        PosixDirectoryLock* first = nullptr; // the others follow through next_

        KVILT_DECL Registry();

        KVILT_DECL bool take(PosixDirectoryLock& lock, LockMode mode);

        // In a forked child: closes the parent's descriptors without unlocking, because the parent keeps its locks.
        KVILT_DECL void release_in_child();
    };
    static Registry& registry() {
        static auto* const instance = new Registry; // never destroyed: stores of static lifetime unlock during exit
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
    dev_t device_{}; // of the directory, as the next one
    ino_t inode_{};
    PosixDirectoryLock* next_ = nullptr; // in the registry
    LockMode mode_ = LockMode::shared;
    bool registered_ = false;
    bool wrote_id_ = false; // whether our process id is in LOCK
};

} // namespace kvilt::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix_lock.ipp>
#endif
