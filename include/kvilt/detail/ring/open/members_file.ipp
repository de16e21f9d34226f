// Definitions for members_file.hpp.
#pragma once

#include <kvilt/detail/ring/open/members_file.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL MembersFile MembersFile::for_departed_node(FileSystem& files, const std::string& directory,
                                                      const std::string& store) {
    return {files, directory, checksum64(store, 0)};
}

KVILT_DECL Result<std::optional<MemberTable>> MembersFile::read() const {
    std::optional<MemberTable> latest;
    KVILT_TRY_ASSIGN(names, files_.list(directory_));
    for (const std::string& name : names) {
        if (!matches_file_name(name)) continue;
        auto table = read(detail::join_path(directory_, name)); // a crash may have left a partial file
        if (table && (!latest || table->version > latest->version)) latest = std::move(table);
    }
    return latest;
}

KVILT_DECL Result<void> MembersFile::write(const MemberTable& table) const {
    const std::string name = name_of(table);
    const std::string path = detail::join_path(directory_, name);
    KVILT_TRY_ASSIGN(names, files_.list(directory_));
    const bool there = std::find(names.begin(), names.end(), name) != names.end(); // left by a failed attempt
    const bool complete = there && read(path);
    KVILT_TRY_ASSIGN(file, complete ? files_.open(path, OpenMode::write) : detail::recreate(files_, path));
    if (!complete) KVILT_TRY(file->write_at(0, encode(table, seed_)));
    KVILT_TRY(file->sync());
    KVILT_TRY(file->close());
    KVILT_TRY(files_.sync_directory(directory_));
    for (const std::string& previous : names)
        if (matches_file_name(previous) && previous != name)
            KVILT_TRY(detail::remove_own(files_, detail::join_path(directory_, previous)));
    return {};
}

KVILT_DECL std::string MembersFile::encode(const MemberTable& table, std::uint64_t seed) {
    std::string encoded = table.encode();
    coding::append(encoded, checksum64(encoded, seed));
    return encoded;
}

KVILT_DECL std::optional<MemberTable> MembersFile::read(const std::string& path) const {
    const auto file = files_.open(path, OpenMode::read);
    if (!file) return std::nullopt;
    const auto bytes = (*file)->size();
    if (!bytes.ok() || *bytes < sizeof(std::uint64_t) || *bytes > bytes_max) return std::nullopt;
    std::string encoded(*bytes, '\0');
    if ((*file)->read_at(0, encoded.data(), encoded.size()).value_or(0) != encoded.size()) return std::nullopt;
    const Bytes table = Bytes(encoded).substr(0, encoded.size() - sizeof(std::uint64_t));
    if (coding::load<std::uint64_t>(encoded.data() + table.size()) != checksum64(table, seed_)) return std::nullopt;
    return MemberTable::decode(table);
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
