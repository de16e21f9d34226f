// Opens a Database on shards, on three disks or on PostgreSQL. These functions are compiled once, so that a caller
// compiles no store.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/remote/postgres_options.hpp>

#include <memory>
#include <string>

namespace databases {

class RingAdmin;

// Opens the engine of Database::open() with its keys hashed over `shards` shards.
kvilt::Result<kvilt::Database> open_shards(const std::string& directory, const kvilt::DatabaseOptions& options = {},
                                           std::size_t shards = 3);

// Opens a presets::Mirrored in `directory`/ring, with its nodes in `directory`/disk0 to disk2. Options that a mirror
// lacks (compression, the change feed, metrics and events) are refused with Errc::invalid_option.
// `log_bytes_min` sizes the key logs, and the pages of a catch-up in proportion.
kvilt::Result<kvilt::Database> open_mirrored(const std::string& directory, const kvilt::DatabaseOptions& options = {},
                                             std::size_t log_bytes_min = 1 << 20);

// The ring inside a database that open_mirrored() returned. Throws for any other database.
std::unique_ptr<RingAdmin> admin_of_mirrored(kvilt::Database& db);

// Exists only if KVILT_TEST_POSTGRES is defined.
kvilt::Result<kvilt::Database> open_postgres(const kvilt::remote::postgres::Options& options);

} // namespace databases
