// Decides when the restore of a store on PostgreSQL has ended.
// docs/decisions/0127-stamp-the-postgresql-header.md
//
// A data-only restore may commit each row separately, and leaves no record of its end. It counts as running while its
// tool is connected, and until the table has stopped growing. Clients cannot write without a stamp, so any growth is
// the restore's. Tables of old formats have no stamp, and only the tool counts for them.
#pragma once

#include <kvilt/detail/remote/postgres/installer.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Thread-safe.
class RestoreWatch {
public:
    // A session reports its inserts to the server's statistics once per second.
    static constexpr std::chrono::milliseconds quiet_time{1'500};

    // Takes one look, and fails with Errc::unavailable unless all rows that came with `header` (an xmin) are loaded.
    // The quiet time spans calls, so it does not depend on their timeouts.
    Result<void> check(Connection& connection, const Tables& tables, std::uint32_t header, const TimeLimit& limit) {
        const Sql question{tables.expand(activity, {{"oid", literal(tables.rows()) + "::regclass"}})};
        const auto asked = TimeLimit::Clock::now();
        KVILT_TRY_ASSIGN(now, run_once(connection, {question}, limit));
        const auto wait = [&](const std::string& advice) {
            return failure(Errc::unavailable, "connect",
                           tables.rows() + " seems to be in the middle of a restore: " + advice);
        };
        const std::lock_guard lock(mutex_);
        Load& load = loads_[connection.host];
        if (header != load.header) load = {.header = header, .first_seen = now.number(0, server_time)};
        if (load.has_ended) return {};
        const bool has_grown = std::exchange(load.size, now.number(0, size)) != now.number(0, size);
        if (has_grown || now.is_true(0, is_locked)) load.active = TimeLimit::Clock::now();
        if (!now.is_null(0, tool)) return wait("wait until " + std::string(now.bytes(0, tool)) + " has disconnected");
        if (now.is_true(0, needs_primary))
            return wait("a standby cannot tell, so open the store once on the primary without .read_only");
        load.has_ended = now.is_true(0, accepts_commits) || asked - load.active >= quiet_time ||
                         now.number(0, last_replicated_commit) > load.first_seen;
        if (!load.has_ended) return wait("wait until its rows have stopped arriving");
        return {};
    }

    // Whether the last check() of some host has failed.
    bool is_waiting() const {
        const std::lock_guard lock(mutex_);
        return std::ranges::any_of(loads_, [](const auto& host) { return !host.second.has_ended; });
    }

private:
    enum Column : std::uint8_t {
        server_time,
        size,
        is_locked,
        tool,
        needs_primary,
        accepts_commits,
        last_replicated_commit
    };

    // A full restore builds the primary key after the load, and ALTER TABLE and pg_repack replace the table atomically,
    // so unrelated tools do not hold those up. Nor does psql if it follows a dump's order, in which $commits is last.
    // to_jsonb() reads the columns that old formats lack.
    static constexpr Bytes activity = R"(SELECT now(), pg_relation_size({oid}) + pg_stat_get_tuples_inserted({oid}),
        EXISTS (SELECT FROM pg_catalog.pg_locks JOIN pg_catalog.pg_database d ON d.oid = database
            WHERE datname = current_database() AND relation = {oid} AND mode = 'RowExclusiveLock'),
        (SELECT min(application_name || ' (server process ' || pid || ')') FROM pg_catalog.pg_stat_activity
            WHERE datname = current_database() AND NOT is_rebuilt AND (application_name = 'pg_restore'
                OR application_name = 'psql' AND is_blocked AND age(c.xmin) NOT BETWEEN 0 AND header_age)),
        pg_is_in_recovery() AND is_blocked AND NOT is_rebuilt, NOT is_blocked,
        (SELECT max((to_jsonb(s) ->> 'used')::timestamptz) FROM {commits} s WHERE id > 0
            AND EXISTS (SELECT FROM pg_catalog.pg_subscription_rel WHERE srrelid = {oid}))
        FROM {commits} c LEFT JOIN {rows} h ON k = {header_key},
        LATERAL (SELECT age(coalesce(h.xmin, c.xmin)) AS header_age,
            (to_jsonb(h) -> 'stamp' <> to_jsonb(h.xmin::text)) IS TRUE AS is_blocked) header,
        LATERAL (SELECT age(t.xmin) BETWEEN 0 AND header_age OR age(i.xmin) BETWEEN 0 AND header_age AS is_rebuilt
            FROM pg_catalog.pg_class t JOIN pg_catalog.pg_index i ON indrelid = t.oid
            WHERE t.oid = {oid} AND indisprimary) relation
        WHERE id = 0)";

    struct Load {
        std::uint32_t header = 0;
        std::optional<std::uint64_t> first_seen{}; // by the server's clock
        std::optional<std::uint64_t> size{};
        TimeLimit::Clock::time_point active = TimeLimit::Clock::now();
        bool has_ended = false;
    };

    mutable std::mutex mutex_{};
    std::map<std::size_t, Load> loads_{}; // by host, because a standby may lag
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
