// The file system interfaces that the engine uses. They are virtual because a virtual call costs little compared with a
// system call.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/paths.hpp>

#include <cerrno>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Selects how FileSystem::open() opens a file.
enum class OpenMode : std::uint8_t {
    read,   ///< Opens an existing file read-only.
    write,  ///< Opens an existing file for reading and writing.
    create, ///< Creates a new file for reading and writing, and fails if the path already exists.
};

/// Selects how File::map() maps a file.
enum class MapMode : std::uint8_t {
    read,  ///< A shared, read-only mapping.
    write, ///< A shared, writable mapping. Writes change the file; see Mapping::flush() for durability.
    copy,  ///< A private, copy-on-write mapping. Writes never reach the file.
};

/// A memory-mapped file, created by File::map().
///
/// The whole mapping stays valid until this object is destroyed, even if the file is closed or removed.
class Mapping {
public:
    Mapping() = default;
    Mapping(const Mapping&) = delete;
    Mapping& operator=(const Mapping&) = delete;
    virtual ~Mapping() = default;

    /// Returns the start of the mapping, which is page-aligned.
    virtual char* data() const noexcept = 0;
    /// Returns the length of the mapping in bytes.
    virtual std::size_t bytes() const noexcept = 0;
    /// Returns the whole mapping as a read-only view.
    Bytes view() const noexcept { return {data(), bytes()}; }

    /// An access pattern hint for advise(), similar to the advice that `madvise` takes.
    enum class Advice : std::uint8_t {
        will_write, ///< The range will be written soon.
        will_need,  ///< The range will be read soon, so start loading it.
        random,     ///< Access will be random, so do not read ahead.
        sequential, ///< Access will be sequential, so read ahead.
        /// No writes are expected soon. The system may remove the pages from the process's page table, but it must
        /// preserve their contents and map them again on access.
        dont_need
    };
    /// Gives a hint about the `count` bytes starting at `offset`. Never fails, even if the range extends past the
    /// mapping.
    ///
    /// @return false if the implementation knows that there was nothing to do, for example because the pages were
    ///     already in memory.
    virtual bool advise(Advice advice, std::size_t offset, std::size_t count) const noexcept = 0;

    /// Hands the writes to the `count` bytes at `offset` over to the file, so that the next File::sync() makes them
    /// durable, as `FlushViewOfFile` does. The range may extend past the mapping. The default does nothing, which is
    /// right only if File::sync() covers mappings anyway, as on Linux.
    ///
    /// @retval Errc::full The disk is full or the quota is exhausted.
    /// @retval Errc::io The pages could not be written.
    virtual Result<void> flush([[maybe_unused]] std::size_t offset, [[maybe_unused]] std::size_t count) const {
        return {};
    }
};

/// An open file, created by FileSystem::open().
///
/// Implementations must allow concurrent calls on different offsets. The destructor closes the file and ignores errors;
/// call close() to see them. FileSystem describes how errors are reported.
class File {
public:
    File() = default;
    File(const File&) = delete;
    File& operator=(const File&) = delete;
    virtual ~File() = default;

    /// Reads up to `count` bytes at `offset` into `to`.
    ///
    /// @return The number of bytes read, which is less than `count` only at the end of the file.
    /// @retval Errc::io The read failed.
    virtual Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const = 0;
    /// Like read_at(), but stops at the first byte that is not in memory, and never waits for the device.
    ///
    /// @return The number of bytes read. An implementation that cannot tell returns 0, as the default does.
    virtual std::size_t read_cached_at([[maybe_unused]] std::uint64_t offset, [[maybe_unused]] char* to,
                                       [[maybe_unused]] std::size_t count) const noexcept {
        return 0;
    }
    /// Writes all of `bytes` at `offset`, extending the file if necessary. The data is not durable until sync().
    ///
    /// @retval Errc::full The disk is full or the quota is exhausted. Some of the bytes may have been written.
    /// @retval Errc::io The file is read-only or the write failed. Some of the bytes may have been written.
    virtual Result<void> write_at(std::uint64_t offset, Bytes bytes) = 0;
    /// Writes data that will not be read soon, bypassing the page cache if possible.
    ///
    /// An implementation may use direct I/O if the buffer and the offset are page-aligned; the default calls
    /// write_at(). This call must not run concurrently with any other call on the file.
    ///
    /// @retval Errc::full The disk is full or the quota is exhausted.
    /// @retval Errc::io The file is read-only or the write failed.
    virtual Result<void> write_direct(std::uint64_t offset, Bytes bytes) { return write_at(offset, bytes); }
    /// Makes the contents and the length of the file durable. Writes through a shared mapping are included
    /// only after Mapping::flush().
    ///
    /// After a failure, any byte written since the last successful sync may or may not be durable.
    ///
    /// @retval Errc::not_found The file was removed while it was open, so its contents will be lost when it is closed.
    /// @retval Errc::full The disk is full or the quota is exhausted.
    /// @retval Errc::io The sync failed for another reason.
    virtual Result<void> sync() = 0;
    /// Hints that sync() will follow, so the system can start writing out the `count` bytes at `offset`. The default
    /// does nothing.
    KVILT_DECL virtual void start_writeback(std::uint64_t offset, std::uint64_t count) const noexcept;
    /// Hints that the clean, unmapped pages from `offset` to the end of the file should be evicted from the page cache.
    /// The default does nothing.
    virtual void drop_cache(std::uint64_t offset) const noexcept { static_cast<void>(offset); }
    /// Skips a hole in a sparse file, like `lseek` with `SEEK_DATA`.
    ///
    /// @return The first offset at or after `offset` that may hold a non-zero byte, or a value no smaller than the
    ///     file's length if there is none. An implementation that cannot tell returns `offset`, as the default does.
    virtual std::uint64_t seek_data(std::uint64_t offset) const noexcept { return offset; }
    /// Returns whether the file has more than one hard link, in which case a write would also be visible under another
    /// path. An implementation that cannot tell returns false, as the default does.
    virtual bool has_other_links() const noexcept { return false; }
    /// Returns whether the whole file is allocated, and overwriting it can never need more disk space. This is false
    /// for a sparse file and on a copy-on-write file system. kvilt writes through a mapping only if it is true. An
    /// implementation that cannot tell returns false, as the default does.
    virtual bool overwrites_in_place() const noexcept { return false; }
    /// Gives up the file descriptor if sync() can do without it, and returns whether it did. `mapping` must be this
    /// file's MapMode::write mapping. Afterwards, only sync() and keep_open() may be called, and only while `mapping`
    /// exists. No other thread may use the file during this call. The default does nothing and returns false.
    virtual bool release_descriptor([[maybe_unused]] const Mapping& mapping) noexcept { return false; }
    /// Asks to keep this file open for a long time, as one of arbitrarily many, such as SSTables and WAL segments.
    ///
    /// On POSIX systems, such files share a quarter of the process's limit on descriptors. Beyond that, a file that was
    /// opened with OpenMode::read trades its descriptor for a mapping. Such a file must therefore be immutable, no
    /// other thread may use it during this call, and afterwards map() may support only MapMode::read.
    ///
    /// @return false if the caller should close the file as soon as it can. The default returns true.
    virtual bool keep_open() noexcept { return true; }
    /// Returns the length of the file in bytes.
    ///
    /// @retval Errc::io The length could not be determined.
    virtual Result<std::uint64_t> size() const = 0;
    /// Sets the length of the file, truncating it or extending it with zeros. The extension may be sparse; use
    /// reserve() to allocate disk space.
    ///
    /// @retval Errc::full The disk is full or the quota is exhausted.
    /// @retval Errc::io The file is read-only, or the call failed for another reason. Truncating a mapped file may fail
    ///     with `EBUSY`, as it does on Windows.
    virtual Result<void> resize(std::uint64_t bytes) = 0;
    /// Extends the file with zeros to at least `bytes` and allocates the disk space. Never shrinks the file.
    ///
    /// @retval Errc::full The disk is full or the quota is exhausted.
    /// @retval Errc::io The file is read-only, or the call failed for another reason.
    virtual Result<void> reserve(std::uint64_t bytes) = 0;
    /// Maps the file at its current length. The mapping does not grow with the file, and an empty file yields an empty
    /// mapping.
    ///
    /// @retval Errc::io The file could not be mapped, for example because `mode` is MapMode::write and the file is
    ///     read-only.
    virtual Result<std::unique_ptr<Mapping>> map(MapMode mode) = 0;
    /// Closes the file and, unlike the destructor, reports errors. Closing does not sync.
    ///
    /// @retval Errc::full An earlier write failed because the disk was full, and the error was deferred until now.
    /// @retval Errc::io Closing failed for another reason.
    virtual Result<void> close() = 0;
};

/// Holds the lock on a directory, or a place in the queue for that lock, until it is destroyed. See FileSystem::lock()
/// and FileSystem::queue_for_lock().
class DirectoryLock {
public:
    DirectoryLock() = default;
    DirectoryLock(const DirectoryLock&) = delete;
    DirectoryLock& operator=(const DirectoryLock&) = delete;
    virtual ~DirectoryLock() = default;

    /// Returns true if this is a place in the queue, and an earlier place is still held. The default returns false.
    virtual bool has_predecessor() const noexcept { return false; }
};

/// Selects the kind of lock that FileSystem::lock() takes.
enum class LockMode : std::uint8_t {
    shared,   ///< A reader's lock, which is compatible with other shared locks.
    exclusive ///< A writer's lock, which conflicts with every other lock.
};

/// Identifies a file or directory independently of the path used to reach it.
struct FileId {
    std::uint64_t device = 0; ///< The device number. It may change with each mount, so it must not be persisted.
    std::uint64_t inode = 0;  ///< The inode number. It survives renames and remounts, but not copying.
    /// Returns whether both identify the same file.
    friend bool operator==(FileId, FileId) = default;
};

/// The owner, permissions and type of a directory entry; see FileSystem::status().
struct FileStatus {
    std::uint32_t user = 0;  ///< The owner's user ID.
    std::uint32_t group = 0; ///< The group ID.
    std::uint32_t mode = 0;  ///< The permission bits, as `chmod` takes them.
    bool is_special = false; ///< True for anything but a regular file or a directory, such as a symbolic link.
};

namespace ext {

/// Normalizes a path without accessing the file system.
///
/// Removes empty and `.` components, and resolves `..` as if there were no symbolic links.
KVILT_DECL std::string lexically_normal(std::string_view path);

} // namespace ext

/// The interface through which a store accesses files and directories; see Environment.
///
/// Implement it to run kvilt on other storage or to intercept I/O, and test the implementation with
/// testing::laws::check_file_system(). Implementations must be thread-safe. Paths are UTF-8, and use `/` as the
/// separator on every system.
///
/// Creating, renaming, linking or removing a file is durable only after sync_directory() on its parent directory.
///
/// Errors name the failed call and the path, and carry the `errno` value in Error::os_code. `ENOSPC` and `EDQUOT` map
/// to Errc::full, `ENOENT` to Errc::not_found, `EEXIST` to Errc::exists and all other values to Errc::io.
class FileSystem {
public:
    FileSystem() = default;
    FileSystem(const FileSystem&) = delete;
    FileSystem& operator=(const FileSystem&) = delete;
    virtual ~FileSystem() = default;

    /// Opens or creates the regular file at `path`.
    ///
    /// @retval Errc::not_found The file does not exist or, with OpenMode::create, its parent directory does not exist.
    /// @retval Errc::exists `mode` is OpenMode::create and the path already exists.
    /// @retval Errc::full There is no space for a new file.
    /// @retval Errc::io The path is not a regular file, or the call failed for another reason.
    virtual Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) = 0;
    /// Removes a file or an empty directory. Open handles and mappings of a removed file remain readable, and its name
    /// can be used again at once. Removing a directory may fail with `EBUSY` while such a file is open, or while
    /// open_directory() holds it.
    ///
    /// @retval Errc::not_found The path does not exist.
    /// @retval Errc::io The directory is not empty, or the call failed for another reason. For a non-empty directory,
    ///     Error::os_code must be `ENOTEMPTY` or `EEXIST`, because remove_tree() relies on it.
    virtual Result<void> remove(const std::string& path) = 0;
    /// Atomically renames a file or directory. If both are files, `from` replaces `to`.
    ///
    /// As on Windows, the call may fail with `EBUSY` if `to` is open or mapped, or if `from` is a directory in which
    /// anything is open.
    ///
    /// @retval Errc::not_found `from` or the parent directory of `to` does not exist.
    /// @retval Errc::full There is no space for the new directory entry.
    /// @retval Errc::io `to` cannot be replaced, or the call failed for another reason.
    virtual Result<void> rename(const std::string& from, const std::string& to) = 0;
    /// Creates `to` as a hard link to the file `from`.
    ///
    /// @retval Errc::not_found `from` or the parent directory of `to` does not exist.
    /// @retval Errc::exists `to` already exists.
    /// @retval Errc::full There is no space for the new directory entry.
    /// @retval Errc::io The paths are on different file systems, or the call failed for another reason.
    virtual Result<void> link(const std::string& from, const std::string& to) = 0;
    /// Returns whether a file or directory exists at `path`.
    ///
    /// @retval Errc::io The path could not be examined.
    virtual Result<bool> exists(const std::string& path) const = 0;
    /// Returns the names of the entries in `directory`, sorted bytewise. The list omits `.` and `..` entries.
    ///
    /// @retval Errc::not_found The directory does not exist.
    /// @retval Errc::io The directory could not be read.
    virtual Result<std::vector<std::string>> list(const std::string& directory) const = 0;
    /// Creates a directory and any missing parents, like `mkdir -p`, and makes them durable. Succeeds if the directory
    /// already exists.
    ///
    /// @retval Errc::full There is no space for a new directory.
    /// @retval Errc::io The path or one of its parents is a file, or the call failed for another reason.
    virtual Result<void> create_directory(const std::string& path) = 0;
    /// Makes all earlier changes to the entries of a directory durable.
    ///
    /// @retval Errc::not_found The directory does not exist.
    /// @retval Errc::full The disk is full or the quota is exhausted.
    /// @retval Errc::io The sync failed for another reason.
    virtual Result<void> sync_directory(const std::string& path) = 0;
    /// Locks `directory` against other processes and other stores in this process, without waiting.
    ///
    /// An exclusive lock creates a file named `LOCK` in the directory. A shared lock writes nothing, so it also works
    /// on a read-only directory.
    ///
    /// @retval Errc::locked A conflicting lock is held. The message includes the holder's process ID if it is known.
    /// @retval Errc::not_found The directory does not exist.
    /// @retval Errc::full There is no space for the lock file.
    /// @retval Errc::io Locking failed for another reason.
    virtual Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory, LockMode mode) = 0;
    /// Takes the last place in the queue of stores that are waiting to lock `directory`.
    ///
    /// The queue is advisory: it only tells a waiting store when to call lock(), so that none of them starves. A place
    /// must end with its process.
    ///
    /// @return The place, or null if there is no queue. The default returns null, and waiting stores then poll.
    virtual std::unique_ptr<DirectoryLock> queue_for_lock([[maybe_unused]] const std::string& directory) {
        return nullptr;
    }

    /// Returns a file system that holds `directory` open, in the style of `openat`.
    ///
    /// In the returned file system, paths that begin with `directory` keep referring to the directory that is there
    /// now, even if it is later moved or replaced. An implementation may achieve that by refusing to move it. Other
    /// paths are resolved as usual. The returned object may outlive this one.
    ///
    /// @retval Errc::not_found The directory does not exist.
    /// @retval Errc::io The directory could not be opened.
    virtual Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const = 0;
    /// Resolves `path` against the current working directory, and converts it to the separator `/`. The default returns
    /// `path` unchanged.
    virtual std::string absolute(const std::string& path) const { return path; }
    /// Returns the identity of the file or directory at `path`, following symbolic links.
    ///
    /// The default, for file systems without inode numbers, hashes the path, so a moved directory looks like a copy.
    ///
    /// @retval Errc::not_found The path does not exist.
    /// @retval Errc::io The path could not be examined.
    KVILT_DECL virtual Result<FileId> identify(const std::string& path) const;
    /// Describes the entry at `path`, without following a symbolic link in the last component.
    ///
    /// @return The status, or `std::nullopt` if the entry cannot be examined. The default, for file systems without
    ///     owners and symbolic links, always returns `std::nullopt`.
    virtual std::optional<FileStatus> status([[maybe_unused]] const std::string& path) const { return std::nullopt; }
    /// Gives the file or directory at `path` the owner and mode in `wanted`, as far as this process may. Leaves a
    /// symbolic link and its target unchanged. The default does nothing.
    virtual void set_permissions([[maybe_unused]] const std::string& path, [[maybe_unused]] const FileStatus& wanted) {}
    /// Estimates the free space, in bytes, of the disk that holds `directory`. The default returns the largest value
    /// of the type, which means that the free space is unknown.
    ///
    /// A store uses the estimate to size its files, to reclaim space in time, and to resume after the disk was full.
    /// It confirms a low estimate with File::reserve(), so an estimate that is too low rejects no writes.
    virtual std::uint64_t free_bytes([[maybe_unused]] const std::string& directory) const { return ~std::uint64_t{0}; }

    /// Returns the bytes of memory that the process and the cache of its files may use together. The default returns
    /// the largest value of the type, which means that the limit is unknown.
    ///
    /// The system's file system reports the limit of the container, or else the memory of the machine. An LSM store
    /// asks when it is opened, and shrinks its default memtable and block cache to fit.
    virtual std::uint64_t memory_limit_bytes() const { return ~std::uint64_t{0}; }
};

namespace ext {

/// Returns whether `path` is `directory` itself or a path inside it. The paths are compared as strings, without
/// normalization.
KVILT_DECL bool is_within(std::string_view path, std::string_view directory) noexcept;

} // namespace ext

namespace detail {

// Like is_within(), but also recognizes another spelling of `directory`: a link, or other case on macOS and Windows.
// Only the start of `path` needs to exist.
KVILT_DECL bool lies_within(const FileSystem& files, const std::string& path, const std::string& directory);

} // namespace detail

namespace ext {

/// Recursively removes a file or directory, like `rm -r`. Symbolic links are removed and never followed. `path` must
/// not end with a slash.
///
/// @retval Errc::not_found The path does not exist.
/// @retval Errc::io An entry could not be listed or removed. Other entries may already be gone.
KVILT_DECL Result<void> remove_tree(FileSystem& files, const std::string& path);

/// Removes a file and ignores all errors, which makes it safe to call from a destructor. A store deletes any leftover
/// files the next time it is opened.
KVILT_DECL void remove_if_possible(FileSystem& files, const std::string& path) noexcept;

} // namespace ext

} // namespace kvilt::inline KVILT_ABI

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/env/file_system.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
