// Starts a PostgreSQL server and runs a program: with_postgres PROGRAM ARGUMENTS... The environment tells libpq where
// the server is, so the program can open "postgresql://". The server stops when the program exits.
#include "postgres/postgres_servers.hpp"

int main(int count, char** arguments) {
    if (count < 2) return 2;
    if (!kvilt::PostgresServers::installed()) return 77; // skipped
    const kvilt::PostgresServers servers;
    ::setenv("PGHOST", servers.address().host.c_str(), 1);
    ::setenv("PGPORT", std::to_string(servers.address().port).c_str(), 1);
    for (const char* name : {"PGUSER", "PGDATABASE"}) ::setenv(name, "postgres", 1);
    pid_t program = 0;
    int status = 1;
    if (::posix_spawnp(&program, arguments[1], nullptr, nullptr, arguments + 1, environ) == 0)
        ::waitpid(program, &status, 0);
    return status == 0 ? 0 : 1;
}
