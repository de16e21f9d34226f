// The files of a backup: their list, and the writer that shares with an earlier backup what has not changed.
// docs/formats/backup.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/env/environment.hpp>

#include <algorithm>
#include <charconv>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

// XXH3 of bytes that come in parts: what `xxhsum -H3` says of a file.
class ContentHash {
public:
    ContentHash() noexcept { XXH3_64bits_reset(&state_); }
    void add(Bytes part) noexcept { XXH3_64bits_update(&state_, part.data(), part.size()); }
    std::uint64_t value() const noexcept { return XXH3_64bits_digest(&state_); }

private:
    XXH3_state_t state_;
};

// Calls Result<void> use(Bytes) for all parts of a file in order.
template <class Use>
Result<void> read_parts(const File& file, Use&& use) {
    KVILT_TRY_ASSIGN(bytes, file.size());
    // One byte more than a small file has, so that the first read finds its end.
    std::string part(static_cast<std::size_t>(std::min<std::uint64_t>(bytes + 1, 1_MiB)), '\0');
    for (std::uint64_t offset = 0;;) {
        KVILT_TRY_ASSIGN(count, file.read_at(offset, part.data(), part.size()));
        if (count != 0) KVILT_TRY(use(Bytes(part).substr(0, count)));
        if (count < part.size()) return {};
        offset += count;
    }
}

// The content of a small file; empty if it does not exist.
KVILT_DECL Result<std::string> read_text(FileSystem& files, const std::string& path);

// The store that a backup was made of. All copies of a store have its identity. A restored backup or a checkpoint has
// another lineage; a copy that was made with `cp -r` differs only in its location.
struct BackupSource {
    static constexpr const char* name = "/SOURCE";
    std::string lineage{};   // empty for a store that kvilt has not made as a copy, and in backups of version 0.6.0
    FileId id{};             // of the directory; only the inode is stored
    std::string directory{}; // where the store was; empty in backups of version 0.6.0

    KVILT_DECL static Result<BackupSource> of_store(FileSystem& files, const std::string& directory);

    KVILT_DECL static Result<BackupSource> of_backup(FileSystem& files, const std::string& backup);

    // Whether this is the same copy of the store as `earlier`. Either the path or the inode may have changed: a store
    // can be renamed, and some file systems number their inodes anew at each mount.
    KVILT_DECL bool continues(const BackupSource& earlier) const noexcept;

    std::string encode() const { return lineage + "\n" + std::to_string(id.inode) + "\n" + directory + "\n"; }
};

// A file of a log is stored in parts, with the offset of each at the end of its name. Removes it from the name, and
// returns it; 0 for other files.
KVILT_DECL std::uint64_t take_offset(std::string& path);

struct BackupFile {
    std::string path{};       // within the backup
    std::uint64_t bytes = 0;  //
    std::uint64_t hash = 0;   // ContentHash
    std::uint64_t origin = 0; // number of the backup that wrote the file: later ones have a hard link to it
};

struct BackupList {
    static constexpr const char* name = "/FILES";

    std::uint64_t made_s = 0; // since 1970
    std::vector<BackupFile> files{};

    KVILT_DECL const BackupFile* find(Bytes path) const noexcept;

    KVILT_DECL std::string encode() const;

    // Returns nothing for text that encode() has not made.
    KVILT_DECL static std::optional<BackupList> decode(Bytes text);

    // Reads the list of a backup. It has no files if it is damaged.
    KVILT_DECL static BackupList read(const Environment& environment, const std::string& directory);

private:
    KVILT_DECL static std::string hexadecimal(std::uint64_t number);
    KVILT_DECL static bool parse(Bytes digits, int base, std::uint64_t& to) noexcept;
};

// For a display of how far a long call is.
struct CopyProgress {
    std::function<void(std::uint64_t done, std::uint64_t all)> show{};
    std::uint64_t done = 0; // bytes
    std::uint64_t all = 0;

    KVILT_DECL void begin(std::uint64_t bytes) noexcept;
    KVILT_DECL void add(std::uint64_t bytes);
};

// Copies a file of a backup and syncs it; only reads it if `to` is empty. Returns whether it is as it was written.
KVILT_DECL Result<bool> copy_backup_file(const Environment& environment, const std::string& path,
                                         const BackupFile& file, std::string to, CopyProgress& progress);

// Writes one backup. Files that the earlier one has with the same bytes become hard links to those.
class BackupWriter {
public:
    struct Place {
        std::uint64_t number = 0;
        std::string directory{};
        BackupList list{};
    };

    BackupWriter(const Environment& environment, Place to, const Place* earlier, CopyProgress& progress)
        : environment_(environment), to_(std::move(to)), earlier_(earlier), progress_(progress) {}

    const Environment& environment() const noexcept { return environment_; }
    const std::string& directory() const noexcept { return to_.directory; }
    BackupList& list() noexcept { return to_.list; }

    // Refuses another store, and a copy of the store while the one that made the last backup is still there: restore()
    // would give the data of the copy to the owner of the original.
    KVILT_DECL Result<void> check_same_store(std::uint64_t identity, const BackupSource& source) const;

    // The size of a file in the earlier backup; 0 if it has none with this path.
    KVILT_DECL std::uint64_t earlier_bytes(const std::string& path) const noexcept;

    // `read(use)` calls Result<void> use(Bytes) for all parts of the content, and returns their errors. We call it
    // again to write what is not shared.
    template <class Read>
    Result<void> add(const std::string& path, std::uint64_t bytes, Read&& read) {
        const BackupFile* const same = earlier_ == nullptr ? nullptr : earlier_->list.find(path);
        if (same != nullptr && same->bytes == bytes) {
            ContentHash hash;
            KVILT_TRY(read([&](Bytes part) {
                hash.add(part);
                progress_.add(part.size());
                return Result<void>();
            }));
            if (hash.value() == same->hash && share(*same)) {
                to_.list.files.push_back(*same);
                return {};
            }
        }
        if (same == nullptr || same->bytes != bytes) progress_.add(bytes);
        return write(path, read);
    }

    // Lists a file that is there already.
    KVILT_DECL Result<void> add_present(const std::string& path);

private:
    std::string place_of(const std::string& path) const { return to_.directory + "/" + path; }

    KVILT_DECL Result<void> check_same_identity(std::uint64_t identity) const;

    // If this fails there is a copy instead: the earlier file is damaged or unreadable, or has too many links.
    KVILT_DECL bool share(const BackupFile& file) const;

    template <class Read>
    Result<void> write(const std::string& path, Read& read) {
        KVILT_TRY_ASSIGN(file, environment_.files->open(place_of(path), OpenMode::create));
        BackupFile added{.path = path, .origin = to_.number};
        ContentHash hash;
        KVILT_TRY(read([&](Bytes part) {
            auto written = file->write_at(added.bytes, part);
            hash.add(part);
            added.bytes += part.size();
            return written;
        }));
        KVILT_TRY(file->sync());
        KVILT_TRY(file->close());
        added.hash = hash.value();
        to_.list.files.push_back(std::move(added));
        return {};
    }

    Environment environment_;
    Place to_;
    const Place* earlier_;
    CopyProgress& progress_;
};

} // namespace kvilt::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/backup_files.ipp>
#endif
