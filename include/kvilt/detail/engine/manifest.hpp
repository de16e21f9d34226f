// The manifest records which SSTables and log segments make up the store. It is a log of edits in the same frame format
// as the WAL. Each frame is one edit, and each of its records is one field, with the field's name as its key.
// docs/formats/manifest.md
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/manifest_state.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/env/environment.hpp>

#include <atomic>
#include <cstring>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Reads and writes the manifest. Not thread-safe; an open engine protects it with the maintainer lock.
//
// 1. The CURRENT file names the live manifest. It is replaced by an atomic rename, and only after the new manifest and
//    its directory entry are durable.
// 2. A manifest starts with an edit that holds the complete state, so older manifests are never needed.
// 3. Each edit is synced before the next is written. A bad frame is therefore a torn tail only if no later edit follows
//    it.
// 4. Each edit is written twice in a row, so that damage to one copy of the last edit is not mistaken for a torn tail.
// 5. state() changes only after the edit is durable. Callers must not delete the files that an edit frees before then.
// 6. After a failed write, nothing more is appended to the file. The next edit starts a new manifest.
// 7. Older manifests are deleted only after CURRENT durably names the new one. keep() takes their absence as proof.
// 8. rewrite() cancels the deferred syncs after the new manifest is durable and before it deletes the kept one.
// 9. A rewrite that fails transiently or finds no room before CURRENT is replaced changes nothing, not even broken().
// 10. Unless a write has failed, the newest mark follows the last edit that recovery would read, at every step.
// 11. An edit's duplicate never becomes valid before the edit itself, because a secondary reads only the latter.
class Manifest {
public:
    static constexpr std::uint32_t version = 4; // the newest format, which has RequiredFlags; see version_of()
    static constexpr std::uint64_t rewrite_bytes = 8 << 20; // a larger manifest is rewritten once it has doubled

    // A copy of a store keeps the original's identity, because the checksums depend on it. This file distinguishes the
    // two, so that their backups do not replace each other. See docs/formats/backup.md.
    static constexpr const char* lineage_name = "LINEAGE";

    // While destroy() runs, CURRENT is empty and one of these files exists. See docs/formats/manifest.md.
    static constexpr const char* destroying_name = "KVILT-DESTROYING";
    static constexpr const char* destroying_shards_name = "KVILT-DESTROYING-SHARDS";

    // Returns the path of CURRENT, which every store has.
    static std::string current_path(const std::string& directory) { return detail::join_path(directory, "CURRENT"); }
    KVILT_DECL static Result<bool> exists(FileSystem& files, const std::string& directory);

    // Reads the manifest that CURRENT names. Returns Errc::not_found if there is no store, Errc::incompatible for a
    // backup or a newer format version, and Errc::corruption if CURRENT or the manifest is damaged or has been lost.
    KVILT_DECL static Result<Manifest> read(const Environment& environment, const std::string& directory);

    // Returns whether the manifest has a format version or a required flag that keeps this release from writing.
    KVILT_DECL static bool is_too_new(FileSystem& files, const std::string& directory);

    // Returns Errc::incompatible if the directory is a backup, holds backups, or belongs to LevelDB or RocksDB. Changes
    // nothing, and ignores I/O errors.
    KVILT_DECL static Result<void> check_not_foreign(FileSystem& files, const std::string& directory);

    // Creates the first manifest in a directory that does not contain a store. A new identity is generated unless
    // `state` already has one, as it does for a copy.
    KVILT_DECL static Result<Manifest> create(const Environment& environment, const std::string& directory,
                                              ManifestState state);

    // Returns true if these contents of CURRENT mark a backup or an unfinished copy.
    static bool is_marked(Bytes current) noexcept { return current == unfinished || current == backup; }

    // Marks the directory as an unfinished copy, which cannot be opened until create() succeeds. Every copy of a store
    // starts with this call, so it also writes the LINEAGE file.
    KVILT_DECL static Result<void> mark_unfinished(const Environment& environment, const std::string& directory);
    // Marks the directory as a backup. A backup may share files with other backups, so it must never be opened for
    // writing.
    KVILT_DECL static Result<void> mark_backup(const Environment& environment, const std::string& directory);
    // Turns the directory into a store by pointing CURRENT at a first manifest that was copied in from elsewhere.
    KVILT_DECL static Result<void> point_to_first_manifest(const Environment& environment,
                                                           const std::string& directory);

    const ManifestState& state() const noexcept { return state_; }
    std::uint64_t identity() const noexcept { return state_.identity; }

    std::uint64_t bytes() const noexcept { return offset_; }

    // Returns true if each edit is stored twice. Version 0.1.0 stored it only once.
    bool has_duplicate_frames() const noexcept { return has_duplicate_frames_; }

    // Applies the edit and makes it durable. After an error or exception, state() is unchanged. If broken() is false at
    // that point, nothing was written (there was no room) and the caller may retry. If it is true, the edit may or may
    // not be on disk, so the caller must keep everything that the edit would free.
    //
    // `durable` is a position up to which the WAL is durable only once the edit has freed its unsynced segments. It is
    // marked together with the edit.
    KVILT_DECL Result<void> append(ManifestEdit edit, MarkedSegment durable = {});

    // Writes `state` to a new manifest, makes it durable, points CURRENT at it, and deletes the old manifest. See
    // append() for `durable`.
    KVILT_DECL Result<void> rewrite(ManifestState state, MarkedSegment durable = {});

    // Adopts `state` in memory only, because recovery had no room to write it, or to undo a bulk load. This is an
    // exception to invariant 5, so append() fails until rewrite() has succeeded.
    void defer(ManifestState state) noexcept {
        state_ = std::move(state);
        deferred_ = broken_ = true;
    }
    bool deferred() const noexcept { return deferred_; }

    // An alternative to rewrite() for a manifest from read(). If the file already holds exactly the bytes that
    // rewrite() would write, prepares it for appends and returns true. Nothing is written or synced. Otherwise, or
    // after any error, returns false, and the caller must call rewrite().
    // docs/decisions/0073-keep-the-manifest-when-a-process-only-reads.md
    KVILT_DECL bool keep(const ManifestState& state);

    // Syncs the manifest, CURRENT and the directory, if keep() has deferred that. Call this before reporting a write as
    // durable, because these files may have been copied here and never synced. Any thread may call this without a lock,
    // even during append() or rewrite(). keep() has opened the files, so this needs no free descriptor.
    KVILT_DECL Result<void> sync_kept() const noexcept;

    // Notes the WAL's synced position after the last edit. Recovery then notices if the segment's file has been deleted
    // or truncated, or if damage has wiped out its last frames together with the WAL's own mark. This costs one small
    // write, and does nothing for a freed segment, whose capacity is 0. The mark holds no data, so it is not synced.
    // If it cannot be written, the next call tries again. Any thread may call this without a lock, and does not wait
    // for the sync of an edit.
    // docs/decisions/0132-record-the-synced-position-in-the-manifest.md
    KVILT_DECL void mark_synced(MarkedSegment segment) const noexcept;
    static constexpr std::size_t mark_bytes = 16;
    // Returns the second word of a mark, which holds the synced offset `end` in its low half. If `end` is 0, it is the
    // word that kvilt 0.36 to 0.38 wrote. The marks of 0.35 are ignored, because its resume() wrote no trailer.
    static std::uint64_t mark_check(std::uint64_t identity, std::uint64_t word, std::uint32_t end) noexcept {
        const std::uint64_t check = mix(~identity, word);
        return end == 0 ? check : mix(check, end) << 32 | end;
    }

    // Returns true if keep() has succeeded on this object.
    bool kept() const noexcept { return unsynced_ != nullptr; }

    // Returns true if append() has been called on this object.
    bool edited() const noexcept { return edited_; }

    // Returns true if a failed write may have modified the file.
    bool broken() const noexcept { return broken_; }

private:
    static constexpr std::uint64_t spare_bytes = 8 << 10; // lets edits that free space succeed on a full device
    static constexpr std::uint32_t duplicate_frames = 1;  // a flag stored in the header's previous_end field
    static constexpr std::string_view unfinished = detail::unfinished_mark; // stored in CURRENT
    static constexpr std::string_view backup = detail::backup_mark;

    // Returns the oldest format version that supports the features in `formats`.
    KVILT_DECL static std::uint32_t version_of(const Formats& formats) noexcept;

    Manifest(const Environment& environment, std::string directory)
        : files_(environment.files), directory_(std::move(directory)) {}

    // Deletes older manifests, including any left by failed rewrites. It must not throw, because the state has already
    // changed. A leftover manifest is harmless, since only the one named in CURRENT is used.
    KVILT_DECL void remove_old_manifests() noexcept;

    std::string path_of(std::uint32_t number) const { return detail::join_path(directory_, manifest_name(number)); }
    std::string path() const { return path_of(number_); }

    KVILT_DECL Result<std::uint32_t> read_current();

    // A crash during store creation leaves only manifests behind. If there are data files, CURRENT has been lost.
    KVILT_DECL Result<std::uint32_t> missing_current();

    KVILT_DECL Result<void> read_frames();

    KVILT_DECL Result<void> replay(Bytes bytes);

    // Returns the first valid frame at or after `from`.
    KVILT_DECL std::optional<Frame> next_frame(Bytes bytes, LogPosition from) const;

    KVILT_DECL Result<void> damaged(std::uint64_t offset, const std::string& why) const;

    // Preallocates space after the last edit, so that edits that free space can still be written on a full device.
    KVILT_DECL Result<void> reserve(std::uint64_t end);

    KVILT_DECL Result<void> switch_to(std::uint32_t number, const ManifestState& state, MarkedSegment durable);

    // Creates the file with the first free number from number_ on, and makes it durable.
    KVILT_DECL Result<void> write_new_file(const ManifestState& state, MarkedSegment durable);

    KVILT_DECL std::string encode_header(const ManifestState& state) const;

    // Turns `edit` into a frame at `offset` followed by its duplicate, and returns the bytes of both.
    KVILT_DECL Bytes encode_frames(EditEncoder& edit, std::uint64_t identity, std::uint64_t offset) const;

    // Whether old edits take a noticeable part of a small disk that has room for a new manifest.
    KVILT_DECL bool crowds_disk(const ManifestState& next) const;

    KVILT_DECL bool is_only_manifest() const;

    // Both replace CURRENT, but only the first syncs the directory.
    KVILT_DECL Result<void> write_current(const std::string& text);
    KVILT_DECL Result<void> replace_current(const std::string& text);

    // Writes two copies of an edit, using one write and one sync. With a single copy, recovery would mistake a damaged
    // last edit for a torn tail and discard it. It would then look for files that were deleted because of that edit.
    KVILT_DECL Result<void> write_edit(EditEncoder& edit, const ManifestState& next, MarkedSegment durable);

    // The state of mark_synced(). An edit overwrites the mark, so it holds the mutex during its write, which includes
    // the mark at the new end. While CURRENT is replaced, from prepare() to advance(), both manifests get the mark.
    struct Mark {
        struct Place {
            File* file = nullptr; // null if there is no such place
            std::uint64_t offset = 0;
            std::uint64_t identity = 0;
            SegmentNumber first_unlisted = 0; // the edits account for all earlier segments
            MarkedSegment durable{};          // holds only if the edit before this place is valid; see append()
        };

        std::mutex mutex{};
        Place current{};
        Place next{};
        MarkedSegment segment{};
        std::atomic<bool> has_failed{false}; // a place may be out of date; written under the mutex

        KVILT_DECL void prepare(const Place& place) noexcept;
        KVILT_DECL void advance() noexcept;
        // These need the mutex. encode() stores mark_bytes at `to`, or returns false if the edits make a mark needless.
        KVILT_DECL bool encode(const Place& place, char* to) const noexcept;
        KVILT_DECL bool write(const Place& place) const noexcept;
    };
    Mark::Place place_at(std::uint64_t offset, const ManifestState& state, MarkedSegment durable) const noexcept {
        return {file_.get(), offset, state.identity, state.log.unlisted_from, durable};
    }

    // The syncs that keep() has deferred.
    struct Unsynced {
        std::atomic<std::uint32_t> number{0}; // of the kept manifest; 0 once nothing is left to sync
        std::mutex mutex{};                   // guards `files`, and is never held during I/O
        std::shared_ptr<File> files[2]{};     // the manifest and CURRENT, until close_kept()
    };
    KVILT_DECL void close_kept() const noexcept;

    FileSystem* files_;
    std::string directory_;
    std::uint32_t number_ = 0;
    std::uint32_t oldest_ = 1; // the lowest number that may still have a file
    std::unique_ptr<File> file_{};
    std::uint64_t offset_ = 0;
    std::uint64_t reserved_ = 0; // preallocated length of the file
    std::uint64_t first_edit_end_ = 0;
    bool broken_ = false;
    bool edited_ = false;
    bool deferred_ = false;
    bool has_duplicate_frames_ = false;
    std::unique_ptr<Unsynced> unsynced_{}; // allocated by keep()
    std::unique_ptr<Mark> mark_{new Mark};
    ManifestState state_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/manifest.ipp>
#endif
