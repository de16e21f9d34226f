// Creates and removes the directories that hold copies of a store: checkpoints, backups, and restored, salvaged or
// imported stores.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/engine/manifest.hpp>

#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The owner and mode of a store, which its copies take over. Only the directory and CURRENT need them, because the file
// system passes them on to everything that is created later.
class StorePermissions {
public:
    StorePermissions() = default; // leaves the choice to the file system
    KVILT_DECL StorePermissions(const FileSystem& files, const std::string& store);

    // Creates the directory of a copy, or adopts an empty one. An existing directory never becomes more accessible, and
    // if it belongs to a user other than root, so will the copy.
    KVILT_DECL Result<void> create_directory(FileSystem& files, const std::string& directory);

    // Call after create_directory(), for a file in that directory.
    KVILT_DECL void apply_to_file(FileSystem& files, const std::string& path) const;

private:
    std::optional<FileStatus> directory_{};
    std::optional<FileStatus> file_{};
};

// Creates `directory`, or checks that it is empty, and marks it as unfinished. It cannot be opened as a store until its
// manifest, which is written last, is complete.
KVILT_DECL Result<void> prepare_checkpoint(const Environment& environment, const std::string& directory,
                                           StorePermissions permissions);

// Removes the files of a backup or an unfinished copy, including its shards or nodes, but not the directory itself.
// `written` holds the sorted paths of files that belong to the copy even if they are damaged. CURRENT goes last.
KVILT_DECL Result<void> remove_copy(FileSystem& files, const std::string& directory,
                                    const std::vector<std::string>& written = {});

// Prepares `directory`, calls `write_files`, and completes the store with its manifest. A failed copy is removed,
// because its hard links would keep the original from reclaiming space.
KVILT_DECL Result<void> write_checkpoint(const Environment& environment, const std::string& directory,
                                         const StorePermissions& permissions, const ManifestState& manifest,
                                         detail::FunctionRef<Result<void>()> write_files);

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/store_copies.ipp>
#endif
