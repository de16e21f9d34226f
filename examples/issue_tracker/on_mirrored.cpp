// Keeps the issues on three disks, which are expected next to the store's directory.
#include <kvilt/database.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/ring/presets.hpp>

#include "store.hpp"

kvilt::Database open_database(const std::string& where) {
    using Mirrored = kvilt::Monitored<kvilt::presets::Mirrored>;
    const kvilt::NodeList disks{{.directory = where + ".1"}, {.directory = where + ".2"}, {.directory = where + ".3"}};
    return Mirrored::open(where, {.log = {.sync = kvilt::Sync::every_write}, .partition = {.nodes = disks}}).value();
}
