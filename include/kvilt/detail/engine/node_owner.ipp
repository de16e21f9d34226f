// Definitions for node_owner.hpp.
#pragma once

#include <kvilt/detail/engine/node_owner.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL Result<void> NodeOwner::check() const {
    KVILT_TRY_ASSIGN(external, is_external());
    if (!external) return {};
    KVILT_TRY_ASSIGN(recorded, read());
    if (!recorded) return {};
    KVILT_TRY_ASSIGN(store, store_id());
    KVILT_TRY_ASSIGN(node, files_.identify(node_));
    if (owner_is_elsewhere(*recorded, store)) {
        const auto original = files_.identify(recorded->node);
        const bool copied = original ? *original != node : recorded->node_inode != node.inode;
        return copied ? Result<void>() : owned_by_other("the store in " + recorded->store);
    }
    const bool is_copy = recorded->node_inode != node.inode && recorded->node != node_;
    if (known_ && identity_ == 0 && !is_copy && !is_store_path(recorded->store) && has_manifest(node_))
        return failure(Errc::incompatible, "open node",
                       store_ + " holds no readable store, and " + node_ + " belongs to the ring that was in " +
                           recorded->store + ": check the path, and mount its disk. To continue with that ring's " +
                           "data instead, remove the file " + file_name + " from each of its nodes");
    if (recorded->store_inode == 0 || (is_substitute() && is_store_path(recorded->store))) return {};
    if (identity_ == 0 || recorded->store_inode == store.inode || recorded->node_inode != node.inode) return {};
    return failure(Errc::incompatible, "open node",
                   node_ + " belongs to a store that was last opened in " + recorded->store + ", and " + store_ +
                       " is a copy of that directory or of another store: open the original if it still exists. " +
                       "Only if this is the newest copy and the original is gone, remove " + path());
}

KVILT_DECL Result<void> NodeOwner::check_claimable() const {
    Result<void> free = is_external().value_or(false) ? detail::check_replaceable(files_, path()) : Result<void>();
    if (free || free.error() != Errc::exists) return free;
    return failure(Errc::incompatible, "open node", std::move(free.error().subject));
}

KVILT_DECL NodeOwner::Vote NodeOwner::vote() const {
    if (is_within(node_, store_)) return Vote::none;
    const std::optional<Ownership> recorded = read().value_or(std::nullopt);
    if (!recorded || recorded->store_inode == 0) return Vote::none;
    if (recorded->store_inode == store_id().value_or(FileId()).inode) return Vote::is_owner;
    const bool is_copy = recorded->node_inode != files_.identify(node_).value_or(FileId()).inode;
    return recorded->store == store_ && !is_copy ? Vote::has_displaced_owner : Vote::none;
}

KVILT_DECL Result<void> NodeOwner::claim() const {
    KVILT_TRY_ASSIGN(external, is_external());
    if (!external) return {};
    KVILT_TRY_ASSIGN(store, store_id());
    KVILT_TRY_ASSIGN(node, files_.identify(node_));
    const Ownership wanted{is_substitute() ? 0 : store.inode, node.inode, store_, node_};
    KVILT_TRY_ASSIGN(recorded, read());
    const bool is_unknown = store == FileId() && !(known_ && known_->is_missing);
    if (recorded == wanted || (is_unknown && recorded && recorded->store == store_)) return {};
    return write(wanted);
}

KVILT_DECL Result<void> NodeOwner::disown() const {
    KVILT_TRY_ASSIGN(recorded, read());
    if (!recorded || !is_store_path(recorded->store)) return {};
    KVILT_TRY_ASSIGN(lock, files_.lock(node_, LockMode::exclusive));
    recorded->store += " before a backup was restored there";
    return write(*recorded);
}

KVILT_DECL Result<std::string> NodeOwner::recorded_store() const {
    KVILT_TRY_ASSIGN(recorded, read());
    return recorded ? recorded->store : std::string();
}

KVILT_DECL bool NodeOwner::was_claimed_here() const {
    const std::optional<Ownership> recorded = read().value_or(std::nullopt);
    return recorded && lexically_normal(recorded->node) == lexically_normal(node_) && recorded->store == store_;
}

KVILT_DECL bool NodeOwner::is_store_path(const std::string& path) const {
    std::string one = lexically_normal(path), other = lexically_normal(store_);
    while (one != other) { // a symbolic link may lead to a common ancestor
        if (const auto id = files_.identify(one)) return detail::yields(files_.identify(other), *id);
        if (one == detail::root_of(one) || detail::file_name_of(one) != detail::file_name_of(other)) return false;
        one.resize(detail::directory_of(one).size());
        other.resize(detail::directory_of(other).size());
    }
    return true;
}

KVILT_DECL Result<void> NodeOwner::write(const Ownership& ownership) const {
    KVILT_TRY(detail::check_replaceable(files_, path()));
    std::string temporary = path() + ".new";
    KVILT_TRY_ASSIGN(file, detail::create_temporary(files_, temporary));
    KVILT_TRY(file->write_at(0, ownership.encode()));
    KVILT_TRY(file->sync());
    KVILT_TRY(files_.rename(temporary, path()));
    return files_.sync_directory(node_);
}

KVILT_DECL std::string NodeOwner::Ownership::encode() const {
    std::string bytes;
    coding::append(bytes, store_inode);
    coding::append(bytes, node_inode);
    coding::append_length_prefixed(bytes, store);
    coding::append_length_prefixed(bytes, node);
    coding::append(bytes, checksum64(bytes, 0));
    return bytes;
}

KVILT_DECL bool NodeOwner::has_manifest(const std::string& directory) const {
    return Manifest::exists(files_, directory).value_or(false);
}

KVILT_DECL Result<bool> NodeOwner::is_external() const {
    constexpr int depth_max = 64;
    KVILT_TRY_ASSIGN(store, store_id());
    if (store == FileId()) return !is_within(node_, store_) && files_.exists(node_).value_or(true);
    auto below = files_.identify(node_);
    if (!below && below.error() == Errc::not_found) return false;
    KVILT_TRY(below);
    std::string ancestor = node_;
    for (int depth = 0; depth < depth_max; ++depth) {
        auto id = files_.identify(ancestor = detail::join_path(ancestor, ".."));
        if (!id || *id == *below) break;
        if (*id == store) return false;
        if (identity_ != 0 && has_manifest(ancestor))
            if (const auto other = Manifest::read({.files = &files_}, ancestor))
                if (other->identity() == identity_) {
                    const std::string plain = lexically_normal(ancestor); // differs if the path has a symbolic link
                    return owned_by_other("the store in " +
                                          (detail::yields(files_.identify(plain), *id) ? plain : ancestor));
                }
        below = std::move(id);
    }
    return true;
}

KVILT_DECL bool NodeOwner::owner_is_elsewhere(const Ownership& recorded, FileId store) const {
    if (known_ && recorded.store == store_) return false;
    const auto owner = files_.identify(recorded.store);
    if (!owner || *owner == store || !has_manifest(recorded.store)) return false;
    return owner->inode == recorded.store_inode || store.inode != recorded.store_inode;
}

KVILT_DECL Result<std::optional<NodeOwner::Ownership>> NodeOwner::read() const {
    const auto file = files_.open(path(), OpenMode::read);
    if (!file && file.error() == Errc::not_found) return std::optional<Ownership>();
    if (!file) return std::unexpected(file.error());
    std::string bytes(16_KiB, '\0'); // enough for two paths of maximum length
    KVILT_TRY_ASSIGN(count, (*file)->read_at(0, bytes.data(), bytes.size()));
    bytes.resize(count);
    coding::Reader reader(bytes);
    Ownership found{reader.fixed<std::uint64_t>(), reader.fixed<std::uint64_t>(), std::string(reader.length_prefixed()),
                    std::string(reader.length_prefixed())};
    return found.encode() == bytes ? std::optional(std::move(found)) : std::nullopt;
}

KVILT_DECL std::unexpected<Error> NodeOwner::owned_by_other(const std::string& owner) const {
    return failure(Errc::incompatible, "open node",
                   node_ + " belongs to " + owner + ", so " + store_ +
                       " must not use it: open that store instead, and use Backups to make an independent copy");
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
