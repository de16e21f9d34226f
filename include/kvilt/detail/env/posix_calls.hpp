// System calls that differ between Linux and macOS.
#pragma once

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#if !defined(__APPLE__)
#include <sys/prctl.h>
#include <sys/resource.h>
#endif

namespace kvilt::detail {

#if defined(__APPLE__)

using PageStatus = char; // the element type of mincore()'s result

inline bool has_system_call_filter() noexcept { return false; }
inline long blocks_read_by_thread() noexcept { return 0; }

// On macOS, fsync() leaves the data in the device's cache.
inline int sync_all(int descriptor) noexcept {
    const int returned = ::fcntl(descriptor, F_FULLFSYNC);
    return returned == -1 && errno == ENOTSUP ? ::fsync(descriptor) : returned;
}
inline int sync_data(int descriptor) noexcept { return sync_all(descriptor); }

// macOS cannot allocate a file's holes, so the caller has to write zeros.
inline int allocate(int, off_t) noexcept {
    errno = EOPNOTSUPP;
    return -1;
}

#else

using PageStatus = unsigned char;

inline bool has_system_call_filter() noexcept { return ::prctl(PR_GET_SECCOMP, 0L, 0L, 0L, 0L) != 0; }

// Counts the reads that the thread has submitted to devices, whether or not they have completed.
inline long blocks_read_by_thread() noexcept {
    rusage usage{};
    ::getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_inblock;
}

inline int sync_all(int descriptor) noexcept { return ::fsync(descriptor); }
inline int sync_data(int descriptor) noexcept { return ::fdatasync(descriptor); }
inline int allocate(int descriptor, off_t bytes) noexcept { return ::fallocate(descriptor, 0, 0, bytes); }

#endif

// Returns an open file's hard link count, or 1 if it is unknown. Uses statx() where possible, because fstat() also
// queries the timestamps. Once they have been queried, Linux writes the inode on the next sync, which makes a synced
// put about a quarter slower.
inline nlink_t link_count(int descriptor) noexcept {
#if defined(STATX_NLINK)
    struct statx status{};
    return ::statx(descriptor, "", AT_EMPTY_PATH, STATX_NLINK, &status) == 0 ? status.stx_nlink : 1;
#else
    struct stat status{};
    return ::fstat(descriptor, &status) == 0 ? status.st_nlink : 1;
#endif
}

} // namespace kvilt::detail
