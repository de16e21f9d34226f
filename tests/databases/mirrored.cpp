#include <kvilt/ring/mirrored.hpp>

#include "open.hpp"
#include "ring_admin.hpp"

namespace databases {

using namespace kvilt;

Result<Database> open_mirrored(const std::string& directory, const DatabaseOptions& options,
                               std::size_t log_bytes_min) {
    if (options.compression || options.change_feed || options.history_bytes_max || options.metrics || options.on_event)
        return failure(Errc::invalid_option, "open mirror", "it has no compression, change feed, metrics or events");
    presets::Mirrored::Options chosen{.memtable = {.bytes_max = options.memtable_bytes_max},
                                      .table = {.cache_bytes_max = options.cache_bytes_max},
                                      .partition = {.nodes = {{.directory = directory + "/disk0"},
                                                              {.directory = directory + "/disk1"},
                                                              {.directory = directory + "/disk2"}}},
                                      .memory_bytes_max = options.memory_bytes_max};
    chosen.replication.log_bytes_min = log_bytes_min;
    chosen.replication.catch_up_page_bytes = log_bytes_min / 4;
    if (options.sync_interval.count() != 0) {
        chosen.log.sync = Sync::interval;
        chosen.log.sync_interval = options.sync_interval;
    }
    if (options.sync_every_write) chosen.log.sync = Sync::every_write;
    detail::OpenOptions::of(options).copy_to(chosen);
    const Environment environment = options.environment != nullptr ? *options.environment : Environment::system();
    return kvilt::open_mirrored(directory + "/ring", chosen, environment);
}

std::unique_ptr<RingAdmin> admin_of_mirrored(Database& db) {
    auto admin = cluster_of(db).value();
    return std::make_unique<RingAdminOf<decltype(admin)>>(std::move(admin));
}

} // namespace databases
