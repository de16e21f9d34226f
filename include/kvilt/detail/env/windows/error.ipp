// Definitions for error.hpp.
#pragma once

#include <kvilt/detail/env/windows/error.hpp>

namespace kvilt::inline KVILT_ABI::detail {

struct WindowsErrors {
    int os_code;
    const char* suggestion; // null for the usual one
    win32::Dword codes[12];
};

// The codes are listed in winerror.h. Only a fault of the device or the file system becomes EIO.
inline constexpr WindowsErrors windows_errors[] = {
    {ENOENT, "", {2, 3, 15}},
    {EEXIST, "", {80, 183}},
    {EACCES, nullptr, {5, 65, 1314}},
    {EBUSY,
     "the file is in use: close the program that has it open, or exclude the directory from virus scanning and "
     "indexing",
     {32, 33, 303, 1224}},
    {ENOSPC, nullptr, {39, 112}},
    {ENOSPC, "free some space or raise the disk quota", {1295}},
    {EFBIG, "use a file system that allows larger files, such as NTFS", {223}},
    {ENOMEM, "enlarge the paging file, or use less memory", {8, 14, 1450, 1455, 1816}},
    {EMFILE, "", {4}},
    {EROFS, "open the store read-only, or remove the write protection", {19}},
    {EXDEV, nullptr, {17}},
    {ENOTEMPTY, "", {145}},
    {ENOTDIR, "", {267}},
    {EMLINK, "", {1142}},
    {EBADF, "", {6}},
    {ENOTSUP, "", {1, 50}},
    {ENAMETOOLONG, "each part of a path may have 255 characters", {206}},
    {EINVAL,
     "a file name cannot contain < > : \" | ? *, end in a dot or a space, or be a device name such as NUL",
     {123, 161}},
    {EINVAL, "the path is not UTF-8: pass a std::filesystem::path itself, rather than its string()", {1113}},
    {ENODEV, "connect the drive or the network share", {21, 53, 55, 59, 64, 66, 67, 433, 1006, 1167}},
    {EIO, "", {23, 25, 27, 29, 30, 31, 323, 483, 999, 1117, 1392, 1393}},
};

inline WindowsErrors windows_errors_with(win32::Dword code) noexcept {
    for (const WindowsErrors& row : windows_errors)
        for (const win32::Dword listed : row.codes)
            if (listed == code && code != 0) return row;
    return {EINVAL, "", {}};
}

KVILT_DECL Errc windows_errc(win32::Dword code) noexcept { return errc_of(windows_errors_with(code).os_code); }

KVILT_DECL std::unexpected<Error> windows_failure(const char* operation, std::string path, win32::Dword code) {
    const WindowsErrors row = windows_errors_with(code);
    if (row.os_code != ENOENT && row.os_code != EEXIST) path += ": Windows error " + std::to_string(code);
    auto failed = os_failure(operation, std::move(path), row.os_code, row.suggestion);
    if (code == win32::error_invalid_name || code == win32::error_no_unicode_translation || row.os_code == ENAMETOOLONG)
        failed.error().code = Errc::invalid_argument;
    return failed;
}

} // namespace kvilt::inline KVILT_ABI::detail
