// Definitions for permissions.hpp.
#pragma once

#include <kvilt/detail/env/posix/permissions.hpp>

#include <climits>

namespace kvilt::inline KVILT_ABI::detail {

// The permissions that a new entry inherits from its surroundings.
class InheritedPermissions {
public:
    InheritedPermissions(int directory, Bytes name, bool is_directory) noexcept : mode_(is_directory ? 0777U : 0666U) {
        while (name.ends_with('/')) name.remove_suffix(1);
        char path[PATH_MAX + 8] = {};
        char* const sibling = path + name.substr(0, name.rfind('/') + 1).copy(path, PATH_MAX);
        *sibling = '.';
        const auto parent = status_at(directory, path);
        Bytes("CURRENT").copy(sibling, 7);
        const auto current = status_at(directory, path);
        if (!parent) return;
        // Anyone can plant a CURRENT file in /tmp, so it must not decide who owns a new directory there.
        const bool is_shared = (parent->mode & S_ISVTX) != 0 && (parent->mode & S_IWOTH) != 0;
        if (is_shared && (is_directory || !current)) return;
        in_store_ = current && !current->is_special;
        owner_ = in_store_ ? current : parent;
        if (in_store_) mode_ = is_directory ? parent->mode | 0700 : (current->mode & 0666) | 0600;
    }

    // In a store, others get access only once the entry has the right group.
    mode_t initial_mode() const noexcept { return static_cast<mode_t>(in_store_ ? mode_ & 0700 : mode_); }

    void apply(const FileDescriptor& created) const noexcept {
        struct stat now{};
        if (!owner_ || ::fstat(created.number(), &now) == -1) return;
        if (!in_store_ && (now.st_uid != 0 || owner_->user == 0)) return;
        set_permissions_of(created, {owner_->user, owner_->group, in_store_ ? mode_ : now.st_mode & 07777U});
    }

private:
    std::uint32_t mode_;
    std::optional<FileStatus> owner_{};
    bool in_store_ = false;
};

KVILT_DECL std::optional<FileStatus> status_at(int directory, const char* name) noexcept {
    struct stat found{};
    if (::fstatat(directory, name, &found, AT_SYMLINK_NOFOLLOW) == -1) return std::nullopt;
    return FileStatus{found.st_uid, found.st_gid, found.st_mode & 07777U,
                      !S_ISREG(found.st_mode) && !S_ISDIR(found.st_mode)};
}

KVILT_DECL void set_permissions_of(const FileDescriptor& file, const FileStatus& wanted) noexcept {
    struct stat now{};
    if (::fstat(file.number(), &now) == -1) return;
    const bool is_root = now.st_uid == 0 || ::geteuid() == 0;
    const bool other_user = now.st_uid != wanted.user;
    const std::uint32_t group_only = wanted.mode & 0070 & ~(wanted.mode << 3);
    const bool needs_group = now.st_gid != wanted.group && group_only != 0;
    bool changed = false;
    const bool is_needed = is_root ? other_user || needs_group : other_user && needs_group;
    if (is_needed || (now.st_gid != wanted.group && !has_system_call_filter()))
        changed = ::fchown(file.number(), is_root ? wanted.user : now.st_uid, wanted.group) == 0;
    // The rights of the store's group must not pass to another group.
    const auto mode = static_cast<mode_t>(needs_group && !changed ? wanted.mode & ~group_only : wanted.mode);
    // With RestrictSUIDSGID, systemd rejects a mode that has the set-group-ID bit.
    if ((now.st_mode & 07777) != mode && ::fchmod(file.number(), mode) == -1) ::fchmod(file.number(), mode & 0777);
}

KVILT_DECL FileDescriptor create_file_at(int directory, const char* name, int flags) noexcept {
    const InheritedPermissions inherited(directory, name, false);
    FileDescriptor file(retry_interrupted(
        [&] { return ::openat(directory, name, flags | O_CREAT | O_EXCL | O_CLOEXEC, inherited.initial_mode()); }));
    if (file) inherited.apply(file);
    return file;
}

KVILT_DECL int create_directory_at(int directory, const char* name) noexcept {
    const InheritedPermissions inherited(directory, name, true);
    if (::mkdirat(directory, name, inherited.initial_mode()) == -1) return -1;
    // The parent's owner could swap in a symbolic link, which O_NOFOLLOW would follow if the name ended in a slash.
    char path[PATH_MAX + 1] = {};
    Bytes(name).substr(0, Bytes(name).find_last_not_of('/') + 1).copy(path, PATH_MAX);
    inherited.apply(FileDescriptor(::openat(directory, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)));
    return 0;
}

} // namespace kvilt::inline KVILT_ABI::detail
