// SQLite: connections and prepared statements.
#pragma once

#include "all.hpp"
#include <algorithm>
#include <chrono>
#include <sqlite3.h>
#include <stdexcept>
#include <thread>

namespace bench {

// Pages of 4 KiB, so that the log becomes as large as the write buffers of the other stores.
inline constexpr int pages_until_checkpoint = 16'384;

// Waits for the transaction of another connection. That takes microseconds, or as long as a sync: so it yields a few
// times first and then sleeps. It never gives up.
inline int wait_for_others(void*, int times) {
    constexpr int turns = 100;
    if (times < turns)
        std::this_thread::yield();
    else
        std::this_thread::sleep_for(std::chrono::microseconds(50));
    return 1;
}

class Connection {
public:
    explicit Connection(const EngineOptions& options) {
        const std::string path = options.directory + "/data.sqlite";
        // Needs no mutex, because only one thread uses a connection.
        const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX;
        const int error = sqlite3_open_v2(path.c_str(), &handle_, flags, nullptr);
        try {
            must(error, "open");
            sqlite3_busy_handler(handle_, wait_for_others, nullptr);
            set_up(options);
        } catch (...) {
            sqlite3_close_v2(handle_);
            throw;
        }
    }
    ~Connection() { sqlite3_close_v2(handle_); }
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;

    sqlite3* handle() const noexcept { return handle_; }

    void must(int error, const char* call) const {
        if (error != SQLITE_OK)
            throw std::runtime_error(std::string("SQLite, ") + call + ": " + sqlite3_errmsg(handle_));
    }
    void run(const std::string& statement) const {
        must(sqlite3_exec(handle_, statement.c_str(), nullptr, nullptr, nullptr), statement.c_str());
    }

private:
    void set_up(const EngineOptions& options) const {
        run("PRAGMA journal_mode=WAL");
        run("PRAGMA synchronous=NORMAL");
        run("PRAGMA wal_autocheckpoint=" + std::to_string(pages_until_checkpoint));
        run("PRAGMA temp_store=MEMORY");
        run("PRAGMA cache_size=-" + std::to_string(cache_bytes(options) >> 10)); // in KiB
        // If the data exceed memory, a mapping would hold pages that the memory limit does not count.
        const std::size_t mapped = options.memory_bytes_max == 0 ? cache_bytes(options) * 2 : 0;
        run("PRAGMA mmap_size=" + std::to_string(mapped));
        run("CREATE TABLE IF NOT EXISTS data(key BLOB PRIMARY KEY, value BLOB) WITHOUT ROWID");
        if (options.purpose == Purpose::expiry) {
            run("CREATE TABLE IF NOT EXISTS expiring(key BLOB PRIMARY KEY, value BLOB, deadline INTEGER) WITHOUT "
                "ROWID");
            run("CREATE INDEX IF NOT EXISTS by_deadline ON expiring(deadline) WHERE deadline IS NOT NULL");
        }
        if (options.purpose == Purpose::rows) {
            run("CREATE TABLE IF NOT EXISTS users(id INTEGER PRIMARY KEY, email TEXT, city INTEGER, team INTEGER, "
                "visits INTEGER, note BLOB)");
            run("CREATE UNIQUE INDEX IF NOT EXISTS by_email ON users(email)");
            run("CREATE INDEX IF NOT EXISTS by_city ON users(city)");
            run("CREATE INDEX IF NOT EXISTS by_team ON users(team)");
        }
        if (options.purpose != Purpose::collections) return;
        run("CREATE TABLE IF NOT EXISTS queue(number INTEGER PRIMARY KEY, item BLOB)");
        run("CREATE TABLE IF NOT EXISTS documents(id INTEGER PRIMARY KEY, words TEXT)");
        run("CREATE TABLE IF NOT EXISTS words(word TEXT, document INTEGER, PRIMARY KEY(word, document)) WITHOUT ROWID");
        run("CREATE TABLE IF NOT EXISTS tickets(id INTEGER PRIMARY KEY AUTOINCREMENT, title TEXT)");
    }

    sqlite3* handle_ = nullptr;
};

// A statement that is prepared once and run many times.
class Statement {
public:
    Statement(const Connection& connection, const char* text) : connection_(connection) {
        connection.must(
            sqlite3_prepare_v3(connection.handle(), text, -1, SQLITE_PREPARE_PERSISTENT, &statement_, nullptr), text);
    }
    ~Statement() { sqlite3_finalize(statement_); }
    Statement(const Statement&) = delete;
    Statement& operator=(const Statement&) = delete;

    // The bytes must stay valid until the run ends.
    Statement& bind(int place, Bytes bytes) {
        connection_.must(sqlite3_bind_blob64(statement_, place, bytes.data(), bytes.size(), SQLITE_STATIC),
                         "bind_blob64");
        return *this;
    }
    Statement& bind(int place, std::size_t number) {
        connection_.must(sqlite3_bind_int64(statement_, place, static_cast<sqlite3_int64>(number)), "bind_int64");
        return *this;
    }

    Statement& bind_text(int place, Bytes text) {
        connection_.must(sqlite3_bind_text64(statement_, place, text.data(), text.size(), SQLITE_STATIC, SQLITE_UTF8),
                         "bind_text64");
        return *this;
    }

    // Runs the statement and calls `visit` for each row.
    void run(auto visit) {
        int state = sqlite3_step(statement_);
        for (; state == SQLITE_ROW; state = sqlite3_step(statement_)) visit();
        if (state != SQLITE_DONE) {
            const std::string why = sqlite3_errmsg(connection_.handle());
            sqlite3_reset(statement_);
            throw std::runtime_error(std::string("SQLite, ") + sqlite3_sql(statement_) + ": " + why);
        }
        connection_.must(sqlite3_reset(statement_), "reset");
    }
    void run() {
        run([] {});
    }

    std::uint64_t number(int place) { return static_cast<std::uint64_t>(sqlite3_column_int64(statement_, place)); }
    Bytes column(int place) {
        const void* data = sqlite3_column_blob(statement_, place); // must be called before the size is read
        return {static_cast<const char*>(data), static_cast<std::size_t>(sqlite3_column_bytes(statement_, place))};
    }

private:
    const Connection& connection_;
    sqlite3_stmt* statement_ = nullptr;
};

std::unique_ptr<RowSession> sqlite_rows(const Connection& connection);
// With a connection of their own.
std::unique_ptr<TransactionSession> sqlite_transactions(const EngineOptions& options);
std::unique_ptr<DocumentSession> sqlite_documents(const EngineOptions& options);
std::unique_ptr<TicketSession> sqlite_tickets(const EngineOptions& options);
std::unique_ptr<SeriesSession> sqlite_series(const EngineOptions& options);
std::unique_ptr<ExpirySession> sqlite_expiry(const EngineOptions& options);

} // namespace bench
