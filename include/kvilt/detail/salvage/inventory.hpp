// Determines which files make up a damaged engine, using whatever part of its manifest is readable.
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

namespace kvilt::inline KVILT_ABI::detail::salvage {

// Returns every valid frame in file `number`, resynchronizing after damage.
KVILT_DECL std::vector<Frame> find_frames(Bytes file, std::uint64_t identity, std::uint32_t number);

// The files in one engine's directory, or in the parent directory of the shards.
class Inventory {
public:
    // Fails with Errc::incompatible for a backup, an unfinished copy or a newer format. A missing directory is empty.
    KVILT_DECL static Result<Inventory> take(const Environment& environment, const std::string& directory);

    std::string directory{};
    engine::ManifestState manifest{};              // its formats are empty if nothing was readable
    bool lists_all_files = false;                  // whether `manifest` says which files are live
    std::vector<std::string> logs{};               // paths
    std::map<std::uint64_t, std::string> tables{}; // paths by number
    std::size_t shard_directories = 0;             // one more than the highest N of any "shard-N"
    bool has_clock = false;

    KVILT_DECL bool empty() const noexcept;

private:
    Inventory(FileSystem& files, std::string path) : directory(std::move(path)), files_(&files) {}

    KVILT_DECL static std::optional<std::uint32_t> number_after(Bytes prefix, Bytes name);

    KVILT_DECL Result<void> list();

    std::string manifest_path(std::uint32_t number) const {
        return detail::join_path(directory, engine::manifest_name(number));
    }

    // Recovers the store's identity, which every checksum depends on, by a vote among the file headers and footers that
    // contain it. A header that fails its own checksum still gets a small vote, because the damage is probably in
    // another field. A wrong result is harmless: no checksum will match.
    KVILT_DECL Result<void> elect_identity();

    // Applies every edit whose frame or backup copy is intact. Needs neither CURRENT nor the file header.
    KVILT_DECL Result<void> replay(std::uint32_t number);

    FileSystem* files_;
    std::vector<std::uint32_t> manifests_{}; // file numbers, ascending
};

} // namespace kvilt::inline KVILT_ABI::detail::salvage

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/inventory.ipp>
#endif
