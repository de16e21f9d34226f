// The manifest is the file that says which tables and log segments make up the store. Like the log it consists of
// frames. Each frame is one edit: the keys of its records name the fields, the values are their contents. Every frame
// is synced before the next one is written.
// docs/formats/manifest.md
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/manifest_state.hpp>
#include <kvilt/env/environment.hpp>

#include <cstring>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::engine {

// For one thread at a time. After an edit failed, nothing more is appended to the file: the next edit begins a new one.
class Manifest {
public:
    static constexpr std::uint32_t version = 3;             // the newest one: see version_of()
    static constexpr std::uint64_t rewrite_bytes = 8 << 20; // a longer manifest is replaced by a new one

    // A copy of a store keeps the identity, on which the checksums depend. This file tells it from the original, so
    // that their backups do not displace each other. docs/formats/backup.md
    static constexpr const char* lineage_name = "/LINEAGE";

    // The file that names the present manifest. Every store has one.
    static std::string current_path(const std::string& directory) { return directory + "/CURRENT"; }
    KVILT_DECL static Result<bool> exists(FileSystem& files, const std::string& directory);

    // Reads the manifest that CURRENT names. Errc: not_found if there is no store; incompatible for a later format
    // version; corruption if CURRENT is missing or wrong and there are other files of a store.
    KVILT_DECL static Result<Manifest> read(const Environment& environment, const std::string& directory);

    // Creates a store in a directory without one. It gets a new identity, unless `state` has that of the store it
    // copies.
    KVILT_DECL static Result<Manifest> create(const Environment& environment, const std::string& directory,
                                              ManifestState state);

    // Whether the directory is a backup or an unfinished copy.
    static bool is_marked(Bytes current) noexcept { return current == unfinished || current == backup; }

    // Marks the directory as unfinished: it does not open as a store, whatever it contains, until create() has
    // succeeded. Every copy of a store begins with this call, so it also gets its lineage here.
    KVILT_DECL static Result<void> mark_unfinished(const Environment& environment, const std::string& directory);
    // The same for a backup, which may share files with others: nothing may write to them.
    KVILT_DECL static Result<void> mark_backup(const Environment& environment, const std::string& directory);
    // Makes the directory a store: it has the manifest that create() has written in another directory.
    KVILT_DECL static Result<void> name_first(const Environment& environment, const std::string& directory);

    const ManifestState& state() const noexcept { return state_; }
    std::uint64_t identity() const noexcept { return state_.identity; }

    std::uint64_t bytes() const noexcept { return offset_; }

    // Whether each edit is stored twice. Version 0.1.0 stored it once.
    bool has_duplicate_frames() const noexcept { return has_duplicate_frames_; }

    // Applies the edit, which is durable when the call returns. After an error or an exception, state() is as before.
    // If the manifest is not broken() then, there was no room and nothing was written, and the caller may try again. If
    // it is, the edit may or may not be on disk, so the caller must keep everything that the edit frees.
    KVILT_DECL Result<void> append(ManifestEdit edit);

    // Writes the whole state to a new manifest, syncs it and its name, makes CURRENT name it, and removes the old one.
    KVILT_DECL Result<void> rewrite(ManifestState state);

    // Whether a write failed that may have changed the file.
    bool broken() const noexcept { return broken_; }

private:
    static constexpr std::uint64_t spare_bytes = 8 << 10; // for edits that free space on a full device
    static constexpr std::uint32_t duplicate_frames = 1;  // in the header, instead of an end
    static constexpr std::string_view unfinished = "a checkpoint that is not finished\n"; // in CURRENT
    static constexpr std::string_view backup = "a backup\n";

    // The lowest version of the format that has what such a store needs.
    KVILT_DECL static std::uint32_t version_of(const Formats& formats) noexcept;

    Manifest(const Environment& environment, std::string directory)
        : files_(environment.files), directory_(std::move(directory)) {}

    // Also removes those of failed rewrites. Does not throw, because the state has changed already. A manifest that
    // cannot be removed does no harm, since CURRENT decides.
    KVILT_DECL void remove_old_manifests() noexcept;

    std::string path_of(std::uint32_t number) const { return directory_ + "/" + manifest_name(number); }
    std::string path() const { return path_of(number_); }

    KVILT_DECL Result<std::uint32_t> read_current();

    // A crash while a store is created leaves nothing but manifests. Any other file means that CURRENT was lost.
    KVILT_DECL Result<std::uint32_t> missing_current();

    KVILT_DECL Result<void> read_frames();

    KVILT_DECL Result<void> replay(Bytes bytes);

    // The first valid frame at `from` or later.
    KVILT_DECL std::optional<Frame> next_frame(Bytes bytes, LogPosition from) const;

    KVILT_DECL Result<void> damaged(std::uint64_t offset, const std::string& why) const;

    // Reserves space after the last edit, so that edits that free something can be written when the device is full.
    KVILT_DECL Result<void> reserve(std::uint64_t end);

    KVILT_DECL Result<void> switch_to(std::uint32_t number, const ManifestState& state);

    KVILT_DECL Result<void> write_current(const std::string& text);

    // Writes a frame and a copy of it, in one write and one sync. Without the copy, damage to the last edit would look
    // like a torn tail, and the files that the edit freed are gone.
    KVILT_DECL Result<void> write_edit(EditEncoder& edit, std::uint64_t identity);

    FileSystem* files_;
    std::string directory_;
    std::uint32_t number_ = 0;
    std::uint32_t oldest_ = 1; // the lowest number that may still have a file
    std::unique_ptr<File> file_{};
    std::uint64_t offset_ = 0;
    std::uint64_t reserved_ = 0; // bytes from the start of the file
    bool broken_ = false;
    bool has_duplicate_frames_ = false;
    ManifestState state_{};
};

} // namespace kvilt::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/manifest.ipp>
#endif
