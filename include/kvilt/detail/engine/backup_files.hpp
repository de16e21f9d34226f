// The files of a backup: their list, and the writer that shares with an earlier backup what has not changed.
// docs/formats/backup.md
#pragma once

#include <kvilt/detail/core/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/frame.hpp>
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
inline Result<std::string> read_text(FileSystem& files, const std::string& path) {
    std::string text;
    const auto file = files.open(path, OpenMode::read);
    if (!file && file.error() == Errc::not_found) return text;
    if (!file) return std::unexpected(file.error());
    KVILT_TRY_ASSIGN(bytes, (*file)->size());
    text.resize(static_cast<std::size_t>(bytes));
    KVILT_TRY_ASSIGN(count, (*file)->read_at(0, text.data(), text.size()));
    text.resize(count);
    return text;
}

// The store that a backup was made of. All copies of a store have its identity. A restored backup or a checkpoint has
// another lineage; a copy that was made with `cp -r` differs only in its location.
struct BackupSource {
    static constexpr const char* name = "/SOURCE";
    std::string lineage{};   // empty for a store that kvilt has not made as a copy, and in backups of version 0.6.0
    FileId id{};             // of the directory; only the inode is stored
    std::string directory{}; // where the store was; empty in backups of version 0.6.0

    static Result<BackupSource> of_store(FileSystem& files, const std::string& directory) {
        KVILT_TRY_ASSIGN(text, read_text(files, directory + Manifest::lineage_name));
        KVILT_TRY_ASSIGN(id, files.identify(directory));
        return BackupSource{text.substr(0, text.find('\n')), id, directory};
    }

    static Result<BackupSource> of_backup(FileSystem& files, const std::string& backup) {
        KVILT_TRY_ASSIGN(text, read_text(files, backup + name));
        BackupSource source{.lineage = text};
        const std::size_t first = text.find('\n');
        const std::size_t second = first == text.npos ? first : text.find('\n', first + 1);
        if (second == text.npos) return source;
        source.lineage.resize(first);
        std::from_chars(text.data() + first + 1, text.data() + second, source.id.inode);
        source.directory = text.substr(second + 1);
        if (source.directory.ends_with('\n')) source.directory.pop_back();
        return source;
    }

    // Whether this is the same copy of the store as `earlier`. Either the path or the inode may have changed: a store
    // can be renamed, and some file systems number their inodes anew at each mount.
    bool continues(const BackupSource& earlier) const noexcept {
        const bool located = !directory.empty() && !earlier.directory.empty();
        return lineage == earlier.lineage &&
               (!located || directory == earlier.directory || id.inode == earlier.id.inode);
    }

    std::string encode() const { return lineage + "\n" + std::to_string(id.inode) + "\n" + directory + "\n"; }
};

// A file of a log is stored in parts, with the offset of each at the end of its name. Removes it from the name, and
// returns it; 0 for other files.
inline std::uint64_t take_offset(std::string& path) {
    const std::size_t dot = path.rfind('.');
    const std::size_t name = path.rfind('/') + 1;
    if (dot == path.npos || !Bytes(path).substr(name).starts_with("log-")) return 0;
    std::uint64_t offset = 0;
    std::from_chars(path.data() + dot + 1, path.data() + path.size(), offset);
    path.resize(dot);
    return offset;
}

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

    const BackupFile* find(Bytes path) const noexcept {
        const auto found =
            std::find_if(files.begin(), files.end(), [&](const auto& file) { return file.path == path; });
        return found == files.end() ? nullptr : &*found;
    }

    std::string encode() const {
        std::string text = "kvilt backup 1\nmade " + std::to_string(made_s) + "\n";
        for (const BackupFile& file : files)
            text += hexadecimal(file.hash) + " " + std::to_string(file.origin) + " " + std::to_string(file.bytes) +
                    " " + file.path + "\n";
        return text + "end " + hexadecimal(checksum64(text, 0)) + "\n";
    }

    // Returns nothing for text that encode() has not made.
    static std::optional<BackupList> decode(Bytes text) {
        constexpr std::size_t last_line = 4 + 16 + 1;
        if (text.size() < last_line) return std::nullopt;
        Bytes rest = text.substr(0, text.size() - last_line);
        if (text.substr(rest.size()) != "end " + hexadecimal(checksum64(rest, 0)) + "\n") return std::nullopt;
        const auto take = [&rest](char end) {
            const Bytes word = rest.substr(0, rest.find(end));
            rest.remove_prefix(std::min(rest.size(), word.size() + 1));
            return word;
        };
        BackupList list;
        if (take('\n') != "kvilt backup 1" || take(' ') != "made" || !parse(take('\n'), 10, list.made_s)) return {};
        while (!rest.empty()) {
            BackupFile file;
            const bool valid = parse(take(' '), 16, file.hash) && parse(take(' '), 10, file.origin) &&
                               parse(take(' '), 10, file.bytes);
            file.path = take('\n');
            if (!valid || file.path.empty() || file.path.front() == '/' || file.path.find("..") != std::string::npos)
                return std::nullopt;
            list.files.push_back(std::move(file));
        }
        return list;
    }

    // Reads the list of a backup. It has no files if it is damaged.
    static BackupList read(const Environment& environment, const std::string& directory) {
        return decode(read_text(*environment.files, directory + name).value_or("")).value_or(BackupList());
    }

private:
    static std::string hexadecimal(std::uint64_t number) {
        std::string digits(16, '0');
        for (std::size_t at = 16; at > 0; number >>= 4) digits[--at] = "0123456789abcdef"[number & 15];
        return digits;
    }
    static bool parse(Bytes digits, int base, std::uint64_t& to) noexcept {
        const char* const end = digits.data() + digits.size();
        const auto parsed = std::from_chars(digits.data(), end, to, base);
        return parsed.ec == std::errc{} && parsed.ptr == end;
    }
};

// For a display of how far a long call is.
struct CopyProgress {
    std::function<void(std::uint64_t done, std::uint64_t all)> show{};
    std::uint64_t done = 0; // bytes
    std::uint64_t all = 0;

    void begin(std::uint64_t bytes) noexcept {
        done = 0;
        all = bytes;
    }
    void add(std::uint64_t bytes) {
        done += bytes;
        if (show) show(done, all);
    }
};

// Copies a file of a backup and syncs it; only reads it if `to` is empty. Returns whether it is as it was written.
inline Result<bool> copy_backup_file(const Environment& environment, const std::string& path, const BackupFile& file,
                                     std::string to, CopyProgress& progress) {
    const auto from = environment.files->open(path, OpenMode::read);
    if (!from && from.error() == Errc::not_found) return false;
    if (!from) return std::unexpected(from.error());
    std::unique_ptr<File> target;
    const std::uint64_t offset = take_offset(to);
    if (!to.empty()) {
        KVILT_TRY_ASSIGN(opened, environment.files->open(to, offset == 0 ? OpenMode::create : OpenMode::write));
        target = std::move(opened);
    }
    ContentHash hash;
    std::uint64_t bytes = 0;
    KVILT_TRY(read_parts(**from, [&](Bytes part) {
        auto written = target == nullptr ? Result<void>() : target->write_at(offset + bytes, part);
        hash.add(part);
        bytes += part.size();
        progress.add(part.size());
        return written;
    }));
    if (target != nullptr) KVILT_TRY(target->sync());
    return bytes == file.bytes && hash.value() == file.hash;
}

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
    Result<void> check_same_store(std::uint64_t identity, const BackupSource& source) const {
        if (earlier_ == nullptr) return {};
        KVILT_TRY(check_same_identity(identity));
        FileSystem& files = *environment_.files;
        KVILT_TRY_ASSIGN(last, BackupSource::of_backup(files, earlier_->directory));
        if (last.directory.empty() || last.directory == source.directory) return {};
        const auto there = BackupSource::of_store(files, last.directory);
        if (!there || there->id == source.id || there->lineage != last.lineage) return {};
        if (source.lineage == last.lineage && source.id.inode == last.id.inode && there->id.inode != last.id.inode)
            return {}; // the store was renamed, and a copy has taken its place
        const auto manifest = Manifest::read(environment_, last.directory);
        if (!manifest || manifest->identity() != identity) return {};
        return failure(
            Errc::exists, "back up",
            earlier_->directory + " is a backup of " + last.directory +
                ", another copy of this store that still exists: choose a new directory for the backups of " +
                source.directory + ", or move the other copy away if this one replaces it");
    }

    // The size of a file in the earlier backup; 0 if it has none with this path.
    std::uint64_t earlier_bytes(const std::string& path) const noexcept {
        const BackupFile* const file = earlier_ == nullptr ? nullptr : earlier_->list.find(path);
        return file == nullptr ? 0 : file->bytes;
    }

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
    Result<void> add_present(const std::string& path) {
        KVILT_TRY_ASSIGN(file, environment_.files->open(place_of(path), OpenMode::read));
        BackupFile added{.path = path, .origin = to_.number};
        ContentHash hash;
        KVILT_TRY(read_parts(*file, [&](Bytes part) {
            hash.add(part);
            added.bytes += part.size();
            return Result<void>();
        }));
        added.hash = hash.value();
        to_.list.files.push_back(std::move(added));
        return {};
    }

private:
    std::string place_of(const std::string& path) const { return to_.directory + "/" + path; }

    Result<void> check_same_identity(std::uint64_t identity) const {
        const auto file = environment_.files->open(earlier_->directory + "/" + manifest_name(1), OpenMode::read);
        char bytes[FileHeader::bytes] = {};
        if (!file || !(*file)->read_at(0, bytes, sizeof bytes)) return {}; // verify() reports that
        const auto header = FileHeader::read({bytes, sizeof bytes}, "man");
        if (!header || header->identity == identity) return {};
        return failure(Errc::exists, "back up",
                       earlier_->directory + " is a backup of another store: choose a new directory");
    }

    // If this fails there is a copy instead: the earlier file is damaged or unreadable, or has too many links.
    bool share(const BackupFile& file) const {
        const std::string earlier = earlier_->directory + "/" + file.path;
        CopyProgress unseen;
        return copy_backup_file(environment_, earlier, file, {}, unseen).value_or(false) &&
               environment_.files->link(earlier, place_of(file.path)).has_value();
    }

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
