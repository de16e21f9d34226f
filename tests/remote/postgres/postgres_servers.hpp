// PostgreSQL servers on loopback, for tests.
#pragma once

#include "../server_process.hpp"
#include <algorithm>
#include <filesystem>
#include <libpq-fe.h>
#include <memory>
#include <optional>
#include <pwd.h>
#include <string>
#include <sys/shm.h>
#include <vector>

namespace kvilt {

// A connection that bypasses the client under test.
class SqlSession {
public:
    explicit SqlSession(const std::string& uri) : connection_(PQconnectdb(uri.c_str()), &PQfinish) {
        PQsetNoticeProcessor(get(), [](void*, const char*) {}, nullptr);
    }

    PGconn* get() const noexcept { return connection_.get(); }

    // Returns the first field of the last result, or an empty string. Throws if a statement fails.
    std::string run(const std::string& statements) const {
        const std::unique_ptr<PGresult, void (*)(PGresult*)> result(PQexec(get(), statements.c_str()), &PQclear);
        const ExecStatusType status = PQresultStatus(result.get());
        if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK)
            throw std::runtime_error(statements + ": " + PQerrorMessage(get()));
        return PQntuples(result.get()) == 0 ? "" : PQgetvalue(result.get(), 0, 0);
    }

private:
    std::unique_ptr<PGconn, void (*)(PGconn*)> connection_;
};

struct PostgresServersOptions {
    bool standby = false;    // server 1 replicates server 0
    bool synchronous = true; // and commits wait for it
    bool tls = false;
    bool fsync = false; // tests kill processes, not machines
};

// Server 0 is the primary. The user "postgres" needs no password, and all others do. The constructor waits until the
// servers answer; it throws with the end of a log if they do not.
class PostgresServers {
public:
    // If not, it says that a test is skipped.
    static bool installed() { return !directory_of_programs().empty() || is_installed("initdb"); }

    explicit PostgresServers(PostgresServersOptions options = {}) : options_(options) {
        if (options.tls) {
            certificate_.emplace(processes_);
            give_away(certificate_->key_file);
            ::chmod(certificate_->key_file.c_str(), 0600);
        }
        add_server();
        processes_.run(as_server({program("initdb"), "--no-sync", "--no-locale", "--auth=trust", "--username=postgres",
                                  options.fsync ? "--wal-segsize=16" : "--wal-segsize=1", "--pgdata=" + data(0)}));
        std::ofstream(data(0) + "/pg_hba.conf") << "host all,replication postgres 127.0.0.0/8 trust\n"
                                                   "host all all 127.0.0.0/8 scram-sha-256\n";
        start(0);
        if (!options.standby) return;
        add_server();
        processes_.run(as_server({program("pg_basebackup"), "--no-sync", "--checkpoint=fast", "--write-recovery-conf",
                                  "--dbname=" + uri(0), "--pgdata=" + data(1)}));
        start(1);
        const std::string state = options.synchronous ? "sync" : "async";
        processes_.wait_for(1, [&] { return sql("SELECT sync_state FROM pg_stat_replication") == state; });
    }
    ~PostgresServers() {
        for (std::size_t n = 0; n < addresses_.size(); ++n) kill(n);
    }

    const ServerAddress& address(std::size_t n = 0) const { return addresses_[n]; }
    std::string uri(std::size_t n = 0) const { return uri_of({address(n)}); }
    static std::string uri_of(const std::vector<ServerAddress>& hosts, const std::string& user = "postgres") {
        std::string list;
        for (const ServerAddress& host : hosts) list += (list.empty() ? "" : ",") + host.text();
        return "postgresql://" + user + "@" + list + "/postgres";
    }
    std::string sql(const std::string& statements, std::size_t n = 0) const {
        return SqlSession(uri(n)).run(statements);
    }
    void configure(const std::string& setting, const std::string& value) const {
        sql("ALTER SYSTEM SET " + setting + " = '" + value + "'");
        sql("SELECT pg_reload_conf()");
        wait_until([&] { return sql("SHOW " + setting) == value; });
    }
    std::string log() const {
        std::ifstream file(processes_.log_file(0));
        return {std::istreambuf_iterator<char>(file), {}};
    }
    // Runs one of PostgreSQL's programs, and throws if it fails.
    void run(std::vector<std::string> command) {
        command.front() = program(command.front().c_str());
        command.insert(command.begin(), "env");
        processes_.run(command);
    }
    const TestCertificate& certificate() const { return *certificate_; }
    ServerProcesses& processes() noexcept { return processes_; }

    void start(std::size_t n) {
        std::vector<std::string> command{program("postgres"),
                                         "-D" + data(n),
                                         "--listen_addresses=" + address(n).host,
                                         "--port=" + std::to_string(address(n).port),
                                         "--unix_socket_directories=",
                                         options_.fsync ? "--fsync=on" : "--fsync=off",
                                         "--wal_sender_timeout=0",
                                         "--password_encryption=scram-sha-256",
                                         "--dynamic_shared_memory_type=mmap",
                                         "--wal_keep_size=256MB",
                                         "--log_min_error_statement=panic"};
        if (n == 0 && options_.standby && options_.synchronous) command.push_back("--synchronous_standby_names=*");
        if (options_.tls)
            command.insert(command.end(), {"--ssl=on", "--ssl_cert_file=" + certificate_->certificate_file,
                                           "--ssl_key_file=" + certificate_->key_file});
        processes_.start(n, as_server(std::move(command)));
        processes_.wait_for(n, [&] { return PQping(uri(n).c_str()) == PQPING_OK; });
    }

    // Kills all processes of the server at once, like a power failure.
    void kill(std::size_t n) {
        std::ifstream file(data(n) + "/postmaster.pid");
        std::vector<std::string> lines;
        for (std::string line; std::getline(file, line);) lines.push_back(line);
        if (lines.size() < 7 || !processes_.runs(n)) return;
        processes_.pause(n);
        const std::vector<pid_t> children = children_of(lines[0]);
        for (const int signal : {SIGSTOP, SIGKILL})
            for (const pid_t child : children) ::kill(child, signal);
        processes_.kill(n);
        wait_until([&] { return std::ranges::none_of(children, is_alive); }); // until then, their sockets are open
        ::shmctl(std::stoi(lines[6].substr(lines[6].rfind(' '))), IPC_RMID, nullptr);
    }

    void promote(std::size_t n) const { sql("SELECT pg_promote()", n); }

    // PostgreSQL refuses to run as root.
    static std::vector<std::string> as_server(std::vector<std::string> command) {
        if (::geteuid() == 0)
            command.insert(command.begin(), {"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"});
        command.insert(command.begin(), {"env", "--chdir=/"});
        return command;
    }

private:
    // Debian keeps the server's programs out of PATH. Returns the directory of the newest version.
    static std::string directory_of_programs() {
        if (const char* const chosen = std::getenv("PG_BIN")) return std::string(chosen) + '/';
        for (int version = 40; version >= 13; --version) {
            const std::string directory = "/usr/lib/postgresql/" + std::to_string(version) + "/bin/";
            if (::access((directory + "initdb").c_str(), X_OK) == 0) return directory;
        }
        return "";
    }
    static std::string program(const char* name) { return directory_of_programs() + name; }

    static void give_away(const std::string& path) {
        if (::geteuid() != 0) return;
        const passwd* const user = ::getpwnam("postgres");
        if (user == nullptr || ::chown(path.c_str(), user->pw_uid, user->pw_gid) != 0)
            throw std::runtime_error("cannot give " + path + " to the user postgres");
    }

    static std::vector<pid_t> children_of(const std::string& parent) {
        std::vector<pid_t> children;
        for (const auto& process : std::filesystem::directory_iterator("/proc")) {
            const pid_t pid = std::atoi(process.path().filename().c_str());
            std::ifstream status(process.path() / "status");
            for (std::string line; pid != 0 && std::getline(status, line);)
                if (line == "PPid:\t" + parent) children.push_back(pid);
        }
        return children;
    }

    static bool is_alive(pid_t pid) {
        std::string line;
        std::getline(std::ifstream("/proc/" + std::to_string(pid) + "/stat"), line);
        return !line.empty() && !line.contains(") Z ");
    }

    std::string data(std::size_t n) const { return processes_.directory_of(n); }

    void add_server() {
        const std::size_t n = addresses_.size();
        addresses_.push_back({server_host(n), free_port()});
        ::mkdir(data(n).c_str(), 0700);
        give_away(data(n));
    }

    PostgresServersOptions options_;
    ServerProcesses processes_{};
    std::optional<TestCertificate> certificate_{};
    std::vector<ServerAddress> addresses_{};
};

// PgBouncer in transaction mode.
class Pooler {
public:
    static bool installed() { return ::access(program, X_OK) == 0 && PostgresServers::installed(); }

    explicit Pooler(const PostgresServers& server, int pool_size = 60) {
        const std::string settings = processes_.directory() + "/bouncer.ini";
        std::ofstream(settings) << "[databases]\n* = user=postgres host=" << server.address().host
                                << " port=" << server.address().port
                                << "\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = " << address_.port
                                << "\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\n"
                                   "server_round_robin = 1\nmax_client_conn = 500\ndefault_pool_size = "
                                << pool_size << '\n';
        processes_.start(0, PostgresServers::as_server({program, settings}));
        processes_.wait_for(0, [&] { return PQping(uri().c_str()) == PQPING_OK; });
    }

    std::string uri() const { return PostgresServers::uri_of({address_}); }

private:
    static constexpr const char* program = "/usr/sbin/pgbouncer";

    ServerProcesses processes_{};
    ServerAddress address_{"127.0.0.1", free_port()};
};

// The server for the tests that do no harm to it. It runs until the process exits.
inline PostgresServers& shared_postgres() {
    static PostgresServers servers;
    return servers;
}

// The tests that any server with PostgreSQL's protocol must pass use the one in KVILT_POSTGRES_URI, if that is set.
// With KVILT_POOLER, they go through a pooler.
inline bool has_postgres_uri() { return std::getenv("KVILT_POSTGRES_URI") != nullptr || PostgresServers::installed(); }
inline std::string postgres_uri() {
    const char* const given = std::getenv("KVILT_POSTGRES_URI");
    if (given != nullptr || std::getenv("KVILT_POOLER") == nullptr)
        return given != nullptr ? given : shared_postgres().uri();
    static const Pooler pooler(shared_postgres());
    return pooler.uri();
}

// A name that no other test has used, even in an earlier run.
inline std::string new_table() {
    static const auto run = std::chrono::system_clock::now().time_since_epoch().count();
    static int number = 0;
    return "test_" + std::to_string(run) + "_" + std::to_string(++number);
}

} // namespace kvilt
