// Options, limits and statistics of the PostgreSQL client.
// See docs/guides/postgres.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/env/clock.hpp>
#include <kvilt/remote/options.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::postgres {

/// The longest key. PostgreSQL's B-trees accept longer ones only if they happen to compress well.
///
/// The keys of rows and index entries have an overhead of about 30 bytes, and an index entry includes its row's key.
inline constexpr std::size_t key_bytes_max = 2'560;

/// The longest value.
inline constexpr std::size_t value_bytes_max = 256_MiB;

/// The largest commit. Besides its writes, the keys that it has read count, and about 50 bytes for each key.
inline constexpr std::size_t commit_bytes_max = 960_MiB;

/// Options for connecting to PostgreSQL.
struct Options {
    /// A libpq connection URI, such as `postgresql://app@db1,db2/shop?sslmode=verify-full`, or `keyword=value` pairs.
    ///
    /// If it lists several hosts, the client uses whichever is the primary. TLS is configured here too. As with `psql`,
    /// missing settings come from the `PG...` environment variables and from `~/.pgpass`. The URI never appears in
    /// errors.
    std::string uri{};
    /// The table that holds the store, optionally with a schema, as in `shop.orders`. Each part has up to 50 lowercase
    /// letters, digits and underscores. `open()` creates the table, a second one with the suffix `$commits`, and two
    /// procedures. Without a schema, `open()` follows the `search_path`, but fails with Errc::invalid_option rather
    /// than create a store whose name exists in another schema.
    std::string table = "kvilt";
    /// If not empty, these replace the user name and password of `uri`. They need no percent-encoding.
    Credentials credentials{};

    /// If true, the store changes nothing on the server, and writes fail with Errc::read_only. It uses the first host
    /// that answers, even a standby, whose data may lag behind the primary's.
    bool read_only = false;
    /// If true, creates the store if it does not exist. Otherwise, and with `read_only`, that is Errc::not_found.
    bool create = true;

    /// The timeout for one request, including reconnections and retries. Must be at least 1 ms. A longer timeout rides
    /// out a slower failover and allows larger commits, but blocks the caller for longer during an outage.
    Timeout request_timeout = 30s;

    /// The most connections that the store opens, at least 2. Each one is a process on the server.
    ///
    /// Every open scan, snapshot and transaction holds one, and further threads wait for their turn. One connection is
    /// kept for other calls, and up to three for scans that are nested in another.
    std::size_t connections_max = 16;

    /// How often a background thread deletes expired rows and the rest of large erased ranges, or zero to leave that to
    /// other clients. Reads hide those rows in any case. A longer interval means fewer requests, but the rows take up
    /// space for longer.
    Timeout sweep_interval = 10s;

    /// The clock used for TTLs in tests, or null for the server's clock. It must outlive the store.
    const Clock* clock = nullptr;
};

/// Statistics of a PostgreSQL client since it was opened. They leave out the deletion of expired rows.
struct Stats {
    std::uint64_t requests = 0;            ///< The number of requests, not counting retries.
    std::uint64_t retries = 0;             ///< The number of times that a request was retried.
    std::uint64_t errors = 0;              ///< The number of requests that failed.
    std::chrono::microseconds wait_time{}; ///< The total time that threads have spent waiting for requests.
    std::string endpoint{};                ///< The host and port of the most recent connection.
    std::size_t connections = 0;           ///< The number of connections that are idle or in use.
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres

#include <kvilt/detail/core/restore_macros.def>
