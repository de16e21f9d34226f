// Opens a store after working out its policies from the manifest.
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/secondary/frozen_files.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/env/system.hpp>

#include "store.hpp"
#include "system.hpp"
#include <algorithm>
#include <charconv>

namespace tool {

namespace {

using kvilt::Errc;
using kvilt::Result;

std::unexpected<kvilt::Error> refuse(Errc code, std::string why) {
    return kvilt::failure(code, "open store", std::move(why));
}

// Derives the shard count from a layout such as "hash_mod/4", "range/f,m" or "ring/64/nodes/3:1,2,1". For any other
// layout, counts the shard directories.
std::size_t count_shards(const std::string& layout, const std::vector<std::string>& names) {
    const auto number_behind = [&](const std::string& text) {
        const std::size_t at = layout.find(text);
        std::size_t count = 0;
        if (at != layout.npos) std::from_chars(layout.data() + at + text.size(), layout.data() + layout.size(), count);
        return std::min<std::size_t>(count, 1 << 16);
    };
    if (const std::size_t nodes = number_behind("/nodes/")) return nodes;
    if (layout.starts_with("hash_mod/")) return number_behind("hash_mod/");
    if (layout.starts_with("range/"))
        return layout.size() == 6 ? 1 : 2 + static_cast<std::size_t>(std::count(layout.begin(), layout.end(), ','));
    std::size_t count = 0;
    for (const std::string& name : names) count += kvilt::detail::is_numbered(name, "shard-", 1);
    return count;
}

// The tool writes SSTables with the default filter. Rejects a store that uses another one,
// because the application would have to rewrite those files.
Result<void> check_tables(kvilt::FileSystem& files, const std::string& directory) {
    using kvilt::detail::sstable::Footer;
    KVILT_TRY_ASSIGN(manifest, kvilt::detail::engine::Manifest::read(kvilt::Environment::system(), directory));
    for (const kvilt::ext::TableFile& table : manifest.state().tables) {
        const std::string path = directory + "/" + kvilt::detail::sstable::table_name(table.number);
        KVILT_TRY_ASSIGN(file, files.open(path, kvilt::OpenMode::read));
        std::string end(Footer::bytes, '\0');
        KVILT_TRY(file->read_at(std::max<std::uint64_t>(table.bytes, end.size()) - end.size(), end.data(), end.size()));
        const auto footer = Footer::read(end, table.bytes);
        if (!footer) return refuse(Errc::corruption, path + ": " + footer.error());
        if (footer->filter != kvilt::filter::detail::Kind::locator &&
            footer->filter != kvilt::filter::detail::Kind::locator_wide)
            return refuse(Errc::incompatible,
                          directory +
                              " has SSTables that use a non-default filter, so you must compact it from your program");
    }
    return {};
}

// Fails if the tool cannot safely write to this store, which must then be left to the application.
Result<void> check_writable(kvilt::FileSystem& files, const std::string& directory, const Formats& formats,
                            const StoredPartition::Options& partition, Access access) {
    if (access == Access::write && partition.shards > 0 && !StoredPartition::Map(partition).known())
        return refuse(Errc::incompatible,
                      directory + " uses the shard layout " + partition.layout + ", which the tool cannot write to");
    if (format_of(formats, "log").empty())
        return refuse(Errc::incompatible, directory + " has no write-ahead log, so the tool cannot write to it");
    for (std::size_t shard = 0; access == Access::compact && shard < std::max<std::size_t>(partition.shards, 1);
         ++shard)
        KVILT_TRY(check_tables(files, directory + (partition.shards > 0 ? "/shard-" + std::to_string(shard) : "")));
    return {};
}

// Captures the files of a store without locking it, so that a program can keep it open, or open it at any time.
Result<std::unique_ptr<kvilt::detail::secondary::FrozenFiles>> freeze(kvilt::FileSystem& files,
                                                                      const std::string& directory) {
    raise_open_file_limit(); // every SSTable needs an open descriptor
    std::vector<std::string> directories{directory};
    KVILT_TRY_ASSIGN(names, files.list(directory));
    // The manifest of a sharded store never changes, so it can be read without a lock.
    const auto manifest = kvilt::detail::engine::Manifest::read(kvilt::Environment::system(), directory);
    if (manifest && format_of(manifest->state().formats, "partition") != "single")
        for (const std::string& name : names)
            if (kvilt::detail::is_numbered(name, "shard-", 1)) directories.push_back(directory + "/" + name);
    return kvilt::detail::secondary::FrozenFiles::take(files, directories);
}

Result<std::unique_ptr<Store>> open_store(const std::string& directory, Formats formats,
                                          const StoredPartition::Options& partition, Access access,
                                          const kvilt::Environment& environment) {
    const bool tables = format_of(formats, "table") != "none";
    std::erase_if(formats, [](const auto& one) { // the engine adds these markers itself
        return one.first == kvilt::detail::engine::expiry_format ||
               one.first == kvilt::detail::engine::range_tombstone_format;
    });
    KVILT_TRY_ASSIGN(
        handle, (tables ? open_with_tables : open_without_tables)(directory, formats, partition, access, environment));
    return std::make_unique<Store>(std::move(handle));
}

} // namespace

std::string format_of(const Formats& formats, const std::string& slot) {
    for (const auto& [name, format] : formats)
        if (name == slot) return format;
    return {};
}

Result<std::size_t> find_shards(kvilt::FileSystem& files, const std::string& directory, const Formats& formats) {
    if (format_of(formats, "partition") == "single") return std::size_t{0};
    KVILT_TRY_ASSIGN(names, files.list(directory));
    const auto holds_records = [&](const auto& name) {
        return kvilt::detail::may_hold_records(files, directory, name);
    };
    const auto is_shard = [](const auto& name) { return kvilt::detail::is_numbered(name, "shard-", 1); };
    if (std::any_of(names.begin(), names.end(), holds_records))
        return refuse(Errc::incompatible,
                      directory + " is one shard of a store: pass the store's top-level directory instead");
    if (std::none_of(names.begin(), names.end(), is_shard))
        return refuse(Errc::incompatible, directory + " keeps its shards in custom directories, which the tool cannot "
                                                      "locate: take a checkpoint and read that instead");
    return count_shards(format_of(formats, "partition layout"), names);
}

Result<std::unique_ptr<Store>> Store::open(const std::string& given, Access access) {
    kvilt::FileSystem& files = *kvilt::Environment::system().files;
    const std::string directory = files.absolute(given);
    KVILT_TRY_ASSIGN(there, files.exists(directory));
    if (!there) return refuse(Errc::not_found, directory + " does not exist");
    KVILT_TRY(kvilt::detail::engine::Manifest::check_not_foreign(files, directory));
    if (access != Access::read) return open_files(directory, access, kvilt::Environment::system());
    const auto frozen = freeze(files, directory);
    if (!frozen && frozen.error() == Errc::not_found &&
        !kvilt::detail::engine::Manifest::exists(files, directory).value_or(true))
        return refuse(Errc::not_found, directory + " does not contain a store");
    if (!frozen) return std::unexpected(frozen.error());
    kvilt::Environment environment = kvilt::Environment::system();
    environment.files = frozen->get();
    return open_files(directory, access, environment);
}

Result<std::unique_ptr<StoreReader>> StoreReader::open(const Source& given) {
    const kvilt::Environment& environment = kvilt::Environment::system();
    kvilt::FileSystem& files = *environment.files;
    Source source = given;
    source.directory = files.absolute(given.directory);
    const auto names = files.list(source.directory).value_or(std::vector<std::string>());
    std::vector<std::string> candidates = source.nodes; // if the ring's manifest is lost, any node has its formats
    candidates.insert(candidates.begin(), source.directory);
    for (const std::string& name : names)
        if (kvilt::detail::is_numbered(name, "node-", 1)) candidates.push_back(source.directory + "/" + name);
    for (const std::string& directory : candidates) {
        const auto manifest = kvilt::detail::engine::Manifest::read(environment, directory);
        if (!manifest && manifest.error() == Errc::incompatible) break;
        if (!manifest) continue;
        if (format_of(manifest->state().formats, "replication").empty()) break;
        for (const std::string& name : names)
            if (kvilt::detail::may_hold_records(files, source.directory, name))
                return refuse(Errc::incompatible,
                              source.directory + " is one node of a ring: pass the ring's top-level directory instead");
        return open_ring(source, manifest->state().formats, directory == source.directory ? manifest->identity() : 0);
    }
    KVILT_TRY_ASSIGN(store, Store::open(source.directory));
    if (!source.nodes.empty()) return refuse(Errc::invalid_argument, source.directory + " is not a ring: omit --node");
    return std::unique_ptr<StoreReader>(std::move(store));
}

Result<std::unique_ptr<Store>> Store::open_node(const std::string& directory) {
    kvilt::Environment environment = kvilt::Environment::system();
    KVILT_TRY_ASSIGN(frozen, freeze(*environment.files, directory));
    environment.files = frozen.get();
    KVILT_TRY_ASSIGN(manifest, kvilt::detail::engine::Manifest::read(environment, directory));
    return open_store(directory, manifest.state().formats, {.shards = 0}, Access::read, environment);
}

Result<std::unique_ptr<Store>> Store::open_files(const std::string& directory, Access access,
                                                 const kvilt::Environment& environment) {
    kvilt::FileSystem& files = *environment.files;
    KVILT_TRY_ASSIGN(lock, files.lock(directory, kvilt::LockMode::shared)); // keeps writers from replacing the manifest
    const auto manifest = kvilt::detail::engine::Manifest::read(environment, directory);
    if (!manifest && manifest.error() == Errc::not_found)
        return refuse(Errc::not_found, directory + " does not contain a store");
    if (!manifest) return std::unexpected(manifest.error());

    Formats formats = manifest->state().formats;
    if (const std::string replication = format_of(formats, "replication"); !replication.empty())
        return refuse(Errc::incompatible,
                      directory + " belongs to a replicated store (" + replication +
                          "), which this command does not support: only your program can change its rows; "
                          "to copy it, use kvilt export, kvilt::Backups or kvilt::copy()");
    KVILT_TRY_ASSIGN(shards, find_shards(*kvilt::Environment::system().files, directory, formats));
    const StoredPartition::Options partition{format_of(formats, "partition layout"), shards};
    if (access != Access::read) KVILT_TRY(check_writable(files, directory, formats, partition, access));
    if (access != Access::read) lock = nullptr; // the engine takes its own lock
    KVILT_TRY_ASSIGN(store, open_store(directory, formats, partition, access, environment));
    store->formats_ = manifest->state().formats;
    store->shards_ = shards;
    // Only the first shard records the marker.
    KVILT_TRY_ASSIGN(first,
                     kvilt::detail::engine::Manifest::read(environment, directory + (shards > 0 ? "/shard-0" : "")));
    store->has_ttls_ = kvilt::detail::engine::has_format(first.state().formats, kvilt::detail::engine::expiry_format);
    return store;
}

} // namespace tool
