// The file system of the operating system.
#pragma once

#include <kvilt/detail/env/posix_file.hpp>
#include <kvilt/detail/env/posix_lock.hpp>

#include <algorithm>
#include <climits>
#include <dirent.h>

namespace kvilt {

// The umask decides who may access new files and directories. Symbolic links are followed within a path and for
// reading, but never as the last part of the path of a file to be written.
class PosixFileSystem final : public FileSystem {
public:
    PosixFileSystem() = default;

    Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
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

    Result<void> remove(const std::string& path) override {
        const Place at = place_of(path);
        int removed = ::unlinkat(at.directory, at.name, 0);
        if (removed == -1 && errno == EISDIR) removed = ::unlinkat(at.directory, at.name, AT_REMOVEDIR);
        return outcome(removed, "remove", path);
    }

    Result<void> rename(const std::string& from, const std::string& to) override {
        const Place old = place_of(from);
        const Place now = place_of(to);
        return outcome(::renameat(old.directory, old.name, now.directory, now.name), "rename", from + " to " + to);
    }

    Result<void> link(const std::string& from, const std::string& to) override {
        const Place old = place_of(from);
        const Place now = place_of(to);
        return outcome(::linkat(old.directory, old.name, now.directory, now.name, 0), "link", from + " to " + to);
    }

    Result<bool> exists(const std::string& path) const override {
        struct stat status{};
        if (stat_of(path, status) == 0) return true;
        if (errno == ENOENT || errno == ENOTDIR) return false;
        return detail::os_failure("exists", path, errno);
    }

    Result<std::vector<std::string>> list(const std::string& directory) const override {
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

    Result<void> create_directory(const std::string& path) override {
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
        // We may have no right to read the parent directory: then making the new entry durable is up to the parent's
        // owner.
        if (auto synced = sync_directory(parent_of(path)); !synced && synced.error().os_code != EACCES) return synced;
        return {};
    }

    Result<void> sync_directory(const std::string& path) override {
        const detail::FileDescriptor directory = open_at(path, O_RDONLY | O_DIRECTORY);
        if (!directory) return detail::os_failure("sync_directory", path, errno);
        // EINVAL: a file system that makes directory entries durable by itself and has no such call.
        if (detail::retry_interrupted([&] { return detail::sync_all(directory.number()); }) == -1 && errno != EINVAL)
            return detail::os_failure("sync_directory", path, errno);
        return {};
    }

    Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory, LockMode mode) override {
        detail::FileDescriptor descriptor = open_at(directory, O_RDONLY | O_DIRECTORY);
        if (!descriptor) return detail::os_failure("lock", directory, errno);
        return PosixDirectoryLock::acquire(std::move(descriptor), directory + "/LOCK", mode);
    }

    Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const override {
        detail::FileDescriptor descriptor = open_at(directory, O_RDONLY | O_DIRECTORY);
        if (!descriptor) return detail::os_failure("open_directory", directory, errno);
        return std::unique_ptr<FileSystem>(new PosixFileSystem(std::move(descriptor), directory));
    }

    // Returns `path` unchanged if the working directory's absolute path cannot be determined or accessed.
    std::string absolute(const std::string& path) const override {
        if (path.empty() || path.front() == '/') return path;
        char working[PATH_MAX];
        if (::getcwd(working, sizeof working) == nullptr || working[0] != '/' || ::access(working, F_OK) == -1)
            return path;
        if (path == ".") return working;
        const std::string whole = working;
        return whole + (whole == "/" ? "" : "/") + path;
    }

    Result<FileId> identify(const std::string& path) const override {
        struct stat status{};
        if (stat_of(path, status) == -1) return detail::os_failure("identify", path, errno);
        return FileId{static_cast<std::uint64_t>(status.st_dev), static_cast<std::uint64_t>(status.st_ino)};
    }

private:
    struct DirectoryStream {
        DIR* entries;
        ~DirectoryStream() {
            if (entries != nullptr) ::closedir(entries);
        }
    };
    // Arguments for the *at() system calls. `name` points into the path.
    struct Place {
        int directory;
        const char* name;
    };

    PosixFileSystem(detail::FileDescriptor base, std::string base_path)
        : base_(std::move(base)), base_path_(std::move(base_path)) {}

    Place place_of(const std::string& path) const noexcept {
        if (!base_ || !is_within(path, base_path_)) return {AT_FDCWD, path.c_str()};
        const std::size_t name = path.find_first_not_of('/', base_path_.size());
        return {base_.number(), name == std::string::npos ? "." : path.c_str() + name};
    }

    detail::FileDescriptor open_at(const std::string& path, int flags) const noexcept {
        const Place at = place_of(path);
        return detail::FileDescriptor(
            detail::retry_interrupted([&] { return ::openat(at.directory, at.name, flags | O_CLOEXEC, 0666); }));
    }
    int stat_of(const std::string& path, struct stat& status) const noexcept {
        const Place at = place_of(path);
        return ::fstatat(at.directory, at.name, &status, 0);
    }
    int make_directory(const std::string& path) const noexcept {
        const Place at = place_of(path);
        return ::mkdirat(at.directory, at.name, 0777);
    }

    static Result<void> outcome(int returned, const char* operation, const std::string& path) {
        if (returned == -1) return detail::os_failure(operation, path, errno);
        return {};
    }

    static std::string parent_of(std::string path) {
        while (path.size() > 1 && path.back() == '/') path.pop_back();
        const std::size_t slash = path.rfind('/');
        if (slash == std::string::npos) return ".";
        return slash == 0 ? "/" : path.substr(0, slash);
    }

    detail::FileDescriptor base_{}; // the directory that open_directory() keeps open, and the path it had then
    std::string base_path_{};
};

} // namespace kvilt
