// The file list of a backup, and the writer that shares unchanged files with the previous backup.
// docs/formats/backup.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/engine/any_engines.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/env/environment.hpp>

#include <algorithm>
#include <charconv>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A streaming XXH3 hash. For a whole file, the result matches the output of `xxhsum -H3`.
class ContentHash {
public:
    ContentHash() noexcept { XXH3_64bits_reset(&state_); }
    void add(Bytes part) noexcept { XXH3_64bits_update(&state_, part.data(), part.size()); }
    std::uint64_t value() const noexcept { return XXH3_64bits_digest(&state_); }

private:
    XXH3_state_t state_;
};

// Reads a file in chunks, and calls `use(Bytes)`, which returns Result<void>, for each chunk in order.
template <class Use>
Result<void> read_parts(const File& file, Use&& use) {
    KVILT_TRY_ASSIGN(bytes, file.size());
    // The extra byte lets the first read of a small file detect its end.
    std::string part(static_cast<std::size_t>(std::min<std::uint64_t>(bytes + 1, 1_MiB)), '\0');
    for (std::uint64_t offset = 0;;) {
        KVILT_TRY_ASSIGN(count, file.read_at(offset, part.data(), part.size()));
        if (count != 0) KVILT_TRY(use(Bytes(part).substr(0, count)));
        if (count < part.size()) return {};
        offset += count;
    }
}

// Returns the contents of a small file, or an empty string if it does not exist.
KVILT_DECL Result<std::string> read_text(FileSystem& files, const std::string& path);

// Identifies the store that a backup was taken from. All copies of a store share its identity, so two other things tell
// them apart. A restored backup or a checkpoint gets a new lineage (see Manifest::lineage_name), and a copy made with
// `cp -r` has a different location.
struct BackupSource {
    static constexpr const char* name = "SOURCE";
    // Set only if kvilt created the store as a copy of another. Backups made by kvilt 0.6.0 do not record it.
    std::string lineage{};
    FileId id{};             // identifies the directory; only the inode is stored
    std::string directory{}; // the store's path; empty in 0.6.0 backups

    KVILT_DECL static Result<BackupSource> of_store(FileSystem& files, const std::string& directory);

    KVILT_DECL static Result<BackupSource> of_backup(FileSystem& files, const std::string& backup);

    // Returns true if this is the same copy of the store as `earlier`. Either the path or the inode may differ, because
    // a store can be renamed and some file systems assign new inode numbers on every mount.
    KVILT_DECL bool continues(const BackupSource& earlier) const noexcept;

    std::string encode() const { return lineage + "\n" + std::to_string(id.inode) + "\n" + directory + "\n"; }
};

// A log file is stored in parts whose names end with their offsets. Strips that suffix from `path` and returns the
// offset, or returns 0 for any other file.
KVILT_DECL std::uint64_t take_offset(std::string& path);

struct BackupFile {
    std::string path{}; // relative to the backup
    std::uint64_t bytes = 0;
    std::uint64_t hash = 0;   // computed by ContentHash
    std::uint64_t origin = 0; // the backup that wrote the file; later backups hard-link to it
};

struct BackupList {
    static constexpr const char* name = "FILES";

    std::uint64_t made_s = 0; // creation time in seconds since the Unix epoch
    std::vector<BackupFile> files{};
    std::vector<MirrorReplica> replicas{}; // the backup has the files of the first, which also stand for the others

    KVILT_DECL std::string encode() const;

    // Returns nullopt unless `text` is a valid result of encode().
    KVILT_DECL static std::optional<BackupList> decode(Bytes text);

    // Reads a backup's file list. Returns an empty list if it is missing or damaged.
    KVILT_DECL static BackupList read(const Environment& environment, const std::string& directory);

private:
    KVILT_DECL static std::string hexadecimal(std::uint64_t number);
    KVILT_DECL static bool parse(Bytes digits, int base, std::uint64_t& to) noexcept;
};

// Reports the progress of a long-running copy.
struct CopyProgress {
    std::function<void(std::uint64_t done, std::uint64_t all)> show{};
    std::uint64_t done = 0; // bytes
    std::uint64_t all = 0;

    KVILT_DECL void begin(std::uint64_t bytes) noexcept;
    KVILT_DECL void add(std::uint64_t bytes);
};

// Copies and syncs one file of a backup, or only reads it if `to` is empty. Returns true if the file exists and its
// size and hash match the list.
KVILT_DECL Result<bool> copy_backup_file(const Environment& environment, const std::string& path,
                                         const BackupFile& file, std::string to, CopyProgress& progress);

// Writes one backup. Files that are unchanged since the previous backup become hard links to its files.
class BackupWriter final : public BackupTarget {
public:
    struct Place {
        std::uint64_t number = 0;
        std::string directory{};
        BackupList list{};
    };

    BackupWriter(const Environment& environment, Place to, const Place* earlier, CopyProgress& progress)
        : environment_(environment), to_(std::move(to)), earlier_(earlier), progress_(progress) {
        if (earlier != nullptr)
            for (const BackupFile& file : earlier->list.files) earlier_files_.emplace(file.path, &file);
    }

    const Environment& environment() const noexcept override { return environment_; }
    const std::string& directory() const noexcept override { return to_.directory; }
    BackupList& list() noexcept { return to_.list; }

    // Fails if the previous backup was taken from a different store. A copy of the same store is rejected too, as long
    // as the store that the previous backup came from still exists. Otherwise restore() would give the copy's data to
    // the owner of the original.
    KVILT_DECL Result<void> check_same_store(std::uint64_t identity, const BackupSource& source) const;

    KVILT_DECL std::uint64_t earlier_bytes(const std::string& path) const noexcept override;
    KVILT_DECL Result<void> add(const std::string& path, std::uint64_t bytes, Read read) override;
    KVILT_DECL Result<void> add_file(const std::string& path, std::uint64_t bytes, const File& file) override;
    KVILT_DECL Result<void> add_existing(const std::string& path) override;
    KVILT_DECL Result<void> add_manifest(const std::string& place, const ManifestState& manifest) override;

private:
    std::string place_of(const std::string& path) const { return detail::join_path(to_.directory, path); }

    KVILT_DECL const BackupFile* find_earlier(Bytes path) const noexcept;

    KVILT_DECL Result<void> check_same_identity(std::uint64_t identity) const;

    // Hard-links to the previous backup's file. Returns false if that file is damaged, is unreadable or has too many
    // links, in which case the caller writes a copy.
    KVILT_DECL bool share(const BackupFile& file) const;

    KVILT_DECL Result<void> write(const std::string& path, Read read);

    Environment environment_;
    Place to_;
    const Place* earlier_;
    std::map<Bytes, const BackupFile*> earlier_files_{}; // by path
    CopyProgress& progress_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/backup_files.ipp>
#endif
