// Opens a store without the application that wrote it. This is possible because the manifest records every policy that
// affects the files. The choice of memtable index does not affect them.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/database/handle.hpp>
#include <kvilt/env/environment.hpp>

#include "source.hpp"
#include "stored_partition.hpp"
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace tool {

using Formats = std::vector<std::pair<std::string, std::string>>; // slot, format

// Returns an empty string if the slot has no format.
std::string format_of(const Formats& formats, const std::string& slot);

// Returns the number of shards in the store at `directory`, or 0 if it is not sharded.
kvilt::Result<std::size_t> find_shards(kvilt::FileSystem& files, const std::string& directory, const Formats& formats);

// Access::compact allows rewriting files, but not changing rows.
enum class Access : std::uint8_t { read, write, compact };

struct Pair {
    std::string key{};
    std::string value{};
    kvilt::Deadline deadline = kvilt::no_deadline;
};

// Iterates over entries in key order. See the section on cursors in docs/design/backend.md.
class Cursor {
public:
    virtual ~Cursor() = default;
    virtual void seek(kvilt::Bytes key) = 0;
    virtual bool next() = 0;
    virtual bool prev() = 0;
    virtual kvilt::Bytes key() const = 0;
    virtual kvilt::Bytes value() const = 0;
    virtual kvilt::Bytes stamp() const = 0;         // holds the deadline; see docs/formats/expiry.md
    virtual kvilt::Result<void> status() const = 0; // check this after a step returns false
    // The number of concurrent values of the key, each of which is an entry of its own.
    virtual std::size_t siblings() const { return 1; }

    kvilt::Cell cell() const { return {.stamp = stamp(), .value = value()}; }
};

struct DiskUse {
    std::uint64_t table_bytes = 0;
    std::uint64_t tables = 0;
    std::uint64_t cut_bytes = 0; // the size of the torn tail that recovery discarded
};

struct NodeInfo {
    std::string name{};
    std::string directory{};
    std::string problem{}; // empty if the node is readable
    std::uint64_t hints = 0;
};

// A read-only view of a store or a ring.
class StoreReader {
public:
    // Like Store::open() with Access::read, but also opens rings.
    static kvilt::Result<std::unique_ptr<StoreReader>> open(const Source& source);

    virtual ~StoreReader() = default;

    const Formats& formats() const noexcept { return formats_; }
    std::size_t shards() const noexcept { return shards_; } // 0 if the store is not sharded

    // Includes the rows of maps and tables (see docs/formats/maps.md), and skips expired entries.
    virtual std::unique_ptr<Cursor> scan(kvilt::Range range) const = 0;
    // Like scan(kvilt::all()), but for one shard. A store that is not sharded has only shard 0.
    virtual std::unique_ptr<Cursor> scan_shard(std::size_t shard) const = 0;
    // Reads and verifies every file. Returns the number of bytes checked.
    virtual kvilt::Result<std::uint64_t> verify() const = 0;
    virtual DiskUse disk_use() const = 0;
    // Whether any key has concurrent values. May read a whole ring, and fails if too few of its nodes are readable.
    virtual kvilt::Result<bool> has_siblings() const { return false; }
    // Empty unless the store is a ring.
    virtual std::vector<NodeInfo> nodes() const { return {}; }

protected:
    Formats formats_{};
    std::size_t shards_ = 0;
};

using Handle = kvilt::BasicDatabase<kvilt::Capability::scans, kvilt::Capability::syncs, kvilt::Capability::expires,
                                    kvilt::Capability::batches>;

// An unreplicated store. Unlike its Handle, it also shows and accepts the raw rows of maps and tables.
class Store final : public StoreReader {
public:
    explicit Store(Handle handle) : handle_(std::move(handle)) {}

    // Access::read never modifies a file and takes no lock. It sees what has been written to disk so far.
    //
    // Fails with Errc::not_found, locked, corruption or io. Fails with Errc::incompatible if the tool cannot read or
    // write this kind of store, or if the store has a newer format.
    static kvilt::Result<std::unique_ptr<Store>> open(const std::string& directory, Access access = Access::read);

    // Opens one node of a ring for reading. Its cursors return the stored keys and stamps: see docs/formats/stamps.md.
    static kvilt::Result<std::unique_ptr<Store>> open_node(const std::string& directory);

    std::unique_ptr<Cursor> scan(kvilt::Range range) const override;
    std::unique_ptr<Cursor> scan_shard(std::size_t shard) const override;
    kvilt::Result<std::uint64_t> verify() const override { return handle_.verify(); }
    DiskUse disk_use() const override;

    // Whether a value with a TTL had been written when the store was opened. If so, only a program with TTL support
    // can open it.
    bool has_ttls() const noexcept { return has_ttls_; }

    // Applies the batch atomically. Requires Access::write.
    kvilt::Result<void> apply(const kvilt::Batch& batch);
    kvilt::Result<void> apply(const std::vector<std::string>& erased, const std::vector<Pair>& put);

    // For backups, for compact(), which requires Access::compact, and for close().
    Handle& handle() noexcept { return handle_; }

private:
    static kvilt::Result<std::unique_ptr<Store>> open_files(const std::string& directory, Access access,
                                                            const kvilt::Environment& environment);

    Handle handle_;
    bool has_ttls_ = false;
};

// Throughput in calls per second, or in rows per second for scans.
struct Speeds {
    double puts = 0;
    double synced_puts = 0;
    double gets = 0;
    double scanned = 0;
};

// Creates a store with `rows` rows and benchmarks it.
kvilt::Result<Speeds> measure_speeds(const std::string& directory, std::uint64_t rows, std::size_t value_bytes);

// These functions open a store with and without SSTables, respectively (see open_engines.hpp). `partition.shards` is 0
// if the store is not sharded.
kvilt::Result<Handle> open_with_tables(const std::string& directory, const Formats& formats,
                                       const StoredPartition::Options& partition, Access access,
                                       const kvilt::Environment& environment);
kvilt::Result<Handle> open_without_tables(const std::string& directory, const Formats& formats,
                                          const StoredPartition::Options& partition, Access access,
                                          const kvilt::Environment& environment);

// `source.directory` is absolute. `identity` is from the ring's manifest, or 0 if that is lost.
kvilt::Result<std::unique_ptr<StoreReader>> open_ring(const Source& source, const Formats& formats,
                                                      std::uint64_t identity);

} // namespace tool
