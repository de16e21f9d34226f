// A private PostgreSQL server on loopback, and a network link that can be slow or stall. Link with -lpq.
// PG_BIN names the folder of the server's programs; the default is Debian's newest. The server and its files go away
// when the program ends, however it ends.
#pragma once

#if __has_include(<libpq-fe.h>)
#include <libpq-fe.h>
#else
#include <postgresql/libpq-fe.h>
#endif

#include <arpa/inet.h>
#include <atomic>
#include <chrono>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <fstream>
#include <memory>
#include <netinet/tcp.h>
#include <poll.h>
#include <string>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

namespace pg {
using namespace std::chrono_literals;

[[noreturn]] inline void cannot(const std::string& what) {
    std::fprintf(stderr, "setup failed: %s\n", what.c_str());
    std::_Exit(2);
}
inline double seconds() {
    return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}
inline sockaddr_in loopback(int port) { return {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}}; }
inline int listen_anywhere(int& port) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address = loopback(0);
    socklen_t size = sizeof address;
    if (bind(fd, (sockaddr*)&address, size) || listen(fd, 256) || getsockname(fd, (sockaddr*)&address, &size))
        cannot("listen");
    port = ntohs(address.sin_port);
    return fd;
}
inline int free_port() {
    int port;
    close(listen_anywhere(port));
    return port;
}
inline std::string uri_of(int port, const std::string& user = "postgres", const std::string& database = "postgres") {
    return "postgresql://" + user + "@127.0.0.1:" + std::to_string(port) + "/" + database +
           "?sslmode=disable&gssencmode=disable";
}

// A plain SQL connection. A call returns the first field of the result, or "ERROR: ...".
class Sql {
public:
    explicit Sql(const std::string& uri) : connection_(PQconnectdb(uri.c_str()), &PQfinish) {}
    std::string operator()(const std::string& text) const {
        const std::unique_ptr<PGresult, void (*)(PGresult*)> result(PQexec(connection_.get(), text.c_str()), &PQclear);
        const auto status = PQresultStatus(result.get());
        if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK)
            return "ERROR: " + std::string(PQerrorMessage(connection_.get()));
        return PQntuples(result.get()) > 0 ? PQgetvalue(result.get(), 0, 0) : "";
    }

private:
    std::shared_ptr<PGconn> connection_;
};

// Forwards connections to `target`. What clients send arrives `delay` later, and only up to an allowance of bytes.
class Link {
    struct State {
        std::atomic<long> allowance = LONG_MAX;
        std::atomic<bool> holds = false;
        std::atomic<double> delay;
    };

public:
    explicit Link(int target, std::chrono::duration<double> delay = 0s) {
        state_->delay = delay.count();
        std::thread([listener = listen_anywhere(port), target, state = state_] {
            for (int client; (client = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC)) >= 0;)
                std::thread(forward, client, target, state).detach();
        }).detach();
    }
    std::string uri() const { return uri_of(port); }
    void set_delay(std::chrono::duration<double> delay) { state_->delay = delay.count(); }
    void stall(long after_bytes = 0) { state_->holds = false, state_->allowance = after_bytes; }
    bool holds_data() const { return state_->holds; }
    void resume() { state_->allowance = LONG_MAX; }
    int port;

private:
    static void forward(int client, int target, std::shared_ptr<State> state) {
        const int server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
        const sockaddr_in address = loopback(target);
        for (int fd : {client, server}) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        if (connect(server, (const sockaddr*)&address, sizeof address) == 0) {
            std::thread replies([&] {
                char bytes[65536];
                for (long n; (n = read(server, bytes, sizeof bytes)) > 0;) send(client, bytes, n, MSG_NOSIGNAL);
                shutdown(client, SHUT_RDWR);
            });
            std::deque<std::pair<double, std::string>> queue;
            for (bool is_open = true; is_open || !queue.empty();) {
                const double wait = queue.empty() ? 0.9 : state->allowance <= 0 ? 0.005 : queue[0].first - seconds();
                if (!queue.empty() && state->allowance <= 0) state->holds = true;
                if (wait <= 0) {
                    state->allowance -= send(server, queue[0].second.data(), queue[0].second.size(), MSG_NOSIGNAL);
                    queue.pop_front();
                    continue;
                }
                pollfd in{is_open ? client : -1, POLLIN, 0};
                const timespec limit{0, long(std::min(wait, 0.9) * 1e9)};
                if (ppoll(&in, 1, &limit, nullptr) <= 0) continue;
                char bytes[8192];
                const long n = read(client, bytes, sizeof bytes);
                if ((is_open = n > 0)) queue.emplace_back(seconds() + state->delay, std::string(bytes, n));
            }
            shutdown(server, SHUT_RDWR);
            replies.join();
        }
        close(client), close(server);
    }
    std::shared_ptr<State> state_ = std::make_shared<State>();
};

class Server {
public:
    // `settings` are lines for postgresql.conf. The files are not in the scratch directory, which another user may not
    // be able to enter.
    explicit Server(const std::string& settings = "") {
        if (!mkdtemp(directory.data()) || chmod(directory.c_str(), 0777)) cannot("mkdtemp");
        const std::string cleanup = "read x; cd " + directory +
                                    " && kill -QUIT $(head -qn1 *.pid */postmaster.pid); sleep 1; rm -rf " + directory;
        janitor_ = popen(("exec setsid sh -c '" + cleanup + "' >/dev/null 2>&1").c_str(), "we");
        if (!run("initdb -N -A trust -U postgres --no-locale -D data")) cannot("initdb: install postgresql");
        std::ofstream(directory + "/data/postgresql.conf", std::ios::app)
            << "port=" << port << "\nlisten_addresses='127.0.0.1'\nunix_socket_directories=''\nfsync=off\n"
            << settings << '\n';
        start();
    }
    Server(const Server&) = delete;
    ~Server() { pclose(janitor_); }

    void start() const {
        if (!run("pg_ctl -w -D data -l log start")) cannot("start the server");
    }
    void stop(const std::string& mode = "fast") const { run("pg_ctl -w -D data stop -m " + mode); }
    std::string uri(const std::string& user = "postgres", const std::string& database = "postgres") const {
        return uri_of(port, user, database);
    }
    std::string sql(const std::string& text) const { return Sql(uri())(text); }
    long number(const std::string& text) const { return std::atol(sql(text).c_str()); }
    std::string log(const std::string& name = "log") const {
        std::ifstream file(directory + "/" + name);
        return {std::istreambuf_iterator<char>(file), {}};
    }

    // Pages that closed connections have read from tables and indexes so far.
    long pages_read() const {
        for (int n = 0;
             n < 200 && number("select count(*) from pg_stat_activity where backend_type = 'client backend'") > 1; ++n)
            std::this_thread::sleep_for(50ms);
        return number("select sum(heap_blks_hit + heap_blks_read + coalesce(idx_blks_hit + idx_blks_read, 0)) from "
                      "pg_statio_user_tables");
    }

    // Every commit then waits for a standby whose acknowledgements take `delay`. Returns the link to that standby.
    Link add_synchronous_standby(std::chrono::duration<double> delay) const {
        Link link(port, delay);
        run("mkdir wal; pg_receivewal --synchronous -n -D wal -p " + std::to_string(link.port) + " &");
        sql("alter system set synchronous_standby_names = '*'"), sql("select pg_reload_conf()");
        for (int n = 0; number("select count(*) from pg_stat_replication where sync_state = 'sync'") == 0; ++n) {
            if (n == 300) cannot("start the standby");
            std::this_thread::sleep_for(100ms);
        }
        return link;
    }

    // Starts PgBouncer, and returns its URI.
    std::string add_pooler(const std::string& settings) const {
        const int at = free_port();
        const std::string name = std::to_string(at);
        std::ofstream(directory + "/" + name + ".ini")
            << "[databases]\npostgres=host=127.0.0.1 user=postgres port=" << port
            << "\n[pgbouncer]\nlisten_addr=127.0.0.1\nlisten_port=" << at
            << "\nunix_socket_dir=\nauth_type=any\nlogfile=pooler.log\npidfile=" << name << ".pid\n"
            << settings << '\n';
        if (!run("pgbouncer -d " + name + ".ini")) cannot("start the pooler: install pgbouncer");
        for (int n = 0; n < 100 && Sql(uri_of(at))("select 1") != "1"; ++n) std::this_thread::sleep_for(100ms);
        return uri_of(at);
    }

    // Runs a shell command in the server's directory, as the server's user.
    bool run(const std::string& command) const {
        FILE* shell = popen(geteuid() == 0 ? "setpriv --reuid=nobody --regid=nogroup --clear-groups sh" : "sh", "we");
        std::fprintf(shell,
                     "cd %s; export PGHOST=127.0.0.1 PGPORT=%d PGUSER=postgres HOME=$PWD LC_ALL=C\n"
                     "PATH=${PG_BIN:-$(ls -dv /usr/lib/postgresql/*/bin | tail -n1)}:$PATH:/usr/sbin\n{ %s\n} "
                     "</dev/null >output 2>&1\n",
                     directory.c_str(), port, command.c_str());
        return pclose(shell) == 0;
    }

    const int port = free_port();
    std::string directory = "/dev/shm/pg-XXXXXX";

private:
    FILE* janitor_;
};
} // namespace pg
