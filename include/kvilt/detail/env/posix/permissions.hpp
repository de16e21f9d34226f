// Gives new files and directories the owner and mode of the store that they belong to, whoever creates them.
// docs/decisions/0081-recognize-files-by-their-contents.md
//
// 1. In a directory that has a CURRENT file, a new file takes the owner, group and mode of CURRENT, and a new directory
//    takes the owner and group of CURRENT and the mode of its parent.
// 2. Elsewhere the umask applies, and what root creates goes to the owner of the parent, unless that is a shared
//    directory like /tmp.
// 3. A file is never more accessible than its final mode allows, not even briefly.
// 4. A seccomp filter may kill the caller of fchown(), so under one it is called only to keep the store writable.
#pragma once

#include <kvilt/detail/env/posix/file.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Like lstat() on `name`, which is relative to the descriptor `directory`.
KVILT_DECL std::optional<FileStatus> status_at(int directory, const char* name) noexcept;

// Changes as much as the process and the file system allow.
KVILT_DECL void set_permissions_of(const FileDescriptor& file, const FileStatus& wanted) noexcept;

// Like openat() with O_CREAT and O_EXCL, and like mkdirat(). Both set errno on failure.
KVILT_DECL FileDescriptor create_file_at(int directory, const char* name, int flags) noexcept;
KVILT_DECL int create_directory_at(int directory, const char* name) noexcept;

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/permissions.ipp>
#endif
