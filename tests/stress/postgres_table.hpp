// The table of one run, on the server in KVILT_POSTGRES_URI or on a private one.
#pragma once

#ifdef KVILT_TEST_POSTGRES
#include "../remote/postgres/postgres_servers.hpp"
#endif
#include "model.hpp"

namespace stress {

#ifdef KVILT_TEST_POSTGRES

class PostgresTable {
public:
    static bool is_available() {
        return kvilt::has_postgres_uri() && (std::getenv("KVILT_POOLER") == nullptr || kvilt::Pooler::installed());
    }

    // Children inherit the variables. The table's name doubles as the application name of their connections.
    PostgresTable() {
        ::setenv("KVILT_POSTGRES_URI", uri_.c_str(), 1);
        ::setenv("PGAPPNAME", name_.c_str(), 1);
    }

    // The server may still be running a commit of a killed child, which must not land after the next child's audit.
    void end_sessions() const {
        const std::string terminate =
            "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name = '" + name_ + "'";
        require(kvilt::wait_until([&] { return session_.run(terminate) == "0"; }), "a child's sessions do not end");
    }

    void drop() const {
        session_.run("DROP TABLE " + name_ + ", " + name_ + "$commits; DROP PROCEDURE " + name_ + "$apply, " + name_ +
                     "$sweep");
    }

private:
    std::string uri_ = kvilt::postgres_uri();
    std::string name_ = kvilt::new_table();
    kvilt::SqlSession session_{std::getenv("KVILT_POSTGRES_URI") != nullptr ? uri_ : kvilt::shared_postgres().uri()};
};

#else

struct PostgresTable {
    static bool is_available() { return false; }
    void end_sessions() const {}
    void drop() const {}
};

#endif

} // namespace stress
