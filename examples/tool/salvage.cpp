// The salvage command, which recovers data from a corrupt store.
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/detail/salvage/salvager.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/table/compression_linked.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/table/none.hpp>

#include "commands.hpp"
#include "store.hpp"
#include "system.hpp"
#include <iostream>

namespace tool {

namespace {

// Returns the formats to assume if every manifest has been lost. Salvage fails if the files contradict them.
Formats assumed_formats(const SalvageChoices& choices) {
    Formats formats;
    if (!choices.without_log) formats.emplace_back("log", kvilt::log::Mapped::format);
    formats.emplace_back("table", choices.without_tables ? kvilt::table::None::format : kvilt::table::Lsm<>::format);
    formats.emplace_back("partition", kvilt::partition::Single::format);
    formats.emplace_back("conflict", kvilt::conflict::Overwrite::format);
    return formats;
}

} // namespace

kvilt::Result<void> salvage(const std::string& store, const std::string& to, const SalvageChoices& choices) {
    using namespace kvilt::detail::salvage;
    const kvilt::SalvageOptions options{.older_copy = choices.older_copy,
                                        .abandon_lost_collections = choices.abandon_lost_collections};
    kvilt::FileSystem& files = *options.environment.files;
    const std::string from = real_path(store);
    KVILT_TRY_ASSIGN(there, files.exists(from));
    if (!there) return kvilt::failure(kvilt::Errc::not_found, "salvage", from + " does not exist");

    KVILT_TRY_ASSIGN(stored, stored_formats(options.environment, from));
    if (kvilt::detail::engine::has_format(stored, "replication"))
        return kvilt::failure(kvilt::Errc::incompatible, "salvage",
                              from + " belongs to a ring: call repair() or rebuild() from your program to restore the "
                                     "damaged node from the other replicas");
    Layout layout{.formats = stored.empty() ? assumed_formats(choices) : stored,
                  .decompressor = kvilt::compression::Linked::codecs};
    KVILT_TRY_ASSIGN(shards, find_shards(files, from, layout.formats));
    layout.shard_directories.resize(shards);
    if (shards != 0) {
        const StoredPartition::Map map({kvilt::detail::salvage::format_of(stored, "partition layout"), shards});
        layout.catalogue_shard = map.shard_of(kvilt::detail::map_catalogue_key);
    }
    const std::string target = real_path(to);
    KVILT_TRY_ASSIGN(report, Salvager(std::move(layout), options).run(from, target));
    std::cout << report.to_string();
    if (stored.empty())
        std::cout << "no manifest survived, so the tool assumed that the store has "
                  << (choices.without_log ? "no WAL" : "a WAL") << " and "
                  << (choices.without_tables ? "no SSTables" : "SSTables") << "; see kvilt salvage --help\n";
    return {};
}

} // namespace tool
