// Definitions for directory_history.hpp.
#pragma once

#include <kvilt/detail/engine/backup_files.hpp>
#include <kvilt/detail/engine/directory_history.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL Result<DirectoryHistory> DirectoryHistory::read(FileSystem& files, const std::string& store) {
    KVILT_TRY_ASSIGN(bytes, read_text(files, detail::join_path(store, detail::directory_history_name)));
    coding::Reader reader(bytes);
    static_cast<void>(reader.varint()); // the comparison below checks the version and the checksum
    DirectoryHistory found;
    for (Paths* const paths : {&found.stores, &found.used, &found.declined, &found.original})
        for (std::uint64_t count = reader.varint(); count != 0 && reader.ok(); --count)
            paths->emplace_back(reader.length_prefixed());
    return found.encode() == bytes ? found : DirectoryHistory();
}

KVILT_DECL Result<void> DirectoryHistory::write(FileSystem& files, const std::string& store) const {
    return detail::replace_durably(files, store, detail::directory_history_name, encode());
}

KVILT_DECL bool DirectoryHistory::has(const Paths& paths, const std::string& path) {
    return std::any_of(paths.begin(), paths.end(),
                       [&](const std::string& one) { return lexically_normal(one) == lexically_normal(path); });
}

KVILT_DECL void DirectoryHistory::add(Paths& paths, const std::string& path) {
    if (!path.empty() && std::find(paths.begin(), paths.end(), path) == paths.end()) paths.push_back(path);
}

KVILT_DECL std::string DirectoryHistory::encode() const {
    constexpr std::uint64_t version = 1;
    std::string bytes;
    coding::append_varint(bytes, version);
    for (const Paths* const paths : {&stores, &used, &declined, &original}) {
        coding::append_varint(bytes, paths->size());
        for (const std::string& path : *paths) coding::append_length_prefixed(bytes, path);
    }
    coding::append(bytes, checksum64(bytes, 0));
    return bytes;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
