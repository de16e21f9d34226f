// Records which store owns a ring node or shard that lives outside the store's directory, so that a copy of the store
// cannot open it too. docs/formats/stamps.md, docs/decisions/0054-record-the-owner-of-each-external-node-directory.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/env/file_system.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A copy of a store's directory is identical to the original, so it refers to the same external directories. Opening
// them from the copy would be harmful. External ring nodes would advance to generations that the nodes inside the
// original never reached, making those look outdated. External shards would drop every batch whose other parts are
// missing from the copy. Only the location distinguishes a copy from the original, so an external node or shard records
// the path and inode of its store's directory.
//
// 1. A node that is physically inside the store's directory belongs to that store and needs no record.
// 2. A node is rejected if it is inside another copy of the store, or if its recorded owner still exists elsewhere.
// 3. An owner that has moved is recognized by its inode. Any other directory could be a copy of an owner that was
//    renamed or unmounted, so the operator must confirm it by deleting the record.
// 4. The record does not apply to a copy of the node's directory.
// 5. A ring directory that was created in place of a missing one records only its path, because the original may
//    return.
// 6. A ring that has lost its directory is recognized only by its path. A backup that is restored at that path is
//    another ring, so it takes the path out of the records of the original's nodes.
class NodeOwner {
public:
    static constexpr const char* file_name = "OWNER";

    // Given this, no call touches the store's directory, whose disk may have failed.
    struct KnownStore {
        FileId id{};                // zero if the directory could not be examined
        bool is_substitute = false; // see invariant 5
        bool is_missing = false;    // it may have been set aside, and must then no longer pass as the owner
    };

    // `identity` comes from the manifest in the directory `store`, and is 0 if there is no manifest yet.
    NodeOwner(FileSystem& files, std::string store, std::uint64_t identity, std::string node,
              std::optional<KnownStore> known = std::nullopt)
        : files_(files), store_(std::move(store)), identity_(identity), node_(std::move(node)), known_(known) {}

    // Returns Errc::incompatible if the node belongs to another directory. Does not modify any files.
    KVILT_DECL Result<void> check() const;

    // Returns Errc::incompatible if claim() would fail because the record is damaged beyond recognition.
    KVILT_DECL Result<void> check_claimable() const;

    // The recorded state of the directory that is now at the store's path.
    enum class Vote : std::uint8_t { none, is_owner, has_displaced_owner };
    KVILT_DECL Vote vote() const;

    // Durably records this store as the owner. Call it after check(), with the node's directory locked.
    KVILT_DECL Result<void> claim() const;

    // For a node that this restored ring does not use: see invariant 6. The owner's next claim() undoes it.
    KVILT_DECL Result<void> disown() const;

    // Returns the path at which the owner last opened the node, or "" if there is no valid record.
    KVILT_DECL Result<std::string> recorded_store() const;

    // Whether this store has claimed the node at its present path, which is not true of a copy.
    KVILT_DECL bool was_claimed_here() const;

private:
    struct Ownership {
        std::uint64_t store_inode = 0;
        std::uint64_t node_inode = 0;
        std::string store{};
        std::string node{};
        friend bool operator==(const Ownership&, const Ownership&) = default;

        KVILT_DECL std::string encode() const;
    };

    std::string path() const { return detail::join_path(node_, file_name); }
    Result<FileId> store_id() const { return known_ ? Result<FileId>(known_->id) : files_.identify(store_); }
    bool is_substitute() const noexcept { return known_ && known_->is_substitute; }
    KVILT_DECL bool has_manifest(const std::string& directory) const;

    // Returns true if the node's directory exists and is outside the store's. Walks up through ".." so that symbolic
    // links are resolved.
    KVILT_DECL Result<bool> is_external() const;

    // Whether the recorded owner still exists and is a different directory from `store`. The inode is compared as well
    // as the path, because the owner may have been renamed and another store created at its old path.
    KVILT_DECL bool owner_is_elsewhere(const Ownership& recorded, FileId store) const;

    // A damaged record is treated as absent, as if the node had been written by an earlier release.
    KVILT_DECL Result<std::optional<Ownership>> read() const;
    KVILT_DECL Result<void> write(const Ownership& ownership) const;

    // Whether `path` is a spelling of the store's path, which need not exist.
    KVILT_DECL bool is_store_path(const std::string& path) const;

    KVILT_DECL std::unexpected<Error> owned_by_other(const std::string& owner) const;

    FileSystem& files_;
    std::string store_;
    std::uint64_t identity_;
    std::string node_;
    std::optional<KnownStore> known_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/node_owner.ipp>
#endif
