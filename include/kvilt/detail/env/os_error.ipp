// Definitions for os_error.hpp.
#pragma once

#include <kvilt/detail/env/os_error.hpp>

namespace kvilt::detail {

// A suggestion for the user; empty if the error's name is enough.
constexpr const char* suggestion_for(int os_code) noexcept {
    switch (os_code) {
    case ENOSPC:
        return "free some space on its device";
    case EDQUOT:
        return "free some space or raise the disk quota";
    case EFBIG:
        return "raise the limit of file sizes of this process (ulimit -f)";
    case EMFILE:
        return "raise the limit of open files of this process (ulimit -n)";
    case ENFILE:
        return "raise the limit of open files of this system (fs.file-max)";
    case ENOMEM:
        return "raise vm.max_map_count or the memory limit of this process";
    case EACCES:
    case EPERM:
        return "give this user access, or open the store read-only";
    case EROFS:
        return "open the store read-only, or mount the file system writable";
    case ELOOP:
        return "files are not written through a symbolic link: use the path that it points to";
    case EXDEV:
        return "use a path on the same file system";
    default:
        return "";
    }
}

KVILT_DECL std::unexpected<Error> os_failure(const char* operation, std::string path, int os_code) {
    if (const char* suggestion = suggestion_for(os_code); *suggestion != '\0') path.append(": ").append(suggestion);
    return failure(errc_of(os_code), operation, std::move(path), os_code);
}

KVILT_DECL std::unexpected<Error> removed_while_open(const char* operation, const std::string& path) {
    return failure(Errc::not_found, operation,
                   path + " was removed while it was open: copy what you need before you close it", ENOENT);
}

} // namespace kvilt::detail
