// A point-in-time copy of the files of a store that another process has open.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>

#include <memory>
#include <string>
#include <vector>

namespace tool {

// A temporary directory that can be opened as a read-only store. SSTables are immutable, so they are linked rather than
// copied, and the links keep working if the application deletes the files. All other files are copied. The original
// store is never locked or modified.
class FrozenFiles {
public:
    // May fail with Errc::not_found or Errc::corruption if the application changes its files faster than we can copy
    // them.
    static kvilt::Result<std::unique_ptr<FrozenFiles>> take(const std::string& store);

    FrozenFiles(const FrozenFiles&) = delete;
    FrozenFiles& operator=(const FrozenFiles&) = delete;
    ~FrozenFiles();

    const std::string& directory() const noexcept { return directory_; }

    // Replaces the paths of the temporary copy in an error message with the store's real paths.
    static std::string with_real_paths(std::string text);

private:
    FrozenFiles(std::string store, std::string directory);

    // Makes one attempt. A concurrent change to the files can cause Errc::not_found or Errc::corruption.
    kvilt::Result<void> try_to_take();
    kvilt::Result<void> copy_manifest(const std::string& place);
    kvilt::Result<void> copy_log(const std::string& place);
    kvilt::Result<void> link_tables(const std::string& place);

    kvilt::Result<void> add_copy(const std::string& path, kvilt::Bytes bytes);
    kvilt::Result<void> add(const std::string& path, int file);
    void clear() noexcept;

    std::string store_;
    std::string directory_;
    std::vector<std::string> names_{}; // the paths to delete during cleanup
    std::vector<int> files_{};
};

} // namespace tool
