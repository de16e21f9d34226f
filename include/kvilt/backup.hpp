// Backups of a store: a directory that has the last ones, in which files that have not changed are stored once.
// docs/guides/maps.md, docs/formats/backup.md
#pragma once

#include <kvilt/backend/backend.hpp>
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
        static_assert(!S::template has<Capability::type_erased>,
                      "kvilt: a database has no backups, so call checkpoint(), or open its directory as a store, such "
                      "as kvilt::DefaultStore.");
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
    KVILT_DECL void on_progress(std::function<void(std::uint64_t done, std::uint64_t all)> show);

    // Returns all backups, the oldest first.
    [[nodiscard]] KVILT_DECL OwningResult<std::vector<Backup>> list() const;

    // Copies a backup to a new directory, which then opens as a store, and checks each file. 0 stands for the newest
    // one. Errc: not_found, exists if the directory is not empty, corruption. Nodes of a ring whose files are damaged
    // are left out, and `lost_nodes` names them: rebuild() them, as others that the backup lacks.
    [[nodiscard]] KVILT_DECL Result<Backup> restore(const std::string& to, std::uint64_t number = 0);

    // Reads all files of all backups, shared ones once, and checks them. Returns the number of bytes. Errc::corruption
    // names each damaged file and the backups that have it. The next add() writes such a file again. If somebody has
    // removed a file from one backup, and another one has it, this puts it back.
    [[nodiscard]] KVILT_DECL Result<std::uint64_t> verify();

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
    [[nodiscard]] KVILT_DECL Result<void> keep_last(std::size_t count);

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

    KVILT_DECL Result<std::vector<Series>> split_by_source(const std::vector<Place>& places) const;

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

    KVILT_DECL std::string path_of(std::uint64_t number) const;

    // 0 if a backup never has this name.
    KVILT_DECL std::uint64_t number_of(const std::string& name) const;

    // Those of complete backups, sorted.
    KVILT_DECL Result<std::vector<std::uint64_t>> find_numbers() const;

    // All complete backups. One whose list is damaged has no files.
    KVILT_DECL Result<std::vector<Place>> find() const;

    KVILT_DECL Backup describe(const Place& one) const;

    // The numbers of all backups that have this very file.
    KVILT_DECL static std::vector<std::uint64_t> sharing(const std::vector<Place>& places,
                                                         const engine::BackupFile& file);

    KVILT_DECL std::unexpected<Error> damaged(const std::string& directory, const std::string& path,
                                              const std::vector<std::uint64_t>& concerned) const;

    KVILT_DECL Result<void> copy_all(const std::vector<Place>& places, const Place& one, const std::string& target,
                                     std::vector<NodeId>& lost);

    // If somebody has removed the file from this backup, another one of `all` may still have it.
    KVILT_DECL std::string find_file(const Place& one, const engine::BackupFile& file,
                                     const std::vector<std::uint64_t>& all) const;

    // Reads a file once, because it has a name in each of these backups. Returns those in which it is lost: damaged or
    // missing, and no other one has it.
    KVILT_DECL Result<std::vector<std::uint64_t>> find_lost(const std::vector<std::uint64_t>& all,
                                                            const engine::BackupFile& file);

    // Returns the backups of one series that keep_last(count) removes. Both lists begin with the newest backup.
    KVILT_DECL Result<std::vector<const Place*>> find_superseded(const std::vector<const Place*>& backups,
                                                                 std::size_t count) const;

    KVILT_DECL Result<bool> is_intact(const Place& one) const;

    KVILT_DECL Result<bool> is_intact(const std::string& path, const engine::BackupFile& file,
                                      engine::CopyProgress& progress) const;

    // Version 0.6.0 backed up damaged SSTables, and listed them with the hash of the damaged bytes.
    KVILT_DECL Result<bool> has_valid_checksums(const std::string& path) const;

    // So that no later backup shares the damaged file. If it cannot be renamed, that is found again.
    void set_aside(const std::string& path) const { (void)environment_.files->rename(path, path + ".damaged"); }

    KVILT_DECL Result<void> write_text(const std::string& path, const std::string& text) const;

    // The directories of interrupted backups. Errc::exists: this is no directory of backups.
    KVILT_DECL Result<std::vector<std::string>> find_incomplete() const;

    Result<void> remove_tree(const std::string& path) const { return kvilt::remove_tree(*environment_.files, path); }

    Environment environment_;
    std::string directory_;
    engine::CopyProgress progress_{};
};

} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/backup.ipp>
#endif
