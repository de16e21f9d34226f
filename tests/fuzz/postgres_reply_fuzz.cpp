// Fuzzes the PostgreSQL driver with the replies of a server: its facts, the store's header, rows and the outcomes of
// commits. This file takes the place of libpq. It answers like a server with a valid store, except for the input's
// edits.
#include <kvilt/detail/remote/postgres/driver.hpp>

#include "input.hpp"
#include <deque>

struct pg_result {
    ExecStatusType status = PGRES_TUPLES_OK;
    std::vector<std::vector<std::string>> rows{}; // an empty field is NULL
    std::string state{};
    std::size_t columns = 0;
};

struct pg_conn {
    std::map<std::string, std::string> prepared{};
    std::string last_query{};
    std::vector<std::string> parameters{};
    std::deque<std::unique_ptr<pg_result>> results{};
};

namespace {

using namespace kvilt;
using fuzz::require;
namespace pg = kvilt::remote::postgres::detail;

constexpr int process_id = 7;

std::string int8(std::uint64_t number) { return {pg::Parameter(number).data(), sizeof number}; }

struct Server {
    std::multimap<std::size_t, Bytes> edits{}; // by the number of the reply
    std::size_t replies = 0;
    // The outcome of the current commit, according to the replies so far.
    enum class Outcome : std::uint8_t { not_applied, unknown, applied } outcome = Outcome::not_applied;

    static std::vector<std::vector<std::string>> valid_rows(Bytes query, const std::vector<std::string>& parameters) {
        const std::string yes = "\1", store = int8(99), xid = "xmin", time = int8(1'000'000);
        const auto row = [&](const std::string& key) -> std::vector<std::string> {
            return {key, query.contains("statement_timestamp") ? time : "", key == "b" ? "" : "value", "", int8(5),
                    xid};
        };
        if (query.starts_with("SELECT version()")) return {{"PostgreSQL", "", "", "", int8(process_id)}};
        if (query.starts_with("SELECT nspname")) return {{"public", yes}};
        if (query.starts_with("SELECT relname")) return {{yes, yes, "", "key", yes}, {"", yes, "", "key", yes}};
        if (query.starts_with("SELECT n,"))
            return {{int8(pg::format_version), "", store, xid, yes}, {store, "", store, xid, yes}};
        if (query.starts_with("CALL")) return {{int8(0), time}};
        if (query.starts_with("WITH settled")) return {{parameters.at(2), time}};
        if (!query.starts_with("SELECT r.k") && !query.starts_with("SELECT k")) return {{yes}};
        if (parameters.size() == 1) return {row("a")};
        if (query.contains("AS claim")) return {{"a", time, "value", "", int8(5), xid, "", int8(8)}};
        std::vector<std::vector<std::string>> rows;
        for (const char* key : {"a", "b", "c", "d"})
            if (parameters[0] <= key && key < parameters[1]) rows.push_back(row(key));
        if (query.contains("k DESC")) std::ranges::reverse(rows);
        while (int8(rows.size()) > parameters[2]) rows.pop_back();
        if (rows.empty()) rows.push_back({"", time});
        return rows;
    }

    static void edit(pg_result& result, fuzz::Input input) {
        constexpr std::array states{"", "08006", "25006", "40001", "42501", "42703", "53200", "55P03", "57014"};
        const std::size_t kind = input.number(1) % 4;
        if (kind == 1 && result.columns != 0)
            result.rows.resize(input.number(1) % 5, std::vector<std::string>(result.columns));
        if (kind == 2) result = {PGRES_FATAL_ERROR, {}, states[input.number(1) % states.size()]};
        std::vector<std::string*> fields;
        for (auto& row : result.rows)
            for (std::string& field : row) fields.push_back(&field);
        if (!fields.empty()) input.edit(fields);
    }

    pg_result answer(Bytes query, const std::vector<std::string>& parameters) {
        require(replies < 1'000);
        pg_result result{.rows = valid_rows(query, parameters)};
        result.columns = query.starts_with("SELECT") ? 12 : 2;
        for (auto& row : result.rows) row.resize(result.columns);
        for (auto [one, end] = edits.equal_range(replies++); one != end; ++one)
            edit(result, {reinterpret_cast<const std::uint8_t*>(one->second.data()), one->second.size()});
        const std::string first = result.rows.empty() ? "" : result.rows[0][0];
        if (query.starts_with("WITH settled") && first.size() == 8)
            outcome = first == parameters[2] ? Outcome::applied : Outcome::not_applied;
        if (query.starts_with("CALL") && parameters.size() > 10 && !parameters[3].empty()) { // a commit in a session
            require(outcome == Outcome::not_applied); // or it could be applied twice
            const bool is_refused = (first.size() == 8 && first <= int8(4)) ||
                                    (result.status == PGRES_TUPLES_OK && result.rows.empty()) ||
                                    (!result.state.empty() && !pg::is_in_doubt({.state = result.state}));
            outcome = is_refused ? Outcome::not_applied : Outcome::unknown;
            if (first == int8(0) || first == int8(1)) outcome = Outcome::applied;
        }
        return result;
    }
} server;

// Returns whether the scan has succeeded.
bool scan(pg::Driver& driver, bool reverse) {
    pg::Driver::Snapshot at;
    for (Range rest{"a", "x"}; !rest.empty();) {
        const auto page = driver.scan_page({rest, reverse, reverse ? 1U : 3U}, at);
        if (!page) return false;
        for (const auto& entry : page->entries) {
            require(rest.contains(entry.key));
            (reverse ? *rest.to : rest.from) = reverse ? entry.key : entry.key + '\0';
        }
        if (!page->more) break;
        require(!page->entries.empty());
    }
    return true;
}

bool claim(pg::Driver& driver) {
    pg::Driver::Snapshot at;
    return driver.claim_first({"a", "x"}, at).ok();
}

bool commit(pg::Driver& driver) {
    using enum Server::Outcome;
    const Result<bool> done = driver.commit({}, {.keys = {{"a", "value"}}}, nullptr);
    if (done.ok() || done.error() != Errc::outcome_unknown)
        require(server.outcome == (done.value_or(false) ? applied : not_applied));
    return done.value_or(false);
}

} // namespace

// The input is a list of: the number of a reply (1 byte), a length (1), and the edits of that reply.
int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    server = {};
    for (fuzz::Input input(data, size); !input.empty() && server.edits.size() < 4;) { // retries sleep
        const std::size_t reply = input.number(1) % 32;
        server.edits.emplace(reply, input.bytes(input.number(1) % 32));
    }
    const auto driver = pg::Driver::open({.sweep_interval = {}});
    bool ok = driver.ok();
    if (driver) {
        ok &= commit(**driver);
        ok &= (*driver)->get_many(std::array{Bytes("a")}, nullptr).ok();
        for (const bool reverse : {false, true}) ok &= scan(**driver, reverse);
        ok &= claim(**driver);
    }
    require(ok || size != 0);
    return 0;
}

// ---- libpq

int PQsendPrepare(PGconn* to, const char* name, const char* query, int, const Oid*) {
    to->prepared[name] = query;
    return 1;
}
int PQsendQueryParams(PGconn* to, const char* query, int count, const Oid*, const char* const* values, const int* sizes,
                      const int*, int) {
    if (Bytes(query) == "COMMIT") return 1;
    to->last_query = query;
    to->parameters.clear();
    for (int n = 0; n < count; ++n) to->parameters.emplace_back(values[n], values[n] + sizes[n]);
    return 1;
}
int PQsendQueryPrepared(PGconn* to, const char* name, int count, const char* const* values, const int* sizes,
                        const int*, int) {
    return PQsendQueryParams(to, to->prepared.at(name).c_str(), count, nullptr, values, sizes, nullptr, 1);
}
int PQpipelineSync(PGconn* to) {
    to->results.emplace_back(new pg_result(server.answer(std::exchange(to->last_query, {}), to->parameters)));
    to->results.emplace_back();
    to->results.emplace_back(new pg_result{PGRES_PIPELINE_SYNC});
    return 1;
}
PGresult* PQgetResult(PGconn* from) {
    PGresult* const result = from->results.at(0).release();
    from->results.pop_front();
    return result;
}

ExecStatusType PQresultStatus(const PGresult* of) { return of->status; }
char* PQresultErrorField(const PGresult* of, int) {
    return of->state.empty() ? nullptr : const_cast<char*>(of->state.c_str());
}
int PQntuples(const PGresult* of) { return of == nullptr ? 0 : static_cast<int>(of->rows.size()); }
int PQnfields(const PGresult* of) { return static_cast<int>(of->columns); }
char* PQgetvalue(const PGresult* of, int row, int column) {
    return const_cast<char*>(of->rows.at(std::size_t(row)).at(std::size_t(column)).data());
}
int PQgetlength(const PGresult* of, int row, int column) {
    return static_cast<int>(of->rows.at(std::size_t(row)).at(std::size_t(column)).size());
}
int PQgetisnull(const PGresult* of, int row, int column) { return PQgetlength(of, row, column) == 0; }
void PQclear(PGresult* result) { delete result; }

PQconninfoOption* PQconninfoParse(const char*, char**) { return new PQconninfoOption(); }
void PQconninfoFree(PQconninfoOption* options) { delete options; }
PGconn* PQconnectStartParams(const char* const*, const char* const*, int) { return new pg_conn(); }
void PQfinish(PGconn* connection) { delete connection; }
int PQsocket(const PGconn*) { return INT32_MAX; } // not open, so poll() returns at once
PostgresPollingStatusType PQconnectPoll(PGconn*) { return PGRES_POLLING_OK; }
ConnStatusType PQstatus(const PGconn*) { return CONNECTION_OK; }
PGTransactionStatusType PQtransactionStatus(const PGconn*) { return PQTRANS_IDLE; }
PGVerbosity PQsetErrorVerbosity(PGconn*, PGVerbosity verbosity) { return verbosity; }
PQnoticeReceiver PQsetNoticeReceiver(PGconn*, PQnoticeReceiver, void*) { return nullptr; }
char* PQhost(const PGconn*) { return const_cast<char*>("host"); }
char* PQport(const PGconn*) { return const_cast<char*>("5432"); }
char* PQerrorMessage(const PGconn*) { return const_cast<char*>("lost"); }
int PQbackendPID(const PGconn*) { return process_id; }
int PQserverVersion(const PGconn*) { return 15'00'00; }
int PQsetnonblocking(PGconn*, int) { return 0; }
int PQenterPipelineMode(PGconn*) { return 1; }
int PQconsumeInput(PGconn*) { return 1; }
int PQflush(PGconn*) { return 0; }
int PQisBusy(PGconn*) { return 0; }
