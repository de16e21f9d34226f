// Definitions for backup.hpp.
#pragma once

#include <kvilt/backup.hpp>

namespace kvilt {

KVILT_DECL void Backups::on_progress(std::function<void(std::uint64_t done, std::uint64_t all)> show) {
    progress_.show = std::move(show);
}

KVILT_DECL OwningResult<std::vector<Backup>> Backups::list() const {
    KVILT_TRY_ASSIGN(places, find());
    std::vector<Backup> backups;
    for (const Place& one : places) backups.push_back(describe(one));
    return backups;
}

KVILT_DECL Result<Backup> Backups::restore(const std::string& to, std::uint64_t number) {
    FileSystem& files = *environment_.files;
    KVILT_TRY_ASSIGN(places, find());
    const auto found = std::find_if(places.begin(), places.end(), [&](const Place& one) {
        return number == 0 ? &one == &places.back() : one.number == number;
    });
    if (found == places.end())
        return failure(Errc::not_found, "restore",
                       directory_ + " has no backup" + (number == 0 ? "" : " " + std::to_string(number)));
    if (found->list.files.empty()) return damaged(found->directory, BackupList::name, {found->number});
    const std::string target = files.absolute(to);
    KVILT_TRY(files.create_directory(target));
    KVILT_TRY_ASSIGN(names, files.list(target));
    if (!names.empty()) return failure(Errc::exists, "restore", target + " is not empty: choose a new directory");
    progress_.begin(describe(*found).bytes);
    Backup restored = describe(*found);
    if (auto copied = copy_all(places, *found, target, restored.lost_nodes); !copied) {
        for (const std::string& name : files.list(target).value_or(names)) (void)remove_tree(target + "/" + name);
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
    std::string damage;
    const auto report = [&](const std::string& directory, const std::string& path,
                            const std::vector<std::uint64_t>& concerned) {
        damage += (damage.empty() ? "" : "; ") + damaged(directory, path, concerned).error().subject;
    };
    for (const Place& one : places) {
        if (one.list.files.empty()) report(one.directory, BackupList::name, {one.number});
        for (const engine::BackupFile& file : one.list.files) {
            const std::vector<std::uint64_t> all = sharing(places, file);
            if (all.front() != one.number) continue; // already checked with an earlier backup
            KVILT_TRY_ASSIGN(lost, find_lost(all, file));
            bytes += file.bytes;
            if (!lost.empty()) report(path_of(lost.front()), "/" + file.path, lost);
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
        KVILT_TRY(remove_tree(path + incomplete));
    }
    return {};
}

KVILT_DECL Result<std::vector<Backups::Series>> Backups::split_by_source(const std::vector<Place>& places) const {
    std::vector<Series> all;
    for (const Place& one : places) {
        KVILT_TRY_ASSIGN(source, engine::BackupSource::of_backup(*environment_.files, one.directory));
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
    return directory_ + "/" + std::string(digits.size() < 6 ? 6 - digits.size() : 0, '0') + digits;
}

KVILT_DECL std::uint64_t Backups::number_of(const std::string& name) const {
    std::uint64_t number = 0;
    std::from_chars(name.data(), name.data() + name.size(), number);
    return path_of(number) == directory_ + "/" + name ? number : 0;
}

KVILT_DECL Result<std::vector<std::uint64_t>> Backups::find_numbers() const {
    const auto names = environment_.files->list(directory_);
    if (!names && names.error() == Errc::not_found)
        return failure(Errc::not_found, "read backups", directory_ + " does not exist");
    if (!names) return std::unexpected(names.error());
    std::vector<std::uint64_t> numbers;
    for (const std::string& name : *names)
        if (const std::uint64_t number = number_of(name); number != 0) numbers.push_back(number);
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
    if (const auto source = engine::BackupSource::of_backup(*environment_.files, one.directory))
        backup.source = source->directory;
    for (const engine::BackupFile& file : one.list.files) {
        backup.bytes += file.bytes;
        if (file.origin == one.number) backup.written_bytes += file.bytes;
    }
    return backup;
}

KVILT_DECL std::vector<std::uint64_t> Backups::sharing(const std::vector<Place>& places,
                                                       const engine::BackupFile& file) {
    std::vector<std::uint64_t> numbers;
    for (const Place& one : places)
        if (const auto* const same = one.list.find(file.path); same != nullptr && same->origin == file.origin)
            numbers.push_back(one.number);
    return numbers;
}

KVILT_DECL std::unexpected<Error> Backups::damaged(const std::string& directory, const std::string& path,
                                                   const std::vector<std::uint64_t>& concerned) const {
    std::string numbers;
    for (const std::uint64_t number : concerned) numbers += (numbers.empty() ? "" : ", ") + std::to_string(number);
    return failure(Errc::corruption, "restore",
                   directory + path + " is damaged or missing, so " + (concerned.size() == 1 ? "backup " : "backups ") +
                       numbers + " cannot be restored");
}

KVILT_DECL Result<void> Backups::copy_all(const std::vector<Place>& places, const Place& one, const std::string& target,
                                          std::vector<NodeId>& lost) {
    KVILT_TRY(engine::Manifest::mark_unfinished(environment_, target));
    std::vector<std::string> directories{target};
    for (const engine::BackupFile& file : one.list.files) {
        const std::size_t slash = file.path.find('/');
        const std::string directory = slash == file.path.npos ? target : target + "/" + file.path.substr(0, slash);
        const NodeId node = cluster::node_of(file.path);
        if (node != no_node && std::find(lost.begin(), lost.end(), node) != lost.end()) continue;
        if (std::find(directories.begin(), directories.end(), directory) == directories.end()) {
            KVILT_TRY(environment_.files->create_directory(directory));
            directories.push_back(directory);
        }
        const std::vector<std::uint64_t> all = sharing(places, file);
        const std::string to = target + "/" + file.path;
        KVILT_TRY_ASSIGN(copied, copy_backup_file(environment_, find_file(one, file, all), file, to, progress_));
        KVILT_TRY_ASSIGN(good, copied ? has_valid_checksums(to) : false);
        if (good) continue;
        if (node == no_node) return damaged(one.directory, "/" + file.path, all);
        lost.push_back(node);
        KVILT_TRY(remove_tree(directory));
        std::erase(directories, directory);
    }
    if (!lost.empty() && directories.size() == 1)
        return failure(Errc::corruption, "restore", one.directory + " is damaged in every node");
    for (std::size_t n = directories.size(); n > 0; --n) // the top directory comes last
        KVILT_TRY(engine::Manifest::point_to_first_manifest(environment_, directories[n - 1]));
    return {};
}

KVILT_DECL std::string Backups::find_file(const Place& one, const engine::BackupFile& file,
                                          const std::vector<std::uint64_t>& all) const {
    const std::string own = one.directory + "/" + file.path;
    if (environment_.files->exists(own).value_or(true)) return own;
    for (const std::uint64_t number : all)
        if (std::string path = path_of(number) + "/" + file.path; environment_.files->exists(path).value_or(false))
            return path;
    return own;
}

KVILT_DECL Result<std::vector<std::uint64_t>> Backups::find_lost(const std::vector<std::uint64_t>& all,
                                                                 const engine::BackupFile& file) {
    std::vector<std::uint64_t> lost;
    std::string good;
    for (const std::uint64_t number : all) {
        std::string path = path_of(number) + "/" + file.path;
        KVILT_TRY_ASSIGN(there, good.empty() ? is_intact(path, file, progress_) : environment_.files->exists(path));
        if (!there) {
            lost.push_back(number);
            set_aside(path);
        } else if (good.empty()) {
            good = std::move(path);
        }
    }
    if (!good.empty())
        std::erase_if(lost, [&](std::uint64_t number) {
            return environment_.files->link(good, path_of(number) + "/" + file.path).has_value();
        });
    return lost;
}

KVILT_DECL Result<std::vector<const Backups::Place*>> Backups::find_superseded(const std::vector<const Place*>& backups,
                                                                               std::size_t count) const {
    KVILT_TRY_ASSIGN(missing, cluster::missing_nodes(*environment_.files, backups));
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
    engine::CopyProgress unseen;
    for (const engine::BackupFile& file : one.list.files) {
        KVILT_TRY_ASSIGN(good, is_intact(one.directory + "/" + file.path, file, unseen));
        if (!good) return false;
    }
    return !one.list.files.empty();
}

KVILT_DECL Result<bool> Backups::is_intact(const std::string& path, const engine::BackupFile& file,
                                           engine::CopyProgress& progress) const {
    KVILT_TRY_ASSIGN(unchanged, copy_backup_file(environment_, path, file, {}, progress));
    return unchanged ? has_valid_checksums(path) : false;
}

KVILT_DECL Result<bool> Backups::has_valid_checksums(const std::string& path) const {
    if (!Bytes(path).substr(path.rfind('/') + 1).starts_with("table-")) return true;
    KVILT_TRY_ASSIGN(file, environment_.files->open(path, OpenMode::read));
    auto verified = table_file::verify_checksums(*file, path);
    if (verified || verified.error() == Errc::corruption) return verified.has_value();
    return std::unexpected(std::move(verified).error());
}

KVILT_DECL Result<void> Backups::write_text(const std::string& path, const std::string& text) const {
    KVILT_TRY_ASSIGN(file, environment_.files->open(path, OpenMode::create));
    KVILT_TRY(file->write_at(0, text));
    KVILT_TRY(file->sync());
    return file->close();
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
            found.push_back(directory_ + "/" + name);
        else if (number_of(name) != 0)
            has_backups = true;
        else
            has_others |= name != "LOCK";
    }
    if (has_backups || !has_others) return found;
    return failure(Errc::exists, "back up", directory_ + " has other files and no backups: choose a new directory");
}

} // namespace kvilt
