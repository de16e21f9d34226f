// Ties the directory of a ring node or a shard, if it is outside the store's directory, to one copy of the store.
// docs/formats/stamps.md, docs/decisions/0054-node-directories-have-one-owner.md
#pragma once

#include <kvilt/detail/core/checksum.hpp>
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
class BackendOwner {
public:
    static constexpr const char* file_name = "OWNER";

    // `identity` is from the manifest of the directory `store`, or 0 if that has no manifest.
    BackendOwner(FileSystem& files, std::string store, std::uint64_t identity, std::string node)
        : files_(files), store_(std::move(store)), identity_(identity), node_(std::move(node)) {}

    // Changes nothing. Errc::incompatible: the node belongs to another directory.
    Result<void> check() const {
        KVILT_TRY_ASSIGN(external, is_external());
        if (!external) return {};
        KVILT_TRY_ASSIGN(recorded, read());
        if (!recorded) return {};
        KVILT_TRY_ASSIGN(store, files_.identify(store_));
        KVILT_TRY_ASSIGN(node, files_.identify(node_));
        if (owner_is_elsewhere(*recorded, store)) {
            const auto original = files_.identify(recorded->node);
            const bool copied = original ? *original != node : recorded->node_inode != node.inode;
            return copied ? Result<void>() : refuse_copy("the store in " + recorded->store);
        }
        if (identity_ == 0 || recorded->store_inode == store.inode || recorded->node_inode != node.inode) return {};
        return failure(Errc::incompatible, "open node",
                       node_ + " belongs to a store that was last opened in " + recorded->store + ", and " + store_ +
                           " is a copy of that directory or of another store: open the original if it still exists. " +
                           "Only if this is the newest copy and the original is gone, remove " + path());
    }

    // Records this store as the owner, durably. Call it after check(), with the node's directory locked.
    Result<void> claim() const {
        KVILT_TRY_ASSIGN(external, is_external());
        if (!external) return {};
        KVILT_TRY_ASSIGN(store, files_.identify(store_));
        KVILT_TRY_ASSIGN(node, files_.identify(node_));
        const Ownership wanted{store.inode, node.inode, store_, node_};
        KVILT_TRY_ASSIGN(recorded, read());
        if (recorded == wanted) return {};
        const std::string temporary = path() + ".new";
        (void)files_.remove(temporary);
        KVILT_TRY_ASSIGN(file, files_.open(temporary, OpenMode::create));
        KVILT_TRY(file->write_at(0, wanted.encode()));
        KVILT_TRY(file->sync());
        KVILT_TRY(files_.rename(temporary, path()));
        return files_.sync_directory(node_);
    }

private:
    struct Ownership {
        std::uint64_t store_inode = 0;
        std::uint64_t node_inode = 0;
        std::string store{};
        std::string node{};
        friend bool operator==(const Ownership&, const Ownership&) = default;

        std::string encode() const {
            std::string bytes;
            coding::append(bytes, store_inode);
            coding::append(bytes, node_inode);
            coding::append_length_prefixed(bytes, store);
            coding::append_length_prefixed(bytes, node);
            coding::append(bytes, checksum64(bytes, 0));
            return bytes;
        }
    };

    std::string path() const { return node_ + "/" + file_name; }
    bool has_manifest(const std::string& directory) const {
        return Manifest::exists(files_, directory).value_or(false);
    }

    // Whether the node's directory exists outside the store's. Walks up by "..", which sees through symbolic links.
    Result<bool> is_external() const {
        constexpr int depth_max = 64;
        KVILT_TRY_ASSIGN(store, files_.identify(store_));
        auto below = files_.identify(node_);
        if (!below && below.error() == Errc::not_found) return false;
        KVILT_TRY(below);
        std::string ancestor = node_;
        for (int depth = 0; depth < depth_max; ++depth) {
            auto id = files_.identify(ancestor += "/..");
            if (!id || *id == *below) break;
            if (*id == store) return false;
            if (identity_ != 0 && has_manifest(ancestor))
                if (const auto other = Manifest::read({.files = &files_}, ancestor))
                    if (other->identity() == identity_) return refuse_copy("the store in " + ancestor);
            below = std::move(id);
        }
        return true;
    }

    // If the owner was renamed, another store may have been created at its previous path.
    bool owner_is_elsewhere(const Ownership& recorded, FileId store) const {
        const auto owner = files_.identify(recorded.store);
        if (!owner || *owner == store || !has_manifest(recorded.store)) return false;
        return owner->inode == recorded.store_inode || store.inode != recorded.store_inode;
    }

    // A damaged record counts as none, as if an earlier release had written the node.
    Result<std::optional<Ownership>> read() const {
        const auto file = files_.open(path(), OpenMode::read);
        if (!file && file.error() == Errc::not_found) return std::optional<Ownership>();
        if (!file) return std::unexpected(file.error());
        std::string bytes(16_KiB, '\0'); // room for two of the longest paths
        KVILT_TRY_ASSIGN(count, (*file)->read_at(0, bytes.data(), bytes.size()));
        bytes.resize(count);
        coding::Reader reader(bytes);
        Ownership found{reader.fixed<std::uint64_t>(), reader.fixed<std::uint64_t>(),
                        std::string(reader.length_prefixed()), std::string(reader.length_prefixed())};
        return found.encode() == bytes ? std::optional(std::move(found)) : std::nullopt;
    }

    std::unexpected<Error> refuse_copy(const std::string& owner) const {
        return failure(Errc::incompatible, "open node",
                       node_ + " belongs to " + owner + ", so " + store_ +
                           " must not use it: open that store instead, and use Backups to make an independent copy");
    }

    FileSystem& files_;
    std::string store_;
    std::uint64_t identity_;
    std::string node_;
};

} // namespace kvilt::engine
