// Defines Database::open_in_memory(). It reuses the engine of Database::open(), so it compiles no other.
#pragma once

#include <kvilt/database/handle.hpp>
#include <kvilt/detail/env/ram_directory.hpp>
#include <kvilt/env/system.hpp>

#include <memory>

namespace kvilt::inline KVILT_ABI {

template <class Unused>
Result<Database> Database::open_in_memory_with(const DatabaseOptions& options, const compression::Codecs& codecs) {
    if (options.read_only || !options.create)
        return failure(Errc::invalid_option, "open", "a database in memory is always new: omit read_only and create");
    const auto files = std::make_shared<detail::RamDirectory<Unused>>();
    Environment environment = options.environment != nullptr ? *options.environment : Environment::system();
    environment.files = files.get();
    DatabaseOptions chosen = options;
    chosen.environment = &environment;
    KVILT_TRY_ASSIGN(database, open_with<Unused>(files->root, chosen, codecs));
    detail::BackendAccess::backend(database).any().keeps_open = files;
    return database;
}

} // namespace kvilt::inline KVILT_ABI
