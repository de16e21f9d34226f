// Definitions for members_file.hpp.
#pragma once

#include <kvilt/detail/ring/open/members_file.hpp>

namespace kvilt::cluster {

KVILT_DECL MembersFile MembersFile::of_former_node(FileSystem& files, const std::string& directory,
                                                   const std::string& store) {
    return {files, directory, checksum64(store, 0)};
}

KVILT_DECL Result<std::optional<MemberTable>> MembersFile::read() const {
    std::optional<MemberTable> latest;
    KVILT_TRY_ASSIGN(names, files_.list(directory_));
    for (const std::string& name : names) {
        if (!is_its_name(name)) continue;
        auto table = read(directory_ + "/" + name); // a crash may have left a partial file
        if (table && (!latest || table->version > latest->version)) latest = std::move(table);
    }
    return latest;
}

KVILT_DECL Result<void> MembersFile::write(const MemberTable& table) const {
    const std::string name = name_of(table);
    const std::string path = directory_ + "/" + name;
    KVILT_TRY_ASSIGN(names, files_.list(directory_));
    const bool there = std::find(names.begin(), names.end(), name) != names.end(); // left by a failed attempt
    const bool complete = there && read(path);
    if (there && !complete) KVILT_TRY(files_.remove(path));
    KVILT_TRY_ASSIGN(file, files_.open(path, complete ? OpenMode::write : OpenMode::create));
    if (!complete) KVILT_TRY(file->write_at(0, text_of(table, seed_)));
    KVILT_TRY(file->sync());
    KVILT_TRY(file->close());
    KVILT_TRY(files_.sync_directory(directory_));
    for (const std::string& former : names)
        if (is_its_name(former) && former != name) KVILT_TRY(files_.remove(directory_ + "/" + former));
    return {};
}

KVILT_DECL std::string MembersFile::text_of(const MemberTable& table, std::uint64_t seed) {
    std::string text = table.text();
    coding::append(text, checksum64(text, seed));
    return text;
}

KVILT_DECL std::optional<MemberTable> MembersFile::read(const std::string& path) const {
    const auto file = files_.open(path, OpenMode::read);
    if (!file) return std::nullopt;
    const auto bytes = (*file)->size();
    if (!bytes || *bytes < sizeof(std::uint64_t) || *bytes > bytes_max) return std::nullopt;
    std::string text(*bytes, '\0');
    if ((*file)->read_at(0, text.data(), text.size()).value_or(0) != text.size()) return std::nullopt;
    const Bytes table = Bytes(text).substr(0, text.size() - sizeof(std::uint64_t));
    if (coding::load<std::uint64_t>(text.data() + table.size()) != checksum64(table, seed_)) return std::nullopt;
    return MemberTable::read(table);
}

} // namespace kvilt::cluster
