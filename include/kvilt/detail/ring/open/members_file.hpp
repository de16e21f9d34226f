// A copy of the table of members in the store's own directory. At opening it leads to nodes that joined later, even if
// all first nodes have left.
// docs/formats/stamps.md
#pragma once

#include <kvilt/detail/core/checksum.hpp>
#include <kvilt/detail/ring/placement/member_table.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::cluster {

// One file for each table, whose name ends with the table's version. The former file is removed when the new one is
// durable.
class MembersFile {
public:
    MembersFile(FileSystem& files, std::string directory, std::uint64_t seed = 0)
        : files_(files), directory_(std::move(directory)), seed_(seed) {}

    // What a node that leaves puts into its directory, if that is not below the store's. If the store's directory is
    // lost, this file leads from the former nodes to the present ones. It is invalid for a store in another directory.
    static MembersFile of_former_node(FileSystem& files, const std::string& directory, const std::string& store) {
        return {files, directory, checksum64(store, 0)};
    }
    static bool is_its_name(const std::string& name) noexcept { return name.starts_with(prefix); }

    // Returns the latest readable table, if there is one.
    Result<std::optional<MemberTable>> read() const {
        std::optional<MemberTable> latest;
        KVILT_TRY_ASSIGN(names, files_.list(directory_));
        for (const std::string& name : names) {
            if (!is_its_name(name)) continue;
            auto table = read(directory_ + "/" + name); // a crash may have left a part of a file
            if (table && (!latest || table->version > latest->version)) latest = std::move(table);
        }
        return latest;
    }

    Result<void> write(const MemberTable& table) const {
        const std::string name = name_of(table);
        const std::string path = directory_ + "/" + name;
        KVILT_TRY_ASSIGN(names, files_.list(directory_));
        const bool there = std::find(names.begin(), names.end(), name) != names.end(); // after an error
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

    static std::string name_of(const MemberTable& table) { return prefix + std::to_string(table.version); }
    static std::string text_of(const MemberTable& table, std::uint64_t seed = 0) {
        std::string text = table.text();
        coding::append(text, checksum64(text, seed));
        return text;
    }

private:
    static constexpr const char* prefix = "MEMBERS-";

    std::optional<MemberTable> read(const std::string& path) const {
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

    static constexpr std::uint64_t bytes_max = 64 << 20; // no table is that large

    FileSystem& files_;
    std::string directory_;
    std::uint64_t seed_; // of the checksum
};

} // namespace kvilt::cluster
