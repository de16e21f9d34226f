// Definitions for backup_files.hpp.
#pragma once

#include <kvilt/detail/engine/backup_files.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL Result<std::string> read_text(FileSystem& files, const std::string& path) {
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

KVILT_DECL Result<BackupSource> BackupSource::of_store(FileSystem& files, const std::string& directory) {
    KVILT_TRY_ASSIGN(text, read_text(files, detail::join_path(directory, Manifest::lineage_name)));
    KVILT_TRY_ASSIGN(id, files.identify(directory));
    return BackupSource{text.substr(0, text.find('\n')), id, directory};
}

KVILT_DECL Result<BackupSource> BackupSource::of_backup(FileSystem& files, const std::string& backup) {
    KVILT_TRY_ASSIGN(text, read_text(files, detail::join_path(backup, name)));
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

KVILT_DECL bool BackupSource::continues(const BackupSource& earlier) const noexcept {
    const bool located = !directory.empty() && !earlier.directory.empty();
    return lineage == earlier.lineage && (!located || directory == earlier.directory || id.inode == earlier.id.inode);
}

KVILT_DECL std::uint64_t take_offset(std::string& path) {
    const std::size_t dot = path.rfind('.');
    if (dot == path.npos || !detail::file_name_of(path).starts_with("log-")) return 0;
    std::uint64_t offset = 0;
    std::from_chars(path.data() + dot + 1, path.data() + path.size(), offset);
    path.resize(dot);
    return offset;
}

KVILT_DECL std::string BackupList::encode() const {
    std::string text = replicas.empty() ? "kvilt backup 1\n" : "kvilt backup 2\n";
    text += "made " + std::to_string(made_s) + "\n";
    for (const MirrorReplica& replica : replicas)
        text += "replica " + std::to_string(replica.node) + " " + hexadecimal(replica.identity) + "\n";
    for (const BackupFile& file : files)
        text += hexadecimal(file.hash) + " " + std::to_string(file.origin) + " " + std::to_string(file.bytes) + " " +
                file.path + "\n";
    return text + "end " + hexadecimal(checksum64(text, 0)) + "\n";
}

KVILT_DECL std::optional<BackupList> BackupList::decode(Bytes text) {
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
    const Bytes version = take('\n');
    if (take(' ') != "made" || !parse(take('\n'), 10, list.made_s)) return {};
    for (std::uint64_t node = 0, identity = 0; rest.starts_with("replica ");) {
        take(' ');
        if (!parse(take(' '), 10, node) || node > UINT32_MAX || !parse(take('\n'), 16, identity)) return {};
        list.replicas.push_back({static_cast<std::uint32_t>(node), identity});
    }
    if (version != (list.replicas.empty() ? "kvilt backup 1" : "kvilt backup 2")) return {};
    while (!rest.empty()) {
        BackupFile file;
        const bool valid =
            parse(take(' '), 16, file.hash) && parse(take(' '), 10, file.origin) && parse(take(' '), 10, file.bytes);
        file.path = take('\n');
        if (!valid || file.path.empty() || !detail::root_of(file.path).empty() ||
            file.path.find("..") != std::string::npos)
            return std::nullopt;
        list.files.push_back(std::move(file));
    }
    return list;
}

KVILT_DECL BackupList BackupList::read(const Environment& environment, const std::string& directory) {
    return decode(read_text(*environment.files, detail::join_path(directory, name)).value_or(""))
        .value_or(BackupList());
}

KVILT_DECL std::string BackupList::hexadecimal(std::uint64_t number) {
    std::string digits(16, '0');
    for (std::size_t at = 16; at > 0; number >>= 4) digits[--at] = "0123456789abcdef"[number & 15];
    return digits;
}

KVILT_DECL bool BackupList::parse(Bytes digits, int base, std::uint64_t& to) noexcept {
    const char* const end = digits.data() + digits.size();
    const auto parsed = std::from_chars(digits.data(), end, to, base);
    return parsed.ec == std::errc{} && parsed.ptr == end;
}

KVILT_DECL void CopyProgress::begin(std::uint64_t bytes) noexcept {
    done = 0;
    all = bytes;
}

KVILT_DECL void CopyProgress::add(std::uint64_t bytes) {
    done += bytes;
    if (show) show(done, all);
}

KVILT_DECL Result<bool> copy_backup_file(const Environment& environment, const std::string& path,
                                         const BackupFile& file, std::string to, CopyProgress& progress) {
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

KVILT_DECL Result<void> BackupWriter::check_same_store(std::uint64_t identity, const BackupSource& source) const {
    if (earlier_ == nullptr) return {};
    KVILT_TRY(check_same_identity(identity));
    FileSystem& files = *environment_.files;
    KVILT_TRY_ASSIGN(last, BackupSource::of_backup(files, earlier_->directory));
    if (last.directory.empty() || last.directory == source.directory) return {};
    const auto there = BackupSource::of_store(files, last.directory);
    if (!there || there->id == source.id || there->lineage != last.lineage) return {};
    if (source.lineage == last.lineage && source.id.inode == last.id.inode && there->id.inode != last.id.inode)
        return {}; // the store was renamed, and a copy now occupies its old path
    const auto manifest = Manifest::read(environment_, last.directory);
    if (!manifest || manifest->identity() != identity) return {};
    return failure(Errc::exists, "back up",
                   earlier_->directory + " is a backup of " + last.directory +
                       ", another copy of this store that still exists: choose a new directory for the backups of " +
                       source.directory + ", or move the other copy away if this one replaces it");
}

KVILT_DECL const BackupFile* BackupWriter::find_earlier(Bytes path) const noexcept {
    const auto found = earlier_files_.find(path);
    return found == earlier_files_.end() ? nullptr : found->second;
}

KVILT_DECL std::uint64_t BackupWriter::earlier_bytes(const std::string& path) const noexcept {
    const BackupFile* const file = find_earlier(path);
    return file == nullptr ? 0 : file->bytes;
}

KVILT_DECL Result<void> BackupWriter::add(const std::string& path, std::uint64_t bytes, Read read) {
    const BackupFile* const same = find_earlier(path);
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

KVILT_DECL Result<void> BackupWriter::write(const std::string& path, Read read) {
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

KVILT_DECL Result<void> BackupWriter::add_file(const std::string& path, std::uint64_t bytes, const File& file) {
    return add(path, bytes, [&](Use use) { return read_parts(file, use); });
}

KVILT_DECL Result<void> BackupWriter::add_manifest(const std::string& place, const ManifestState& manifest) {
    const std::string folder = place_of(place); // ends with a slash
    auto made = Manifest::create(environment_, folder, manifest);
    if (!made) return std::unexpected(std::move(made).error());
    KVILT_TRY_ASSIGN(file, environment_.files->open(folder + manifest_name(1), OpenMode::write));
    KVILT_TRY(file->resize(made->bytes())); // trim the space reserved for further edits
    KVILT_TRY(file->sync());
    KVILT_TRY(add_existing(place + manifest_name(1)));
    return Manifest::mark_backup(environment_, folder);
}

KVILT_DECL Result<void> BackupWriter::add_existing(const std::string& path) {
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

KVILT_DECL Result<void> BackupWriter::check_same_identity(std::uint64_t identity) const {
    const auto file =
        environment_.files->open(detail::join_path(earlier_->directory, manifest_name(1)), OpenMode::read);
    char bytes[FileHeader::bytes] = {};
    // Ignore an unreadable manifest here. verify() will report it.
    if (!file || !(*file)->read_at(0, bytes, sizeof bytes).ok()) return {};
    const auto header = FileHeader::read({bytes, sizeof bytes}, "man");
    if (!header || header->identity == identity) return {};
    return failure(Errc::exists, "back up",
                   earlier_->directory + " is a backup of another store: choose a new directory");
}

KVILT_DECL bool BackupWriter::share(const BackupFile& file) const {
    const std::string earlier = detail::join_path(earlier_->directory, file.path);
    CopyProgress unseen;
    return copy_backup_file(environment_, earlier, file, {}, unseen).value_or(false) &&
           environment_.files->link(earlier, place_of(file.path)).has_value();
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
