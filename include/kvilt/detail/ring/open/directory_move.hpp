// Moves the files of a closed engine to a directory on another disk, in a way that survives a crash at any point.
// docs/formats/backup.md
#pragma once

#include <kvilt/detail/engine/backup_files.hpp>
#include <kvilt/detail/engine/node_owner.hpp>
#include <kvilt/detail/engine/store_copies.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The caller commits the move between copy() and finish(), by durably recording the new directory.
//
// 1. The target holds a marker from before its first file until finish(). It takes no client's write until then, so its
//    owner may discard a marked copy.
// 2. The source is unchanged until finish().
struct DirectoryMove {
    FileSystem& files;
    std::string from;
    std::string to;

    // Fails unless the target exists, and is empty or holds an earlier attempt of `owner`. Changes nothing.
    Result<void> check(const engine::NodeOwner& owner) const {
        KVILT_TRY_ASSIGN(there, files.exists(to));
        if (!there) return failure(Errc::not_found, "move node", to + " does not exist");
        KVILT_TRY_ASSIGN(names, files.list(to));
        std::erase(names, "LOCK");
        if (detail::counts_as_empty(names) || (std::erase(names, detail::moving_name) != 0 && owner.check()))
            return owner.check();
        return failure(Errc::exists, "move node", to + " is not empty, and may hold newer data");
    }

    // Copies nothing if the source is missing.
    Result<void> copy(const engine::NodeOwner& owner) const {
        KVILT_TRY_ASSIGN(there, files.exists(from));
        if (!there) return {};
        KVILT_TRY_ASSIGN(lock, files.lock(to, LockMode::exclusive));
        KVILT_TRY(check(owner));
        engine::StorePermissions permissions(files, from);
        KVILT_TRY(permissions.create_directory(files, to));
        KVILT_TRY(clear(to));
        KVILT_TRY(detail::recreate(files, marker()));
        KVILT_TRY(files.sync_directory(to));
        KVILT_TRY(owner.claim());
        KVILT_TRY_ASSIGN(names, names_in(from));
        std::erase(names, engine::NodeOwner::file_name);
        // A partial copy must not open, even if the caller's record is lost.
        if (std::erase(names, "CURRENT") != 0) names.emplace_back("CURRENT");
        for (const std::string& name : names) {
            if (name == "CURRENT") KVILT_TRY(files.sync_directory(to));
            KVILT_TRY_ASSIGN(source, files.open(detail::join_path(from, name), OpenMode::read));
            KVILT_TRY_ASSIGN(target, files.open(detail::join_path(to, name), OpenMode::create));
            permissions.apply_to_file(files, detail::join_path(to, name));
            std::uint64_t end = 0;
            KVILT_TRY(engine::read_parts(
                *source, [&](Bytes part) { return target->write_at(std::exchange(end, end + part.size()), part); }));
            KVILT_TRY(target->sync());
        }
        return files.sync_directory(to);
    }

    // Undoes copy(). The move must not have been committed.
    Result<void> discard(const engine::NodeOwner& owner) const {
        KVILT_TRY_ASSIGN(lock, files.lock(to, LockMode::exclusive));
        KVILT_TRY(check(owner));
        KVILT_TRY(clear(to));
        return detail::remove_own(files, marker());
    }

    // Does nothing unless a move is pending. Removes the source if it can, unless `from` is "".
    Result<void> finish() const {
        KVILT_TRY_ASSIGN(is_pending, files.exists(marker()));
        if (!is_pending) return {};
        // A process that was killed may have left the commit unsynced.
        if (!from.empty() && files.sync_directory(std::string(detail::directory_of(from))) && clear(from))
            for (const char* name : {"LOCK", ""}) detail::remove_if_possible(files, detail::join_path(from, name));
        KVILT_TRY(files.remove(marker()));
        return files.sync_directory(to);
    }

private:
    std::string marker() const { return detail::join_path(to, detail::moving_name); }

    // Goes by names, so that damaged files move too, and can still be repaired.
    Result<std::vector<std::string>> names_in(const std::string& directory) const {
        KVILT_TRY_ASSIGN(names, files.list(directory));
        std::erase_if(names, [](Bytes name) {
            return !detail::kind_of_file(name) || name == "LOCK" || name == detail::moving_name;
        });
        return names;
    }

    Result<void> clear(const std::string& directory) const {
        KVILT_TRY_ASSIGN(names, names_in(directory));
        for (const std::string& name : names) KVILT_TRY(files.remove(detail::join_path(directory, name)));
        return files.sync_directory(directory);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
