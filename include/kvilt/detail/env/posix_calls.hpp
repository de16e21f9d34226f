// System calls that Linux and macOS spell differently.
#pragma once

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace kvilt::detail {

#if defined(__APPLE__)

using PageStatus = char; // of mincore

// fsync would leave the data in the cache of the device.
inline int sync_all(int descriptor) noexcept {
    const int returned = ::fcntl(descriptor, F_FULLFSYNC);
    return returned == -1 && errno == ENOTSUP ? ::fsync(descriptor) : returned;
}
inline int sync_data(int descriptor) noexcept { return sync_all(descriptor); }

// Nothing there allocates the holes of a file, so the caller has to write zeros.
inline int allocate(int, off_t) noexcept {
    errno = EOPNOTSUPP;
    return -1;
}

#else

using PageStatus = unsigned char;

inline int sync_all(int descriptor) noexcept { return ::fsync(descriptor); }
inline int sync_data(int descriptor) noexcept { return ::fdatasync(descriptor); }
inline int allocate(int descriptor, off_t bytes) noexcept { return ::fallocate(descriptor, 0, 0, bytes); }

#endif

// The number of hard links of an open file; 1 if it is unknown. Where it can, it asks for nothing else: after a
// question for a file's times, Linux writes the inode too at the next sync, which costs a quarter of a synced put.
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
