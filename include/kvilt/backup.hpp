// Incremental online backups. Files that have not changed between backups are stored only once.
// docs/guides/backup.md, docs/formats/backup.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/backend/backend.hpp>
#include <kvilt/core/path.hpp>
#include <kvilt/detail/admin/backup_nodes.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/core/callbacks/stored_callback.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/engine/any_engines.hpp>
#include <kvilt/detail/engine/backup_files.hpp>
#include <kvilt/detail/table/verify_checksums.hpp>
#include <kvilt/env/system.hpp>

#include <algorithm>
#include <charconv>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Describes one backup in a Backups directory.
struct Backup {
    /// The backup's number. The first is 1, and each later backup has a higher number.
    std::uint64_t number = 0;
    /// When the backup was made, in whole seconds.
    WallTime time{};
    /// The total size of the backup's files.
    std::uint64_t bytes = 0;
    /// The size of the files that this backup added, excluding those it shares with earlier backups.
    std::uint64_t written_bytes = 0;
    /// False if the backup's file list is damaged, in which case it cannot be restored.
    bool readable = true;
    /// The nodes of a ring that Backups::add() has left out, or that Backups::restore() has skipped as damaged.
    /// A mirror with a quorum lists a node that was down, although a restore fills it too.
    std::vector<NodeId> lost_nodes{};
    /// The directory of the store that was backed up. Empty for backups made by kvilt 0.6.0.
    std::string source{};
};

/// A directory of incremental backups, which can be on any disk.
///
/// Backups share unchanged files, but each one is complete on its own and can be restored or removed independently of
/// the others. An interrupted backup is ignored, and the next add() deletes its partial files.
///
/// Backups get the owner and mode of the store, and a restored store gets those of its backup. Files that kvilt did not
/// write are never deleted.
///
/// Several objects and processes can use the same directory. Operations that modify it take an exclusive lock, and fail
/// with Errc::locked if another operation holds the lock.
class Backups {
public:
    /// Refers to `directory` without accessing it; add() creates it if necessary. `environment` must outlive this
    /// object.
    explicit Backups(const Path& directory, const Environment& environment = Environment::system())
        : environment_(environment), directory_(environment.files->absolute(directory)) {}

    /// Adds a consistent point-in-time backup of a Database or Store, with all its shards, while others keep using it.
    ///
    /// The call reads all of the store's files, but writes only the data that the previous backup lacks: the new part
    /// of the write-ahead log (WAL), and any SSTables created since. It verifies the checksums of everything that it
    /// writes or shares with the previous backup, and rewrites any shared file that has become corrupt.
    ///
    /// A backup of a ring includes the nodes that are running, and Backup::lost_nodes lists the others. An attempt to
    /// stop a node waits until the backup is finished. A backup of presets::Mirrored holds the data once: it takes
    /// the files of one intact replica that has every acknowledged write. It includes all running replicas only if
    /// they have no quorum, or while a replica is moving to another node.
    ///
    /// @retval Errc::corruption The store is damaged. No backup is added.
    /// @retval Errc::exists The directory contains unrelated files or backups of a different store, or its latest
    ///     backup came from another copy of this store that still exists. If the original store is gone, a store
    ///     restored from its backups can keep using the same backup directory.
    /// @retval Errc::locked Another operation is using the backup directory.
    /// @retval Errc::invalid_argument The backup directory is inside the store's directory, or `store` is a Database
    ///     that wraps a remote store.
    /// @retval Errc::unavailable So many nodes of the ring are down that the others may lack acknowledged writes.
    /// @retval Errc::read_only The store has no WAL and must be flushed, but an earlier write failed; or `store` is a
    ///     secondary.
    /// @retval Errc::full There is not enough disk space. The partial backup is removed.
    /// @retval Errc::io A file operation failed.
    /// @retval Errc::closed The store is closed.
    template <class S>
    [[nodiscard]] Result<Backup> add(S& store) {
        using Backend = detail::BackendIn<S>;
        static_assert(!ext::Provides<Backend, ext::Trait::type_erased> || ext::Provides<Backend, Capability::syncs>,
                      "kvilt: a backup needs a Database, or a BasicDatabase with Capability::syncs.");
        KVILT_TRY(detail::BackendAccess::check(store));
        auto& backend = detail::BackendAccess::backend(store);
        const detail::CallGate::Pass pass(detail::gate_of(backend));
        const detail::RunningCallback running(detail::identity_of(backend)); // for on_progress()
        if constexpr (ext::Provides<Backend, Capability::replicated>) {
            return add_nodes(
                [&](detail::ring::WriteBackup write) { return detail::ring::RingBackup<Backend>(backend).run(write); });
        } else {
            if constexpr (ext::Provides<Backend, ext::Trait::type_erased>)
                if (backend.any().actual.has(Capability::replicated))
                    return add_nodes(
                        [&](detail::ring::WriteBackup write) { return backend.owner().back_up_nodes(write); });
            detail::engine::StoreFiles files;
            KVILT_TRY(detail::maintenance_of(backend).describe_files(files));
            return add_files(files, {});
        }
    }

    /// Sets a callback that add(), restore() and verify() call repeatedly with the bytes read so far and the total.
    KVILT_DECL void on_progress(detail::StoredCallback<std::uint64_t, std::uint64_t> show);

    /// Returns all complete backups, oldest first.
    ///
    /// @retval Errc::not_found The backup directory does not exist.
    /// @retval Errc::io The directory could not be read.
    [[nodiscard]] KVILT_DECL Result<std::vector<Backup>> list() const;

    /// Restores a backup to a new directory, verifying each file. The directory can then be opened as a store.
    ///
    /// For a ring, nodes whose files are damaged are skipped and listed in Backup::lost_nodes. Once the ring is open,
    /// its `health()` reports those nodes, and any that the backup did not include. All nodes are
    /// restored inside `to`. Opening the ring moves them to the directories in its options if all of those exist and
    /// are empty. Otherwise, it runs inside `to`, leaves the original's data alone, and reports
    /// HealthProblem::Kind::node_misplaced. The one copy in a mirror's backup is restored to every replica.
    ///
    /// @param to The directory to restore to. It must be empty or not yet exist.
    /// @param number The backup to restore, or 0 for the latest.
    /// @retval Errc::not_found There is no such backup.
    /// @retval Errc::exists `to` is not empty.
    /// @retval Errc::corruption The backup is damaged. For a ring, this means that a shared file or every node is
    ///     damaged.
    /// @retval Errc::full There is not enough disk space.
    /// @retval Errc::io A file operation failed.
    [[nodiscard]] KVILT_DECL Result<Backup> restore(const Path& to, std::uint64_t number = 0);

    /// Reads and verifies every file of every backup. Hard links to one file are read only once. If the directory was
    /// copied without its hard links, every copy is read.
    ///
    /// If a file is missing or damaged in one backup but intact in another, verify() restores it from the intact copy.
    /// A damaged file is renamed, so that the next add() writes a fresh copy if the store still has the file. The
    /// verify() after that then repairs the earlier backups.
    ///
    /// @return The number of bytes verified, counting each shared file once.
    /// @retval Errc::corruption Files are damaged or missing. The message lists them and the backups that they affect.
    /// @retval Errc::not_found The backup directory does not exist.
    /// @retval Errc::locked Another operation is modifying the backup directory.
    /// @retval Errc::io A file operation failed.
    [[nodiscard]] KVILT_DECL Result<std::uint64_t> verify();

    /// Deletes all but the latest `count` backups.
    ///
    /// Before deleting anything, the call verifies the backups that would remain, newest first, until it finds an
    /// intact one. If the directory holds backups from several copies of a store, such as a lost original and its
    /// restored replacement, the latest `count` backups of each copy are kept. A store that was moved to a different
    /// path on a different file system counts as a separate copy.
    ///
    /// A backup of a ring omits the nodes that were down at the time. An old backup is therefore deleted only if a
    /// newer, intact backup includes all of its nodes and is itself being kept. As a result, more than `count` backups
    /// may remain, and the latest backup that includes every node is never deleted.
    ///
    /// @retval Errc::corruption Every backup that would remain is damaged. Nothing is deleted; call add() first.
    /// @retval Errc::invalid_argument `count` is 0.
    /// @retval Errc::not_found The backup directory does not exist.
    /// @retval Errc::locked Another operation is using the backup directory.
    /// @retval Errc::io A file operation failed.
    [[nodiscard]] KVILT_DECL Result<void> keep_last(std::size_t count);

private:
    using BackupList = detail::engine::BackupList;
    using Place = detail::engine::BackupWriter::Place;
    static constexpr const char* incomplete = ".incomplete";

    // The backups that were made from the same copy of a store, such as the original or a restored replacement.
    struct Series {
        detail::engine::BackupSource source{}; // the source of the latest backup
        std::vector<const Place*> backups{};   // newest first
    };

    KVILT_DECL Result<std::vector<Series>> split_by_source(const std::vector<Place>& places) const;

    KVILT_DECL Result<Backup> add_files(const detail::engine::StoreFiles& store,
                                        const detail::ring::BackupPlaces& nodes);

    // `run` is RingBackup::run().
    KVILT_DECL Result<Backup> add_nodes(detail::FunctionRef<Result<void>(detail::ring::WriteBackup)> run);

    // `earlier` is the previous backup, or null.
    KVILT_DECL Result<void> write_all(detail::engine::BackupWriter& writer, const detail::engine::StoreFiles& store,
                                      const detail::ring::BackupPlaces& nodes,
                                      const detail::engine::BackupSource& source, const Place* earlier);

    KVILT_DECL std::string path_of(std::uint64_t number) const;

    // Returns 0 if `name` is not the name of a backup.
    KVILT_DECL std::uint64_t number_of(const std::string& name) const;

    // Returns the numbers of all complete backups, in ascending order.
    KVILT_DECL Result<std::vector<std::uint64_t>> find_numbers() const;

    // Returns all complete backups. A backup whose file list is damaged appears with no files.
    KVILT_DECL Result<std::vector<Place>> find() const;

    KVILT_DECL Backup describe(const Place& one) const;

    // The numbers of all backups that share a file, by its origin and path. Refers to the paths in `places`.
    using Sharing = std::map<std::pair<std::uint64_t, Bytes>, std::vector<std::uint64_t>>;
    KVILT_DECL static Sharing sharing(const std::vector<Place>& places);

    KVILT_DECL std::unexpected<Error> damaged(const std::string& directory, const std::string& path,
                                              const std::vector<std::uint64_t>& concerned) const;

    KVILT_DECL Result<void> copy_all(const std::vector<Place>& places, const Place& one, const std::string& target,
                                     std::vector<NodeId>& lost);

    // Returns the path of `file` in the backup `one`. If the file is missing there, looks for it in the backups in
    // `all`.
    KVILT_DECL std::string find_file(const Place& one, const detail::engine::BackupFile& file,
                                     const std::vector<std::uint64_t>& all) const;

    // Whether both paths are known to be hard links to one file. The file lists cannot tell, because many programs
    // that copy a directory turn each link into a file of its own.
    KVILT_DECL bool is_same_file(const std::string& path, const std::string& other) const;

    // Verifies a file that is shared by the backups in `all`. Where the file is missing or damaged, replaces it with
    // an intact copy. Returns the numbers of the backups that could not be repaired.
    KVILT_DECL Result<std::vector<std::uint64_t>> find_lost(const std::vector<Place>& places,
                                                            const std::vector<std::uint64_t>& all,
                                                            const detail::engine::BackupFile& file);

    // Returns the path of an intact copy of `file` that another backup has written for itself, or an empty string.
    KVILT_DECL std::string find_separate_copy(const std::vector<Place>& places,
                                              const detail::engine::BackupFile& file) const;

    // Creates `to` as a hard link to `from`, or as a copy on a file system without hard links.
    KVILT_DECL Result<void> link_or_copy(const std::string& from, const std::string& to) const;

    // Returns the subset of `backups` that keep_last(count) deletes. `backups` must belong to one series. Both the
    // input and the result are ordered newest first.
    KVILT_DECL Result<std::vector<const Place*>> find_superseded(const std::vector<const Place*>& backups,
                                                                 std::size_t count) const;

    KVILT_DECL Result<bool> is_intact(const Place& one) const;

    KVILT_DECL Result<bool> is_intact(const std::string& path, const detail::engine::BackupFile& file,
                                      detail::engine::CopyProgress& progress) const;

    // Verifies an SSTable's own checksums. Matching the hash in the backup is not enough, because kvilt 0.6.0 could
    // back up a damaged SSTable and record the hash of the damaged bytes.
    KVILT_DECL Result<bool> has_valid_checksums(const std::string& path) const;

    // Keeps later backups from sharing a damaged file. If the rename fails, the damage is simply detected again.
    void set_aside(const std::string& path) const { (void)environment_.files->rename(path, path + ".damaged"); }

    KVILT_DECL Result<void> write_text(const std::string& path, const std::string& text) const;

    // Returns the directories of interrupted backups, or Errc::exists if this is not a backup directory.
    KVILT_DECL Result<std::vector<std::string>> find_incomplete() const;

    // Returns false for an entry that is merely named like a backup, such as the user's directory "20261228".
    KVILT_DECL bool is_backup(const std::string& path) const;

    // Returns the operating system's error if that, and not damage, is why the backup's file list is empty.
    KVILT_DECL Result<void> check_accessible(const Place& one) const;

    // Creates and locks the backup directory, and removes interrupted backups.
    KVILT_DECL Result<std::unique_ptr<DirectoryLock>>
    lock_for_adding(detail::engine::StorePermissions permissions) const;

    // Creates an incomplete backup with the first available number from `number` on.
    KVILT_DECL Result<Place> begin_backup(std::uint64_t number,
                                          const detail::engine::StorePermissions& permissions) const;

    KVILT_DECL Result<void> create_marked(const std::string& directory,
                                          detail::engine::StorePermissions permissions) const;

    // Removes the files of a backup, and then its directory unless the user has put other files there.
    KVILT_DECL Result<void> remove_backup(const std::string& directory, const BackupList& list) const;

    KVILT_DECL static std::vector<std::string> paths_in(const std::string& directory, const BackupList& list);

    Environment environment_;
    std::string directory_;
    detail::engine::CopyProgress progress_{};
};

} // namespace kvilt::inline KVILT_ABI

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/admin/backup.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
