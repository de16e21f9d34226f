// Instantiates the engine for stores that keep all their data in the log.
#include <kvilt/table/none.hpp>

#include "open_engines.hpp"

kvilt::Result<tool::Handle> tool::open_without_tables(const std::string& directory, const Formats& formats,
                                                      const StoredPartition::Options& partition, Access access,
                                                      const kvilt::Environment& environment) {
    return open_engines<kvilt::table::None>(directory, formats, partition, access, environment);
}
