// Ties the directory of a ring node or a shard, if it is outside the store's directory, to one copy of the store.
// docs/formats/stamps.md, docs/decisions/0054-node-directories-have-one-owner.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/env/file_system.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::engine {

// A copy of a store's directory has the same bytes as the original, so it leads to the same external directories. If it
// opened them, the nodes of a ring would learn generations that the original's own nodes never had, and these would
// count as outdated. Shards would drop every batch whose other parts the copy lacks. Only the location tells a copy
// from the original, so an external node or shard records the path and inode of its store's directory.
//
// 1. A node that is physically below the store's directory belongs to that store, and needs no record.
// 2. A node below another copy of the store, or one whose recorded owner still exists elsewhere, is refused.
// 3. If the owner is no longer at its path, it is recognised by its inode. Any other directory may be a copy of an
//    owner that was renamed or is not mounted, so the operator must confirm it by removing the record.
// 4. A record does not bind a copy of the node's directory.
class NodeOwner {
public:
    static constexpr const char* file_name = "OWNER";

    // `identity` is from the manifest of the directory `store`, or 0 if that has no manifest.
    NodeOwner(FileSystem& files, std::string store, std::uint64_t identity, std::string node)
        : files_(files), store_(std::move(store)), identity_(identity), node_(std::move(node)) {}

    // Changes nothing. Errc::incompatible: the node belongs to another directory.
    KVILT_DECL Result<void> check() const;

    // Records this store as the owner, durably. Call it after check(), with the node's directory locked.
    KVILT_DECL Result<void> claim() const;

private:
    struct Ownership {
        std::uint64_t store_inode = 0;
        std::uint64_t node_inode = 0;
        std::string store{};
        std::string node{};
        friend bool operator==(const Ownership&, const Ownership&) = default;

        KVILT_DECL std::string encode() const;
    };

    std::string path() const { return node_ + "/" + file_name; }
    KVILT_DECL bool has_manifest(const std::string& directory) const;

    // Whether the node's directory exists outside the store's. Walks up by "..", which sees through symbolic links.
    KVILT_DECL Result<bool> is_external() const;

    // If the owner was renamed, another store may have been created at its previous path.
    KVILT_DECL bool owner_is_elsewhere(const Ownership& recorded, FileId store) const;

    // A damaged record counts as none, as if an earlier release had written the node.
    KVILT_DECL Result<std::optional<Ownership>> read() const;

    KVILT_DECL std::unexpected<Error> refuse_copy(const std::string& owner) const;

    FileSystem& files_;
    std::string store_;
    std::uint64_t identity_;
    std::string node_;
};

} // namespace kvilt::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/node_owner.ipp>
#endif
