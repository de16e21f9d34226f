// The directory of a store: its lock, and its manifest, which must be of the same composition.
#pragma once

#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/env/os_error.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

// What only a store with a directory has. open_store_directory() looks the path up once and keeps the directory open.
// So the store stays in this directory even if somebody renames it.
struct StoreDirectory {
    std::unique_ptr<FileSystem> files{}; // keeps the directory open
    Environment environment{};           // after opening, with `files` as its file system
    std::string directory{};             // absolute
    std::unique_ptr<DirectoryLock> lock{};
    std::optional<Manifest> manifest{};

    // Makes a path absolute that the user has passed now. `files` looks up paths that begin with `directory` inside the
    // open directory, wherever that is by now. The user's path means what is there now, so we spell it differently.
    KVILT_DECL std::string resolve_user_path(const std::string& path) const;

    // Returns an error if the files of the open store were deleted: they still work, but are gone when the store is
    // closed.
    KVILT_DECL Result<void> check_present() const;
};

// The format that holds a shard's number, if each shard has its own directory, so that no two are mixed up. Compared
// only if both sides have it: a checkpoint puts all shards into one directory.
inline constexpr const char* node_format = "node";

// The error names each slot that differs, with its format on disk and in this program.
KVILT_DECL Result<void> compare_formats(const StoreDirectory& disk, const Formats& wanted);

// Tries for up to `wait_us` while another store holds the lock. A killed process holds it until the system has ended
// it.
KVILT_DECL Result<std::unique_ptr<DirectoryLock>> lock_directory(const StoreDirectory& disk, LockMode mode,
                                                                 std::uint64_t wait_us);

// The part of EngineOptions that concerns the directory.
struct DirectoryOptions {
    const Formats& formats;
    bool create;
    bool read_only;
    std::uint64_t lock_wait_us;
};

// Locks the directory, which it creates if `options.create` allows, and reads the manifest. Returns false if there is
// no store yet; the caller may create one.
KVILT_DECL Result<bool> open_store_directory(StoreDirectory& disk, const DirectoryOptions& options);

template <class Options>
Result<bool> open_store_directory(StoreDirectory& disk, const Options& options) {
    return open_store_directory(
        disk, DirectoryOptions{options.formats, options.create, options.read_only, options.lock_wait_us});
}

} // namespace kvilt::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/store_directory.ipp>
#endif
