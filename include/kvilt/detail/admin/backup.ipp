// Definitions for backup.hpp.
#pragma once

#include <kvilt/backup.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/ring/node/damage.hpp>

namespace kvilt::inline KVILT_ABI {

KVILT_DECL void Backups::on_progress(detail::StoredCallback<std::uint64_t, std::uint64_t> show) {
    progress_.show = std::move(show);
}

KVILT_DECL Result<Backup> Backups::add_nodes(detail::FunctionRef<Result<void>(detail::ring::WriteBackup)> run) {
    Backup added;
    const auto write = [&](const detail::engine::StoreFiles& files,
                           const detail::ring::BackupPlaces& nodes) -> Result<void> {
        KVILT_TRY_ASSIGN(backup, add_files(files, nodes));
        added = std::move(backup);
        added.lost_nodes = nodes.left_out;
        return {};
    };
    KVILT_TRY(detail::ring::with_ring_advice(run(write)));
    return added;
}

KVILT_DECL Result<Backup> Backups::add_files(const detail::engine::StoreFiles& store,
                                             const detail::ring::BackupPlaces& nodes) {
    FileSystem& files = *environment_.files;
    const detail::engine::StoreDirectory& disk = store.root == nullptr ? *store.engines[0] : *store.root;
    KVILT_TRY_ASSIGN(source, nodes.root
                                 ? nodes.root->source
                                 : detail::engine::BackupSource::of_store(*disk.environment.files, disk.directory));
    for (const detail::engine::StoreDirectory* const one : store.engines)
        if (detail::lies_within(files, directory_, one->directory))
            return failure(Errc::invalid_argument, "back up", directory_ + " is inside the store's own directory");
    const detail::engine::StorePermissions permissions = nodes.root ? nodes.root->permissions : disk.permissions();
    KVILT_TRY_ASSIGN(lock, lock_for_adding(permissions));
    KVILT_TRY_ASSIGN(places, find());
    KVILT_TRY_ASSIGN(next, begin_backup(places.empty() ? 1 : places.back().number + 1, permissions));
    std::erase_if(places, [](const Place& one) { return one.list.files.empty(); });
    const Place* const earlier = places.empty() ? nullptr : &places.back();
    detail::engine::BackupWriter writer(environment_, next, earlier, progress_);
    if (auto written = write_all(writer, store, nodes, source, earlier); !written) {
        (void)remove_backup(next.directory, writer.list()); // the partial backup may have filled the disk
        return std::unexpected(std::move(written).error());
    }
    KVILT_TRY(files.rename(next.directory, path_of(next.number)));
    KVILT_TRY(files.sync_directory(directory_));
    next.list = std::move(writer.list());
    next.directory = path_of(next.number);
    return describe(next);
}

KVILT_DECL Result<void> Backups::write_all(detail::engine::BackupWriter& writer,
                                           const detail::engine::StoreFiles& store,
                                           const detail::ring::BackupPlaces& nodes,
                                           const detail::engine::BackupSource& source, const Place* earlier) {
    FileSystem& files = *environment_.files;
    detail::engine::PinnedStore pinned = store.pin(writer);
    auto& images = pinned.engines;
    std::uint64_t identity = store.root == nullptr ? images[0]->identity() : pinned.root.identity;
    // A ring that has lost its own directory is recognized by its nodes.
    if (nodes.root && earlier != nullptr && detail::ring::shares_node(files, *earlier, pinned, nodes))
        identity =
            detail::ring::backed_up_identity(files, detail::join_path(earlier->directory, "")).value_or(identity);
    KVILT_TRY(writer.check_same_store(identity, source));
    writer.list().replicas = pinned.replicas;
    progress_.begin(0);
    for (const auto& image : images) progress_.all += image != nullptr ? image->bytes() : 0;
    for (std::size_t shard = 0; shard < images.size(); ++shard) {
        if (images[shard] == nullptr) continue;
        const std::string place = store.root == nullptr ? "" : nodes.place_of(shard);
        if (!place.empty())
            KVILT_TRY(create_marked(detail::join_path(writer.directory(), place), {files, writer.directory()}));
        KVILT_TRY(images[shard]->write(writer, place));
        images[shard].reset(); // unpins the shard's files
    }
    if (store.root != nullptr) KVILT_TRY(writer.add_manifest("", pinned.root));
    KVILT_TRY(nodes.write_members(writer));
    KVILT_TRY(write_text(detail::join_path(writer.directory(), detail::engine::BackupSource::name), source.encode()));
    KVILT_TRY(write_text(detail::join_path(writer.directory(), BackupList::name), writer.list().encode()));
    return files.sync_directory(writer.directory());
}

KVILT_DECL Result<std::vector<Backup>> Backups::list() const {
    KVILT_TRY_ASSIGN(places, find());
    std::vector<Backup> backups;
    for (const Place& one : places) backups.push_back(describe(one));
    return backups;
}

KVILT_DECL Result<Backup> Backups::restore(const Path& to, std::uint64_t number) {
    FileSystem& files = *environment_.files;
    KVILT_TRY_ASSIGN(places, find());
    const auto found = std::find_if(places.begin(), places.end(), [&](const Place& one) {
        return number == 0 ? &one == &places.back() : one.number == number;
    });
    if (found == places.end())
        return failure(Errc::not_found, "restore",
                       directory_ + " has no backup" + (number == 0 ? "" : " " + std::to_string(number)));
    KVILT_TRY(check_accessible(*found));
    if (found->list.files.empty()) return damaged(found->directory, BackupList::name, {found->number});
    const std::string target = files.absolute(to);
    if (const auto names = files.list(target); names && !detail::counts_as_empty(*names))
        return failure(Errc::exists, "restore", target + " is not empty: choose a new directory");
    else if (!names && names.error() != Errc::not_found)
        return std::unexpected(names.error());
    progress_.begin(describe(*found).bytes);
    Backup restored = describe(*found);
    if (auto copied = copy_all(places, *found, target, restored.lost_nodes); !copied) {
        if (copied.error() != Errc::exists) // otherwise, someone else has started to use the directory
            (void)detail::engine::remove_copy(files, target, paths_in(target, found->list));
        return std::unexpected(std::move(copied).error());
    }
    return restored;
}

KVILT_DECL Result<std::uint64_t> Backups::verify() {
    KVILT_TRY_ASSIGN(
        lock, environment_.files->lock(directory_, LockMode::shared)); // a shared lock works on a read-only disk too
    KVILT_TRY_ASSIGN(places, find());
    std::uint64_t bytes = 0;
    for (const Place& one : places) bytes += describe(one).written_bytes;
    progress_.begin(std::exchange(bytes, 0));
    Sharing shared = sharing(places);
    std::string damage;
    const auto report = [&](const std::string& directory, const std::string& path,
                            const std::vector<std::uint64_t>& concerned) {
        damage += (damage.empty() ? "" : "; ") + damaged(directory, path, concerned).error().subject;
    };
    for (const Place& one : places) {
        KVILT_TRY(check_accessible(one));
        if (one.list.files.empty()) report(one.directory, BackupList::name, {one.number});
        for (const detail::engine::BackupFile& file : one.list.files) {
            const std::vector<std::uint64_t>& all = shared[{file.origin, file.path}];
            if (all.front() != one.number) continue; // already checked with an earlier backup
            KVILT_TRY_ASSIGN(lost, find_lost(places, all, file));
            bytes += file.bytes;
            if (!lost.empty()) report(path_of(lost.front()), file.path, lost);
        }
    }
    if (damage.empty()) return bytes;
    return failure(Errc::corruption, "verify backups", damage);
}

KVILT_DECL Result<void> Backups::keep_last(std::size_t count) {
    if (count == 0)
        return failure(Errc::invalid_argument, "remove backups",
                       "keep_last(0) would leave no backup: keep at least one, or delete " + directory_);
    KVILT_TRY_ASSIGN(lock, environment_.files->lock(directory_, LockMode::exclusive));
    KVILT_TRY_ASSIGN(places, find());
    for (const Place& one : places) KVILT_TRY(check_accessible(one));
    KVILT_TRY_ASSIGN(all_series, split_by_source(places));
    std::vector<const Place*> old;
    for (const auto& [source, backups] : all_series) {
        if (backups.size() <= count) continue;
        KVILT_TRY_ASSIGN(superseded, find_superseded(backups, count));
        old.insert(old.end(), superseded.rbegin(), superseded.rend());
    }
    for (const Place* const one : old) {
        const std::string& path = one->directory;
        KVILT_TRY(environment_.files->rename(path, path + incomplete)); // atomically retires the backup
        KVILT_TRY(environment_.files->sync_directory(directory_));
        KVILT_TRY(remove_backup(path + incomplete, one->list));
    }
    return {};
}

KVILT_DECL Result<std::vector<Backups::Series>> Backups::split_by_source(const std::vector<Place>& places) const {
    std::vector<Series> all;
    for (const Place& one : places) {
        KVILT_TRY_ASSIGN(source, detail::engine::BackupSource::of_backup(*environment_.files, one.directory));
        std::size_t at = 0;
        while (at < all.size() && !source.continues(all[at].source)) ++at;
        Series& series = at < all.size() ? all[at] : all.emplace_back();
        series.source = std::move(source);
        series.backups.insert(series.backups.begin(), &one);
    }
    return all;
}

KVILT_DECL std::string Backups::path_of(std::uint64_t number) const {
    std::string digits = std::to_string(number);
    return detail::join_path(directory_, std::string(digits.size() < 6 ? 6 - digits.size() : 0, '0') + digits);
}

KVILT_DECL std::uint64_t Backups::number_of(const std::string& name) const {
    std::uint64_t number = 0;
    std::from_chars(name.data(), name.data() + name.size(), number);
    return path_of(number) == detail::join_path(directory_, name) ? number : 0;
}

KVILT_DECL Result<std::vector<std::uint64_t>> Backups::find_numbers() const {
    const auto names = environment_.files->list(directory_);
    if (!names && names.error() == Errc::not_found)
        return failure(Errc::not_found, "read backups", directory_ + " does not exist");
    if (!names) return std::unexpected(names.error());
    std::vector<std::uint64_t> numbers;
    for (const std::string& name : *names)
        if (const std::uint64_t number = number_of(name); number != 0 && is_backup(path_of(number)))
            numbers.push_back(number);
    std::sort(numbers.begin(), numbers.end());
    return numbers;
}

KVILT_DECL Result<std::vector<Backups::Place>> Backups::find() const {
    KVILT_TRY_ASSIGN(numbers, find_numbers());
    std::vector<Place> places;
    for (const std::uint64_t number : numbers) {
        Place& one = places.emplace_back(Place{.number = number, .directory = path_of(number)});
        one.list = BackupList::read(environment_, one.directory);
    }
    return places;
}

KVILT_DECL Backup Backups::describe(const Place& one) const {
    Backup backup{.number = one.number,
                  .time = WallTime(std::chrono::duration<std::uint64_t>(one.list.made_s)),
                  .readable = !one.list.files.empty()};
    if (const auto source = detail::engine::BackupSource::of_backup(*environment_.files, one.directory))
        backup.source = source->directory;
    for (const detail::engine::BackupFile& file : one.list.files) {
        backup.bytes += file.bytes;
        if (file.origin == one.number) backup.written_bytes += file.bytes;
    }
    return backup;
}

KVILT_DECL Backups::Sharing Backups::sharing(const std::vector<Place>& places) {
    Sharing shared;
    for (const Place& one : places)
        for (const detail::engine::BackupFile& file : one.list.files) {
            std::vector<std::uint64_t>& numbers = shared[{file.origin, file.path}];
            if (numbers.empty() || numbers.back() != one.number) numbers.push_back(one.number); // a path may repeat
        }
    return shared;
}

KVILT_DECL std::unexpected<Error> Backups::damaged(const std::string& directory, const std::string& path,
                                                   const std::vector<std::uint64_t>& concerned) const {
    std::string numbers;
    for (const std::uint64_t number : concerned) numbers += (numbers.empty() ? "" : ", ") + std::to_string(number);
    return failure(Errc::corruption, "restore",
                   detail::join_path(directory, path) + " is damaged or missing, so " +
                       (concerned.size() == 1 ? "backup " : "backups ") + numbers + " cannot be restored");
}

KVILT_DECL Result<void> Backups::copy_all(const std::vector<Place>& places, const Place& one, const std::string& target,
                                          std::vector<NodeId>& lost) {
    KVILT_TRY(detail::engine::prepare_checkpoint(environment_, target, {*environment_.files, one.directory}));
    const detail::engine::StorePermissions permissions(*environment_.files, target);
    std::vector<std::string> directories{target};
    Sharing shared = sharing(places);
    for (const detail::engine::BackupFile& file : one.list.files) {
        const NodeId node = detail::ring::node_of(file.path);
        if (node != no_node && std::find(lost.begin(), lost.end(), node) != lost.end()) continue;
        std::vector<std::uint64_t> all = shared[{file.origin, file.path}];
        const std::string from = find_file(one, file, all);
        const std::vector<std::string> paths = detail::ring::restored_paths(one.list, file.path);
        std::string directory;
        bool copied = true;
        for (std::size_t n = 0; copied && n < paths.size(); ++n) {
            const Bytes below = detail::first_directory_of(paths[n]);
            directory = below.empty() ? target : detail::join_path(target, below);
            if (std::find(directories.begin(), directories.end(), directory) == directories.end()) {
                KVILT_TRY(create_marked(directory, permissions));
                directories.push_back(directory);
            }
            detail::engine::CopyProgress unseen; // the total counts each file once
            const std::string to = detail::join_path(target, paths[n]);
            KVILT_TRY_ASSIGN(matches, copy_backup_file(environment_, from, file, to, n == 0 ? progress_ : unseen));
            copied = matches;
        }
        KVILT_TRY_ASSIGN(good, copied ? has_valid_checksums(detail::join_path(target, file.path)) : false);
        if (good) continue;
        std::erase_if(all, [&](std::uint64_t number) { // a backup with a copy of its own may be intact
            const std::string other = detail::join_path(path_of(number), file.path);
            return number != one.number && environment_.files->exists(other).value_or(false) &&
                   !is_same_file(from, other);
        });
        if (node == no_node || paths.size() > 1) return damaged(one.directory, file.path, all);
        lost.push_back(node);
        KVILT_TRY(detail::engine::remove_copy(*environment_.files, directory, paths_in(target, one.list)));
        KVILT_TRY(environment_.files->remove(directory));
        std::erase(directories, directory);
    }
    if (!lost.empty() && directories.size() == 1)
        return failure(Errc::corruption, "restore", one.directory + " is damaged in every node");
    if (directories.back().starts_with(detail::join_path(target, "node-"))) {
        const std::string ring_id = std::to_string(environment_.random->next() | 1) + "\n";
        for (const std::string& directory : directories) {
            const std::string marker = detail::join_path(directory, detail::restored_name);
            std::string text = ring_id + ring_id; // twice, so that damage shows
            for (const detail::engine::MirrorReplica& replica : one.list.replicas)
                if (directory != target &&
                    detail::ring::node_of(detail::file_name_of(directory)).number == replica.node)
                    text += detail::restored_as(replica.node);
            KVILT_TRY(write_text(marker, text));
            permissions.apply_to_file(*environment_.files, marker);
            KVILT_TRY(environment_.files->sync_directory(directory));
        }
    }
    for (std::size_t n = directories.size(); n > 0; --n) // the top directory comes last
        KVILT_TRY(detail::engine::Manifest::point_to_first_manifest(environment_, directories[n - 1]));
    return {};
}

KVILT_DECL std::string Backups::find_file(const Place& one, const detail::engine::BackupFile& file,
                                          const std::vector<std::uint64_t>& all) const {
    const std::string own = detail::join_path(one.directory, file.path);
    if (environment_.files->exists(own).value_or(true)) return own;
    for (const std::uint64_t number : all)
        if (std::string path = detail::join_path(path_of(number), file.path);
            environment_.files->exists(path).value_or(false))
            return path;
    return own;
}

KVILT_DECL bool Backups::is_same_file(const std::string& path, const std::string& other) const {
    const auto first = environment_.files->identify(path);
    const auto second = environment_.files->identify(other);
    return first && second && *first == *second;
}

KVILT_DECL Result<std::vector<std::uint64_t>> Backups::find_lost(const std::vector<Place>& places,
                                                                 const std::vector<std::uint64_t>& all,
                                                                 const detail::engine::BackupFile& file) {
    std::vector<std::uint64_t> lost;
    std::string good;
    detail::engine::CopyProgress unseen; // the total counts each file once
    for (const std::uint64_t number : all) {
        std::string path = detail::join_path(path_of(number), file.path);
        if (!good.empty() && is_same_file(good, path)) continue;
        KVILT_TRY_ASSIGN(intact, is_intact(path, file, good.empty() ? progress_ : unseen));
        if (intact) {
            good = std::move(path);
        } else {
            lost.push_back(number);
            set_aside(path);
        }
    }
    if (good.empty()) good = find_separate_copy(places, file);
    if (!good.empty())
        std::erase_if(lost, [&](std::uint64_t number) {
            return link_or_copy(good, detail::join_path(path_of(number), file.path)).has_value();
        });
    return lost;
}

KVILT_DECL std::string Backups::find_separate_copy(const std::vector<Place>& places,
                                                   const detail::engine::BackupFile& file) const {
    detail::engine::CopyProgress unseen; // the copy counts when its own backup is verified, which also reports errors
    for (const Place& one : places)
        for (const detail::engine::BackupFile& other : one.list.files) {
            if (other.origin == file.origin || other.hash != file.hash || other.path != file.path) continue;
            std::string path = detail::join_path(one.directory, other.path);
            if (is_intact(path, file, unseen).value_or(false)) return path;
        }
    return {};
}

KVILT_DECL Result<void> Backups::link_or_copy(const std::string& from, const std::string& to) const {
    FileSystem& files = *environment_.files;
    if (files.link(from, to)) return {};
    KVILT_TRY_ASSIGN(source, files.open(from, OpenMode::read));
    const std::string partial = to + ".damaged"; // restore() would prefer a partial `to` to the intact file
    ext::remove_if_possible(files, partial);
    KVILT_TRY_ASSIGN(target, files.open(partial, OpenMode::create));
    std::uint64_t offset = 0;
    auto copied = detail::engine::read_parts(
        *source, [&](Bytes part) { return target->write_at(std::exchange(offset, offset + part.size()), part); });
    if (copied) copied = target->sync();
    target.reset();
    return copied ? files.rename(partial, to) : copied;
}

KVILT_DECL Result<std::vector<const Backups::Place*>> Backups::find_superseded(const std::vector<const Place*>& backups,
                                                                               std::size_t count) const {
    KVILT_TRY_ASSIGN(missing, detail::ring::missing_nodes(*environment_.files, backups));
    std::vector<std::size_t> intact; // indexes of the backups that are kept and verified
    std::vector<const Place*> superseded;
    for (std::size_t n = 0; n < backups.size(); ++n) {
        if (n == count && intact.empty())
            return failure(Errc::corruption, "remove backups",
                           "the backups that would remain, up to " + backups.front()->directory +
                               ", are damaged, so none was removed: add a new backup first");
        const auto supersedes = [&](std::size_t newer) {
            return std::includes(missing[n].begin(), missing[n].end(), missing[newer].begin(), missing[newer].end());
        };
        if (std::any_of(intact.begin(), intact.end(), supersedes)) {
            if (n >= count) superseded.push_back(backups[n]);
        } else {
            KVILT_TRY_ASSIGN(good, is_intact(*backups[n]));
            if (good) intact.push_back(n);
        }
    }
    return superseded;
}

KVILT_DECL Result<bool> Backups::is_intact(const Place& one) const {
    detail::engine::CopyProgress unseen;
    for (const detail::engine::BackupFile& file : one.list.files) {
        KVILT_TRY_ASSIGN(good, is_intact(detail::join_path(one.directory, file.path), file, unseen));
        if (!good) return false;
    }
    return !one.list.files.empty();
}

KVILT_DECL Result<bool> Backups::is_intact(const std::string& path, const detail::engine::BackupFile& file,
                                           detail::engine::CopyProgress& progress) const {
    KVILT_TRY_ASSIGN(unchanged, copy_backup_file(environment_, path, file, {}, progress));
    return unchanged ? has_valid_checksums(path) : false;
}

KVILT_DECL Result<bool> Backups::has_valid_checksums(const std::string& path) const {
    if (!detail::file_name_of(path).starts_with("table-")) return true;
    KVILT_TRY_ASSIGN(file, environment_.files->open(path, OpenMode::read));
    auto verified = detail::sstable::verify_checksums(*file, path);
    if (verified || verified.error() == Errc::corruption) return verified.has_value();
    return std::unexpected(std::move(verified).error());
}

KVILT_DECL Result<void> Backups::write_text(const std::string& path, const std::string& text) const {
    KVILT_TRY_ASSIGN(file, environment_.files->open(path, OpenMode::create));
    KVILT_TRY(file->write_at(0, text));
    KVILT_TRY(file->sync());
    return file->close();
}

KVILT_DECL bool Backups::is_backup(const std::string& path) const {
    const auto may_start_with = [&](const std::string& file, Bytes text) {
        const auto head = detail::read_head(*environment_.files, file, text.size());
        if (head) return *head == text;
        return head.error() != Errc::not_found && head.error().os_code != detail::os::not_directory &&
               head.error().os_code != detail::os::is_directory;
    };
    return may_start_with(detail::join_path(path, BackupList::name), "kvilt backup ") ||
           may_start_with(detail::engine::Manifest::current_path(path), detail::backup_mark);
}

KVILT_DECL Result<void> Backups::check_accessible(const Place& one) const {
    if (!one.list.files.empty()) return {};
    auto text = detail::engine::read_text(*environment_.files, detail::join_path(one.directory, BackupList::name));
    if (text || text.error().os_code == detail::os::device_error) return {}; // a bad sector is damage
    return std::unexpected(std::move(text).error());
}

KVILT_DECL Result<std::unique_ptr<DirectoryLock>>
Backups::lock_for_adding(detail::engine::StorePermissions permissions) const {
    FileSystem& files = *environment_.files;
    KVILT_TRY(find_incomplete()); // rejects an unrelated directory before anything is written to it
    KVILT_TRY_ASSIGN(there, files.exists(directory_));
    KVILT_TRY(there ? files.create_directory(directory_) : permissions.create_directory(files, directory_));
    const bool had_lock = files.status(detail::join_path(directory_, "LOCK")).has_value();
    KVILT_TRY_ASSIGN(lock, files.lock(directory_, LockMode::exclusive));
    // In a directory that another user has prepared, the lock file must stay that user's.
    if (!had_lock && (!there || files.status(detail::join_path(directory_, ".")).value_or(FileStatus()).user == 0))
        permissions.apply_to_file(files, detail::join_path(directory_, "LOCK"));
    KVILT_TRY_ASSIGN(interrupted, find_incomplete());
    for (const std::string& one : interrupted) KVILT_TRY(remove_backup(one, BackupList::read(environment_, one)));
    return lock;
}

KVILT_DECL Result<Backups::Place> Backups::begin_backup(std::uint64_t number,
                                                        const detail::engine::StorePermissions& permissions) const {
    KVILT_TRY_ASSIGN(names, environment_.files->list(directory_));
    const auto is_taken = [&](const std::string& name) {
        return number_of(name.substr(0, name.find(incomplete))) == number;
    };
    while (std::any_of(names.begin(), names.end(), is_taken)) ++number;
    Place next{.number = number, .directory = path_of(number) + incomplete};
    next.list.made_s = detail::to_us(environment_.clock->wall_time()) / 1'000'000;
    auto created = create_marked(next.directory, permissions);
    if (created) return next;
    (void)remove_backup(next.directory, {});
    return std::unexpected(std::move(created).error());
}

KVILT_DECL Result<void> Backups::create_marked(const std::string& directory,
                                               detail::engine::StorePermissions permissions) const {
    KVILT_TRY(permissions.create_directory(*environment_.files, directory));
    // No sync is needed, because CURRENT is replaced before the directory counts as complete.
    const std::string current = detail::engine::Manifest::current_path(directory);
    KVILT_TRY_ASSIGN(file, environment_.files->open(current, OpenMode::create));
    permissions.apply_to_file(*environment_.files, current);
    return file->write_at(0, detail::unfinished_mark);
}

KVILT_DECL Result<void> Backups::remove_backup(const std::string& directory, const BackupList& list) const {
    FileSystem& files = *environment_.files;
    if (files.status(directory).value_or(FileStatus()).is_special) return {};
    const auto emptied = detail::engine::remove_copy(files, directory, paths_in(directory, list));
    if (!emptied) return emptied.error().os_code == detail::os::not_directory ? Result<void>() : emptied;
    ext::remove_if_possible(files, directory);
    return {};
}

KVILT_DECL std::vector<std::string> Backups::paths_in(const std::string& directory, const BackupList& list) {
    std::vector<std::string> paths;
    for (const detail::engine::BackupFile& file : list.files)
        for (const std::string& path : detail::ring::restored_paths(list, file.path))
            detail::engine::take_offset(paths.emplace_back(detail::join_path(directory, path)));
    std::sort(paths.begin(), paths.end());
    return paths;
}

KVILT_DECL Result<std::vector<std::string>> Backups::find_incomplete() const {
    const auto names = environment_.files->list(directory_);
    if (!names && names.error() == Errc::not_found) return std::vector<std::string>();
    if (!names) return std::unexpected(names.error());
    std::vector<std::string> found;
    bool has_backups = false;
    bool has_others = false;
    for (const std::string& name : *names) {
        if (name.ends_with(incomplete) && number_of(name.substr(0, name.size() - Bytes(incomplete).size())) != 0)
            found.push_back(detail::join_path(directory_, name));
        else if (number_of(name) != 0 && is_backup(detail::join_path(directory_, name)))
            has_backups = true;
        else
            has_others |= name != "LOCK" && !detail::is_made_by_system(name);
    }
    if (has_backups || !has_others) return found;
    return failure(Errc::exists, "back up", directory_ + " has other files and no backups: choose a new directory");
}

} // namespace kvilt::inline KVILT_ABI
