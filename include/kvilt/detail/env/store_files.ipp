// Definitions for store_files.hpp.
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/env/store_files.hpp>

namespace kvilt::inline KVILT_ABI::detail {

namespace signatures {

inline constexpr std::size_t sector_bytes = 512;

inline bool is_zero(Bytes bytes) noexcept { return bytes.find_first_not_of('\0') == bytes.npos; }

// Whether `head` starts with `magic`, or is a truncated copy of it.
inline bool agrees(Bytes head, Bytes magic) noexcept { return head.starts_with(magic) || magic.starts_with(head); }

inline Result<std::string> read_part(const File& file, std::uint64_t offset, std::size_t count) {
    std::string bytes(count, '\0');
    KVILT_TRY_ASSIGN(got, file.read_at(offset, bytes.data(), count));
    bytes.resize(got);
    return bytes;
}

// A damaged header still counts if either its magic number or the rest of it is intact.
inline bool has_header(std::string head, Bytes magic, std::uint64_t identity) {
    const bool has_magic = agrees(head, magic);
    const auto header = FileHeader::read(head.replace(0, magic.size(), magic), magic.substr(5));
    return header ? identity == 0 || header->identity == identity : has_magic;
}

// Whether `start` contains the trailer of an SSTable's first block, whose lengths imply its own offset.
inline bool has_block_trailer(Bytes start) noexcept {
    for (std::size_t at = 8; at + 16 <= start.size(); at += 8) {
        const std::size_t body = coding::load<std::uint32_t>(start.data() + at);
        const std::size_t payload = coding::load<std::uint32_t>(start.data() + at + 4);
        const std::size_t stored = payload > body / 1024 ? payload : (body + 1023) / 1024;
        if ((stored + 7) / 8 * 8 == at && body % 8 == 0 && payload != 0 && payload <= body &&
            !is_zero(start.substr(at + 8, 2)) && is_zero(start.substr(at + 12, 4)))
            return true;
    }
    return false;
}

// An SSTable has no header, and an unfinished one has no footer either. See docs/formats/table.md.
inline Result<bool> is_table(const File& file, std::uint64_t size, bool temporary, std::uint64_t identity) {
    constexpr std::size_t footer_bytes = 96;
    constexpr std::size_t searched_bytes = 2_MiB;
    KVILT_TRY_ASSIGN(footer, read_part(file, size < footer_bytes ? 0 : size - footer_bytes, footer_bytes));
    if (footer.size() == footer_bytes && footer.starts_with("kvilttbl"))
        return identity == 0 || coding::load<std::uint64_t>(&footer[24]) == identity ||
               coding::load<std::uint64_t>(&footer[88]) != checksum64(Bytes(footer).substr(0, 88), 0);
    KVILT_TRY_ASSIGN(start, read_part(file, 0, size < searched_bytes ? size : searched_bytes));
    if (has_block_trailer(start)) return true;
    if (!temporary || size % 8 != 0) return false;
    for (std::size_t at = 0; at < start.size(); at += sector_bytes)
        if (is_zero(Bytes(start).substr(at, sector_bytes))) return true; // the trailer did not reach the disk
    return size >= searched_bytes && size % 4_KiB == 0;                  // the first record is longer than `start`
}

// A member table starts with the version that its name ends in, an earlier version, and the replication factor.
inline bool is_members(Bytes head, Bytes name) {
    coding::Reader reader(head);
    const std::uint64_t version = reader.varint();
    return name == "MEMBERS-" + std::to_string(version) && reader.varint() <= version && reader.varint() < ' ';
}

// An ownership record holds two inode numbers, two paths and a checksum.
inline bool is_owner(Bytes contents) {
    coding::Reader reader(contents);
    const bool is_binary = reader.bytes(16).find('\0') != Bytes::npos;
    for (int path = 0; path < 2; ++path) static_cast<void>(reader.length_prefixed());
    return reader.ok() && reader.rest().size() == 8 &&
           (is_binary || coding::load<std::uint64_t>(reader.rest().data()) ==
                             checksum64(contents.substr(0, contents.size() - 8), 0));
}

inline Result<bool> matches(const File& file, Bytes name, FileKind kind, std::uint64_t identity) {
    const bool temporary = name.ends_with(".new");
    KVILT_TRY_ASSIGN(size, file.size());
    KVILT_TRY_ASSIGN(head, read_part(file, 0, kind == FileKind::owner ? 16_KiB : sector_bytes));
    if (size == 0) { // these files are complete when they get their names, and eight digits are more likely a date
        const bool renamed = kind == FileKind::timelines || kind == FileKind::clock || kind == FileKind::owner;
        return temporary || (!renamed && !is_numbered(name.substr(name.find('-') + 1), "", 8));
    }
    if (is_zero(Bytes(head).substr(0, sector_bytes))) return true;
    switch (kind) {
    case FileKind::log:
    case FileKind::archive:
        return has_header(head, "kviltlog", identity);
    case FileKind::manifest:
        return has_header(head, "kviltman", identity);
    case FileKind::timelines:
        return has_header(head, "kvilthis", identity);
    case FileKind::table:
        // The file of a custom table policy has a header.
        if (has_header(head, "kviltpgd", identity)) return true;
        return is_table(file, size, temporary, identity);
    case FileKind::members:
        return is_members(head, name);
    case FileKind::current:
        return (size < 40 && agrees(head, "manifest-")) || unfinished_mark.starts_with(head) ||
               backup_mark.starts_with(head);
    case FileKind::clock:
        return head.size() == sector_bytes && size <= 2 * sector_bytes && is_zero(Bytes(head).substr(256));
    case FileKind::owner:
        return is_owner(head);
    case FileKind::lineage:
    case FileKind::lock:
        return is_number_line(head);
    case FileKind::reserved:
        return true;
    case FileKind::probe:
        return Bytes("kvilt").starts_with(head);
    case FileKind::ballast:
        break; // holds only zeros
    }
    return false;
}

} // namespace signatures

KVILT_DECL bool is_numbered(Bytes name, Bytes prefix, std::size_t digits) noexcept {
    return name.starts_with(prefix) && name.size() >= prefix.size() + digits &&
           name.find_first_not_of("0123456789", prefix.size()) == name.npos;
}

KVILT_DECL std::optional<FileKind> kind_of_file(Bytes name) noexcept {
    if (name == "LOCK") return FileKind::lock;
    if (name == "LINEAGE") return FileKind::lineage;
    if (name == "ballast" || name == "KVILT-BALLAST") return FileKind::ballast;
    if (is_numbered(name, "manifest-", 6)) return FileKind::manifest;
    if (is_numbered(name, "MEMBERS-", 1)) return FileKind::members;
    const std::size_t dash = name.rfind('-');
    if (is_numbered(name.substr(0, dash), "history-", 6) && is_numbered(name.substr(dash), "-", 1))
        return FileKind::archive;
    while (name.ends_with(".new")) name.remove_suffix(4);
    if (is_numbered(name, "log-", 6)) return FileKind::log;
    if (is_numbered(name, "table-", 6)) return FileKind::table;
    if (name == "CURRENT") return FileKind::current;
    if (name == "HISTORY") return FileKind::timelines;
    if (name == "CLOCK") return FileKind::clock;
    if (name == "KVILT-CATALOGUE" || name == "KVILT-LOADING" || name == restored_name) return FileKind::reserved;
    if (name == moving_name || name == rebuilding_name || name == directory_history_name) return FileKind::reserved;
    if (name.starts_with(undone_prefix)) return FileKind::reserved;
    if (name == "OWNER") return FileKind::owner;
    if (name == "latency-probe") return FileKind::probe;
    return std::nullopt;
}

KVILT_DECL bool is_made_by_system(Bytes name) noexcept {
    if (name.starts_with("._")) name.remove_prefix(2); // macOS keeps extended attributes in such files on exFAT
    for (const char* known : {"lost+found", "System Volume Information", "$RECYCLE.BIN", "$Recycle.Bin", "desktop.ini",
                              "Thumbs.db", ".DS_Store", ".fseventsd", ".Spotlight-V100", ".TemporaryItems", ".Trashes"})
        if (name == known) return true;
    return is_numbered(name, ".Trash-", 1);
}

KVILT_DECL bool counts_as_empty(const std::vector<std::string>& names) noexcept {
    for (const std::string& name : names)
        if (!is_made_by_system(name)) return false;
    return true;
}

KVILT_DECL bool holds_only_other_files(FileSystem& files, const std::string& directory) {
    const auto names = files.list(directory).value_or(std::vector<std::string>());
    for (const std::string& name : names)
        if (kind_of_file(name) || name.starts_with("KVILT-")) return false;
    return !counts_as_empty(names);
}

KVILT_DECL bool is_number_line(Bytes text) noexcept {
    if (text.ends_with('\n')) text.remove_suffix(1);
    return text.size() <= 20 && (is_numbered(text, "", 0) || signatures::is_zero(text));
}

KVILT_DECL Result<std::string> read_head(FileSystem& files, const std::string& path, std::size_t count) {
    KVILT_TRY_ASSIGN(file, files.open(path, OpenMode::read));
    return signatures::read_part(*file, 0, count);
}

KVILT_DECL Result<Origin> origin_of(FileSystem& files, const std::string& path, std::uint64_t identity) {
    const Bytes name = Bytes(path).substr(path.rfind('/') + 1);
    const auto kind = kind_of_file(name);
    if (!kind) return Origin::other;
    if (const auto status = files.status(path); status && status->is_special) return Origin::other;
    auto file = files.open(path, OpenMode::read);
    if (!file && file.error() == Errc::not_found) return Origin::missing;
    if (!file && file.error().os_code == EISDIR) return Origin::other;
    if (!file) return std::unexpected(std::move(file).error());
    KVILT_TRY_ASSIGN(recognized, signatures::matches(**file, name, *kind, identity));
    return recognized ? Origin::store : Origin::other;
}

KVILT_DECL bool may_hold_records(FileSystem& files, const std::string& directory, const std::string& name) {
    const auto kind = kind_of_file(name);
    return (kind == FileKind::log || kind == FileKind::table) &&
           origin_of(files, directory + "/" + name).value_or(Origin::store) == Origin::store;
}

KVILT_DECL Result<void> remove_own(FileSystem& files, const std::string& path, std::uint64_t identity) {
    KVILT_TRY_ASSIGN(origin, origin_of(files, path, identity));
    return origin == Origin::store ? files.remove(path) : Result<void>();
}

KVILT_DECL Result<void> check_replaceable(FileSystem& files, const std::string& path) {
    KVILT_TRY_ASSIGN(origin, origin_of(files, path));
    if (origin != Origin::other) return {};
    return failure(Errc::exists, "create",
                   path + " is not a kvilt file, or is damaged, and the store needs its name: move it elsewhere");
}

KVILT_DECL Result<std::unique_ptr<File>> recreate(FileSystem& files, const std::string& path) {
    KVILT_ASSERT(kind_of_file(Bytes(path).substr(path.rfind('/') + 1)).has_value()); // or no one could clean it up
    auto file = files.open(path, OpenMode::create);
    if (file || file.error() != Errc::exists) return file;
    const auto replaceable = check_replaceable(files, path);
    if (!replaceable && replaceable.error().os_code == EACCES) return file; // another user's file
    KVILT_TRY(replaceable);
    KVILT_TRY(files.remove(path));
    return files.open(path, OpenMode::create);
}

KVILT_DECL Result<std::unique_ptr<File>> create_temporary(FileSystem& files, std::string& path) {
    constexpr int attempts_max = 16;
    for (int attempt = 1;; ++attempt, path += ".new")
        if (auto file = recreate(files, path); file || file.error() != Errc::exists || attempt == attempts_max)
            return file;
}

KVILT_DECL Result<void> replace_durably(FileSystem& files, const std::string& directory, Bytes name, Bytes contents) {
    std::string temporary = join_path(directory, name) + ".new";
    KVILT_TRY_ASSIGN(file, create_temporary(files, temporary));
    KVILT_TRY(file->write_at(0, contents));
    KVILT_TRY(file->sync());
    KVILT_TRY(file->close());
    KVILT_TRY(files.rename(temporary, join_path(directory, name)));
    return files.sync_directory(directory);
}

} // namespace kvilt::inline KVILT_ABI::detail
