// Definitions for os_error.hpp.
#pragma once

#include <kvilt/detail/env/os_error.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Returns a suggested fix, or an empty string if the error is self-explanatory.
constexpr const char* suggestion_for(int os_code) noexcept {
    switch (os_code) {
    case ENOSPC:
        return "free some disk space";
    case EFBIG:
        return "raise the process's file size limit (ulimit -f)";
    case EMFILE:
        return "raise the process's open file limit (ulimit -n)";
#ifdef KVILT_LINUX
    case ENFILE:
        return "raise the system's open file limit (fs.file-max)";
    case ENOMEM:
        return "raise vm.max_map_count or the process's memory limit";
#endif
    case EACCES:
    case EPERM:
        return "give this user access, or open the store read-only";
    case EROFS:
        return "open the store read-only, or remount the file system read-write";
    case ELOOP:
        return "kvilt does not write through symbolic links: use the link's target instead";
    case EXDEV:
        return "use a path on the same file system";
    default:
        return os_code == os::over_quota ? "free some space or raise the disk quota" : "";
    }
}

KVILT_DECL std::unexpected<Error> os_failure(const char* operation, std::string path, int os_code,
                                             const char* suggestion) {
    if (suggestion == nullptr) suggestion = suggestion_for(os_code);
    if (*suggestion != '\0') path.append(": ").append(suggestion);
    return failure(errc_of(os_code), operation, std::move(path), os_code);
}

KVILT_DECL std::unexpected<Error> removed_while_open(const char* operation, const std::string& path) {
    return failure(Errc::not_found, operation, path + " was removed while the store was open" + detail::removal_cure,
                   ENOENT);
}

} // namespace kvilt::inline KVILT_ABI::detail
