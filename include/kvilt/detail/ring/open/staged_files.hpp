// Replaces the files of a node with a repaired copy, in a way that survives a crash at any point.
// docs/formats/manifest.md
#pragma once

#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/ring/node/damage.hpp>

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
    Result<void> discard() {
        const auto names = files_.list(staged());
        if (!names) return names.error() == Errc::not_found ? Result<void>() : std::unexpected(names.error());
        for (const std::string& name : *names) KVILT_TRY(files_.remove(detail::join_path(staged(), name)));
        (void)files_.remove(staged()); // an empty directory does no harm
        return {};
    }

    // The copy must be durable, and both engines must be closed.
    Result<void> install() {
        KVILT_TRY_ASSIGN(lock, files_.lock(directory_, LockMode::exclusive));
        KVILT_TRY(files_.sync_directory(staged()));
        KVILT_TRY(enter(removing));
        KVILT_TRY(remove_old());
        return move_new();
    }

    // Completes an interrupted install(). Returns false if there was none.
    Result<bool> resume() {
        KVILT_TRY_ASSIGN(has_copy, files_.exists(detail::join_path(staged(), "CURRENT")));
        if (!has_copy) return false;
        const auto step = detail::read_head(files_, detail::join_path(directory_, "CURRENT"), 64);
        if (!step && step.error() != Errc::not_found) return std::unexpected(step.error());
        if (!step || (*step != removing && *step != moving)) return false;
        KVILT_TRY_ASSIGN(lock, files_.lock(directory_, LockMode::exclusive));
        KVILT_TRY(files_.sync_directory(directory_)); // the step may not be durable yet
        if (*step == removing) KVILT_TRY(remove_old());
        KVILT_TRY(move_new());
        return true;
    }

private:
    static constexpr Bytes removing = "manifest-remove-old\n";
    static constexpr Bytes moving = "manifest-move-new\n";

    std::string staged() const { return detail::join_path(directory_, subdirectory); }
    static bool holds_data(Bytes name) noexcept {
        using Of = detail::FileKind;
        for (const Of kind : {Of::log, Of::table, Of::manifest, Of::archive, Of::timelines, Of::lineage})
            if (detail::kind_of_file(name) == kind) return true;
        return false;
    }

    Result<void> enter(Bytes step) {
        KVILT_TRY(files_.sync_directory(directory_)); // completes the previous step
        return detail::replace_durably(files_, directory_, "CURRENT", step);
    }

    Result<void> remove_old() {
        KVILT_TRY_ASSIGN(names, files_.list(directory_));
        for (const std::string& name : names) {
            if (!holds_data(name)) continue;
            const std::string path = detail::join_path(directory_, name);
            const Result<void> removed = detail::remove_own(files_, path);
            if (!removed) KVILT_TRY(is_damage(removed.error()) ? files_.remove(path) : removed);
        }
        return enter(moving);
    }

    Result<void> move_new() {
        KVILT_TRY_ASSIGN(names, files_.list(staged()));
        for (const std::string& name : names)
            if (holds_data(name))
                KVILT_TRY(files_.rename(detail::join_path(staged(), name), detail::join_path(directory_, name)));
        KVILT_TRY_ASSIGN(current, detail::read_head(files_, detail::join_path(staged(), "CURRENT"), 64));
        KVILT_TRY(enter(current));
        return discard();
    }

    FileSystem& files_;
    std::string directory_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
