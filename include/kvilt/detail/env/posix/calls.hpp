// System calls that differ between Linux and macOS.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/env/os/compiler.hpp>
#include <kvilt/detail/env/os/target.hpp>

#include <cerrno>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#ifdef KVILT_LINUX
#include <sys/prctl.h>
#include <sys/resource.h>
#endif

namespace kvilt::inline KVILT_ABI::detail {

// One read or write transfers at most this much. macOS rejects 2 GiB or more, instead of transferring a part.
inline constexpr std::size_t transfer_bytes_max = std::size_t{1} << 30;

// The element type of mincore()'s result.
template <class Status>
Status page_status_of(int (*)(void*, std::size_t, Status*));
template <class Status>
Status page_status_of(int (*)(const void*, std::size_t, Status*));
using PageStatus = decltype(page_status_of(::mincore));

#ifdef KVILT_MACOS

// <sys/sysctl.h> would add many macros to the user's program.
[[KVILT_VISIBLE]] int read_system_setting(const char* name, void* value, std::size_t* bytes, void* = nullptr,
                                          std::size_t = 0) KVILT_C_SYMBOL("sysctlbyname");

inline bool has_system_call_filter() noexcept { return false; }
inline long blocks_read_by_thread() noexcept { return 0; }

// fsync() leaves the data in the device's cache, so it is only for the network shares and external disks that lack
// F_FULLFSYNC. After any other error, the kernel has dropped the dirty pages, and fsync() would wrongly succeed.
inline int sync_all(int descriptor) noexcept {
    const int returned = ::fcntl(descriptor, F_FULLFSYNC);
    const bool is_unavailable = errno == ENOTSUP || errno == ENOTTY || errno == EINVAL || errno == ENODEV;
    return returned == -1 && (is_unavailable || errno == EOPNOTSUPP) ? ::fsync(descriptor) : returned;
}
inline int sync_data(int descriptor) noexcept { return sync_all(descriptor); }

// F_PREALLOCATE adds its length to the space that the file has already, and leaves the file's length alone. It cannot
// fill holes, which is harmless because kvilt does not write through mappings on macOS.
inline int allocate(int descriptor, off_t bytes) noexcept {
    struct stat status{};
    if (::fstat(descriptor, &status) == -1) return -1;
    if (bytes <= status.st_size) return 0;
    const off_t allocated = status.st_blocks * 512;
    fstore_t wanted{};
    wanted.fst_flags = F_ALLOCATEALL;
    wanted.fst_posmode = F_PEOFPOSMODE;
    wanted.fst_length = bytes - (allocated > status.st_size ? allocated : status.st_size);
    if (wanted.fst_length > 0 && ::fcntl(descriptor, F_PREALLOCATE, &wanted) == -1) return -1;
    return ::ftruncate(descriptor, bytes);
}

#else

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
#if defined(KVILT_LINUX) && defined(STATX_NLINK)
    struct statx status{};
    return ::statx(descriptor, "", AT_EMPTY_PATH, STATX_NLINK, &status) == 0 ? status.stx_nlink : 1;
#else
    struct stat status{};
    return ::fstat(descriptor, &status) == 0 ? status.st_nlink : 1;
#endif
}

} // namespace kvilt::inline KVILT_ABI::detail
