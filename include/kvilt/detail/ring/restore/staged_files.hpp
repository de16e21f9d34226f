// Replaces the files of a node with a repaired copy, in a way that survives a crash at any point.
// docs/formats/manifest.md
#pragma once

#include <kvilt/detail/env/store_files.hpp>

#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The copy is built in a subdirectory of the node. While it is being installed, the node's CURRENT names the next step
// instead of a manifest, so no release can open a mixture of old and new files.
class StagedFiles {
public:
    static constexpr const char* subdirectory = "KVILT-REPAIR";

    StagedFiles(FileSystem& files, std::string directory) : files_(files), directory_(std::move(directory)) {}

    // Removes a copy whose installation has not begun.
    KVILT_DECL Result<void> discard();
    // The copy must be durable, and both engines must be closed.
    KVILT_DECL Result<void> install();
    // Completes an interrupted install(). Returns false if there was none.
    KVILT_DECL Result<bool> resume();

private:
    static constexpr Bytes removing = "manifest-remove-old\n";
    static constexpr Bytes moving = "manifest-move-new\n";

    std::string staged() const { return detail::join_path(directory_, subdirectory); }
    KVILT_DECL static bool holds_data(Bytes name) noexcept;
    KVILT_DECL Result<void> enter(Bytes step);
    KVILT_DECL Result<void> remove_old();
    KVILT_DECL Result<void> move_new();

    FileSystem& files_;
    std::string directory_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/restore/staged_files.ipp>
#endif
