// The file with which recovery rolls back a bulk load that a crash has left in only some of a store's shards.
// docs/formats/manifest.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/engine/manifest_state.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/env/file_system.hpp>

#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// Like a cross-shard batch, a load has no commit record. The marker lists its sequence numbers in each shard.
//
// 1. The marker is durable before the first manifest edit. From then until the last edit, the loaded shards neither
//    write nor compact, and nobody reads the load. Removing its SSTables therefore undoes it.
// 2. The load is committed once every manifest has reached its sequence numbers. Its marker then means nothing.
// 3. After any other outcome, the marker stays until no manifest lists the load, and no shard writes before it is gone.
class LoadMarker {
public:
    static constexpr const char* name = "KVILT-LOADING";

    struct Part { // all zeros for a shard without entries
        Sequence lowest = 0;
        Sequence highest = 0;
    };

    LoadMarker(FileSystem& files, const std::string& directory)
        : files_(files), directory_(directory), path_(detail::join_path(directory, name)) {}

    // Without a part for each shard, the marker keeps the store from opening.
    Result<void> create(std::span<const Part> parts) const {
        std::string text;
        for (const Part& part : parts) {
            coding::append(text, part.lowest);
            coding::append(text, part.highest);
        }
        coding::append(text, checksum64(text, 0));
        return detail::replace_durably(files_, directory_, name, text);
    }

    // The second name tells a later call that the removal may not be durable yet, so that open() need not always sync.
    Result<void> remove() const {
        const std::string removed = path_ + ".new";
        KVILT_TRY_ASSIGN(found, exists());
        if (found) KVILT_TRY(files_.rename(path_, removed));
        KVILT_TRY_ASSIGN(is_pending, files_.exists(removed));
        if (!is_pending) return {};
        KVILT_TRY(files_.sync_directory(directory_));
        detail::remove_if_possible(files_, removed);
        return {};
    }

    Result<bool> exists() const { return files_.exists(path_); }

    // Removes the SSTables of the load from the states of all shards, unless it was committed. The marker must exist.
    Result<void> roll_back(std::span<engine::ManifestState> shards) const {
        KVILT_TRY_ASSIGN(parts, read(shards.size()));
        bool is_committed = true;
        for (std::size_t n = 0; n < parts.size(); ++n) is_committed &= shards[n].sequence >= parts[n].highest;
        for (std::size_t n = 0; !is_committed && n < parts.size(); ++n)
            if (parts[n].highest != 0 && shards[n].sequence == parts[n].highest)
                detail::erase_where(shards[n].tables,
                                    [&](const TableFile& file) { return file.sequence_lowest >= parts[n].lowest; });
        return {};
    }

private:
    Result<std::vector<Part>> read(std::size_t shards) const {
        const std::size_t bytes = shards * 2 * sizeof(Sequence);
        KVILT_TRY_ASSIGN(text, detail::read_head(files_, path_, bytes + sizeof(std::uint64_t)));
        coding::Reader reader(text);
        std::vector<Part> parts(shards);
        for (Part& part : parts) part = {reader.fixed<Sequence>(), reader.fixed<Sequence>()};
        if (reader.fixed<std::uint64_t>() == checksum64(Bytes(text).substr(0, bytes), 0) && reader.done()) return parts;
        return failure(Errc::incompatible, "open store",
                       "a bulk load was interrupted in kvilt 0.37 or earlier, or in a damaged store, so some shards "
                       "may lack their part of it: delete " +
                           path_ + ", then open the store and repeat the load");
    }

    FileSystem& files_;
    std::string directory_;
    std::string path_;
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
