// A PostgreSQL server that counts its work.
#pragma once

#include "trace.hpp"

#ifdef KVILT_TEST_POSTGRES
#include "../remote/postgres/postgres_servers.hpp"

namespace soak {

// Starts the server on first use, and returns the URI of an empty database, or nothing if PostgreSQL is not installed.
inline std::string empty_database() {
    if (!kvilt::PostgresServers::installed()) return "";
    kvilt::PostgresServers& server = kvilt::shared_postgres();
    if (server.sql("SHOW autovacuum") == "on") {
        for (const std::string setting :
             {"autovacuum = off", "full_page_writes = off", "shared_preload_libraries = pg_stat_statements"})
            server.sql("ALTER SYSTEM SET " + setting);
        server.kill(0);
        server.start(0);
        // The server counts a prepared CALL only once, so count the statements inside it instead.
        server.configure("pg_stat_statements.track", "all");
        server.configure("pg_stat_statements.track_utility", "off");
    }
    server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public; CREATE EXTENSION pg_stat_statements");
    return server.uri();
}

// Uses pg_stat_statements, because the other statistics lag by seconds. Autovacuum follows real time, so this function
// vacuums instead. Its own statements are not counted.
inline void take_server_counts(const std::string& uri, Counts& counts) {
    static const kvilt::SqlSession session(uri + "?options=-cpg_stat_statements.track%3Dnone&application_name=meter");
    const auto sum = [](const std::string& what, const std::string& view) {
        return std::stod(session.run("SELECT coalesce(sum(" + what + "), 0) FROM " + view));
    };
    counts[pages] = sum("shared_blks_hit + shared_blks_read", "pg_stat_statements");
    counts[written_bytes] = sum("wal_bytes", "pg_stat_statements");
    counts[disk] = sum("pg_total_relation_size(relid)", "pg_stat_user_tables");
    session.run("SELECT pg_stat_statements_reset()");
    session.run("VACUUM (TRUNCATE false) " +
                session.run("SELECT string_agg(relid::regclass::text, ',') FROM pg_stat_user_tables"));
}

// Ends the server processes of the store's connections.
inline void kill_sessions(const std::string& uri) {
    const kvilt::SqlSession session(uri + "?application_name=meter");
    const std::string killed = session.run("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity "
                                           "WHERE backend_type = 'client backend' AND application_name <> 'meter'");
    if (killed == "0") throw std::runtime_error("the store had no session to end");
}

} // namespace soak
#else
namespace soak {
inline std::string empty_database() { return ""; }
} // namespace soak
#endif
