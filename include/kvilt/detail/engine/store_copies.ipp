// Definitions for store_copies.hpp.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/engine/store_copies.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL StorePermissions::StorePermissions(const FileSystem& files, const std::string& store)
    : directory_(files.status(detail::join_path(store, "."))), file_(files.status(Manifest::current_path(store))) {
    if (!directory_) return;
    if (!file_ || file_->is_special) file_ = directory_;
    // The original may have been write-protected, but the copy has yet to be written.
    directory_->mode |= 0700;
    file_->mode = (file_->mode & 0666) | 0600;
}

KVILT_DECL Result<void> StorePermissions::create_directory(FileSystem& files, const std::string& directory) {
    const auto existing = files.status(detail::join_path(directory, "."));
    KVILT_TRY(files.create_directory(directory));
    if (!directory_) return {};
    KVILT_ASSERT(file_.has_value());
    if (existing) directory_->mode = existing->mode & (directory_->mode | 07000);
    if (existing && existing->user != 0 && existing->user != directory_->user) {
        directory_->user = file_->user = existing->user;
        directory_->group = file_->group = existing->group;
    }
    // Only a directory that the caller has prepared may be reached through a symbolic link.
    files.set_permissions(existing ? detail::join_path(directory, ".")
                                   : std::string(detail::without_final_separators(directory)),
                          *directory_);
    return {};
}

KVILT_DECL void StorePermissions::apply_to_file(FileSystem& files, const std::string& path) const {
    if (file_) files.set_permissions(path, *file_);
}

KVILT_DECL Result<void> prepare_checkpoint(const Environment& environment, const std::string& directory,
                                           StorePermissions permissions) {
    FileSystem& files = *environment.files;
    KVILT_TRY_ASSIGN(there, files.exists(directory));
    if (there) {
        KVILT_TRY_ASSIGN(names, files.list(directory));
        if (!detail::counts_as_empty(names))
            return failure(Errc::exists, "checkpoint", directory + " is not empty; choose a new directory");
    }
    KVILT_TRY(permissions.create_directory(files, directory));
    KVILT_TRY(Manifest::mark_unfinished(environment, directory));
    permissions.apply_to_file(files, Manifest::current_path(directory));
    permissions.apply_to_file(files, detail::join_path(directory, Manifest::lineage_name));
    return {};
}

// Matches the files that only backups have, which carry no signature. See docs/formats/backup.md.
inline bool is_backup_file(Bytes name) noexcept {
    const bool set_aside = name.ends_with(".damaged");
    if (set_aside) name.remove_suffix(8);
    const std::size_t dot = name.rfind('.');
    return name == "FILES" || name == "SOURCE" || (set_aside && detail::kind_of_file(name)) ||
           (dot != name.npos && detail::is_numbered(name.substr(0, dot), "log-", 6) &&
            detail::is_numbered(name.substr(dot), ".", 1));
}

KVILT_DECL Result<void> remove_copy(FileSystem& files, const std::string& directory,
                                    const std::vector<std::string>& written) {
    KVILT_TRY_ASSIGN(names, files.list(directory));
    for (const std::string& name : names) {
        const std::string path = detail::join_path(directory, name);
        if (name == "CURRENT" || files.status(path).value_or(FileStatus()).is_special) continue;
        const bool is_known = is_backup_file(name) || std::binary_search(written.begin(), written.end(), path);
        if (detail::is_numbered(name, "shard-", 1) || detail::is_numbered(name, "node-", 1)) {
            const auto emptied = remove_copy(files, path, written);
            if (!emptied && emptied.error().os_code != detail::os::not_directory) return emptied;
            if (emptied) remove_if_possible(files, path);
        } else {
            KVILT_TRY(is_known ? files.remove(path) : detail::remove_own(files, path));
        }
    }
    KVILT_TRY(files.sync_directory(directory));
    return detail::remove_own(files, Manifest::current_path(directory));
}

KVILT_DECL Result<void> write_checkpoint(const Environment& environment, const std::string& directory,
                                         const StorePermissions& permissions, const ManifestState& manifest,
                                         detail::FunctionRef<Result<void>()> write_files) {
    KVILT_TRY(manifest.required.check_write(directory));
    KVILT_TRY(prepare_checkpoint(environment, directory, permissions));
    Result<void> written = write_files();
    if (written)
        if (auto made = Manifest::create(environment, directory, manifest); !made)
            written = std::unexpected(std::move(made).error());
    if (!written) static_cast<void>(remove_copy(*environment.files, directory, {}));
    return written;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
