// The directory that is passed to a ring's open(). The ring can do without it.
// docs/decisions/0087-treat-a-rings-own-directory-as-a-cache.md
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/engine/directory_history.hpp>
#include <kvilt/detail/engine/node_owner.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/ring/open/disk_watch.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The directory holds a lock, a manifest with the formats and the TTL marker, and the member table. So does every node.
//
// 1. The ring does without the directory only if a node shows that the ring exists.
// 2. If the ring isolates its disks, every call on the directory has a time limit.
// 3. A missing directory is created again only once all nodes have opened, because its disk may be unmounted.
// 4. A directory on a wrong disk is left alone if most nodes remember another directory at its path.
class RingDirectory {
public:
    // Confirms that possibly stale nodes may open. An empty directory cannot, because it may be a mount point.
    static constexpr const char* confirmation_name = "KVILT-ACCEPT-STALE";

    KVILT_DECL RingDirectory(const std::string& directory, const Environment& environment);
    KVILT_DECL ~RingDirectory();

    // Call before open(). Returns the disks for the nodes.
    KVILT_DECL std::shared_ptr<NodeDisks> isolate(const replication::SlowDiskOptions& options);

    // Locks and reads the directory. `listed` are the nodes in the options. The caller must compare the formats.
    KVILT_DECL Result<void> open(const OpenOptions& options, const engine::Formats& formats, const NodeList& listed);

    // Has no manifest, and its file system has no time limit.
    const engine::StoreDirectory& disk() const noexcept { return disk_; }
    const std::string& path() const noexcept { return disk_.directory; }
    // Set if open() had to do without the directory.
    const std::optional<Error>& failure() const noexcept { return failure_; }
    // Set by open() if it could read the manifest, and otherwise by create_manifest().
    const std::optional<engine::ManifestState>& manifest() const noexcept { return manifest_; }

    // The id of the ring according to the manifest, or 0. Releases before 0.27.0 did not record it.
    std::uint64_t ring_id() const noexcept { return manifest_ ? ring_id_in(*manifest_) : 0; }
    KVILT_DECL static std::uint64_t ring_id_in(const engine::ManifestState& manifest) noexcept;
    // The new id that a restore has assigned to the ring or node in `directory`, or 0. It supersedes the stored one.
    KVILT_DECL static std::uint64_t restored_ring_id(FileSystem& files, const std::string& directory);
    // The id in a closed node of any composition, or 0 if its record is damaged or in a compressed SSTable.
    KVILT_DECL static std::uint64_t ring_id_of_node(FileSystem& files, const std::string& node);

    // Removes the file `confirmation_name`, and returns whether it was there.
    KVILT_DECL bool take_confirmation() const;

    // Whether open() has met a failure that retry() has not yet seen the end of. One thread at a time may call these.
    bool needs_retry() const noexcept { return failure_ && !has_recovered_; }
    // Checks whether the directory is back and, if so, locks it. Only the next open() brings it up to date.
    KVILT_DECL Result<void> retry();

    // The state that open() read from the directory.
    const std::optional<MemberTable>& members() const noexcept { return members_; }
    bool is_restored() const noexcept { return is_restored_; }
    // The node directories according to the options.
    const std::vector<std::string>& listed() const noexcept { return listed_; }
    // Returns the directory that the options name for the node, as a stored_path(), or "" if they leave it to the ring.
    KVILT_DECL std::string named(std::size_t node) const;
    // Converts a user-supplied directory to the form kept in the member table: absolute, or relative to the store's
    // directory if it lies below it. The ring then finds its nodes from any working directory, and nodes below the
    // store's directory follow it when it is moved or copied.
    KVILT_DECL std::string stored_path(const std::string& given) const;
    // Whether the options lead to nodes outside the directory.
    bool is_dispensable() const noexcept { return ring_exists_ && lists_external_node_ && !is_restored_; }

    // Call if the ring turns out to exist although the directory has no manifest.
    void set_substitute() noexcept { owner_.is_substitute = true; }
    // `files` must outlive the result.
    KVILT_DECL engine::NodeOwner owner_of(FileSystem& files, const std::string& node) const;
    // Returns the file system for calls on a node's directory. Fails while an earlier call on it is stuck.
    KVILT_DECL Result<std::shared_ptr<FileSystem>> files_at(const std::string& node) const;
    // Returns whether the path of a running node still leads to its files. The path of a node inside this directory
    // follows it when it is moved. Thread-safe. See NodeDisk::poll() for a disk that hangs.
    KVILT_DECL bool leads_to(const engine::StoreDirectory& node) const;

    // Gives the directory a manifest if it has none. Can fail only for a new ring. `ring` is the id in the nodes.
    // The last of `formats` records it, and is also added to a manifest that lacks it.
    KVILT_DECL Result<void> create_manifest(engine::Formats formats, std::uint64_t ring, bool all_nodes_opened);

    KVILT_DECL bool has_ttl_marker() const noexcept;
    // Marks the manifest, so that releases that would ignore the ring's deadlines refuse to open it.
    KVILT_DECL Result<void> add_ttl_marker();

    // Fails only if the next open() would have no other way to find the nodes.
    KVILT_DECL Result<void> save_members(const MemberTable& table) const;
    // The named() directories that hold or held a node. Call accept() only while the ring opens.
    const std::vector<std::string>& accepted() const noexcept { return accepted_; }
    void accept(const std::string& named) { accepted_.push_back(named); }
    // Adds these and the directories in `table` to the history, as far as possible, and returns it. `original` is the
    // table that the nodes of a restored ring have stored.
    KVILT_DECL engine::DirectoryHistory remember(const MemberTable& table, const MemberTable& original = {}) const;
    // Call once all nodes of a restored ring are in their own directories.
    KVILT_DECL Result<void> end_restore();

    // Returns nothing if the directory cannot be examined, or if its file system has no permissions.
    KVILT_DECL std::optional<engine::StorePermissions> permissions() const;

    // Calls act() with an environment whose calls on the directory, or on `other`, have a time limit.
    KVILT_DECL Result<void> with_time_limit(detail::FunctionRef<Result<void>(const Environment&)> act,
                                            const std::string& other = {}) const;

private:
    // Returns whether a listed directory holds a node, or leads to one. Fails if none does and one is unreadable.
    KVILT_DECL Result<bool> find_any_node(const NodeList& listed);
    KVILT_DECL Result<void> read(const Environment& environment, const OpenOptions& options,
                                 const engine::Formats& formats);
    KVILT_DECL bool is_outvoted(const Environment& environment) const; // invariant 4
    KVILT_DECL Result<void> save_formats() const;
    KVILT_DECL Result<void> recreate(const Environment& environment);

    std::shared_ptr<FileSystem> files_{}; // holds the directory open, if that was possible
    engine::StoreDirectory disk_{};
    std::shared_ptr<NodeDisks> node_disks_{}; // both are null unless the ring isolates its disks
    std::shared_ptr<NodeDisks> own_disks_{};
    Duration disk_timeout_{};
    std::optional<Error> failure_{};
    decltype(disk_.lock) late_lock_{}; // taken by retry()
    bool has_recovered_ = false;
    std::optional<engine::ManifestState> manifest_{};
    std::optional<MemberTable> members_{};
    engine::NodeOwner::KnownStore owner_{};
    std::vector<std::string> listed_{}, accepted_{};
    bool lists_external_node_ = false;
    bool ring_exists_ = false;
    bool is_restored_ = false;
    bool is_unfinished_copy_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/open/ring_directory.ipp>
#endif
