// The file interfaces of the engine. They are virtual, because the cost of a virtual call is small beside a system
// call. A path is a string with `/` between its parts. Error messages name the call and the path.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/exceptions.hpp>

#include <cerrno>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt {

enum class OpenMode : std::uint8_t {
    read,   // must exist
    write,  // must exist; read and write
    create, // must not exist; read and write
};

enum class MapMode : std::uint8_t {
    read,  // shared, read-only
    write, // shared: stores change the file without a system call, and File::sync makes them durable
    copy,  // private: stores are seen by this process only
};

// A file mapped into memory. The whole mapping stays valid until its destruction, even after the file is closed or
// removed.
class Mapping {
public:
    Mapping() = default;
    Mapping(const Mapping&) = delete;
    Mapping& operator=(const Mapping&) = delete;
    virtual ~Mapping() = default;

    virtual char* data() const noexcept = 0; // aligned to a page or more
    virtual std::size_t bytes() const noexcept = 0;
    Bytes view() const noexcept { return {data(), bytes()}; }

    // `will_write`: the range will be written soon; `will_need`: start to read it into memory; `random`: do not read
    // ahead. `dont_need`: no store is expected soon, though reads are possible; the system may drop the pages from the
    // page table of the process and map them again on access.
    enum class Advice : std::uint8_t { will_write, will_need, random, sequential, dont_need };
    // A hint for [offset, offset + count); it never fails. Returns false if the implementation knows that there was
    // nothing to do, for example because the pages to be read are in memory already.
    virtual bool advise(Advice advice, std::size_t offset, std::size_t count) const noexcept = 0;
};

// One open file. Several threads may call it at the same time for different offsets.
class File {
public:
    File() = default;
    File(const File&) = delete;
    File& operator=(const File&) = delete;
    virtual ~File() = default; // closes the file and ignores errors

    // Reads `count` bytes at `offset` into `to`. Returns fewer only at the end of the file.
    virtual Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const = 0;
    // Writes all bytes or returns an error. Extends the file if needed.
    virtual Result<void> write_at(std::uint64_t offset, Bytes bytes) = 0;
    // The same for bytes that nobody reads soon: the system may leave them out of its page cache, if they and the
    // offset are aligned to pages. No other call may run at the same time.
    virtual Result<void> write_direct(std::uint64_t offset, Bytes bytes) { return write_at(offset, bytes); }
    // Makes the bytes and the length of the file durable, stores through shared mappings included. After an error,
    // every byte written since the last successful sync may or may not be durable. Syncing a file that was removed
    // while it was open is an error: its bytes are lost when it is closed.
    virtual Result<void> sync() = 0;
    // A hint that sync() will follow: the system may start to write [offset, offset + count) to the device.
    KVILT_DECL virtual void start_writeback(std::uint64_t offset, std::uint64_t count) const noexcept;
    /// A hint to evict the file's clean, unmapped pages from `offset` on from the page cache. Never fails.
    virtual void drop_cache(std::uint64_t offset) const noexcept { static_cast<void>(offset); }
    // A hint for skipping holes: returns the first offset at or after `offset` where a byte may be non-zero, or at
    // least the file's length if there is none. Returns `offset` if nothing is known.
    virtual std::uint64_t seek_data(std::uint64_t offset) const noexcept { return offset; }
    /// Whether the file has more than one hard link, so that a write would also change it under another path. Returns
    /// false if nothing is known.
    virtual bool has_other_links() const noexcept { return false; }
    virtual Result<std::uint64_t> size() const = 0;
    // Truncates the file, or extends it with zeros, which may take no space on the device.
    virtual Result<void> resize(std::uint64_t bytes) = 0;
    // Extends the file to at least `bytes` with zeros whose space is allocated on the device, so that later stores
    // cannot fail with a full disk.
    virtual Result<void> reserve(std::uint64_t bytes) = 0;
    virtual Result<std::unique_ptr<Mapping>> map(MapMode mode) = 0; // maps the current length of the file
    virtual Result<void> close() = 0;                               // unlike the destructor, reports errors
};

// The lock of a directory; the destructor releases it.
class DirectoryLock {
public:
    DirectoryLock() = default;
    DirectoryLock(const DirectoryLock&) = delete;
    DirectoryLock& operator=(const DirectoryLock&) = delete;
    virtual ~DirectoryLock() = default;
};

enum class LockMode : std::uint8_t { shared, exclusive };

/// Identifies a file or directory under any of its names. `inode` survives renames and remounts, but not copying;
/// `device` may change with each mount, so it must not be stored.
struct FileId {
    std::uint64_t device = 0;
    std::uint64_t inode = 0;
    friend bool operator==(FileId, FileId) = default;
};

/// Removes empty parts and `.` from a path, and resolves `..` as if there were no symbolic links.
KVILT_DECL std::string lexically_normal(std::string_view path);

// Thread-safe. Changes of directory entries (create, rename, remove, link) are durable only after sync_directory.
class FileSystem {
public:
    FileSystem() = default;
    FileSystem(const FileSystem&) = delete;
    FileSystem& operator=(const FileSystem&) = delete;
    virtual ~FileSystem() = default;

    virtual Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) = 0;
    virtual Result<void> remove(const std::string& path) = 0;                        // a file, or an empty directory
    virtual Result<void> rename(const std::string& from, const std::string& to) = 0; // replaces `to`
    // Creates a hard link; Errc::exists if `to` exists.
    virtual Result<void> link(const std::string& from, const std::string& to) = 0;
    virtual Result<bool> exists(const std::string& path) const = 0;
    virtual Result<std::vector<std::string>> list(const std::string& directory) const = 0; // names, sorted
    // Creates the directory and its missing parents; it is no error if it exists. The new directories are durable on
    // return.
    virtual Result<void> create_directory(const std::string& path) = 0;
    virtual Result<void> sync_directory(const std::string& path) = 0;
    // Does not wait: returns Errc::locked, with the process id of the holder if known. The lock excludes other
    // processes and other holders in this process. A shared lock writes nothing, so it works on a read-only directory.
    virtual Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory, LockMode mode) = 0;

    // Returns a file system that keeps `directory` open. Paths that begin with `directory` refer to the directory that
    // is there now, even if it is moved or replaced later; other paths are looked up as usual. The result does not
    // depend on the lifetime of this object.
    virtual Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const = 0;
    // Converts a path that is relative to the current working directory into an absolute one.
    virtual std::string absolute(const std::string& path) const { return path; }
    /// Identifies what is at `path`, following symbolic links. The default is for file systems without inode numbers:
    /// it derives the result from the path, so a directory that was moved looks like a copy.
    ///
    /// @retval Errc::not_found The path does not exist.
    KVILT_DECL virtual Result<FileId> identify(const std::string& path) const;
};

// Whether `path` is `directory` itself or lies below it.
KVILT_DECL bool is_within(std::string_view path, std::string_view directory) noexcept;

/// Removes a file, or a directory with everything in it. A symbolic link is removed itself and never followed: only a
/// path that remove() refuses as a non-empty directory is listed. `path` must not end with a slash.
KVILT_DECL Result<void> remove_tree(FileSystem& files, const std::string& path);

// For destructors: errors are ignored. A file that could not be removed is found and removed at the next opening.
KVILT_DECL void remove_if_possible(FileSystem& files, const std::string& path) noexcept;

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/env/file_system.ipp>
#endif
