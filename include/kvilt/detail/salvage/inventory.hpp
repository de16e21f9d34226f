// Finds out which files make up a damaged engine, with as much of its manifest as can be read.
// docs/formats/manifest.md
#pragma once

#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/log/segment_file.hpp>
#include <kvilt/detail/salvage/table_scanner.hpp>
#include <kvilt/detail/table/directory.hpp>

#include <charconv>
#include <map>
#include <string>
#include <vector>

namespace kvilt::salvaging {

// All valid frames of file `number`, wherever they begin.
KVILT_DECL std::vector<Frame> find_frames(Bytes file, std::uint64_t identity, std::uint32_t number);

// The files in the directory of one engine, or in the directory above the shards.
class Inventory {
public:
    // Errc::incompatible: a backup, an unfinished copy, or a later format. A missing directory has no files.
    KVILT_DECL static Result<Inventory> take(const Environment& environment, const std::string& directory);

    std::string directory{};
    engine::ManifestState manifest{};              // without formats if not even those could be read
    bool lists_all_files = false;                  // whether `manifest` says which files are live
    std::vector<std::string> logs{};               // paths
    std::map<std::uint64_t, std::string> tables{}; // paths by number
    std::size_t shard_directories = 0;             // one more than the highest number in a name "shard-N"
    bool has_clock = false;

    KVILT_DECL bool empty() const noexcept;

private:
    Inventory(FileSystem& files, std::string path) : directory(std::move(path)), files_(&files) {}

    KVILT_DECL static std::optional<std::uint32_t> number_behind(Bytes prefix, Bytes name);

    KVILT_DECL Result<void> list();

    std::string manifest_path(std::uint32_t number) const { return directory + "/" + engine::manifest_name(number); }

    // Every checksum depends on the identity of the store, and every header and footer has it. One whose own checksum
    // fails still gets a small vote, because its damage is probably elsewhere. A wrong result validates nothing.
    KVILT_DECL Result<void> elect_identity();

    // Applies every edit of which the frame or its copy is intact. Needs neither CURRENT nor the header of the file.
    KVILT_DECL Result<void> replay(std::uint32_t number);

    FileSystem* files_;
    std::vector<std::uint32_t> manifests_{}; // their numbers, ascending
};

} // namespace kvilt::salvaging

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/inventory.ipp>
#endif
