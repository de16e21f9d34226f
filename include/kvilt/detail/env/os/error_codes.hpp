// The values of Error::os_code that kvilt produces or reacts to. They are errno values on every system.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#include <cerrno>
#include <cstring>

namespace kvilt::inline KVILT_ABI::detail::os {

inline constexpr int access_denied = EACCES;
inline constexpr int already_exists = EEXIST;
inline constexpr int bad_descriptor = EBADF;
inline constexpr int device_error = EIO; // means that data may be damaged, so it is not a catch-all
inline constexpr int file_too_large = EFBIG;
inline constexpr int in_use = EBUSY; // on Windows, the file is open or mapped
inline constexpr int is_directory = EISDIR;
inline constexpr int no_memory = ENOMEM;
inline constexpr int no_space = ENOSPC;
inline constexpr int not_directory = ENOTDIR;
inline constexpr int not_empty = ENOTEMPTY;
inline constexpr int not_found = ENOENT;
inline constexpr int not_permitted = EPERM;
inline constexpr int not_supported = ENOTSUP;
inline constexpr int other_device = EXDEV;
inline constexpr int read_only_disk = EROFS;
inline constexpr int timed_out = ETIMEDOUT;
inline constexpr int try_again = EAGAIN;

#ifdef KVILT_WINDOWS
inline constexpr int over_quota = ENOSPC;
#else
inline constexpr int over_quota = EDQUOT;
#endif

// The reason why a function of the C library has just failed.
inline int last_error() noexcept { return errno; }

constexpr bool is_disk_full(int os_code) noexcept { return os_code == no_space || os_code == over_quota; }

// The process or the system had no free file descriptor. The call has changed nothing, and may succeed later.
constexpr bool is_out_of_descriptors(int os_code) noexcept { return os_code == EMFILE || os_code == ENFILE; }

// The failure says nothing about the disk or the data, and ends by itself. A virus scanner, for example, keeps a file
// in use on Windows. A sync that fails in this way may still have lost data.
constexpr bool is_transient(int os_code) noexcept { return is_out_of_descriptors(os_code) || os_code == in_use; }

inline const char* describe(int os_code) noexcept {
#ifdef KVILT_WINDOWS // strerror() is deprecated there, and the older C runtime does not know the newer values
    switch (os_code) {
    case EACCES:
        return "Permission denied";
    case EAGAIN:
        return "Resource temporarily unavailable";
    case EBADF:
        return "Bad file descriptor";
    case EBUSY:
        return "Device or resource busy";
    case EEXIST:
        return "File exists";
    case EFBIG:
        return "File too large";
    case EINVAL:
        return "Invalid argument";
    case EIO:
        return "Input/output error";
    case EISDIR:
        return "Is a directory";
    case ELOOP:
        return "Is a symbolic link";
    case EMFILE:
        return "Too many open files";
    case EMLINK:
        return "Too many links";
    case ENAMETOOLONG:
        return "File name too long";
    case ENODEV:
        return "No such device";
    case ENOENT:
        return "No such file or directory";
    case ENOMEM:
        return "Cannot allocate memory";
    case ENOSPC:
        return "No space left on device";
    case ENOTDIR:
        return "Not a directory";
    case ENOTEMPTY:
        return "Directory not empty";
    case ENOTSUP:
        return "Operation not supported";
    case EPERM:
        return "Operation not permitted";
    case EROFS:
        return "Read-only file system";
    case ETIMEDOUT:
        return "Connection timed out";
    case EXDEV:
        return "Invalid cross-device link";
    default:
        return "Unknown error";
    }
#else
    return std::strerror(os_code);
#endif
}

} // namespace kvilt::inline KVILT_ABI::detail::os
