// Moves the files of a closed engine to a directory on another disk, in a way that survives a crash at any point.
// docs/formats/backup.md
#pragma once

#include <kvilt/detail/engine/node_owner.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The caller commits the move between copy() and finish(), by durably recording the new directory.
//
// 1. The target holds a marker from before its first file until finish(). It takes no client's write until then, so its
//    owner may discard a marked copy.
// 2. The source is unchanged until finish().
struct DirectoryMove {
    FileSystem& files;
    std::string from;
    std::string to;

    // Fails unless the target exists, and is empty or holds an earlier attempt of `owner`. Changes nothing.
    KVILT_DECL Result<void> check(const NodeOwner& owner) const;
    // Copies nothing if the source is missing.
    KVILT_DECL Result<void> copy(const NodeOwner& owner) const;
    // Undoes copy(). The move must not have been committed.
    KVILT_DECL Result<void> discard(const NodeOwner& owner) const;
    // Does nothing unless a move is pending. Removes the source if it can, unless `from` is "".
    KVILT_DECL Result<void> finish() const;

private:
    std::string marker() const { return detail::join_path(to, detail::moving_name); }
    KVILT_DECL Result<std::vector<std::string>> names_in(const std::string& directory) const;
    KVILT_DECL Result<void> clear(const std::string& directory) const;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/directory_move.ipp>
#endif
