// Compares a Database on PostgreSQL with hand-written prepared statements, and a small table with a large one.
//
//     bench_postgres clients [seconds per case = 5] [pooler]
//     bench_postgres URI [operations per round = 1000] [rows of the large table = 10000000]
//
// The first form starts a server in TMPDIR or /var/tmp, with fsync on and a standby that delays each commit. It prints
// the rates of 1, 8 and 32 newly connected clients, with hand-written SQL and with kvilt.
//
// The second creates and drops the tables bench_*. All cases take turns in short rounds on one thread, and each ratio
// is the median over the rounds, so that other load on the machine cancels out. CPU time includes the server's
// processes if they run on this machine.
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>
#include <kvilt/postgres.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../tests/remote/postgres/slow_standby.hpp"
#include "measuring.hpp"
#include <cstdio>
#include <functional>
#include <future>
#include <random>
#include <thread>

namespace {

using Id = std::uint64_t;

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

class Sql {
public:
    explicit Sql(const char* uri) : connection_(PQconnectdb(uri), &PQfinish) { run("SET client_min_messages = error"); }

    // Returns the first column.
    std::vector<std::string> run(const std::string& text) { return take(PQexec(get(), text.c_str())); }
    void prepare(const char* name, const char* text) { take(PQprepare(get(), name, text, 0, nullptr)); }

    // Returns the number in the first column, if there is one. In a pipeline, only sends the statement.
    Id execute(const char* name, std::initializer_list<Id> numbers = {}) {
        Id swapped[2]{};
        std::ranges::transform(numbers, swapped, [](Id number) { return std::byteswap(number); });
        const char* values[]{reinterpret_cast<char*>(&swapped[0]), reinterpret_cast<char*>(&swapped[1])};
        const int sizes[]{8, 8};
        const int binary[]{1, 1};
        const auto count = static_cast<int>(numbers.size());
        if (PQpipelineStatus(get()) == PQ_PIPELINE_OFF)
            return number_in(take(PQexecPrepared(get(), name, count, values, sizes, binary, 1)));
        PQsendQueryPrepared(get(), name, count, values, sizes, binary, 1);
        ++sent_;
        return 0;
    }

    // Sends the statements that `send` executes in one round trip, and returns their numbers.
    std::vector<Id> pipeline(const std::function<void()>& send) {
        PQenterPipelineMode(get());
        send();
        PQpipelineSync(get());
        std::vector<Id> numbers;
        for (; sent_ > 0; --sent_, PQgetResult(get())) numbers.push_back(number_in(take(PQgetResult(get()))));
        PQclear(PQgetResult(get()));
        PQexitPipelineMode(get());
        return numbers;
    }

private:
    PGconn* get() const { return connection_.get(); }

    static Id number_in(const std::vector<std::string>& column) {
        return column.empty() ? 0 : std::byteswap(kvilt::detail::coding::load<Id>(column[0].data()));
    }
    std::vector<std::string> take(PGresult* raw) const {
        const std::unique_ptr<PGresult, void (*)(PGresult*)> result(raw, &PQclear);
        if (PQresultStatus(raw) != PGRES_COMMAND_OK && PQresultStatus(raw) != PGRES_TUPLES_OK)
            throw std::runtime_error(PQerrorMessage(get()));
        std::vector<std::string> column;
        for (int row = 0; row < PQntuples(raw); ++row)
            column.emplace_back(PQgetvalue(raw, row, 0), static_cast<std::size_t>(PQgetlength(raw, row, 0)));
        return column;
    }

    std::unique_ptr<PGconn, void (*)(PGconn*)> connection_;
    int sent_ = 0;
};

struct Case {
    std::string name;
    Id rows;
    std::function<void(Id, Id)> run;
    std::vector<double> wall_us{};
    std::vector<double> cpu_us{};
};

class HandWritten {
public:
    HandWritten(const char* uri, Id rows) : sql_(uri) {
        sql_.run("CREATE TABLE bench_plain (id int8 PRIMARY KEY, owner text, cents int8); INSERT INTO bench_plain "
                 "SELECT n, 'an owner', 0 FROM generate_series(0, " +
                 std::to_string(rows - 1) + ") n");
        sql_.run("VACUUM ANALYZE bench_plain");
        sql_.prepare("begin", "BEGIN ISOLATION LEVEL SERIALIZABLE");
        sql_.prepare("get", "SELECT cents, owner FROM bench_plain WHERE id = $1");
        sql_.prepare("set", "UPDATE bench_plain SET cents = $2 WHERE id = $1");
        sql_.prepare("add", "UPDATE bench_plain SET cents = cents + $2 WHERE id = $1");
        sql_.prepare("commit", "COMMIT");
    }

    void get(Id id) { sql_.execute("get", {id}); }

    void transfer(Id from, Id to) {
        sql_.execute("begin");
        const Id debited = sql_.execute("get", {from});
        const Id credited = sql_.execute("get", {to});
        write(from, debited, to, credited);
    }
    void transfer_pipelined(Id from, Id to) {
        const std::vector<Id> read =
            sql_.pipeline([&] { sql_.execute("begin"), sql_.execute("get", {from}), sql_.execute("get", {to}); });
        sql_.pipeline([&] { write(from, read[1], to, read[2]); });
    }
    void transfer_without_reads(Id from, Id to) {
        sql_.pipeline([&] { sql_.execute("add", {from, Id{0} - 1}), sql_.execute("add", {to, 1}); });
    }

private:
    void write(Id from, Id debited, Id to, Id credited) {
        sql_.execute("set", {from, debited - 1});
        sql_.execute("set", {to, credited + 1});
        sql_.execute("commit");
    }

    Sql sql_;
};

struct Bank {
    Bank(const char* uri, const std::string& table)
        : db(kvilt::remote::Postgres::open({.uri = uri, .table = table, .sweep_interval = {}}).value()) {}

    // Copies one row on the server, under keys that differ in their last eight bytes.
    void fill(Sql& sql, const std::string& table, Id rows) {
        accounts.put(0, {"an owner", 0}).value();
        sql.run("INSERT INTO " + table +
                " SELECT substr(k, 1, length(k) - 8) || int8send(n), v, d, (random() * 1e18)::int8 " +
                "FROM (SELECT * FROM " + table +
                " WHERE v IS NOT NULL ORDER BY k DESC LIMIT 1) first, generate_series(1::int8, " +
                std::to_string(rows - 1) + ") n");
        sql.run("VACUUM ANALYZE " + table);
    }

    void get(Id id) const { accounts.get(id).value().value(); }
    void scan(Id id) const { (void)accounts.query().between(id, id + 19).count().value(); }
    void transfer(Id from, Id to) {
        kvilt::transact(db, [&](auto& t) {
            t.in(accounts).update(from, [](Account& one) { --one.cents; }).value();
            t.in(accounts).update(to, [](Account& one) { ++one.cents; }).value();
        }).value();
    }

    kvilt::Database db;
    kvilt::Map<Id, Account> accounts = kvilt::Map<Id, Account>::open(db, "accounts").value();
};

double cpu_us_of(const std::vector<std::string>& pids) {
    double total = 0;
    for (const std::string& pid : pids) {
        double ns = 0;
        std::ifstream("/proc/" + pid + "/schedstat") >> ns;
        total += ns / 1'000;
    }
    return total + 1e6 * static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
}

void measure(std::vector<Case>& cases, Sql& sql, int operations) {
    std::mt19937_64 random(1);
    for (int round = -1; round < 21; ++round) // the first one warms up
        for (Case& one : cases) {
            const auto pids = sql.run("SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend'");
            const double cpu_before = cpu_us_of(pids);
            const bench::Stopwatch watch;
            for (int n = 0; n < operations; ++n) one.run(random() % one.rows, random() % one.rows);
            if (round < 0) continue;
            one.wall_us.push_back(watch.seconds() * 1e6 / operations);
            one.cpu_us.push_back((cpu_us_of(pids) - cpu_before) / operations);
        }
}

void print_ratio(const Case& one, const Case& baseline) {
    const auto ratio = [&](std::vector<double> Case::* times) {
        std::vector<double> ratios;
        for (std::size_t n = 0; n < (one.*times).size(); ++n) ratios.push_back((baseline.*times)[n] / (one.*times)[n]);
        return bench::median(ratios);
    };
    std::printf("speed of %-24s / %-30s %5.2f by wall time, %5.2f by CPU time\n", one.name.c_str(),
                baseline.name.c_str(), ratio(&Case::wall_us), ratio(&Case::cpu_us));
}

// Returns the buffers of the table and its indexes that one operation touches. The server counts them once a connection
// has been idle or has ended.
double buffers_of(const char* uri, Sql& sql, const std::string& table, Id rows, int operations,
                  const std::function<void(Bank&, Id, Id)>& run) {
    const auto touched = [&] {
        while (sql.run("SELECT pid FROM pg_stat_activity WHERE application_name = 'kvilt'").size() != 0)
            std::this_thread::sleep_for(std::chrono::milliseconds(10));
        return std::stod(sql.run("SELECT heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit FROM "
                                 "pg_statio_user_tables WHERE relname = '" +
                                 table + "'")[0]);
    };
    const double before = touched();
    {
        Bank bank(uri, table);
        std::mt19937_64 random(2);
        for (int n = 0; n < operations; ++n) run(bank, random() % rows, random() % rows);
    }
    return (touched() - before) / operations;
}

void compare(const char* uri, Sql& sql, int operations, Id few, Id many) {
    HandWritten plain(uri, few);
    Bank small(uri, "bench_small");
    Bank large(uri, "bench_large");
    small.fill(sql, "bench_small", few);
    large.fill(sql, "bench_large", many);
    std::vector<Case> cases{{"libpq get", few, [&](Id a, Id) { plain.get(a); }},
                            {"get", few, [&](Id a, Id) { small.get(a); }},
                            {"get, large table", many, [&](Id a, Id) { large.get(a); }},
                            {"libpq transfer, 6 round trips", few, [&](Id a, Id b) { plain.transfer(a, b); }},
                            {"libpq transfer, 2 round trips", few, [&](Id a, Id b) { plain.transfer_pipelined(a, b); }},
                            {"libpq transfer, no reads", few, [&](Id a, Id b) { plain.transfer_without_reads(a, b); }},
                            {"transfer", few, [&](Id a, Id b) { small.transfer(a, b); }},
                            {"transfer, large table", many, [&](Id a, Id b) { large.transfer(a, b); }},
                            {"scan of 20", few, [&](Id a, Id) { small.scan(a); }},
                            {"scan of 20, large table", many, [&](Id a, Id) { large.scan(a); }}};
    measure(cases, sql, operations);
    for (const Case& one : cases)
        std::printf("%-30s %7.1f us, %7.1f us of CPU time\n", one.name.c_str(), bench::median(one.wall_us),
                    bench::median(one.cpu_us));
    using Pair = std::pair<std::size_t, std::size_t>;
    for (const auto& [one, baseline] : {Pair{1, 0}, {6, 3}, {6, 4}, {6, 5}, {2, 1}, {7, 6}, {9, 8}})
        print_ratio(cases[one], cases[baseline]);
}

// ---- many clients

struct User {
    Id id = 0;
    Id team = 0;
    Id logins = 0;
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<&User::team>>;
using Orders = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::AutoIncrement>;
using Numbers = kvilt::Map<Id, Id>;

constexpr const char* operations_of_clients[]{"insert", "pop", "present_key", "absent_key", "by_id", "by_index"};

// Both kinds of client run operations_of_clients[operation], and write no row that another client reads.
struct KviltClient {
    KviltClient(const std::string& uri, Id number) : db(kvilt::remote::Postgres::open(uri).value()), own(number) {
        users.put({own, own}).value();
    }

    void run(std::size_t operation) {
        if (operation == 0) return void(orders.insert({}).value());
        if (operation == 1) return void(jobs.pop_first().value().value());
        kvilt::transact(db, [&](kvilt::Transaction<>& t) {
            if (operation <= 3) (void)t.in(flags).contains(operation).value();
            User user = *(operation == 5 ? t.in(users).by<&User::team>(own).first() : t.in(users).get(own)).value();
            ++user.logins;
            t.in(users).put(user);
        }).value();
    }

    kvilt::Database db;
    Id own;
    Users users = Users::open(db, "users").value();
    Orders orders = Orders::open(db, "orders").value();
    Numbers jobs = Numbers::open(db, "jobs").value();
    Numbers flags = Numbers::open(db, "flags").value();
};

struct SqlClient {
    SqlClient(const std::string& uri, Id number) : sql(uri.c_str()), own(number) {
        sql.prepare("insert", "INSERT INTO orders (team, logins) VALUES (0, 0) RETURNING id");
        sql.prepare("pop", "DELETE FROM jobs WHERE id = (SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP "
                           "LOCKED) RETURNING id");
        sql.prepare("begin", "BEGIN ISOLATION LEVEL REPEATABLE READ");
        sql.prepare("flag", "SELECT id FROM flags WHERE id = $1");
        sql.prepare("by_id", "SELECT logins FROM users WHERE id = $1");
        sql.prepare("by_index", "SELECT logins FROM users WHERE team = $1 LIMIT 1");
        sql.prepare("set", "UPDATE users SET logins = $2 WHERE id = $1");
        sql.prepare("commit", "COMMIT");
    }

    void run(std::size_t operation) {
        if (operation == 0) return void(sql.execute("insert"));
        if (operation == 1) return sql.execute("pop") != 0 ? void() : throw std::runtime_error("no job is left");
        sql.execute("begin");
        if (operation <= 3) sql.execute("flag", {operation});
        sql.execute("set", {own, sql.execute(operation == 5 ? "by_index" : "by_id", {own}) + 1});
        sql.execute("commit");
    }

    Sql sql;
    Id own;
};

struct ClientsCase {
    kvilt::SlowStandby& standby;
    int delay_ms;
    Id clients;
    std::size_t operation;
    double seconds;

    template <class Client>
    double rate(const std::string& uri) const {
        std::deque<Client> all;
        for (Id n = 1; n <= clients; ++n) all.emplace_back(uri, n);
        standby.set_delay(std::chrono::milliseconds(delay_ms));
        const bench::Stopwatch watch;
        std::vector<std::future<double>> rates;
        for (Client& client : all)
            rates.push_back(std::async(std::launch::async, [&] {
                double calls = 0;
                for (; watch.seconds() < seconds; ++calls) client.run(operation);
                return calls / watch.seconds();
            }));
        double total = 0;
        for (auto& one : rates) total += one.get();
        standby.set_delay({});
        return total;
    }

    // Gives both queues as many jobs as the delay lets the clients take.
    void fill_queues(KviltClient& client, Sql& sql) const {
        const Id jobs = clients * static_cast<Id>(seconds * 1'000 / delay_ms + 2);
        kvilt::Batch batch;
        for (Id n = 1; n <= jobs; ++n) batch.in(client.jobs).put(n, n).value();
        client.db.apply(batch).value();
        sql.run("INSERT INTO jobs SELECT generate_series(1, " + std::to_string(jobs) + ") ON CONFLICT DO NOTHING");
        sql.run("VACUUM ANALYZE jobs, kvilt");
    }
};

// Only kvilt goes through the pooler, which would not keep the prepared statements of the comparison.
void compare_clients(double seconds, bool is_pooled) {
    ::setenv("TMPDIR", "/var/tmp", 0);
    const kvilt::PostgresServers server({.fsync = true});
    kvilt::SlowStandby standby(server);
    const auto pooler = is_pooled ? std::make_unique<kvilt::Pooler>(server) : nullptr;
    Sql sql(server.uri().c_str());
    sql.run(
        "CREATE TABLE orders (id serial8 PRIMARY KEY, team int8, logins int8); CREATE TABLE jobs (id int8 PRIMARY KEY);"
        "CREATE TABLE flags AS SELECT 2::int8 AS id; CREATE TABLE users (LIKE orders INCLUDING INDEXES);"
        "CREATE INDEX ON users (team); INSERT INTO users SELECT n, n, 0 FROM generate_series(1, 32) n");
    KviltClient first(server.uri(), 1);
    first.flags.put(2, 0).value();
    std::printf("# %s\n# PostgreSQL %s, fsync %s\n# operation, delay in ms, clients, SQL and kvilt per second, ratio\n",
                bench::machine().c_str(), sql.run("SHOW server_version")[0].c_str(), sql.run("SHOW fsync")[0].c_str());
    for (std::size_t operation = 0; operation < std::size(operations_of_clients); ++operation)
        for (const int delay_ms : {2, 40})
            for (const Id clients : {1U, 8U, 32U}) {
                const ClientsCase one{standby, delay_ms, clients, operation, seconds};
                if (operation == 1) one.fill_queues(first, sql);
                const double plain = one.rate<SqlClient>(server.uri());
                const double own = one.rate<KviltClient>(is_pooled ? pooler->uri() : server.uri());
                std::printf("%-11s %2d %2lu %7.1f %7.1f %.2f\n", operations_of_clients[operation], delay_ms, clients,
                            plain, own, own / plain);
                std::fflush(stdout);
            }
}

} // namespace

int main(int count, char** words) try {
    if (count < 2)
        throw std::invalid_argument(
            "usage: bench_postgres URI [operations per round] [rows], or bench_postgres clients");
    if (words[1] == std::string("clients")) return compare_clients(count > 2 ? std::stod(words[2]) : 5, count > 3), 0;
    const char* const uri = words[1];
    const int operations = count > 2 ? std::stoi(words[2]) : 1'000;
    const Id many = count > 3 ? std::stoull(words[3]) : 10'000'000;
    const Id few = std::min<Id>(many / 2, 100'000);
    Sql sql(uri);
    const std::string drop =
        "DROP TABLE IF EXISTS bench_plain, bench_small, bench_small$commits, bench_large, bench_large$commits;"
        "DROP PROCEDURE IF EXISTS bench_small$apply, bench_small$sweep, bench_large$apply, bench_large$sweep";
    sql.run(drop);
    std::printf("%s\nPostgreSQL %s, fsync %s, shared_buffers %s; %lu and %lu rows\n", bench::machine().c_str(),
                sql.run("SHOW server_version")[0].c_str(), sql.run("SHOW fsync")[0].c_str(),
                sql.run("SHOW shared_buffers")[0].c_str(), few, many);
    compare(uri, sql, operations, few, many);
    for (const auto& [table, rows] : {std::pair{"bench_small", few}, {"bench_large", many}}) {
        const auto buffers = [&](auto run) { return buffers_of(uri, sql, table, rows, operations, run); };
        std::printf("buffers with %8lu rows: get %.1f, transfer %.1f, scan of 20 %.1f\n", rows,
                    buffers([](Bank& bank, Id a, Id) { bank.get(a); }),
                    buffers([](Bank& bank, Id a, Id b) { bank.transfer(a, b); }),
                    buffers([](Bank& bank, Id a, Id) { bank.scan(a); }));
    }
    sql.run(drop);
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
