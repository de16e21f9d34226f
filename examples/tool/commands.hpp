// The commands of the kvilt tool. Each function prints its own result.
#pragma once

#include <kvilt/core/result.hpp>

#include "source.hpp"
#include <cstdint>
#include <string>
#include <vector>

namespace tool {

// The collection name that selects the store's raw keys, which do not belong to any map or table.
inline constexpr const char* own_keys = "-";

// The rows that a command line names.
struct Selection {
    std::string collection{};
    std::string key{};
    std::string by{};     // the leading fields of an index, separated by commas; empty for the primary key
    bool is_json = false; // strings and times in the arguments are JSON too, instead of plain text
};

struct WriteChoices {
    bool rebuild_indexes = false; // disables each index that the tool cannot update, instead of failing
    bool unchecked = false;       // accepts values that only the application can validate
};

kvilt::Result<void> info(const Source& source);
kvilt::Result<void> list(const Source& source);
// Fails with Errc::not_found if the row does not exist.
kvilt::Result<void> get(const Source& source, const Selection& selection);
// These two need a selection of exactly one row. Each assignment has the form FIELD=VALUE.
kvilt::Result<void> set_fields(const std::string& store, const Selection& selection,
                               const std::vector<std::string>& assignments, const WriteChoices& choices);
kvilt::Result<void> erase_row(const std::string& store, const Selection& selection);
kvilt::Result<void> scan(const Source& source, const std::string& collection, std::uint64_t rows_max);
kvilt::Result<void> verify(const Source& source);
kvilt::Result<void> stats(const Source& source);
// Reads one row per line from standard input, in the format that scan() prints.
kvilt::Result<void> import_rows(const std::string& store, const std::string& collection, const WriteChoices& choices);
// Writes the whole store to standard output.
kvilt::Result<void> export_store(const Source& source);
// Creates a store from the export on standard input. `store` must be empty or not exist.
kvilt::Result<void> import_store(const std::string& store);
// Copies a store into an empty store. Each is either a directory or a URL such as "etcd://HOST:PORT/PREFIX".
kvilt::Result<void> copy(const std::string& from, const std::string& to);
// Reclaims the space used by erased and overwritten data.
kvilt::Result<void> compact(const std::string& store);
struct SalvageChoices {
    std::string older_copy{}; // see kvilt::SalvageOptions
    bool abandon_lost_collections = false;
    bool without_tables = false; // these two flags describe the store if all of its manifests are lost
    bool without_log = false;
};
// Copies all readable data from a corrupt store to a new directory, and reports what was lost.
kvilt::Result<void> salvage(const std::string& store, const std::string& to, const SalvageChoices& choices);
// Benchmarks a temporary store in the given directory.
kvilt::Result<void> bench(const std::string& directory, std::uint64_t rows, std::size_t value_bytes);
// Adds a backup to the directory `backups` and keeps only the newest `keep` backups, or all of them if `keep` is 0.
kvilt::Result<void> back_up(const std::string& store, const std::string& backups, std::size_t keep);
kvilt::Result<void> list_backups(const std::string& backups, bool verified);
// Restores backup `number`, or the newest backup if `number` is 0. `store` must be empty or not exist.
kvilt::Result<void> restore(const std::string& store, const std::string& backups, std::uint64_t number);

} // namespace tool
