// Instantiates the engine for stores that keep all their data in the log.
#include <kvilt/table/none.hpp>

#include "engine_store.hpp"

kvilt::Result<std::unique_ptr<tool::Store>> tool::open_without_tables(const std::string& directory,
                                                                      const Formats& formats,
                                                                      const StoredPartition::Options& partition,
                                                                      Access access,
                                                                      const kvilt::Environment& environment) {
    return EngineStore<kvilt::table::None>::open(directory, formats, partition, access, environment);
}
