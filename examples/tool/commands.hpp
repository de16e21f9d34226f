// What kvilt the tool can do. Each function prints its result.
#pragma once

#include <kvilt/core/result.hpp>

#include <cstdint>
#include <string>

namespace tool {

// The name that stands for the keys of the store itself, which are in no map or table.
inline constexpr const char* own_keys = "-";

kvilt::Result<void> info(const std::string& store);
kvilt::Result<void> list(const std::string& store);
// Errc::not_found: there is no such row.
kvilt::Result<void> get(const std::string& store, const std::string& collection, const std::string& key);
kvilt::Result<void> scan(const std::string& store, const std::string& collection, std::uint64_t rows_max);
kvilt::Result<void> verify(const std::string& store);
kvilt::Result<void> stats(const std::string& store);
// Reads a row from each line of the standard input, as scan() prints it.
kvilt::Result<void> import_rows(const std::string& store, const std::string& collection);
// Copies a store to an empty one. Each is a directory, or as in "etcd://HOST:PORT/PREFIX".
kvilt::Result<void> copy(const std::string& from, const std::string& to);
// Removes what was erased or overwritten.
kvilt::Result<void> compact(const std::string& store);
struct SalvageChoices {
    std::string older_copy{};    // see kvilt::SalvageOptions
    bool without_tables = false; // the composition of a store whose manifests are all lost
    bool without_log = false;
};
// Copies what is readable of a damaged store to a new directory, and prints what is lost.
kvilt::Result<void> salvage(const std::string& store, const std::string& to, const SalvageChoices& choices);
// Measures a temporary store in this directory.
kvilt::Result<void> bench(const std::string& directory, std::uint64_t rows, std::size_t value_bytes);
// `backups` is a directory of backups, of which the newest `keep` stay; 0: all.
kvilt::Result<void> back_up(const std::string& store, const std::string& backups, std::size_t keep);
kvilt::Result<void> list_backups(const std::string& backups, bool verified);
// `store` must be empty or absent. 0 is the newest backup.
kvilt::Result<void> restore(const std::string& store, const std::string& backups, std::uint64_t number);

} // namespace tool
