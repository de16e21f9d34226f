// Finds a store's tables on one PostgreSQL server, and creates or upgrades them.
// docs/formats/remote.md
//
// Invariants:
//   1. The tables are created in one transaction, and only if neither exists. Each gets a row with the store's ID.
//      Tables without that row or their primary key are therefore someone else's work, such as a running restore, and
//      are never written to. While pg_restore is connected, neither is a missing store, or an empty one of an old
//      format.
//   2. The two tables hold the whole store. The procedures are created again if a backup has left them out.
//   3. The upgrades from formats 1 and 2 rename or drop columns, so that all statements of their clients fail.
//   4. A store without valid stamps is found, upgraded or stamped only if it has all of its rows.
#pragma once

#include <kvilt/detail/env/system_random.hpp>
#include <kvilt/detail/remote/postgres/errors.hpp>
#include <kvilt/detail/remote/postgres/procedures.hpp>
#include <kvilt/detail/remote/postgres/restore_check.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Returns a positive int8.
inline std::uint64_t random_id() { return detail::SystemRandom().next() >> 1 | 1; }

// Runs a script while a connection is being set up.
inline Result<Rows> run_once(Connection& connection, const Script& script, const TimeLimit& limit) {
    Reply reply = connection.run(script, limit);
    if (!reply.ok()) return rejection("connect", reply);
    return std::move(reply.rows);
}

inline std::unexpected<Error> unsupported(std::string why) {
    return failure(Errc::incompatible, "connect", std::move(why));
}

class Installer {
public:
    struct Found {
        std::uint64_t store = 0;
        std::uint64_t format = 0;
        bool has_procedures = false;
        std::uint32_t header = 0; // its xmin
        bool is_stamped = false;
    };

    Installer(Connection& connection, Tables tables, const TimeLimit& limit)
        : connection_(connection), tables_(std::move(tables)), limit_(limit) {}

    const Tables& tables() const noexcept { return tables_; }

    // Returns nothing if the store has yet to be created.
    Result<std::optional<Found>> find() {
        if (tables_.schema.empty()) KVILT_TRY(resolve_schema());
        const Sql facts{
            expand("SELECT relname = {table}, relkind = 'r' AND relpersistence = 'p' AND NOT relhassubclass, "
                   "row_security_active(c.oid), (SELECT i.relname::text FROM pg_catalog.pg_index JOIN "
                   "pg_catalog.pg_class i ON i.oid = indexrelid WHERE indrelid = c.oid AND indisprimary), "
                   "{has_procedures} FROM {own_tables} ORDER BY 1 DESC")};
        KVILT_TRY_ASSIGN(found, run_once(connection_, {facts}, limit_));
        if (found.size() == 0) return std::nullopt;
        KVILT_TRY(check_tables(found));
        if (found.is_null(0, 3) || found.is_null(1, 3))
            return failure(Errc::unavailable, "connect",
                           expand("the store in {rows} lacks a primary key: wait for its restore to finish, or repeat "
                                  "it with --clean if it has failed. If it has succeeded without the indexes, as "
                                  "pg_restore --table does, run ALTER TABLE {rows} ADD PRIMARY KEY (k); ALTER TABLE "
                                  "{commits} ADD PRIMARY KEY (id); CREATE INDEX ON {rows} (d) WHERE d IS NOT NULL"));
        tables_.primary_key = found.bytes(0, 3);
        // A copy from another cluster can match one stamp by chance, so the row 0 has a second one.
        // The tables are locked in the same order as by reads and commits.
        const Sql header{expand(R"(SELECT n, CASE WHEN {is_restoring} THEN NOT EXISTS (SELECT FROM {rows}) END,
            (to_jsonb(h) ->> 'ver')::int8, coalesce(h.xmin, c.xmin),
            to_jsonb(h) ->> 'stamp' = h.xmin::text AND to_jsonb(c) ->> 'gen' = c.xmin::text
            FROM {rows} h RIGHT JOIN {commits} c ON k = {header_key} WHERE id IN (-1, 0) ORDER BY id)")};
        KVILT_TRY_ASSIGN(rows, run_once(connection_, {header}, limit_));
        const std::optional<std::uint64_t> store = rows.number(1, 0);
        const std::uint64_t format = rows.number(0, 0).value_or(0);
        if (!store || rows.is_true(0, 1)) return incomplete();
        if (format == 0 || format > format_version)
            return unsupported("this version of kvilt does not know the format of " + tables_.rows() +
                               ": use a newer one");
        if (format >= 3 && rows.number(0, 2) != store) return incomplete();
        format_ = format;
        if (!rows.is_true(1, 4)) KVILT_TRY(check_restore());
        return Found{*store, format, found.is_true(0, 4), rows.xid(1, 3), rows.is_true(1, 4)};
    }

    // Lets commits continue after a restore. If a failover loses the stamp, the next connection repeats it.
    Result<void> stamp() {
        const Reply reply = change(if_whole("SET LOCAL synchronous_commit = local;"));
        if (!reply.ok()) return rejection("connect", reply);
        return {};
    }

    Result<void> create() {
        // A dump creates the procedures before the tables.
        const Sql question{expand(
            "SELECT ({is_restoring} OR (EXISTS (SELECT FROM {own_procedures}) AND EXISTS ({clients} = 'psql'))) AND "
            "NOT EXISTS (SELECT FROM {own_tables})")};
        KVILT_TRY_ASSIGN(is_restoring, run_once(connection_, {question}, limit_));
        if (is_restoring.is_true(0, 0))
            return failure(Errc::unavailable, "create store",
                           "pg_restore or psql may be restoring this database: wait until it has disconnected");
        const Reply reply = change(R"(IF NOT EXISTS (SELECT FROM {own_tables}) THEN
            CREATE TABLE {commits} (id int8 PRIMARY KEY, n int8 NOT NULL, used timestamptz NOT NULL,
                gen int8, bounds bytea[]);
            CREATE TABLE {rows} (k bytea PRIMARY KEY, v bytea, d int8, ver int8 NOT NULL,
                gen int8, bounds bytea[], gens int8[], stamp xid);
            CREATE INDEX ON {rows} (d) WHERE d IS NOT NULL;
            INSERT INTO {commits} (id, n, used, gen)
                VALUES (-1, {format}, now(), NULL), (0, {new_id}, now(), {own_xid}::text::int8);
            INSERT INTO {rows} (k, ver, stamp) VALUES ({header_key}, {new_id}, {own_xid});
            UPDATE {rows} SET bounds = {watermarked} WHERE k = {header_key};
            IF NOT {has_procedures} THEN {create_procedures} END IF;
        END IF;)");
        if (!reply.ok()) return rejection("create store", reply);
        return {};
    }

    // Rewrites no row. The lock timeout is short, because all other clients queue behind ALTER TABLE. The
    // procedures run with their caller's permissions, so no user but the tables' owner may come to own them.
    Result<void> upgrade() {
        const Bytes steps = R"(
        IF EXISTS (SELECT FROM {own_tables} AND NOT pg_has_role(relowner, 'USAGE')) THEN
            RAISE insufficient_privilege USING MESSAGE = 'this user does not own the tables';
        END IF;
        IF (SELECT n FROM {commits} WHERE id = -1) = 1 THEN
            ALTER TABLE {commits} RENAME t TO used;
            ALTER TABLE {commits} ADD gen int8, ADD bounds bytea[], ADD gens int8[];
            ALTER TABLE {rows} RENAME w TO ver;
            ALTER TABLE {rows} ADD gen int8;
        END IF;
        IF (SELECT n FROM {commits} WHERE id = -1) < 3 THEN
            LOCK TABLE {commits};
            ALTER TABLE {rows} ALTER v DROP NOT NULL, ADD bounds bytea[], ADD gens int8[], ADD stamp xid;
            INSERT INTO {rows} (k, ver, gen, bounds, gens, stamp)
                SELECT {header_key}, n, gen, bounds, gens, {own_xid} FROM {commits} WHERE id = 0;
            ALTER TABLE {commits} DROP gens;
            UPDATE {commits} SET n = CASE id WHEN 0 THEN n ELSE 3 END, gen = NULL, bounds = NULL WHERE id IN (-1, 0);
        END IF;
        IF (SELECT n FROM {commits} WHERE id = -1) = 3 THEN
            ALTER TABLE {rows} ADD IF NOT EXISTS stamp xid;
        END IF;
        UPDATE {commits} SET n = {format} WHERE id = -1 AND n < {format};
        IF NOT {has_procedures} THEN {create_procedures} END IF;)";
        const Reply reply = change("SET LOCAL lock_timeout = '2s';" + if_whole(steps));
        if (reply.ok()) return {};
        if (reply.state == "42501")
            return failure(Errc::io, "upgrade store",
                           tables_.rows() +
                               " has an old format or lacks its procedures: the owner of its tables and procedures "
                               "must open it once, with CREATE on the schema: " +
                               reply.message,
                           os::access_denied);
        if (reply.state != "55P03" && reply.state != "40P01") return rejection("upgrade store", reply);
        return failure(Errc::unavailable, "upgrade store",
                       "the new format needs a brief lock on " + tables_.rows() +
                           ": try again when no backup or long scan is running, or set .read_only");
    }

private:
    Result<void> check_restore() {
        const Sql question{expand("SELECT {has_all_rows}, {is_restoring}")};
        KVILT_TRY_ASSIGN(answer, run_once(connection_, {question}, limit_));
        if (answer.is_true(0, 0)) return {};
        return failure(Errc::unavailable, "connect",
                       tables_.rows() + " may hold an incomplete restore: " +
                           (answer.is_true(0, 1) ? "wait for pg_restore to disconnect; " : "") +
                           "if one has failed, empty both tables and repeat it. Once all rows are loaded, and no more "
                           "will arrive, confirm that as the tables' owner with " +
                           tables_.expand(confirm_restore));
    }

    // Returns `steps`, followed by the stamping. Another restore may have begun since find(), so this checks again,
    // under locks that keep the two rows in place.
    static std::string if_whole(Bytes steps) {
        return R"(PERFORM FROM {rows} WHERE k = {header_key} FOR KEY SHARE;
        PERFORM FROM {commits} WHERE id = 0 FOR KEY SHARE;
        IF NOT {has_all_rows} THEN RAISE serialization_failure USING MESSAGE = 'a restore has begun'; END IF;)" +
               std::string(steps) + R"(
        UPDATE {rows} SET stamp = {own_xid}, bounds = {watermarked} WHERE k = {header_key};
        UPDATE {commits} SET gen = {own_xid}::text::int8 WHERE id = 0;)";
    }

    // The catalogue is read with queries, because name lookups ignore the snapshot and may use stale caches. A
    // procedure of an old format, or from before its schema was renamed, does not count.
    std::string expand(Bytes text, Tables::Fields fields = {}) const {
        const auto names = [&](const char* first, const char* second) {
            return " IN (" + literal(tables_.table + first) + ", " + literal(tables_.table + second) + ")";
        };
        const std::string in_schema =
            " = (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = " + literal(tables_.schema) + ")";
        const std::string clients =
            "SELECT FROM pg_catalog.pg_stat_activity WHERE datname = current_database() AND application_name";
        fields.emplace_back("clients", clients);
        const std::string is_restoring = "EXISTS (" + clients + " = 'pg_restore')";
        fields.emplace_back("is_restoring", is_restoring);
        fields.emplace_back("has_all_rows", has_all_rows(tables_, format_, is_restoring));
        fields.emplace_back("table", literal(tables_.table));
        fields.emplace_back("own_tables", "pg_catalog.pg_class c WHERE relname" + names("", "$commits") +
                                              " AND relnamespace" + in_schema);
        const std::string procedures =
            "pg_catalog.pg_proc WHERE proname" + names("$apply", "$sweep") + " AND pronamespace" + in_schema;
        fields.emplace_back("own_procedures", procedures);
        fields.emplace_back("has_procedures", "(SELECT count(*) = 2 AND every(strpos(prosrc, " +
                                                  literal(tables_.expand("{rows} WHERE stamp = xmin")) +
                                                  ") > 0 AND starts_with(prosrc, " +
                                                  literal(tables_.expand(format_tag)) + ")) FROM " + procedures + ")");
        return tables_.expand(text, fields);
    }

    // Runs `steps` in one transaction, which commits without the client. Clients take turns.
    Reply change(Bytes steps) {
        const std::string drop_procedures =
            expand("EXECUTE coalesce((SELECT 'DROP PROCEDURE ' || "
                   "string_agg(oid::regprocedure::text, ', ') FROM {own_procedures}), 'SELECT');");
        const std::string body = expand(steps, {{"new_id", std::to_string(random_id())},
                                                {"create_procedures", drop_procedures + create_procedures(tables_)}});
        const Sql block{"DO " + literal("BEGIN COMMIT; SET TRANSACTION ISOLATION LEVEL READ COMMITTED; "
                                        "PERFORM pg_advisory_xact_lock(hashtextextended(" +
                                        literal(tables_.rows()) + ", 0)); " + body + " COMMIT; END")};
        return connection_.run(Script{block}, limit_);
    }

    // A store that the search_path merely hides must not be replaced with an empty one.
    Result<void> resolve_schema() {
        const Sql lookup{
            "SELECT nspname::text, rank IS NOT NULL FROM (SELECT nspname, relname, "
            "array_position(current_schemas(false), "
            "nspname) AS rank FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace s ON s.oid = relnamespace "
            "WHERE relname IN ($1::text::name, $2::text::name)) found WHERE rank IS NOT NULL OR relname = $2::text "
            "ORDER BY rank LIMIT 1"};
        KVILT_TRY_ASSIGN(found, run_once(connection_, {{lookup, tables_.table, tables_.table + "$commits"}}, limit_));
        tables_.schema = found.bytes(0, 0);
        if (found.is_true(0, 1)) return {};
        if (found.size() != 0)
            return failure(Errc::invalid_option, "open store",
                           "the store " + tables_.rows() +
                               " is not on the current search_path, or the user lacks USAGE on its schema: set .table "
                               "to schema.name, either to open that store or to create another");
        const Sql current{"SELECT current_schema()::text"};
        KVILT_TRY_ASSIGN(first, run_once(connection_, {current}, limit_));
        tables_.schema = first.bytes(0, 0);
        if (!tables_.schema.empty()) return {};
        return failure(Errc::invalid_option, "open store",
                       "no schema on the search_path exists: create one, or set .table to schema.name");
    }

    Result<void> check_tables(const Rows& found) const {
        for (int n = 0; n < found.size(); ++n) {
            const std::string name = found.is_true(n, 0) ? tables_.rows() : tables_.commits();
            if (!found.is_true(n, 1))
                return unsupported(name + " is not an ordinary table. Foreign tables (postgres_fdw), partitioned or "
                                          "unlogged tables and views are not supported: choose another .table");
            if (found.is_true(n, 2))
                return failure(Errc::io, "connect",
                               "row-level security on " + name +
                                   " could hide keys from this user: disable it, or connect as a user that bypasses it",
                               os::access_denied);
        }
        if (found.size() == 2) return {};
        if (found.is_true(0, 0))
            return unsupported(tables_.rows() + " exists, but is not a kvilt store because there is no " +
                               tables_.commits() + ": choose another .table, or restore both tables");
        return unsupported(tables_.rows() + " was dropped: restore it, or drop " + tables_.commits() +
                           " too to start with an empty store");
    }

    std::unexpected<Error> incomplete() const {
        return failure(Errc::unavailable, "connect",
                       "the store in " + tables_.rows() +
                           " is incomplete: wait for its restore to finish. If that has failed, empty it and " +
                           tables_.commits() + " and repeat the restore, or drop both to start with an empty store");
    }

    Connection& connection_;
    Tables tables_;
    const TimeLimit& limit_;
    std::uint64_t format_ = format_version; // as last found
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
