// The file that reveals a bulk load that a crash has left in only some of a store's shards.
// docs/formats/manifest.md
#pragma once

#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/env/file_system.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::shards {

// The marker is durable before the first shard installs its run, and is removed after the last one has. Loads,
// checkpoints and backups exclude each other during that time.
class LoadMarker {
public:
    LoadMarker(FileSystem& files, const std::string& directory)
        : files_(files), directory_(directory), path_(detail::join_path(directory, "KVILT-LOADING")) {}

    Result<void> create() const {
        KVILT_TRY(detail::recreate(files_, path_));
        return files_.sync_directory(directory_);
    }

    Result<void> remove() const {
        KVILT_TRY(files_.remove(path_));
        return files_.sync_directory(directory_);
    }

    Result<bool> exists() const { return files_.exists(path_); }

    Result<void> check_absent() const {
        KVILT_TRY_ASSIGN(found, exists());
        if (!found) return {};
        return failure(Errc::incompatible, "open store",
                       "the commit of a bulk load was interrupted, so some shards may lack their part of it (all other "
                       "data is intact): delete " +
                           path_ + ", then open the store and repeat the load");
    }

private:
    FileSystem& files_;
    std::string directory_;
    std::string path_;
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
