// Deletes a store. <kvilt/kvilt.hpp> does not include this header.
// docs/guides/key_value.md, docs/formats/manifest.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/core/path.hpp>
#include <kvilt/detail/engine/node_owner.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>
#include <kvilt/env/system.hpp>

#include <algorithm>
#include <charconv>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Options for destroy().
struct DestroyOptions {
    /// The directories that the store's partition options choose for its shards or nodes, if any.
    ///
    /// The store does not record these, and destroy() fails if one is missing. A ring whose membership has changed does
    /// record its directories, and they need not be listed.
    std::vector<Path> node_directories{};
    /// Deletes the store even if some of its shards or nodes cannot be found. Use this when their disks are lost.
    bool ignore_missing_nodes = false;
    /// How long to wait for another store to release each directory lock. By default, the call fails immediately.
    Duration lock_timeout{};
    /// The file system and other system services to use.
    Environment environment = Environment::system();
};

/// Deletes the closed store in `directory`, whatever its policies, including its shards or nodes.
///
/// Only files that the manifest lists or whose contents show them to be the store's are deleted, and only from a
/// directory that is recognizably a store, which may be damaged. Other files stay whatever their names, and so do
/// checkpoints and backups. The directory itself is removed if it ends up empty. The call succeeds if there is no
/// store. On success, the deletion is durable.
///
/// The files that a ring's replaced or removed nodes have left behind are deleted too. Such a directory is skipped if
/// it cannot be read or locked, or if it no longer names this ring as its owner.
///
/// If the call is interrupted by a crash or an I/O error, the store is either intact, gone, or refuses to open with
/// Errc::incompatible. It never opens with part of its data. Call destroy() again to finish. Of the errors below, only
/// Errc::io and Errc::full can occur after something has been changed.
///
/// @retval Errc::locked The store, or one of its shards or nodes, is open in this process or another, or its directory
///     was replaced while the call waited for the lock.
/// @retval Errc::incompatible `directory` holds backups, a LevelDB or RocksDB database, or a store of a newer version
///     of kvilt; or a node directory belongs to another store.
/// @retval Errc::corruption The directory has files or subdirectories that are named like a store's, but nothing
///     confirms that they are. Delete them by hand.
/// @retval Errc::invalid_argument A shard or node was not found, because `options` does not list its directory, or its
///     disk is lost or not mounted. Also if a listed node exists, but the store's own directory is missing or empty.
/// @retval Errc::full The file system cannot even create an empty file.
/// @retval Errc::io A file operation failed.
[[nodiscard]] KVILT_DECL Result<void> destroy(const Path& directory, const DestroyOptions& options = {});

/// @cond

namespace detail::removal {

// Returns how many shards or nodes a store with these formats was created with. Without a "nodes/N" part, this is a
// lower bound, because a ring may have more replicas than shards.
KVILT_DECL std::size_t initial_node_count(const engine::Formats& formats);

} // namespace detail::removal

/// @endcond

} // namespace kvilt::inline KVILT_ABI

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/admin/destroy.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
