// Opens connections to the primary, and creates the store's tables.
//
// Invariants:
//   1. Every connection has been checked to lead to a supported server that accepts writes.
//   2. The first connection pins the store's random ID, and no later one is used unless it finds the same ID.
//   3. A table that kvilt has not created is never written to.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/env/system_random.hpp>
#include <kvilt/detail/remote/postgres/errors.hpp>
#include <kvilt/detail/remote/postgres/hosts.hpp>
#include <kvilt/detail/remote/postgres/statements.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Returns a positive int8.
inline std::uint64_t random_id() { return detail::SystemRandom().next() >> 1 | 1; }

// Thread-safe, once the first connect() has succeeded.
class Connector {
public:
    Connector(Hosts hosts, Tables tables, Timeout request_timeout)
        : hosts_(std::move(hosts)), tables_(std::move(tables)), request_timeout_(request_timeout) {}

    // Tries each host once, starting with the one that worked last. `patience` is the time for each but an only host.
    //
    // Fails with Errc::read_only if all hosts are standbys, and with Errc::unavailable if another attempt may succeed.
    // `os_code` is then ETIMEDOUT if a host was silent.
    Result<std::unique_ptr<Connection>> connect(const TimeLimit& limit, TimeLimit::Clock::duration patience) {
        const std::size_t first = current().first;
        std::optional<Error> refusal;
        Error all{Errc::read_only, 0, "connect"};
        for (std::size_t n = 0; n < hosts_.size(); ++n) {
            const std::size_t host = (first + n) % hosts_.size();
            const TimeLimit part = hosts_.size() == 1 ? limit : limit.at_most(std::min(patience, limit.left() / 2));
            std::unique_ptr<Connection> connection = hosts_.start_connecting(host);
            Result<void> ready = connection->establish(part);
            if (ready) ready = set_up(*connection, part);
            if (ready) {
                const std::lock_guard lock(mutex_);
                current_ = {host, connection->endpoint()};
                return connection;
            }
            const Error& error = ready.error();
            if (error != Errc::unavailable && error != Errc::read_only && !refusal) refusal = error;
            if (error != Errc::read_only) all.code = Errc::unavailable;
            if (part.passed()) all.os_code = os::timed_out;
            all.subject += (n == 0 ? "" : "; ") + error.subject;
        }
        return std::unexpected(refusal.value_or(all));
    }

    const Statements& sql() const noexcept { return *sql_; }
    std::string endpoint() const { return current().second; }

private:
    struct Server {
        Dialect dialect = Dialect::postgres;
        bool has_rows = false;
        bool has_commits = false;
    };

    std::pair<std::size_t, std::string> current() const {
        const std::lock_guard lock(mutex_);
        return current_;
    }

    static Result<Rows> run(Connection& connection, const Script& script, const TimeLimit& limit) {
        Reply reply = connection.run(script, limit);
        if (!reply.ok()) return rejection("connect", reply);
        return std::move(reply.rows);
    }
    static std::unexpected<Error> unsupported(std::string why) {
        return failure(Errc::incompatible, "connect", std::move(why));
    }

    Result<void> set_up(Connection& connection, const TimeLimit& limit) {
        KVILT_TRY_ASSIGN(server, inspect(connection, limit));
        if (server.has_rows != server.has_commits) { // names are looked up outside the statement's snapshot
            KVILT_TRY_ASSIGN(again, inspect(connection, limit));
            server = again;
        }
        KVILT_TRY_ASSIGN(store, find_store(connection, server, limit));
        if (!store && !sql_) {
            KVILT_TRY_ASSIGN(created, create_store(connection, server.dialect, limit));
            store = created;
        }
        if (!store || (sql_ && store != sql_->store()))
            return unsupported(connection.endpoint() + " does not have the store that was opened in " + tables_.rows +
                               ": list only servers of one cluster, or reopen the store if it was replaced on purpose");
        if (!sql_) sql_.emplace(tables_, server.dialect, *store);

        const std::vector<Sql> settings = settings_of(server.dialect);
        Script script(settings.begin(), settings.end());
        sql_->prepare(script);
        KVILT_TRY(run(connection, script, limit));
        return {};
    }

    Result<Server> inspect(Connection& connection, const TimeLimit& limit) const {
        if (connection.server_version() < 13'00'00)
            return unsupported(connection.endpoint() + " runs PostgreSQL " +
                               std::to_string(connection.server_version() / 1'00'00) + ": upgrade it to 13 or later");
        const Sql facts{
            "SELECT version()::text, current_setting('transaction_read_only')::text, "
            "(SELECT extname::text FROM pg_catalog.pg_extension WHERE extname = 'citus'), "
            "(SELECT relkind::text || relpersistence::text || relhassubclass::text FROM pg_catalog.pg_class "
            "WHERE oid = to_regclass($1::text)), to_regclass($2::text)::text"};
        KVILT_TRY_ASSIGN(rows, run(connection, {{facts, tables_.rows, tables_.commits}}, limit));
        if (rows.bytes(0, 1) == "on")
            return failure(Errc::read_only, "connect",
                           connection.endpoint() + " is a standby or read-only: the URI must list the primary");
        if (!rows.bytes(0, 2).empty())
            return unsupported("the database has the Citus extension, which has no snapshots across shards: use a "
                               "database without it");
        const Bytes kind = rows.bytes(0, 3);
        if (!kind.empty() && kind != "rpfalse")
            return unsupported(tables_.rows +
                               " is not an ordinary table. Foreign tables (postgres_fdw), partitioned or "
                               "unlogged tables and views are not supported: choose another .table");
        const Bytes version = rows.bytes(0, 0);
        return Server{version.contains("CockroachDB") ? Dialect::cockroach
                      : version.contains("-YB-")      ? Dialect::yugabyte
                                                      : Dialect::postgres,
                      !kind.empty(), !rows.bytes(0, 4).empty()};
    }

    // Returns the store's ID, or nothing if the store has yet to be created.
    Result<std::optional<std::uint64_t>> find_store(Connection& connection, const Server& server,
                                                    const TimeLimit& limit) const {
        if (server.has_rows && !server.has_commits)
            return unsupported(tables_.rows + " exists, but is not a kvilt store because there is no " +
                               tables_.commits + ": choose another .table");
        if (!server.has_commits) return std::nullopt;
        const Sql header{"SELECT n FROM " + tables_.commits + " WHERE id IN (-1, 0) ORDER BY id"};
        KVILT_TRY_ASSIGN(rows, run(connection, {header}, limit));
        if (rows.size() == 0) return std::nullopt;
        if (rows.number(0, 0) != format_version || !rows.number(1, 0))
            return unsupported("this version of kvilt does not know the format of " + tables_.rows +
                               ": use a newer one");
        if (!server.has_rows)
            return unsupported(tables_.rows + " was dropped: restore it, or drop " + tables_.commits +
                               " too to start with an empty store");
        return rows.number(1, 0);
    }

    // The header comes last, because not every server has transactional DDL. Of two clients that create the same table,
    // one fails in spite of IF NOT EXISTS, and tries again.
    Result<std::optional<std::uint64_t>> create_store(Connection& connection, Dialect dialect,
                                                      const TimeLimit& limit) const {
        const std::string key = dialect == Dialect::yugabyte ? "k ASC" : "k"; // which would be hashed otherwise
        const Sql steps[]{{"CREATE TABLE IF NOT EXISTS " + tables_.commits +
                           " (id int8 PRIMARY KEY, n int8 NOT NULL, t timestamptz NOT NULL)"},
                          {"CREATE TABLE IF NOT EXISTS " + tables_.rows +
                           " (k bytea, v bytea NOT NULL, d int8, w int8 NOT NULL, PRIMARY KEY (" + key + "))"},
                          {"CREATE INDEX IF NOT EXISTS " + tables_.deadlines + " ON " + tables_.rows +
                           " (d ASC) WHERE d IS NOT NULL"},
                          {"INSERT INTO " + tables_.commits + " (id, n, t) VALUES (-1, " +
                           std::to_string(format_version) + ", now()), (0, " + std::to_string(random_id()) +
                           ", now()) ON CONFLICT DO NOTHING"}};
        for (int attempt = 1;; ++attempt) {
            const Reply reply = connection.run(Script(std::begin(steps), std::end(steps)), limit);
            if (reply.ok()) return find_store(connection, {dialect, true, true}, limit);
            const bool has_lost_race = reply.state == "23505" || reply.state == "42P07" || reply.state == "42710" ||
                                       reply.state.starts_with("40");
            if (reply.lost || !has_lost_race || attempt == 5) return rejection("create store", reply);
        }
    }

    std::vector<Sql> settings_of(Dialect dialect) const {
        // The server gives up first, so that a commit that is stuck behind a lock has a known outcome.
        const std::int64_t statement_ms = std::clamp<std::int64_t>(request_timeout_.count() / 4 * 3, 1, 2'000'000'000);
        std::vector<Sql> settings{{"SET statement_timeout = " + std::to_string(statement_ms)}};
        if (dialect != Dialect::postgres) return settings;
        // Statistics of a small or new table would lead to plans that get slower as it grows. The keepalives release
        // the locks of a client whose machine has died.
        for (const char* setting :
             {"enable_seqscan = off", "enable_bitmapscan = off", "jit = off", "plan_cache_mode = force_generic_plan",
              "max_parallel_workers_per_gather = 0", "client_min_messages = warning", "tcp_keepalives_idle = 5",
              "tcp_keepalives_interval = 2", "tcp_keepalives_count = 3"})
            settings.push_back({std::string("SET ") + setting});
        settings.push_back({"SELECT set_config('synchronous_commit', 'on', false) WHERE "
                            "current_setting('synchronous_commit') = 'off'"});
        return settings;
    }

    const Hosts hosts_;
    const Tables tables_;
    const Timeout request_timeout_;
    std::optional<Statements> sql_{};
    mutable std::mutex mutex_{};
    std::pair<std::size_t, std::string> current_{}; // the host of the last connection, and its name
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
