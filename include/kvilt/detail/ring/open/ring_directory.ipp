// Definitions for ring_directory.hpp.
#pragma once

#include <kvilt/detail/ring/open/replica_source.hpp>
#include <kvilt/detail/ring/open/ring_directory.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>

#include <cstdlib>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL RingDirectory::RingDirectory(const std::string& directory, const Environment& environment)
    : files_(std::shared_ptr<void>(), environment.files) {
    disk_.environment = environment;
    disk_.directory = files_->absolute(directory);
}

KVILT_DECL RingDirectory::~RingDirectory() {
    if (late_lock_ != nullptr) disk_.lock = std::move(late_lock_);
    if (own_disks_ == nullptr || disk_.lock == nullptr) return;
    KVILT_TRY_BLOCK {
        const DiskWatch watch(own_disks_, *disk_.environment.executor, /*others_needed=*/0, disk_timeout_);
        disk_.lock.reset();
    }
    KVILT_CATCH(...) {} // the lock is then released without a time limit
}

KVILT_DECL std::shared_ptr<NodeDisks> RingDirectory::isolate(const replication::SlowDiskOptions& options) {
    // A stuck call may outlive the caller's file system. Only a sandbox denies access to the root.
    if (auto owned = files_->open_directory(detail::any_root(path()))) files_ = std::move(*owned);
    disk_timeout_ = options.disk_timeout;
    own_disks_ = std::make_shared<NodeDisks>(files_, options);
    return node_disks_ = std::make_shared<NodeDisks>(files_, options);
}

KVILT_DECL Result<void> RingDirectory::open(const OpenOptions& options, const engine::Formats& formats,
                                            const NodeList& listed) {
    const Result<bool> found = find_any_node(listed);
    ring_exists_ = found.value_or(false);
    const Result<void> opened = with_time_limit([&](const Environment& environment) -> Result<void> {
        if (!found.ok() || *found) {
            KVILT_TRY_ASSIGN(there, environment.files->exists(path()));
            if (!there && !found.ok()) return std::unexpected(found.error());
            if (!there) return kvilt::failure(Errc::not_found, "open store", path() + " does not exist");
        }
        if (!ring_exists_ || !is_outvoted(environment)) return read(environment, options, formats);
        failure_ = Error{Errc::incompatible, 0, "open store", path() + " holds another store: mount the right disk"};
        return {};
    });
    disk_.environment.files = files_.get();
    for (const auto& disks : {node_disks_, own_disks_})
        if (disks != nullptr) disks->rebase(files_);
    if (opened && !manifest_) KVILT_TRY(found); // the unreadable directory may hold a node
    ring_exists_ = ring_exists_ || manifest_ || is_restored_;
    if (opened) return {};
    const Errc code = opened.error().code;
    const bool is_disk_fault = code == Errc::io || code == Errc::full || code == Errc::not_found ||
                               code == Errc::read_only || (code == Errc::corruption && !is_unfinished_copy_);
    if (!ring_exists_ || !is_disk_fault) return opened;
    failure_ = opened.error();
    owner_.is_missing = code == Errc::not_found;
    return {};
}

KVILT_DECL Result<bool> RingDirectory::find_any_node(const NodeList& listed) {
    const NodeList nodes = listed.empty() ? NodeList(std::vector<NodeSpec>(3)) : listed;
    for (const NodeSpec& node : nodes) {
        listed_.push_back(node.directory.empty() ? detail::join_path(path(), "node-" + std::to_string(listed_.size()))
                                                 : files_->absolute(node.directory));
        lists_external_node_ = lists_external_node_ || !is_within(listed_.back(), path());
        (void)files_at(listed_.back()); // so that a DiskWatch knows the alternatives to a hung disk
    }
    const auto holds_node = [&](const std::string& directory) -> Result<bool> {
        KVILT_TRY_ASSIGN(files, files_at(directory));
        KVILT_TRY_ASSIGN(there, engine::Manifest::exists(*files, directory));
        return there || MembersFile::for_departed_node(*files, directory, path()).read().value_or(std::nullopt);
    };
    Result<bool> found = false;
    for (const std::string& directory : listed_) {
        Result<bool> here = holds_node(directory);
        if (here.ok() && *here) return true;
        if (!here.ok() && found.ok()) found = std::move(here);
    }
    return found;
}

KVILT_DECL bool RingDirectory::is_outvoted(const Environment& environment) const {
    using Owner = engine::NodeOwner;
    const Owner::KnownStore here{environment.files->identify(path()).value_or(FileId())};
    std::size_t not_against = 0;
    bool has_own_node = false; // which tells another ring from a copy of this ring's directory
    for (const std::string& node : listed_) {
        const auto files = files_at(node);
        const Owner::Vote vote = files ? Owner(**files, path(), 0, node, here).vote() : Owner::Vote::none;
        if (vote != Owner::Vote::has_displaced_owner && 2 * ++not_against >= listed_.size()) return false;
        has_own_node = has_own_node || vote == Owner::Vote::is_owner;
    }
    if (environment.files->exists(join_path(path(), detail::restored_name)).value_or(true)) return false;
    const auto manifest = engine::Manifest::read(environment, path());
    if (has_own_node || !manifest) return has_own_node;
    const std::uint64_t ring = ring_id_in(manifest->state());
    std::size_t others = 0;
    for (const std::string& node : listed_)
        if (const auto files = files_at(node); files && ring != 0)
            if (const std::uint64_t stored = ring_id_of_node(**files, node)) others += stored != ring;
    return 2 * others > listed_.size() || !engine::has_format(manifest->state().formats, "replication");
}

KVILT_DECL std::uint64_t RingDirectory::ring_id_in(const engine::ManifestState& manifest) noexcept {
    for (const auto& [slot, format] : manifest.formats)
        if (slot == engine::node_format) return std::strtoull(format.c_str(), nullptr, 10);
    return 0;
}

KVILT_DECL std::uint64_t RingDirectory::restored_ring_id(FileSystem& files, const std::string& directory) {
    const auto marker = detail::read_head(files, detail::join_path(directory, detail::restored_name), 64);
    return marker ? std::strtoull(marker->c_str(), nullptr, 10) : 0;
}

KVILT_DECL std::uint64_t RingDirectory::ring_id_of_node(FileSystem& files, const std::string& node) {
    if (const std::uint64_t restored = restored_ring_id(files, node)) return restored;
    ReplicaSource source(no_node, {.open_files = [&] { return files.open_directory(node); }, .directory = node});
    source.salvage_metadata();
    return RingRecord::parse(source.identity(), {}).value_or(RingRecord()).ring;
}

KVILT_DECL Result<void> RingDirectory::read(const Environment& environment, const OpenOptions& options,
                                            const engine::Formats& formats) {
    engine::StoreDirectory disk{.environment = environment, .directory = path()};
    const Result<bool> known = engine::open_store_directory(disk, options, formats);
    if (disk.files == nullptr || (!known.ok() && known.error() == Errc::locked)) return std::unexpected(known.error());
    const std::shared_ptr<FileSystem> files = std::move(disk.files);
    files_ = own_disks_ != nullptr ? static_cast<IsolatedFileSystem&>(*files).underlying() : files;
    disk_.lock = std::move(disk.lock);
    if (disk_.lock == nullptr) // a full or read-only disk can still be read
        if (auto manifest = engine::Manifest::read(disk.environment, path())) disk.manifest = std::move(*manifest);
    if (disk.manifest) {
        if (!options.read_only) KVILT_TRY(disk.manifest->state().required.check_write(path()));
        manifest_ = disk.manifest->state();
        owner_.is_substitute = manifest_->identity % 2 == 0;
    } else if (!known.ok()) {
        is_unfinished_copy_ = engine::Manifest::is_marked(
            detail::read_head(*files, engine::Manifest::current_path(path()), 64).value_or(""));
    }
    if (!known.ok() && !disk.manifest && (known.error() == Errc::incompatible || is_unfinished_copy_)) KVILT_TRY(known);
    KVILT_TRY_ASSIGN(is_restored, files->exists(detail::join_path(path(), detail::restored_name)));
    is_restored_ = is_restored;
    KVILT_TRY_ASSIGN(id, files->identify(path()));
    owner_.id = id;
    KVILT_TRY_ASSIGN(table, MembersFile(*files, path()).read());
    members_ = std::move(table);
    if (!disk.manifest || disk_.lock == nullptr) KVILT_TRY(known);
    if (!is_restored || !manifest_) return {};
    KVILT_TRY_ASSIGN(marker, detail::read_head(*files, detail::join_path(path(), detail::restored_name), 64));
    const std::string ring = marker.substr(0, marker.find('\n')); // a restored ring gets a new id
    if (marker != ring + "\n" + ring + "\n" || ring == std::to_string(ring_id())) return {};
    if (!engine::has_format(manifest_->formats, engine::node_format))
        manifest_->formats.emplace_back(engine::node_format, "");
    for (auto& [slot, format] : manifest_->formats)
        if (slot == engine::node_format)
            format = !format.contains("nodes/")
                         ? ring
                         : ring + "/nodes/" + format.substr(format.find_last_not_of("0123456789") + 1);
    return options.read_only ? Result<void>() : disk.manifest->rewrite(*manifest_);
}

KVILT_DECL bool RingDirectory::take_confirmation() const {
    const std::string file = detail::join_path(path(), confirmation_name);
    return with_time_limit([&](const Environment& limited) { return limited.files->remove(file); }).ok();
}

KVILT_DECL Result<void> RingDirectory::retry() {
    KVILT_ASSERT(needs_retry());
    return with_time_limit([&](const Environment& environment) -> Result<void> {
        KVILT_TRY_ASSIGN(manifest, engine::Manifest::read(environment, path())); // a wrong disk must get no lock file
        const std::uint64_t ring = ring_id_in(manifest.state());
        if (ring != 0 ? ring != ring_id() : *failure_ == Errc::incompatible) return std::unexpected(*failure_);
        if (disk_.lock == nullptr) {
            KVILT_TRY_ASSIGN(lock, environment.files->lock(path(), LockMode::exclusive));
            late_lock_ = std::move(lock);
        }
        has_recovered_ = true;
        return {};
    });
}

KVILT_DECL engine::NodeOwner RingDirectory::owner_of(FileSystem& files, const std::string& node) const {
    return {files, path(), manifest_ && owner_.id != FileId() ? manifest_->identity : 0, node, owner_};
}

KVILT_DECL Result<std::shared_ptr<FileSystem>> RingDirectory::files_at(const std::string& node) const {
    if (node_disks_ == nullptr) return files_;
    KVILT_TRY_ASSIGN(isolated, node_disks_->file_system_for(files_->absolute(node)));
    return std::shared_ptr<FileSystem>(std::move(isolated));
}

KVILT_DECL bool RingDirectory::leads_to(const engine::StoreDirectory& node) const {
    const auto check = [live = files_, directory = node.directory](const FileSystem& held) {
        const auto id = live->identify(directory);
        return id && detail::yields(held.identify(directory), *id) &&
               live->identify(engine::Manifest::current_path(directory));
    };
    if (node_disks_ == nullptr) return check(*node.files);
    const auto& isolated = static_cast<const IsolatedFileSystem&>(*node.files);
    return isolated.disk()->poll([check, held = isolated.underlying()] { return check(*held); });
}

KVILT_DECL Result<void> RingDirectory::create_manifest(engine::Formats formats, std::uint64_t ring,
                                                       bool all_nodes_opened) {
    if (manifest_ && ring_id() == 0 && all_nodes_opened) { // from a release before 0.27.0
        std::erase_if(manifest_->formats, [](const auto& format) { return format.first == engine::node_format; });
        manifest_->formats.push_back(formats.back());
        (void)save_formats(); // the next open() tries again
    }
    if (manifest_) return {};
    manifest_.emplace().formats = std::move(formats);
    // An even identity marks a substitute. It is the same in every run, so that their backups form one series.
    manifest_->identity = owner_.is_substitute ? (ring | 2) & ~std::uint64_t{1} : disk_.environment.random->next() | 1;
    if (owner_.is_substitute) {
        const bool is_missing = failure_ && *failure_ == Errc::not_found;
        if (!failure_ || *failure_ == Errc::corruption || (is_missing && all_nodes_opened))
            (void)with_time_limit([&](const Environment& environment) { return recreate(environment); });
        return {};
    }
    Result<void> created = with_time_limit([&](const Environment& environment) -> Result<void> {
        KVILT_TRY(engine::Manifest::create(environment, path(), *manifest_));
        return {};
    });
    ring_exists_ = created.has_value();
    return created;
}

KVILT_DECL Result<void> RingDirectory::recreate(const Environment& environment) {
    FileSystem& files = *environment.files;
    if (disk_.lock == nullptr) {
        KVILT_TRY(files.create_directory(path()));
        KVILT_TRY_ASSIGN(lock, files.lock(path(), LockMode::exclusive));
        disk_.lock = std::move(lock);
    }
    KVILT_TRY_ASSIGN(names, files.list(path()));
    for (const std::string& name : names) // the damaged manifest may be that of another store
        if (name.starts_with("log-") || name.starts_with("table-")) return engine::store_exists(path());
    for (const std::string& name : names)
        if (name == "CURRENT" || name == engine::manifest_name(1))
            KVILT_TRY(files.remove(detail::join_path(path(), name)));
    KVILT_TRY(engine::Manifest::create(environment, path(), *manifest_));
    return {};
}

KVILT_DECL bool RingDirectory::has_ttl_marker() const noexcept {
    return manifest_ && (engine::has_format(manifest_->formats, engine::expiry_format) ||
                         engine::is_expiring_lww(manifest_->formats));
}

KVILT_DECL Result<void> RingDirectory::add_ttl_marker() {
    if (!manifest_ || has_ttl_marker()) return {};
    if (!engine::mark_expiring_lww(manifest_->formats)) manifest_->formats.emplace_back(engine::expiry_format, "1");
    return save_formats();
}

KVILT_DECL Result<void> RingDirectory::save_formats() const {
    if (disk_.lock == nullptr) return {};
    return with_time_limit([&](const Environment& environment) -> Result<void> {
        KVILT_TRY_ASSIGN(manifest, engine::Manifest::read(environment, path()));
        engine::ManifestState marked = manifest.state();
        marked.formats = manifest_->formats;
        return manifest.rewrite(std::move(marked));
    });
}

KVILT_DECL Result<void> RingDirectory::save_members(const MemberTable& table) const {
    KVILT_ASSERT(disk_.lock != nullptr || failure_);
    const auto write = [&](const Environment& limited) { return MembersFile(*limited.files, path()).write(table); };
    const Result<void> saved = disk_.lock != nullptr ? with_time_limit(write) : std::unexpected(*failure_);
    if (saved) (void)remember(table);
    return is_dispensable() ? Result<void>() : saved;
}

KVILT_DECL engine::DirectoryHistory RingDirectory::remember(const MemberTable& table,
                                                            const MemberTable& original) const {
    using History = engine::DirectoryHistory;
    History history;
    if (table.version == 0 || disk_.lock == nullptr || !manifest_) return history;
    (void)with_time_limit([&](const Environment& limited) -> Result<void> {
        KVILT_TRY_ASSIGN(before, History::read(*limited.files, path()));
        history = before;
        if (history.stores.empty())
            for (const MemberTable::Member& member : original.members)
                history.original.push_back(member.spec.directory);
        History::add(history.stores, path());
        for (const MemberTable::Member& member : table.members) History::add(history.used, member.spec.directory);
        for (const std::string& named : accepted_) History::add(history.used, named);
        return history == before ? Result<void>() : history.write(*limited.files, path());
    });
    return history;
}

KVILT_DECL Result<void> RingDirectory::end_restore() {
    KVILT_TRY(files_->remove(detail::join_path(path(), detail::restored_name)));
    is_restored_ = false;
    return files_->sync_directory(path());
}

KVILT_DECL std::string RingDirectory::named(std::size_t node) const {
    const std::string usual = detail::join_path(path(), "node-" + std::to_string(node));
    return node < listed_.size() && lexically_normal(listed_[node]) != lexically_normal(usual)
               ? stored_path(listed_[node])
               : "";
}

KVILT_DECL std::string RingDirectory::stored_path(const std::string& given) const {
    std::string whole = files_->absolute(given);
    return is_within(whole, path()) ? detail::store_path(path(), whole) : whole;
}

KVILT_DECL std::optional<engine::StorePermissions> RingDirectory::permissions() const {
    std::optional<engine::StorePermissions> found;
    (void)with_time_limit([&](const Environment& environment) -> Result<void> {
        if (environment.files->status(path())) found.emplace(*environment.files, path());
        return {};
    });
    return found;
}

KVILT_DECL Result<void> RingDirectory::with_time_limit(detail::FunctionRef<Result<void>(const Environment&)> act,
                                                       const std::string& other) const {
    Environment environment = disk_.environment;
    if (own_disks_ == nullptr) return act(environment);
    const DiskWatch watch(own_disks_, *environment.executor, is_dispensable() ? 0 : DiskWatch::indispensable,
                          disk_timeout_);
    KVILT_TRY_ASSIGN(files, own_disks_->file_system_for(other.empty() ? path() : other));
    environment.files = files.get();
    return act(environment);
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
