// Backups of a store: a directory that has the last ones, in which files that have not changed are stored once.
// docs/recipes.md, docs/formats/backup.md
#pragma once

#include <kvilt/detail/backend/backend.hpp>
#include <kvilt/detail/backup/backup_nodes.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/live_files.hpp>
#include <kvilt/detail/table/verify_checksums.hpp>
#include <kvilt/env/posix.hpp>

#include <algorithm>
#include <charconv>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

struct Backup {
    std::uint64_t number = 0;
    WallTime time{};                  // when it was made, in whole seconds
    std::uint64_t bytes = 0;          // of all its files
    std::uint64_t written_bytes = 0;  // of those that no earlier backup had
    bool readable = true;             // false: its list of files is damaged
    std::vector<NodeId> lost_nodes{}; // only from add() and restore(): see there
    std::string source{};             ///< The directory of the store. Empty for backups made by version 0.6.0.
};

// A directory of backups, on any disk. Each is complete by itself: any of them can be restored or removed, whatever
// happens to the others. One that was interrupted is no backup, and the next add() removes what is left of it.
// Threads: several processes and objects may use one directory; those that change it exclude each other with
// Errc::locked.
class Backups {
public:
    // Touches nothing. add() creates the directory. `environment` must outlive this object.
    explicit Backups(const std::string& directory, const Environment& environment = Environment::system())
        : environment_(environment), directory_(environment.files->absolute(directory)) {}

    /// Adds a backup of the store as of one moment, also of all its shards, while other threads read and write.
    ///
    /// Reads all files of the store, and writes what the last backup lacks: the new part of the WAL, and SSTables that
    /// were flushed or compacted since. Verifies the checksums of everything that it writes or shares with the last
    /// backup. A shared file that has gone bad is written again.
    ///
    /// The backup of a ring has all nodes that are running; `lost_nodes` names the others. Stopping a node waits for
    /// the backup.
    ///
    /// @retval Errc::corruption The store is damaged. No backup is added.
    /// @retval Errc::exists The directory has other files, or backups of another store, or its last backup is of
    ///     another copy of this store that still exists. A restored store may continue the backups of a lost original.
    /// @retval Errc::locked Another object uses the directory.
    template <class S>
    [[nodiscard]] Result<Backup> add(S& store) {
        KVILT_TRY(detail::BackendAccess::check(store));
        auto& backend = detail::BackendAccess::backend(store);
        const detail::RunningCallback running(&backend); // for on_progress()
        using Backend = std::remove_reference_t<decltype(backend)>;
        if constexpr (Provides<Backend, Capability::replicated>) {
            return add_nodes(backend);
        } else {
            if constexpr (!Provides<Backend, Capability::durable>) // otherwise what is not in SSTables is in the WAL
                if (!backend.opened_read_only()) KVILT_TRY(backend.flush());
            return add_shards(backend);
        }
    }

    // From now on, add(), restore() and verify() call show(done, all) again and again, with how many bytes they have
    // read.
    void on_progress(std::function<void(std::uint64_t done, std::uint64_t all)> show) {
        progress_.show = std::move(show);
    }

    // Returns all backups, the oldest first.
    [[nodiscard]] OwningResult<std::vector<Backup>> list() const {
        KVILT_TRY_ASSIGN(places, find());
        std::vector<Backup> backups;
        for (const Place& one : places) backups.push_back(describe(one));
        return backups;
    }

    // Copies a backup to a new directory, which then opens as a store, and checks each file. 0 stands for the newest
    // one. Errc: not_found, exists if the directory is not empty, corruption. Nodes of a ring whose files are damaged
    // are left out, and `lost_nodes` names them: rebuild() them, as others that the backup lacks.
    [[nodiscard]] Result<Backup> restore(const std::string& to, std::uint64_t number = 0) {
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

    // Reads all files of all backups, shared ones once, and checks them. Returns the number of bytes. Errc::corruption
    // names each damaged file and the backups that have it. The next add() writes such a file again. If somebody has
    // removed a file from one backup, and another one has it, this puts it back.
    [[nodiscard]] Result<std::uint64_t> verify() {
        KVILT_TRY_ASSIGN(lock, environment_.files->lock(directory_, LockMode::shared)); // also on a read-only disk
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
                if (all.front() != one.number) continue; // checked before
                KVILT_TRY_ASSIGN(lost, find_lost(all, file));
                bytes += file.bytes;
                if (!lost.empty()) report(path_of(lost.front()), "/" + file.path, lost);
            }
        }
        if (damage.empty()) return bytes;
        return failure(Errc::corruption, "verify backups", damage);
    }

    /// Removes all backups but the newest `count`.
    ///
    /// Before it removes any, it reads the backups that stay, newest first, until it finds one without damage. If
    /// several copies of a store have backups here, such as a lost original and the store restored from it, each keeps
    /// its own newest `count`. A store that was moved to another path on another file system counts as a copy.
    ///
    /// The backup of a ring lacks the nodes that were down. An older backup is removed only if a newer, intact one
    /// stays that lacks no other nodes than the older one. So more than `count` backups may stay, among them the newest
    /// complete one, until add() has made another complete backup.
    ///
    /// @retval Errc::corruption All backups that would stay are damaged. None is removed; call add().
    /// @retval Errc::invalid_argument `count` is 0.
    /// @retval Errc::locked Another object uses the directory.
    [[nodiscard]] Result<void> keep_last(std::size_t count) {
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
            KVILT_TRY(environment_.files->rename(path, path + incomplete)); // from here on it is no backup
            KVILT_TRY(environment_.files->sync_directory(directory_));
            KVILT_TRY(remove_tree(path + incomplete));
        }
        return {};
    }

    // Like add(), for callers that have engines without a store. `root` is the directory of a store with shards or
    // nodes. `hold` returns the locks to hold while the moment is chosen. If the engines read a temporary copy of the
    // files, `location` is the absolute path of the store itself.
    template <class P, class Hold>
    Result<Backup> add_engines(const std::vector<engine::Engine<P>*>& engines, const engine::StoreDirectory* root,
                               Hold hold, const cluster::BackupPlaces& nodes = {}, const std::string& location = {}) {
        FileSystem& files = *environment_.files;
        const engine::StoreDirectory& disk = root == nullptr ? engines[0]->disk() : *root;
        KVILT_TRY_ASSIGN(source, engine::BackupSource::of_store(*disk.environment.files,
                                                                location.empty() ? disk.directory : location));
        for (const engine::Engine<P>* const one : engines)
            if (is_within(directory_, one->disk().directory))
                return failure(Errc::invalid_argument, "back up", directory_ + " is in the store itself");
        KVILT_TRY(find_incomplete()); // an error before anything is written
        KVILT_TRY(files.create_directory(directory_));
        KVILT_TRY_ASSIGN(lock, files.lock(directory_, LockMode::exclusive));
        KVILT_TRY_ASSIGN(interrupted, find_incomplete());
        for (const std::string& one : interrupted) KVILT_TRY(remove_tree(one));
        KVILT_TRY_ASSIGN(places, find());
        std::erase_if(places, [](const Place& one) { return one.list.files.empty(); });
        KVILT_TRY_ASSIGN(numbers, find_numbers());
        Place next{.number = numbers.empty() ? 1 : numbers.back() + 1};
        next.directory = path_of(next.number) + incomplete;
        next.list.made_s = to_us(environment_.clock->wall_time()) / 1'000'000;
        KVILT_TRY(files.create_directory(next.directory));
        engine::BackupWriter writer(environment_, next, places.empty() ? nullptr : &places.back(), progress_);
        if (auto written = write_all(writer, engines, root, hold, nodes, source); !written) {
            (void)remove_tree(next.directory); // it may have filled the device
            return std::unexpected(std::move(written).error());
        }
        KVILT_TRY(files.rename(next.directory, path_of(next.number)));
        KVILT_TRY(files.sync_directory(directory_));
        next.list = std::move(writer.list());
        next.directory = path_of(next.number);
        return describe(next);
    }

private:
    using BackupList = engine::BackupList;
    using Place = engine::BackupWriter::Place;
    static constexpr const char* incomplete = ".incomplete";

    // The backups of one copy of the store.
    struct Series {
        engine::BackupSource source{};       // of the newest backup
        std::vector<const Place*> backups{}; // the newest first
    };

    Result<std::vector<Series>> split_by_source(const std::vector<Place>& places) const {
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

    template <class Backend>
    Result<Backup> add_shards(Backend& backend) {
        std::vector<engine::Engine<typename Backend::Policies>*> engines;
        for (std::size_t shard = 0; shard < backend.engine_count(); ++shard)
            engines.push_back(&backend.engine_at(shard));
        if constexpr (Provides<Backend, Capability::sharded>)
            return add_engines(engines, &backend.disk(), [&] { return backend.hold_back_checkpoints(); });
        else
            return add_engines(engines, nullptr, [] { return 0; });
    }

    template <class Backend>
    Result<Backup> add_nodes(Backend& ring) {
        if constexpr (!Backend::Ring::P::durable) KVILT_TRY(ring.flush());
        // Until the moment is chosen, no shard moves between nodes and no tombstone is purged.
        std::unique_lock members(ring.upkeep().members_mutex);
        std::unique_lock others(ring.operator_mutex());
        const cluster::OpenNodes nodes(ring);
        if (nodes.engines().empty()) return failure(Errc::unavailable, "back up", "no node is running");
        const auto hold = [&] { return std::pair(std::move(members), std::move(others)); };
        auto added = add_engines(nodes.engines(), &ring.disk(), hold, nodes.places());
        if (added) added->lost_nodes = nodes.down();
        return added;
    }

    template <class P, class Hold>
    Result<void> write_all(engine::BackupWriter& writer, const std::vector<engine::Engine<P>*>& engines,
                           const engine::StoreDirectory* root, Hold& hold, const cluster::BackupPlaces& nodes,
                           const engine::BackupSource& source) {
        FileSystem& files = *environment_.files;
        auto images = [&] {
            [[maybe_unused]] const auto held = hold();
            return engine::pin_live_files(engines);
        }();
        KVILT_TRY(
            writer.check_same_store(root == nullptr ? images[0]->identity() : root->manifest->identity(), source));
        progress_.begin(0);
        for (const auto& image : images) progress_.all += image->bytes();
        for (std::size_t shard = 0; shard < images.size(); ++shard) {
            const std::string place = root == nullptr ? "" : nodes.place_of(shard);
            KVILT_TRY(files.create_directory(writer.directory() + "/" + place));
            KVILT_TRY(images[shard]->write(writer, place));
            images[shard].reset(); // its files may be removed
        }
        if (root != nullptr) KVILT_TRY(engine::LiveFiles<P>::write_manifest(writer, "", root->manifest->state()));
        KVILT_TRY(nodes.write_members(writer));
        KVILT_TRY(write_text(writer.directory() + engine::BackupSource::name, source.encode()));
        KVILT_TRY(write_text(writer.directory() + BackupList::name, writer.list().encode()));
        return files.sync_directory(writer.directory());
    }

    std::string path_of(std::uint64_t number) const {
        std::string digits = std::to_string(number);
        return directory_ + "/" + std::string(digits.size() < 6 ? 6 - digits.size() : 0, '0') + digits;
    }

    // 0 if a backup never has this name.
    std::uint64_t number_of(const std::string& name) const {
        std::uint64_t number = 0;
        std::from_chars(name.data(), name.data() + name.size(), number);
        return path_of(number) == directory_ + "/" + name ? number : 0;
    }

    // Those of complete backups, sorted.
    Result<std::vector<std::uint64_t>> find_numbers() const {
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

    // All complete backups. One whose list is damaged has no files.
    Result<std::vector<Place>> find() const {
        KVILT_TRY_ASSIGN(numbers, find_numbers());
        std::vector<Place> places;
        for (const std::uint64_t number : numbers) {
            Place& one = places.emplace_back(Place{.number = number, .directory = path_of(number)});
            one.list = BackupList::read(environment_, one.directory);
        }
        return places;
    }

    Backup describe(const Place& one) const {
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

    // The numbers of all backups that have this very file.
    static std::vector<std::uint64_t> sharing(const std::vector<Place>& places, const engine::BackupFile& file) {
        std::vector<std::uint64_t> numbers;
        for (const Place& one : places)
            if (const auto* const same = one.list.find(file.path); same != nullptr && same->origin == file.origin)
                numbers.push_back(one.number);
        return numbers;
    }

    std::unexpected<Error> damaged(const std::string& directory, const std::string& path,
                                   const std::vector<std::uint64_t>& concerned) const {
        std::string numbers;
        for (const std::uint64_t number : concerned) numbers += (numbers.empty() ? "" : ", ") + std::to_string(number);
        return failure(Errc::corruption, "restore",
                       directory + path + " is damaged or missing, so " +
                           (concerned.size() == 1 ? "backup " : "the backups ") + numbers + " cannot be restored");
    }

    Result<void> copy_all(const std::vector<Place>& places, const Place& one, const std::string& target,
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
            return failure(Errc::corruption, "restore", one.directory + " has damage in the files of each node");
        for (std::size_t n = directories.size(); n > 0; --n) // the store itself last
            KVILT_TRY(engine::Manifest::name_first(environment_, directories[n - 1]));
        return {};
    }

    // If somebody has removed the file from this backup, another one of `all` may still have it.
    std::string find_file(const Place& one, const engine::BackupFile& file,
                          const std::vector<std::uint64_t>& all) const {
        const std::string own = one.directory + "/" + file.path;
        if (environment_.files->exists(own).value_or(true)) return own;
        for (const std::uint64_t number : all)
            if (std::string path = path_of(number) + "/" + file.path; environment_.files->exists(path).value_or(false))
                return path;
        return own;
    }

    // Reads a file once, because it has a name in each of these backups. Returns those in which it is lost: damaged or
    // missing, and no other one has it.
    Result<std::vector<std::uint64_t>> find_lost(const std::vector<std::uint64_t>& all,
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

    // Returns the backups of one series that keep_last(count) removes. Both lists begin with the newest backup.
    Result<std::vector<const Place*>> find_superseded(const std::vector<const Place*>& backups,
                                                      std::size_t count) const {
        KVILT_TRY_ASSIGN(missing, cluster::missing_nodes(*environment_.files, backups));
        std::vector<std::size_t> intact; // positions of backups that stay and were verified
        std::vector<const Place*> superseded;
        for (std::size_t n = 0; n < backups.size(); ++n) {
            if (n == count && intact.empty())
                return failure(Errc::corruption, "remove backups",
                               "the backups that would stay, up to " + backups.front()->directory +
                                   ", are damaged, so none was removed: add a new backup first");
            const auto supersedes = [&](std::size_t newer) {
                return std::includes(missing[n].begin(), missing[n].end(), missing[newer].begin(),
                                     missing[newer].end());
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

    Result<bool> is_intact(const Place& one) const {
        engine::CopyProgress unseen;
        for (const engine::BackupFile& file : one.list.files) {
            KVILT_TRY_ASSIGN(good, is_intact(one.directory + "/" + file.path, file, unseen));
            if (!good) return false;
        }
        return !one.list.files.empty();
    }

    Result<bool> is_intact(const std::string& path, const engine::BackupFile& file,
                           engine::CopyProgress& progress) const {
        KVILT_TRY_ASSIGN(unchanged, copy_backup_file(environment_, path, file, {}, progress));
        return unchanged ? has_valid_checksums(path) : false;
    }

    // Version 0.6.0 backed up damaged SSTables, and listed them with the hash of the damaged bytes.
    Result<bool> has_valid_checksums(const std::string& path) const {
        if (!Bytes(path).substr(path.rfind('/') + 1).starts_with("table-")) return true;
        KVILT_TRY_ASSIGN(file, environment_.files->open(path, OpenMode::read));
        auto verified = table_file::verify_checksums(*file, path);
        if (verified || verified.error() == Errc::corruption) return verified.has_value();
        return std::unexpected(std::move(verified).error());
    }

    // So that no later backup shares the damaged file. If it cannot be renamed, that is found again.
    void set_aside(const std::string& path) const { (void)environment_.files->rename(path, path + ".damaged"); }

    Result<void> write_text(const std::string& path, const std::string& text) const {
        KVILT_TRY_ASSIGN(file, environment_.files->open(path, OpenMode::create));
        KVILT_TRY(file->write_at(0, text));
        KVILT_TRY(file->sync());
        return file->close();
    }

    // The directories of interrupted backups. Errc::exists: this is no directory of backups.
    Result<std::vector<std::string>> find_incomplete() const {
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

    Result<void> remove_tree(const std::string& path) const { return kvilt::remove_tree(*environment_.files, path); }

    Environment environment_;
    std::string directory_;
    engine::CopyProgress progress_{};
};

} // namespace kvilt
