// Keeps the issues on three disks, which are expected next to the store's directory.
#include <kvilt/database.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/ring/presets.hpp>

#include "store.hpp"

kvilt::Database open_database(const std::string& where) {
    kvilt::presets::Mirrored::Options options{.log = {.sync = kvilt::Sync::every_write}};
    for (const char* disk : {".disk1", ".disk2", ".disk3"})
        options.partition.nodes.push_back({.directory = where + disk});
    return kvilt::Monitored<kvilt::presets::Mirrored>::open(where, options).value();
}
