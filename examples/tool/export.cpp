// The export command, and the form of the import command that creates a whole store from an export.
#include "commands.hpp"
#include "export_file.hpp"
#include "progress.hpp"
#include "store.hpp"
#include "system.hpp"
#include <iostream>

namespace tool {

namespace {

// If the shell has just created a file for the export, hides it from those who cannot read the store.
void restrict_output(const std::string& directory) {
    const kvilt::FileSystem& files = *kvilt::Environment::system().files;
    const auto store = files.status(directory + "/.");
    const auto current = files.status(kvilt::detail::engine::Manifest::current_path(directory));
    if (store && current) restrict_new_output(0700 | (current->mode & (store->mode & 0011) * 7));
}

} // namespace

kvilt::Result<void> export_store(const Source& source) {
    KVILT_TRY_ASSIGN(store, StoreReader::open(source));
    const bool is_ring = !format_of(store->formats(), "replication").empty();
    KVILT_TRY_ASSIGN(has_siblings, store->has_siblings());
    if (has_siblings)
        std::cerr << "kvilt: warning: some keys have siblings. The export lists them all, but cannot be imported: "
                     "to back up this ring, use kvilt::Backups in your program\n";
    restrict_output(source.directory);
    ExportWriter writer(std::cout);
    const Formats unreplicated{
        {"log", "log/1"}, {"table", "lsm/1"}, {"partition", "single"}, {"conflict", "overwrite"}};
    KVILT_TRY(writer.begin(is_ring ? unreplicated : store->formats(), has_siblings));
    Progress progress;
    const bool to_terminal = is_terminal(stdout);
    const auto show = [&](std::uint64_t entries) {
        if (!to_terminal) progress.count(entries);
    };
    for (std::size_t shard = 0; shard < std::max<std::size_t>(store->shards(), 1); ++shard)
        KVILT_TRY(writer.add_shard(*store->scan_shard(shard), show));
    progress.end();
    return writer.finish();
}

kvilt::Result<void> import_store(const std::string& directory) {
    std::ios::sync_with_stdio(false); // otherwise std::cin reads byte by byte, and takes an error for the end
    Progress progress;
    ExportReader reader(std::cin, kvilt::Environment::system(), directory);
    KVILT_TRY_ASSIGN(entries, reader.run([&](std::uint64_t done) { progress.count(done); }));
    progress.end();
    std::cout << "imported a store with " << entries << (entries == 1 ? " stored key\n" : " stored keys\n");
    return {};
}

} // namespace tool
