// Opens and locks a store's directory, and checks that its manifest matches the program's policies.
#pragma once

#include <kvilt/detail/core/open_options.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/engine/store_copies.hpp>
#include <kvilt/detail/env/os_error.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The on-disk state of a store. open_store_directory() resolves the path once and keeps the directory open, so the
// store keeps using the same directory even if it is renamed.
struct StoreDirectory {
    std::unique_ptr<FileSystem> files{}; // keeps the directory open
    Environment environment{};           // once opened, uses `files` as its file system
    std::string directory{};             // absolute
    std::unique_ptr<DirectoryLock> lock{};
    std::optional<Manifest> manifest{};

    StorePermissions permissions() const { return {*environment.files, directory}; }

    // Converts a user-supplied path to an absolute one. The file system in `files` redirects any path under `directory`
    // to the directory that was opened, even if that has since been renamed. A user's path must not be redirected, so
    // the result is spelled in a way that bypasses the redirection.
    KVILT_DECL std::string resolve_user_path(const std::string& path) const;

    // Returns an error if the open store's files have been deleted. The store would keep working, but its data would
    // vanish on close.
    KVILT_DECL Result<void> check_present() const;

    // Gives a checkpoint the redundant copy of the catalogue, if there is one.
    KVILT_DECL Result<void> copy_catalogue_to(const std::string& checkpoint) const;

    // Estimates the free space of the disk, unless the file system does not report it.
    KVILT_DECL std::optional<std::size_t> free_bytes() const;

    // Returns true if `directory` no longer leads to the directory that `files` holds open. `live` must not be `files`.
    KVILT_DECL bool was_replaced(const FileSystem& live) const;
};

// The format slot that records a shard's number when each shard has its own directory, so that shards cannot be mixed
// up. The slot is compared only if both the manifest and the program have it. A checkpoint puts all shards under one
// directory, so the same shard may later be opened with a different directory layout.
inline constexpr const char* node_format = "node";

// On a mismatch, the error lists each differing slot with its format on disk and in this program.
KVILT_DECL Result<void> compare_formats(const StoreDirectory& disk, Formats wanted);
KVILT_DECL Result<void> compare_formats(const std::string& directory, const Formats& stored, Formats wanted);

// Retries for up to `wait_us` while another store holds the lock. A killed process keeps its lock until the kernel has
// finished tearing it down. Waiting stores queue, so that a process that closes and reopens the store cannot starve the
// others. A store that is not first in the queue still tries once per second and at its timeout, in case the process
// ahead of it has been suspended.
KVILT_DECL Result<std::unique_ptr<DirectoryLock>> lock_directory(const StoreDirectory& disk, LockMode mode,
                                                                 std::uint64_t wait_us);

// Returns the names of the store's files in a directory that is known to hold a store, which may be damaged.
KVILT_DECL Result<std::vector<std::string>> list_store_files(FileSystem& files, const std::string& directory);

// The error for `error_if_exists`.
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> store_exists(const std::string& directory);

// Creates the directory if necessary and allowed, locks it, and reads the manifest. Returns false if it does not
// contain a store yet and the caller may create one. Starts over if the directory is removed or replaced during the
// wait for its lock, because the lock then belongs to a directory that the caller did not ask for.
KVILT_DECL Result<bool> open_store_directory(StoreDirectory& disk, const OpenOptions& options, const Formats& formats);

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/store_directory.ipp>
#endif
