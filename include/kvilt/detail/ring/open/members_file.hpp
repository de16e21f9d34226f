// A copy of the member table in the store's own directory. It lets open() find nodes that joined later, even if all of
// the initial nodes have left.
// docs/formats/stamps.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/ring/placement/member_table.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Each table is written to a new file whose name ends in its version. The previous file is removed once the new one is
// durable.
class MembersFile {
public:
    MembersFile(FileSystem& files, std::string directory, std::uint64_t seed = 0)
        : files_(files), directory_(std::move(directory)), seed_(seed) {}

    // Returns the file that a departing node leaves in its directory, unless that directory is below the store's. If
    // the store's directory is lost, the file leads from the departed nodes to the current ones. Its checksum is seeded
    // with the store's path, so it is invalid for a store elsewhere.
    KVILT_DECL static MembersFile for_departed_node(FileSystem& files, const std::string& directory,
                                                    const std::string& store);
    static bool matches_file_name(const std::string& name) noexcept { return detail::is_numbered(name, prefix, 1); }

    // Returns the latest readable table, if there is one.
    KVILT_DECL Result<std::optional<MemberTable>> read() const;

    KVILT_DECL Result<void> write(const MemberTable& table) const;

    static std::string name_of(const MemberTable& table) { return prefix + std::to_string(table.version); }
    KVILT_DECL static std::string encode(const MemberTable& table, std::uint64_t seed = 0);

private:
    static constexpr const char* prefix = "MEMBERS-";

    KVILT_DECL std::optional<MemberTable> read(const std::string& path) const;

    static constexpr std::uint64_t bytes_max = 64 << 20; // larger than any valid table

    FileSystem& files_;
    std::string directory_;
    std::uint64_t seed_; // checksum seed
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/open/members_file.ipp>
#endif
