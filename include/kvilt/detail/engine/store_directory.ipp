// Definitions for store_directory.hpp.
#pragma once

#include <kvilt/detail/backend/catalogue_place.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <cstdlib>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL std::string StoreDirectory::resolve_user_path(const std::string& path) const {
    std::string whole = environment.files->absolute(path);
    return is_within(whole, directory) ? detail::respelled(std::move(whole)) : whole;
}

KVILT_DECL Result<void> StoreDirectory::check_present() const {
    const auto there = Manifest::exists(*environment.files, directory);
    if (there.ok() && !*there) return detail::removed_while_open("sync", Manifest::current_path(directory));
    return {}; // a failure of exists() is not evidence of deletion
}

KVILT_DECL Result<void> StoreDirectory::copy_catalogue_to(const std::string& checkpoint) const {
    constexpr const char* name = detail::CataloguePlace::file_name;
    const auto from = environment.files->open(detail::join_path(directory, name), OpenMode::read);
    if (!from) return from.error() == Errc::not_found ? Result<void>() : std::unexpected(from.error());
    KVILT_TRY_ASSIGN(size, (*from)->size());
    std::string bytes(size, '\0');
    KVILT_TRY((*from)->read_at(0, bytes.data(), bytes.size()));
    KVILT_TRY_ASSIGN(to,
                     environment.files->open(detail::join_path(resolve_user_path(checkpoint), name), OpenMode::create));
    return to->write_at(0, bytes);
}

KVILT_DECL std::optional<std::size_t> StoreDirectory::free_bytes() const {
    const std::uint64_t bytes = environment.files->free_bytes(directory);
    return bytes >> 62 == 0 ? std::optional<std::size_t>(bytes) : std::nullopt;
}

KVILT_DECL bool StoreDirectory::was_replaced(const FileSystem& live) const {
    const auto now = live.identify(directory);
    if (!now) return now.error() == Errc::not_found;
    const auto held = files->identify(directory);
    return held ? *held != *now : held.error() == Errc::not_found;
}

KVILT_DECL Result<void> compare_formats(const StoreDirectory& disk, Formats wanted) {
    return compare_formats(disk.directory, disk.manifest->state().formats, std::move(wanted));
}

KVILT_DECL Result<void> compare_formats(const std::string& directory, const Formats& stored, Formats wanted) {
    if (is_expiring_lww(stored)) mark_expiring_lww(wanted);
    const auto format_in = [](const Formats& formats, const std::string& slot) -> std::string {
        for (const auto& [name, format] : formats)
            if (name == slot) return "\"" + format + "\"";
        return "nothing";
    };
    const auto without_nodes = [](const std::string& layout) { // partition::Single omits a default list
        return layout == "nothing" ? "\"" : layout.substr(0, layout.rfind("nodes/"));
    };
    std::string difference;
    bool is_other_composition = false;
    const auto compare = [&](const std::string& slot) {
        const std::string was = format_in(stored, slot);
        const std::string is = format_in(wanted, slot);
        if ((slot == node_format || slot == replica_format) && (was == "nothing" || is == "nothing")) return;
        if ((slot == expiry_format || slot == range_tombstone_format) && was == "nothing")
            return; // these markers are added on first use
        if (was == is) return;
        difference += "; " + slot + " is " + was + " on disk and " + is + " in this program";
        if (slot == expiry_format && is == "nothing")
            difference += ": a program has written TTLs, so add conflict::Expiring to this store type";
        else if (slot == range_tombstone_format && is == "nothing")
            difference += ": a program has erased a range, so use memtable::Art in this store type";
        else if (slot == "partition layout" && without_nodes(was) == without_nodes(is))
            difference += ": list the nodes that the store was created with, because a ring remembers those that have "
                          "joined or left since. A store without replicas can change its nodes only through copy()";
        else
            is_other_composition = true;
    };
    for (const auto& [slot, format] : stored) compare(slot);
    for (const auto& [slot, format] : wanted)
        if (format_in(stored, slot) == "nothing") compare(slot);
    if (difference.empty()) return {};
    if (is_other_composition)
        difference += "; open it with the composition that wrote it, or copy() it into a new store";
    return failure(Errc::incompatible, "open store", directory + difference);
}

KVILT_DECL Result<std::unique_ptr<DirectoryLock>> lock_directory(const StoreDirectory& disk, LockMode mode,
                                                                 std::uint64_t wait_us) {
    constexpr std::uint64_t pause_us = 1'000;
    constexpr std::uint64_t out_of_turn_us = 1'000'000;
    const std::uint64_t begin_us = to_us(disk.environment.clock->monotonic_time());
    std::unique_ptr<DirectoryLock> place;
    if (wait_us != 0) place = disk.files->queue_for_lock(disk.directory);
    for (std::uint64_t tried_us = 0;;) {
        const std::uint64_t waited_us = to_us(disk.environment.clock->monotonic_time()) - begin_us;
        const bool is_last_try = waited_us >= wait_us;
        if (is_last_try || waited_us >= tried_us + out_of_turn_us || place == nullptr || !place->has_predecessor()) {
            auto lock = disk.files->lock(disk.directory, mode);
            if (lock || lock.error() != Errc::locked) return lock;
            if (is_last_try && mode == LockMode::shared) lock.error().subject += ", or use kvilt::open_secondary()";
            if (is_last_try) return lock;
            tried_us = waited_us;
        }
        disk.environment.clock->sleep_for(from_us(std::min(pause_us, wait_us - waited_us)));
    }
}

KVILT_DECL Result<std::vector<std::string>> list_store_files(FileSystem& files, const std::string& directory) {
    KVILT_TRY_ASSIGN(names, files.list(directory));
    const auto manifest = Manifest::read({.files = &files}, directory);
    const auto current = parse_current(detail::read_head(files, Manifest::current_path(directory), 64).value_or(""));
    const auto is_referenced = [&](const std::string& name) {
        if (name == "CURRENT" || (current && name == manifest_name(*current))) return true;
        if (!manifest) return false;
        if (name == "CLOCK") return has_format(manifest->state().formats, expiry_format);
        if (!detail::is_numbered(name, "table-", 6) || (name.size() > 12 && name[6] == '0')) return false;
        const std::uint64_t number = std::strtoull(name.c_str() + 6, nullptr, 10);
        for (const TableFile& table : manifest->state().tables)
            if (table.number == number) return true;
        return false;
    };
    std::vector<std::string> own;
    for (std::string& name : names) {
        auto origin = detail::origin_of(files, detail::join_path(directory, name), manifest ? manifest->identity() : 0);
        // A bad sector must not keep a node from being rebuilt, but missing permissions must.
        if (!origin && origin.error().os_code != detail::os::device_error)
            return std::unexpected(std::move(origin).error());
        if (!origin || *origin == detail::Origin::store || is_referenced(name)) own.push_back(std::move(name));
    }
    return own;
}

KVILT_DECL std::unexpected<Error> store_exists(const std::string& directory) {
    return failure(Errc::exists, "open store",
                   directory + " already holds a store: open it without .error_if_exists, or destroy() it first");
}

KVILT_DECL Result<bool> open_store_directory(StoreDirectory& disk, const OpenOptions& options, const Formats& formats) {
    FileSystem& files = *disk.environment.files;
    disk.directory = files.absolute(disk.directory);
    const bool creates = options.create && !options.read_only;
    KVILT_TRY_ASSIGN(there, files.exists(disk.directory));
    if (!there && !creates)
        return failure(Errc::not_found, "open store",
                       disk.directory +
                           " does not exist; a store is created only with {.create = true, .read_only = false}");
    if (there) KVILT_TRY(Manifest::check_not_foreign(files, disk.directory)); // locking would write to its LOCK file
    if (!there) KVILT_TRY(files.create_directory(disk.directory));
    KVILT_TRY_ASSIGN(held, files.open_directory(disk.directory));
    disk.files = std::move(held);
    disk.environment.files = disk.files.get();
    const std::uint64_t begin_us = to_us(disk.environment.clock->monotonic_time());
    const std::uint64_t wait_us = to_us(options.lock_timeout);
    auto lock = lock_directory(disk, options.read_only ? LockMode::shared : LockMode::exclusive, wait_us);
    if (wait_us != 0 && disk.was_replaced(files)) {
        const std::uint64_t waited_us = to_us(disk.environment.clock->monotonic_time()) - begin_us;
        OpenOptions again = options;
        again.lock_timeout = from_us(wait_us - std::min(wait_us, waited_us));
        if (lock) lock->reset();
        disk.environment.files = &files;
        return open_store_directory(disk, again, formats);
    }
    if (!lock) return std::unexpected(std::move(lock).error());
    disk.lock = std::move(*lock);
    auto manifest = Manifest::read(disk.environment, disk.directory);
    if (!manifest && manifest.error() == Errc::not_found && creates) return false;
    if (!manifest) return std::unexpected(std::move(manifest).error());
    if (options.error_if_exists) return store_exists(disk.directory);
    if (!options.read_only) KVILT_TRY(manifest->state().required.check_write(disk.directory));
    disk.manifest = std::move(*manifest);
    KVILT_TRY(compare_formats(disk, formats));
    return true;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
