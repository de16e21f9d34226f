// Definitions for lock.hpp.
#pragma once

#include <kvilt/detail/env/posix/lock.hpp>
#include <kvilt/detail/env/posix/permissions.hpp>
#include <kvilt/detail/env/store_files.hpp>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL Result<std::unique_ptr<DirectoryLock>> PosixDirectoryLock::acquire(detail::FileDescriptor directory,
                                                                              const std::string& path, LockMode mode) {
    auto* const lock = new PosixDirectoryLock(std::move(directory));
    std::unique_ptr<DirectoryLock> owner(lock);
    KVILT_TRY(lock->take_directory(path, mode));
    KVILT_TRY(lock->take_file(path, mode));
    return owner;
}

KVILT_DECL PosixDirectoryLock::~PosixDirectoryLock() {
    if (wrote_id_ && file_) static_cast<void>(!::ftruncate(file_.number(), 0)); // removes the process id
    if (file_) ::flock(file_.number(), LOCK_UN);
    if (registered_ && directory_) ::flock(directory_.number(), LOCK_UN);
    file_ = {};
    directory_ = {};
    // Unregister last, so that the next lock in this process finds the files already unlocked.
    if (registered_) {
        const std::lock_guard guard(registry().mutex);
        PosixDirectoryLock** at = &registry().first;
        while (*at != nullptr && *at != this) at = &(*at)->next_;
        if (*at == this) *at = next_;
    }
}

KVILT_DECL PosixDirectoryLock::Registry::Registry() {
    const auto lock = [] { registry().mutex.lock(); };
    const auto unlock = [] { registry().mutex.unlock(); };
    if (!os::at_fork(lock, unlock, [] { registry().release_in_child(); })) detail::throw_bad_alloc();
}

KVILT_DECL bool PosixDirectoryLock::Registry::take(PosixDirectoryLock& lock, LockMode mode) {
    for (const PosixDirectoryLock* other = first; other != nullptr; other = other->next_)
        if (other->device_ == lock.device_ && other->inode_ == lock.inode_ &&
            (mode == LockMode::exclusive || other->mode_ == LockMode::exclusive))
            return false;
    lock.next_ = std::exchange(first, &lock);
    lock.mode_ = mode;
    return true;
}

KVILT_DECL void PosixDirectoryLock::Registry::release_in_child() {
    for (PosixDirectoryLock* lock = std::exchange(first, nullptr); lock != nullptr; lock = lock->next_) {
        lock->file_ = {};
        lock->directory_ = {};
    }
    mutex.unlock();
}

KVILT_DECL Result<void> PosixDirectoryLock::take_directory(const std::string& path, LockMode mode) {
    struct stat status{};
    if (::fstat(directory_.number(), &status) == -1) return detail::os_failure("lock", path, errno);
    device_ = status.st_dev;
    inode_ = status.st_ino;
    const std::lock_guard guard(registry().mutex);
    registered_ = registry().take(*this, mode);
    if (!registered_)
        return failure(Errc::locked, "lock", path + " is held by this process: close the other store first");
    return take(directory_, path, mode);
}

KVILT_DECL Result<void> PosixDirectoryLock::take_file(const std::string& path, LockMode mode) {
    const bool writes = mode == LockMode::exclusive;
    file_ = open_file(writes ? O_RDWR : O_RDONLY);
    if (!file_ && writes && errno == ENOENT) {
        // A user who may not write to the store would create a file that its owner cannot open.
        const auto current = status_at(directory_.number(), "CURRENT");
        if (current && current->user != ::geteuid() &&
            !FileDescriptor(::openat(directory_.number(), "CURRENT", O_RDWR | O_CLOEXEC | O_NOFOLLOW)) &&
            errno == EACCES)
            return detail::os_failure("lock", path, EACCES);
        file_ = create_file_at(directory_.number(), "LOCK", O_RDWR);
    }
    if (!file_ && writes && errno == EEXIST) file_ = open_file(O_RDWR); // another machine was faster
    // Without a LOCK file, the directory lock is enough.
    if (!file_ && !writes && (errno == ENOENT || errno == EACCES)) return {};
    if (!file_) return detail::os_failure("lock", path, errno);
    KVILT_TRY(take(file_, path, mode));
    char text[32];
    const ssize_t count = writes ? ::pread(file_.number(), text, sizeof text, 0) : -1;
    // If LOCK is the user's file, it is locked but never written.
    wrote_id_ = count >= 0 && is_number_line({text, static_cast<std::size_t>(count)});
    if (wrote_id_) {
        const std::string id = std::to_string(::getpid()) + "\n";
        // The ID is only for error messages, so the lock still works on a full disk.
        if (::ftruncate(file_.number(), 0) == 0 && detail::within_file_size_limit(id.size()))
            static_cast<void>(!::pwrite(file_.number(), id.data(), id.size(), 0));
    }
    return {};
}

KVILT_DECL detail::FileDescriptor PosixDirectoryLock::open_file(int flags) const noexcept {
    return detail::FileDescriptor(::openat(directory_.number(), "LOCK", flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
}

KVILT_DECL Result<void> PosixDirectoryLock::take(const detail::FileDescriptor& what, const std::string& path,
                                                 LockMode mode) const {
    const auto flock = [&what](int operation) {
        return detail::retry_interrupted([&] { return ::flock(what.number(), operation | LOCK_NB); });
    };
    if (flock(mode == LockMode::exclusive ? LOCK_EX : LOCK_SH) == 0) return {};
    if (errno != EWOULDBLOCK) return detail::os_failure("lock", path, errno);
    const bool by_readers = flock(LOCK_SH) == 0;
    return failure(Errc::locked, "lock",
                   path + " is held by " + holder(by_readers) + ": close the store in that process");
}

KVILT_DECL std::string PosixDirectoryLock::holder(bool by_readers) const {
    if (by_readers) return "a reader in another process";
    const detail::FileDescriptor file = open_file(O_RDONLY);
    char id[16] = {};
    const ssize_t got = file ? ::pread(file.number(), id, sizeof id, 0) : -1;
    std::string text(id, got > 0 ? static_cast<std::size_t>(got) : 0);
    text.resize(std::min(text.size(), text.find_first_not_of("0123456789")));
    return text.empty() ? "another process" : "process " + text;
}

#ifdef KVILT_LINUX
KVILT_DECL PosixLockTicket::PosixLockTicket(FileDescriptor directory) noexcept : directory_(std::move(directory)) {
    timespec now{};
    ::clock_gettime(CLOCK_MONOTONIC, &now);
    arrival_ns_ = now.tv_sec * 1'000'000'000 + now.tv_nsec;
    control(F_OFD_SETLK, F_RDLCK, arrival_ns_, 1);
}

KVILT_DECL PosixLockTicket::~PosixLockTicket() { control(F_OFD_SETLK, F_UNLCK, arrival_ns_, 1); }

KVILT_DECL bool PosixLockTicket::has_predecessor() const noexcept {
    return control(F_OFD_GETLK, F_WRLCK, 0, arrival_ns_) != F_UNLCK;
}

KVILT_DECL int PosixLockTicket::control(int command, short type, off_t start, off_t length) const noexcept {
    struct flock range{};
    range.l_type = type;
    range.l_whence = SEEK_SET;
    range.l_start = start;
    range.l_len = length;
    return ::fcntl(directory_.number(), command, &range) == -1 ? F_UNLCK : range.l_type;
}
#endif

} // namespace kvilt::inline KVILT_ABI::detail
