// A store without the program that wrote it. What it is made of stands in its directory, except the index in memory,
// which leaves no trace there.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>

#include "stored_partition.hpp"
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {
class Backups;
class FileSystem;
struct Backup;
} // namespace kvilt

namespace tool {

using Formats = std::vector<std::pair<std::string, std::string>>; // slot, format

// The number of shards of the store in `directory`; 0 if it is not sharded.
kvilt::Result<std::size_t> find_shards(kvilt::FileSystem& files, const std::string& directory, const Formats& formats);

// `compact`: to write files anew, but no rows.
enum class Access : std::uint8_t { read, write, compact };

struct Pair {
    std::string key{};
    std::string value{};
};

// Entries in key order: see the section on cursors in docs/design/backend.md.
class Cursor {
public:
    virtual ~Cursor() = default;
    virtual void seek(kvilt::Bytes key) = 0;
    virtual bool next() = 0;
    virtual bool prev() = 0;
    virtual kvilt::Bytes key() const = 0;
    virtual kvilt::Bytes value() const = 0;
    virtual kvilt::Bytes stamp() const = 0;         // when the value expires: docs/formats/stamps.md
    virtual kvilt::Result<void> status() const = 0; // after a step has returned false
};

struct DiskUse {
    std::uint64_t log_bytes = 0;
    std::uint64_t table_bytes = 0;
    std::uint64_t tables = 0;
    std::uint64_t cut_bytes = 0; // of writes that a crash has torn
};

class Store {
public:
    // With Access::read no file is ever changed. If a program has the store open then, this is what it had written to
    // its files, and a sentence on the standard error says so. Errc: not_found, locked, incompatible (this program
    // cannot read or write such a store, or it is of a later version), corruption, io.
    static kvilt::Result<std::unique_ptr<Store>> open(const std::string& directory, Access access = Access::read);

    virtual ~Store() = default;

    const Formats& formats() const noexcept { return formats_; }
    std::size_t shards() const noexcept { return shards_; } // 0: the store is not sharded

    // Also returns the rows of maps and tables, whose keys docs/formats/maps.md describes. What has expired is absent.
    virtual std::unique_ptr<Cursor> scan(kvilt::Range range) const = 0;
    // Reads all files and checks them. Returns the number of bytes.
    virtual kvilt::Result<std::uint64_t> verify() const = 0;
    virtual DiskUse disk_use() const = 0;
    // `location` is the absolute path of the store, which is read from a temporary copy if a program has it open.
    virtual kvilt::Result<kvilt::Backup> back_up(kvilt::Backups& to, const std::string& location) = 0;

    // With Access::write: writes all of it or nothing.
    virtual kvilt::Result<void> apply(const kvilt::Batch& batch) = 0;
    kvilt::Result<void> apply(const std::vector<std::string>& erased, const std::vector<Pair>& put);
    // With Access::compact: removes what was erased or overwritten.
    virtual kvilt::Result<void> compact() = 0;
    // Makes what was written durable.
    virtual kvilt::Result<void> close() = 0;

private:
    static kvilt::Result<std::unique_ptr<Store>> open_files(const std::string& directory, Access access);

    std::shared_ptr<void> frozen_{}; // the files, if a program has the store open
    Formats formats_{};
    std::size_t shards_ = 0;
};

// How many calls a second, and how many rows a scan returns in one.
struct Speeds {
    double puts = 0;
    double synced_puts = 0;
    double gets = 0;
    double scanned = 0;
};

// Makes a new store with so many rows.
kvilt::Result<Speeds> measure_speeds(const std::string& directory, std::uint64_t rows, std::size_t value_bytes);

// Both kinds of engines: see engine_store.hpp. The partition has no shards if the store is one engine.
kvilt::Result<std::unique_ptr<Store>> open_with_tables(const std::string& directory, const Formats& formats,
                                                       const StoredPartition::Options& partition, Access access);
kvilt::Result<std::unique_ptr<Store>> open_without_tables(const std::string& directory, const Formats& formats,
                                                          const StoredPartition::Options& partition, Access access);

} // namespace tool
