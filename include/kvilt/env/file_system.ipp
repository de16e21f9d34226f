// Definitions for file_system.hpp.
#pragma once

#include <kvilt/env/file_system.hpp>

namespace kvilt::inline KVILT_ABI {

KVILT_DECL void File::start_writeback(std::uint64_t offset, std::uint64_t count) const noexcept {
    static_cast<void>(offset);
    static_cast<void>(count);
}

namespace ext {

KVILT_DECL std::string lexically_normal(std::string_view path) {
    const std::string_view root = detail::root_of(path);
    std::string normal; // every component has a leading slash
    for (std::size_t at = root.size(), end = 0; at < path.size(); at = end + 1) {
        end = path.find('/', at) == path.npos ? path.size() : path.find('/', at);
        const std::string_view part = path.substr(at, end - at);
        if (part == "..")
            normal.resize(normal.empty() ? 0 : normal.rfind('/'));
        else if (!part.empty() && part != ".")
            normal.append("/").append(part);
    }
    return root.empty() ? normal.erase(0, 1) : normal.insert(0, root.substr(0, root.size() - root.ends_with('/')));
}

} // namespace ext

KVILT_DECL Result<FileId> FileSystem::identify(const std::string& path) const {
    KVILT_TRY_ASSIGN(there, exists(path));
    if (!there) return failure(Errc::not_found, "identify", path);
    return FileId{.inode = ext::checksum64(ext::lexically_normal(path), 0)};
}

namespace ext {

KVILT_DECL bool is_within(std::string_view path, std::string_view directory) noexcept {
    return path.starts_with(directory) &&
           (path.size() == directory.size() || path[directory.size()] == '/' || directory.ends_with('/'));
}

KVILT_DECL Result<void> remove_tree(FileSystem& files, const std::string& path) {
    auto removed = files.remove(path);
    if (removed || (removed.error().os_code != ENOTEMPTY && removed.error().os_code != EEXIST)) return removed;
    KVILT_TRY_ASSIGN(names, files.list(path));
    for (const std::string& name : names) KVILT_TRY(remove_tree(files, path + "/" + name));
    return files.remove(path);
}

KVILT_DECL void remove_if_possible(FileSystem& files, const std::string& path) noexcept {
    KVILT_TRY_BLOCK { static_cast<void>(files.remove(path)); }
    KVILT_CATCH(...) { // out of memory while creating the error
    }
}

} // namespace ext

KVILT_DECL bool detail::lies_within(const FileSystem& files, const std::string& path, const std::string& directory) {
    if (is_within(path, directory)) return true;
    const auto wanted = files.identify(directory);
    for (Bytes start = path; wanted && start.size() > root_of(start).size(); start = directory_of(start))
        if (detail::yields(files.identify(std::string(start)), *wanted)) return true;
    return wanted && !root_of(path).empty() &&
           detail::yields(files.identify(std::string(root_of(path))), *wanted); // a mapped drive
}

} // namespace kvilt::inline KVILT_ABI
