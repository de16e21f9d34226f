// Definitions for paths.hpp.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/detail/env/paths.hpp>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL std::string join_path(Bytes directory, Bytes name) {
    return std::string(directory).append("/").append(name);
}

KVILT_DECL Bytes file_name_of(Bytes path) noexcept { return path.substr(path.rfind('/') + 1); }

KVILT_DECL Bytes directory_of(Bytes path) noexcept { return path.substr(0, path.contains('/') ? path.rfind('/') : 0); }

KVILT_DECL Bytes first_directory_of(Bytes path) noexcept {
    return path.substr(0, path.contains('/') ? path.find('/') : 0);
}

KVILT_DECL Bytes without_final_separators(Bytes path) noexcept {
    while (path.size() > root_of(path).size() && path.ends_with('/')) path.remove_suffix(1);
    return path;
}

KVILT_DECL Bytes root_of(Bytes path) noexcept {
#ifdef KVILT_WINDOWS
    if (path.size() >= 2 && path[1] == ':' && (path.size() == 2 || path[2] == '/')) return path.substr(0, 3);
    if (path.starts_with("//")) {
        const std::size_t share = path.find('/', 2);
        const std::size_t end = share == path.npos ? share : path.find('/', share + 1);
        return end == path.npos ? path : path.substr(0, end + 1);
    }
#endif
    return path.substr(0, path.starts_with('/'));
}

KVILT_DECL std::string any_root(Bytes path) { return std::string(root_of(path).empty() ? "/" : root_of(path)); }

KVILT_DECL std::string respelled(std::string path) { return path.insert(root_of(path).size(), "./"); }

KVILT_DECL std::string store_path(Bytes store, Bytes path) {
    const std::size_t name = path.find_first_not_of('/', store.size());
    return name == path.npos ? std::string(path) : join_path(".", path.substr(name));
}

KVILT_DECL std::string load_path(Bytes store, Bytes stored) {
    return stored.starts_with("./") ? join_path(store.substr(0, store.size() - store.ends_with('/')), stored.substr(2))
                                    : std::string(stored);
}

} // namespace kvilt::inline KVILT_ABI::detail
