// Definitions for file_system.hpp.
#pragma once

#include <kvilt/detail/env/posix/file_system.hpp>
#include <kvilt/detail/env/posix/memory_limit.hpp>
#include <kvilt/detail/env/posix/permissions.hpp>

#ifdef KVILT_MACOS
#include <sys/mount.h>
#else
#include <sys/statvfs.h>
#endif

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL Result<std::unique_ptr<File>> PosixFileSystem::open(const std::string& path, OpenMode mode) {
    // Without O_NONBLOCK the call would hang if the path is a named pipe.
    constexpr int flags[] = {O_RDONLY, O_RDWR | O_NOFOLLOW, O_RDWR | O_NOFOLLOW | O_CREAT | O_EXCL};
    const char* operation = mode == OpenMode::create ? "create" : "open";
    detail::FileDescriptor file = open_at(path, O_NONBLOCK | flags[static_cast<std::size_t>(mode)]);
    struct stat status{};
    if (!file || ::fstat(file.number(), &status) == -1) return detail::os_failure(operation, path, errno);
    if (S_ISDIR(status.st_mode)) return detail::os_failure(operation, path, EISDIR);
    if (!S_ISREG(status.st_mode)) return failure(Errc::io, operation, path + " is not a regular file: remove it");
    return std::unique_ptr<File>(new PosixFile(std::move(file), path));
}

KVILT_DECL Result<void> PosixFileSystem::remove(const std::string& path) {
    const Place at = place_of(path);
    int removed = ::unlinkat(at.directory, at.name, 0);
    if (const int why = errno; removed == -1 && (why == EISDIR || why == EPERM)) { // macOS says EPERM for a directory
        removed = ::unlinkat(at.directory, at.name, AT_REMOVEDIR);
        if (removed == -1 && errno == ENOTDIR && why == EPERM) errno = why;
    }
    return outcome(removed, "remove", path);
}

KVILT_DECL Result<void> PosixFileSystem::rename(const std::string& from, const std::string& to) {
    const Place old = place_of(from);
    const Place now = place_of(to);
    return outcome(::renameat(old.directory, old.name, now.directory, now.name), "rename", from + " to " + to);
}

KVILT_DECL Result<void> PosixFileSystem::link(const std::string& from, const std::string& to) {
    const Place old = place_of(from);
    const Place now = place_of(to);
    return outcome(::linkat(old.directory, old.name, now.directory, now.name, 0), "link", from + " to " + to);
}

KVILT_DECL Result<bool> PosixFileSystem::exists(const std::string& path) const {
    struct stat status{};
    if (stat_of(path, status) == 0) return true;
    if (errno == ENOENT || errno == ENOTDIR) return false;
    return detail::os_failure("exists", path, errno);
}

KVILT_DECL Result<std::vector<std::string>> PosixFileSystem::list(const std::string& directory) const {
    detail::FileDescriptor descriptor = open_at(directory, O_RDONLY | O_DIRECTORY);
    const DirectoryStream stream{descriptor ? ::fdopendir(descriptor.number()) : nullptr};
    if (stream.entries == nullptr) return detail::os_failure("list", directory, errno);
    descriptor.release(); // the stream closes it
    std::vector<std::string> names;
    errno = 0;
    while (const dirent* entry = ::readdir(stream.entries)) {
        const Bytes name = entry->d_name;
        if (name != "." && name != "..") names.emplace_back(name);
        errno = 0;
    }
    if (errno != 0) return detail::os_failure("list", directory, errno);
    std::sort(names.begin(), names.end());
    return names;
}

KVILT_DECL Result<void> PosixFileSystem::create_directory(const std::string& path) {
    if (make_directory(path) == -1) {
        if (errno == EEXIST) {
            struct stat status{};
            if (stat_of(path, status) == -1) return detail::os_failure("create_directory", path, errno);
            if (!S_ISDIR(status.st_mode)) return detail::os_failure("create_directory", path, ENOTDIR);
        } else if (errno == ENOENT && parent_of(path) != path) {
            KVILT_TRY(create_directory(parent_of(path)));
            KVILT_TRY(outcome(make_directory(path), "create_directory", path));
        } else {
            return detail::os_failure("create_directory", path, errno);
        }
    }
    // Ignore EACCES. Without read permission we cannot sync the parent directory, so its owner has to do that.
    if (auto synced = sync_directory(parent_of(path)); !synced && synced.error().os_code != EACCES) return synced;
    return {};
}

KVILT_DECL Result<void> PosixFileSystem::sync_directory(const std::string& path) {
    const detail::FileDescriptor opened = open_at(path, O_RDONLY | O_DIRECTORY);
    const detail::FileDescriptor& directory = or_base(opened, path);
    if (!directory) return detail::os_failure("sync_directory", path, errno);
    // EINVAL means that the file system makes directory entries durable on its own and does not support this call.
    if (detail::retry_interrupted([&] { return detail::sync_all(directory.number()); }) == -1 && errno != EINVAL)
        return detail::os_failure("sync_directory", path, errno);
    return {};
}

KVILT_DECL Result<std::unique_ptr<DirectoryLock>> PosixFileSystem::lock(const std::string& directory, LockMode mode) {
    detail::FileDescriptor descriptor = open_at(directory, O_RDONLY | O_DIRECTORY);
    if (!descriptor) return detail::os_failure("lock", directory, errno);
    return PosixDirectoryLock::acquire(std::move(descriptor), directory + "/LOCK", mode);
}

KVILT_DECL std::unique_ptr<DirectoryLock>
PosixFileSystem::queue_for_lock([[maybe_unused]] const std::string& directory) {
#ifdef KVILT_LINUX
    return std::unique_ptr<DirectoryLock>(new PosixLockTicket(open_at(directory, O_RDONLY | O_DIRECTORY)));
#else
    return nullptr; // on macOS, byte-range locks conflict with flock()
#endif
}

KVILT_DECL Result<std::unique_ptr<FileSystem>> PosixFileSystem::open_directory(const std::string& directory) const {
    detail::FileDescriptor descriptor = open_at(directory, O_RDONLY | O_DIRECTORY);
    if (!descriptor) return detail::os_failure("open_directory", directory, errno);
    return std::unique_ptr<FileSystem>(new PosixFileSystem(std::move(descriptor), directory));
}

KVILT_DECL std::string PosixFileSystem::absolute(const std::string& path) const {
    if (path.empty() || path.front() == '/') return path;
    char working[PATH_MAX];
    if (::getcwd(working, sizeof working) == nullptr || working[0] != '/' || ::access(working, F_OK) == -1) return path;
    if (path == ".") return working;
    const std::string whole = working;
    return whole + (whole == "/" ? "" : "/") + path;
}

KVILT_DECL Result<FileId> PosixFileSystem::identify(const std::string& path) const {
    struct stat status{};
    if (stat_of(path, status) == -1) return detail::os_failure("identify", path, errno);
    return FileId{static_cast<std::uint64_t>(status.st_dev), static_cast<std::uint64_t>(status.st_ino)};
}

KVILT_DECL std::optional<FileStatus> PosixFileSystem::status(const std::string& path) const {
    const Place at = place_of(path);
    return status_at(at.directory, at.name);
}

KVILT_DECL void PosixFileSystem::set_permissions(const std::string& path, const FileStatus& wanted) {
    set_permissions_of(open_at(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK), wanted);
}

KVILT_DECL std::uint64_t PosixFileSystem::free_bytes(const std::string& directory) const {
    const detail::FileDescriptor opened = open_at(directory, O_RDONLY | O_DIRECTORY);
    const detail::FileDescriptor& held = or_base(opened, directory);
#ifdef KVILT_MACOS // its statvfs counts blocks in 32 bits, which wrap at 16 TiB
    struct statfs status{};
    const bool is_known = held && ::fstatfs(held.number(), &status) == 0;
    const auto block_bytes = static_cast<std::uint64_t>(status.f_bsize);
#else
    struct statvfs status{};
    const bool is_known = held && ::fstatvfs(held.number(), &status) == 0;
    const std::uint64_t block_bytes = status.f_frsize;
#endif
    static_assert(sizeof status.f_bavail == sizeof(std::uint64_t));
    // File systems without a size limit report zero blocks.
    return is_known && status.f_blocks != 0 ? status.f_bavail * block_bytes : FileSystem::free_bytes(directory);
}

KVILT_DECL std::uint64_t PosixFileSystem::memory_limit_bytes() const {
#ifdef KVILT_MACOS
    std::uint64_t bytes = 0;
    std::size_t size = sizeof bytes;
    return read_system_setting("hw.memsize", &bytes, &size) == 0 ? bytes : FileSystem::memory_limit_bytes();
#else
    return find_memory_limit([this](const std::string& path) {
        char text[4096];
        const detail::FileDescriptor file = open_at(path, O_RDONLY | O_NONBLOCK);
        const ssize_t bytes = file ? ::pread(file.number(), text, sizeof text, 0) : 0;
        return std::string(text, bytes > 0 ? static_cast<std::size_t>(bytes) : 0);
    });
#endif
}

KVILT_DECL PosixFileSystem::DirectoryStream::~DirectoryStream() {
    if (entries != nullptr) ::closedir(entries);
}

KVILT_DECL PosixFileSystem::Place PosixFileSystem::place_of(const std::string& path) const noexcept {
    if (!base_ || !is_within(path, base_path_)) return {AT_FDCWD, path.c_str()};
    const std::size_t name = path.find_first_not_of('/', base_path_.size());
    return {base_.number(), name == std::string::npos ? "." : path.c_str() + name};
}

KVILT_DECL detail::FileDescriptor PosixFileSystem::open_at(const std::string& path, int flags) const noexcept {
    const Place at = place_of(path);
    if ((flags & O_CREAT) != 0) return create_file_at(at.directory, at.name, flags);
    return detail::FileDescriptor(
        detail::retry_interrupted([&] { return ::openat(at.directory, at.name, flags | O_CLOEXEC); }));
}

KVILT_DECL const FileDescriptor& PosixFileSystem::or_base(const FileDescriptor& opened,
                                                          const std::string& directory) const noexcept {
    return !opened && os::is_out_of_descriptors(errno) && directory == base_path_ ? base_ : opened;
}

KVILT_DECL int PosixFileSystem::stat_of(const std::string& path, struct stat& status) const noexcept {
    const Place at = place_of(path);
    return ::fstatat(at.directory, at.name, &status, 0);
}

KVILT_DECL int PosixFileSystem::make_directory(const std::string& path) const noexcept {
    const Place at = place_of(path);
    return create_directory_at(at.directory, at.name);
}

KVILT_DECL Result<void> PosixFileSystem::outcome(int returned, const char* operation, const std::string& path) {
    if (returned == -1) return detail::os_failure(operation, path, errno);
    return {};
}

KVILT_DECL std::string PosixFileSystem::parent_of(std::string path) {
    while (path.size() > 1 && path.back() == '/') path.pop_back();
    const std::size_t slash = path.rfind('/');
    if (slash == std::string::npos) return ".";
    return slash == 0 ? "/" : path.substr(0, slash);
}

} // namespace kvilt::inline KVILT_ABI::detail
