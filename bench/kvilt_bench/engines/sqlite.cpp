// SQLite: one table, a B-tree of keys and values, with a write-ahead log.
#ifdef KVILT_BENCH_SQLITE

#include "sqlite.hpp"

#include "../collections.hpp"

namespace bench {
namespace {

class SqliteSession : public Session {
public:
    explicit SqliteSession(const EngineOptions& options) : connection_(options) {}

    void put(Bytes key, Bytes value) override {
        synchronous(false);
        set(key, value);
    }
    void put_synced(Bytes key, Bytes value) override {
        synchronous(true);
        set(key, value);
    }
    void put_batch(std::span<const Entry> entries) override {
        synchronous(false);
        begin_write_.run();
        try {
            for (const Entry& entry : entries) set(entry.key, entry.value);
            commit_.run();
        } catch (...) {
            rollback_.run();
            throw;
        }
    }
    void remove(Bytes key) override {
        synchronous(false);
        delete_.bind(1, key).run();
    }

    bool get(Bytes key, std::string& value) override {
        bool found = false;
        get_.bind(1, key).run([&] {
            value.assign(get_.column(0));
            found = true;
        });
        return found;
    }
    // In one transaction, so that locks are taken only once.
    std::size_t get_many(std::span<const Bytes> keys, std::span<std::string> values) override {
        begin_read_.run();
        std::size_t found = 0;
        for (std::size_t n = 0; n < keys.size(); ++n) found += get(keys[n], values[n]);
        commit_.run();
        return found;
    }

    void scan(Bytes from, Direction direction, std::size_t count, ScanTotals& sum) override {
        const bool forward = direction == Direction::forward;
        Statement& statement = from.empty() ? (forward ? first_ : last_) : (forward ? up_ : down_);
        if (!from.empty()) statement.bind(2, from);
        statement.bind(1, count).run([&] { sum.add(statement.column(0), statement.column(1)); });
    }

private:
    void set(Bytes key, Bytes value) { set_.bind(1, key).bind(2, value).run(); }

    // Sets whether the commits of this connection wait for the device.
    void synchronous(bool wanted) {
        if (wanted == synchronous_) return;
        connection_.run(wanted ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=NORMAL");
        synchronous_ = wanted;
    }

    Connection connection_;
    bool synchronous_ = false;
    Statement set_{connection_,
                   "INSERT INTO data VALUES(?1, ?2) ON CONFLICT(key) DO UPDATE SET value = excluded.value"};
    Statement delete_{connection_, "DELETE FROM data WHERE key = ?1"};
    Statement get_{connection_, "SELECT value FROM data WHERE key = ?1"};
    Statement first_{connection_, "SELECT key, value FROM data ORDER BY key LIMIT ?1"};
    Statement last_{connection_, "SELECT key, value FROM data ORDER BY key DESC LIMIT ?1"};
    Statement up_{connection_, "SELECT key, value FROM data WHERE key >= ?2 ORDER BY key LIMIT ?1"};
    Statement down_{connection_, "SELECT key, value FROM data WHERE key <= ?2 ORDER BY key DESC LIMIT ?1"};
    Statement begin_write_{connection_, "BEGIN IMMEDIATE"};
    Statement begin_read_{connection_, "BEGIN"};
    Statement commit_{connection_, "COMMIT"};
    Statement rollback_{connection_, "ROLLBACK"};
};

// One transaction, whose commit waits for the device.
class SqliteLoad final : public LoadSession {
public:
    explicit SqliteLoad(const EngineOptions& options) : connection_(options) {
        connection_.run("PRAGMA synchronous=FULL");
        connection_.run("BEGIN IMMEDIATE");
    }
    void put(Bytes key, Bytes value) override { insert_.bind(1, key).bind(2, value).run(); }
    void commit() override { connection_.run("COMMIT"); }

private:
    Connection connection_;
    Statement insert_{connection_, "INSERT INTO data VALUES(?1, ?2)"};
};

class Sqlite : public Engine {
public:
    explicit Sqlite(const EngineOptions& options) : options_(options), connection_(options) {}

    std::unique_ptr<Session> session() override { return std::make_unique<SqliteSession>(options_); }
    std::unique_ptr<LoadSession> load(bool) override { return std::make_unique<SqliteLoad>(options_); }
    std::unique_ptr<TransactionSession> transactions() override { return sqlite_transactions(options_); }
    std::unique_ptr<RowSession> rows() override { return sqlite_rows(connection_); }
    std::unique_ptr<DocumentSession> documents() override { return sqlite_documents(options_); }
    std::unique_ptr<TicketSession> tickets() override { return sqlite_tickets(options_); }
    std::unique_ptr<SeriesSession> series() override { return sqlite_series(options_); }
    std::unique_ptr<ExpirySession> expiry() override { return sqlite_expiry(options_); }

    void wait_until_idle() override { connection_.run("PRAGMA wal_checkpoint(TRUNCATE)"); }
    void compact() override {
        connection_.run("VACUUM");
        wait_until_idle();
    }
    bool get_once(Bytes key, std::string& value) override {
        Statement get(connection_, "SELECT value FROM data WHERE key = ?1");
        bool found = false;
        get.bind(1, key).run([&] {
            value.assign(get.column(0));
            found = true;
        });
        return found;
    }

private:
    EngineOptions options_;
    Connection connection_; // keeps the write-ahead log when the last session ends
};

} // namespace

std::vector<Candidate> sqlite_candidates() {
    Description description{
        .name = "sqlite",
        .version = std::string("SQLite ") + sqlite3_libversion(),
        .settings = "WITHOUT ROWID for raw keys, write-ahead log, synchronous=NORMAL (FULL where a put is synced), a "
                    "connection and "
                    "prepared statements a thread, cache and map larger than data, checkpoint at 64 MiB of log",
        .after_kill = "every put that has returned",
        .after_power = "a prefix of the puts that holds every synced one",
        .transactions = true,
        .rows = true,
        .relational = true,
        .upkeep = true,
        .expiry = true,
        .loads = true};
    return {{std::move(description), [](const EngineOptions& options) -> std::unique_ptr<Engine> {
                 return std::make_unique<Sqlite>(options);
             }}};
}

} // namespace bench

#endif
