#include <kvilt/default_store.hpp>

#include "../stores.hpp"
#include "open.hpp"

namespace databases {

using namespace kvilt;

Result<Database> open_shards(const std::string& directory, const DatabaseOptions& options, std::size_t shards) {
    using Shards = test_stores::MergedShards<DefaultStore>;
    Shards::Options chosen = default_store_options<compression::Linked, Shards>(options);
    chosen.partition.shards = shards;
    const Environment environment = options.environment != nullptr ? *options.environment : Environment::system();
    KVILT_TRY_ASSIGN(store, Shards::open(directory, chosen, environment));
    return Database(std::move(store));
}

} // namespace databases
