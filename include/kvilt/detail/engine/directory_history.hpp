// The history of a ring's node directories. The member table holds only the current ones.
// docs/formats/stamps.md
#pragma once

#include <kvilt/detail/env/store_files.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Kept in the store's directory, and may be lost with it. The directories of nodes are in the form of store_path().
struct DirectoryHistory {
    using Paths = std::vector<std::string>;

    Paths stores{};   // every path of the store's own directory
    Paths used{};     // every directory that has held a node
    Paths declined{}; // written by 0.27.0, and ignored since
    Paths original{}; // in a restored ring, by node number: the directory at the time of the backup
    friend bool operator==(const DirectoryHistory&, const DirectoryHistory&) = default;

    // A missing or damaged file is an empty history.
    KVILT_DECL static Result<DirectoryHistory> read(FileSystem& files, const std::string& store);
    KVILT_DECL Result<void> write(FileSystem& files, const std::string& store) const;

    KVILT_DECL static bool has(const Paths& paths, const std::string& path);
    // Ignores duplicates and empty paths.
    KVILT_DECL static void add(Paths& paths, const std::string& path);

private:
    KVILT_DECL std::string encode() const;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/directory_history.ipp>
#endif
