// Transactions, a queue and tables of SQLite.
#include "../collections.hpp"
#include "sqlite.hpp"

namespace bench {

namespace {

// Commits at the end of run(), and rolls back if the function throws.
class SqlTransaction {
public:
    explicit SqlTransaction(const Connection& connection)
        : begin_(connection, "BEGIN IMMEDIATE"), commit_(connection, "COMMIT"), rollback_(connection, "ROLLBACK") {}

    void run(auto function) {
        begin_.run();
        try {
            function();
            commit_.run();
        } catch (...) {
            rollback_.run();
            throw;
        }
    }

private:
    Statement begin_;
    Statement commit_;
    Statement rollback_;
};

class SqliteTransactions final : public TransactionSession {
public:
    explicit SqliteTransactions(const EngineOptions& options) : connection_(options) {}

    void transfer(Bytes from, Bytes to) override {
        transaction_.run([&] {
            get(from, first_);
            get(to, second_);
            move_one(first_, second_);
            set_.bind(1, from).bind(2, Bytes(first_)).run();
            set_.bind(1, to).bind(2, Bytes(second_)).run();
        });
    }

    void push(std::uint64_t number, Bytes item) override { push_.bind(1, number).bind(2, item).run(); }
    bool pop(std::string& item) override {
        bool found = false;
        pop_.run([&] {
            item.assign(pop_.column(0));
            found = true;
        });
        return found;
    }

private:
    void get(Bytes key, std::string& value) {
        get_.bind(1, key).run([&] { value.assign(get_.column(0)); });
    }

    Connection connection_;
    SqlTransaction transaction_{connection_};
    Statement get_{connection_, "SELECT value FROM data WHERE key = ?1"};
    Statement set_{connection_, "UPDATE data SET value = ?2 WHERE key = ?1"};
    Statement push_{connection_, "INSERT INTO queue VALUES(?1, ?2)"};
    Statement pop_{connection_, "DELETE FROM queue WHERE number = (SELECT min(number) FROM queue) RETURNING item"};
    std::string first_{};
    std::string second_{};
};

// Prepares the statement on first use, so that a program that reads one row does not pay for the others.
class LazyStatement {
public:
    LazyStatement(const Connection& connection, const char* text) : connection_(connection), text_(text) {}

    Statement& operator*() { return prepared_ ? *prepared_ : prepared_.emplace(connection_, text_); }
    Statement* operator->() { return &**this; }

private:
    const Connection& connection_;
    const char* text_;
    std::optional<Statement> prepared_{};
};

std::uint64_t number_from(Statement& statement) {
    std::uint64_t number = 0;
    statement.run([&] { number = statement.number(0); });
    return number;
}

class SqliteRows final : public RowSession {
public:
    explicit SqliteRows(const Connection& connection) : connection_(connection) {}
    ~SqliteRows() override {
        if (reading_) sqlite3_exec(connection_.handle(), "ROLLBACK", nullptr, nullptr, nullptr);
    }

    void insert(const User& row) override {
        insert_->bind(1, row.id).bind_text(2, row.email).bind(3, row.city).bind(4, row.team).bind(5, row.visits);
        insert_->bind(6, Bytes(row.note)).run();
    }
    void insert_many(std::uint64_t count, const Rows& rows) override {
        if (!transaction_) transaction_.emplace(connection_);
        transaction_->run([&] {
            for (std::uint64_t n = 0; n < count; ++n) insert(rows(n));
        });
    }
    void update(std::uint64_t id, std::uint64_t city) override { update_->bind(1, id).bind(2, city).run(); }

    bool get(std::uint64_t id, User& row) override { return read(get_->bind(1, id), row).rows == 1; }
    bool find(const std::string& email, User& row) override { return read(find_->bind_text(1, email), row).rows == 1; }

    RowTotals read_range(std::uint64_t first, std::uint64_t last) override {
        return read(range_->bind(1, first).bind(2, last), row_);
    }
    RowTotals read_team(std::uint64_t team) override { return read(team_->bind(1, team), row_); }
    std::uint64_t count_city(std::uint64_t city) override { return number_from(count_city_->bind(1, city)); }
    std::uint64_t count_all() override { return number_from(*count_all_); }
    std::uint64_t sum_visits() override { return number_from(*sum_visits_); }

    void erase_below(std::uint64_t id) override {
        connection_.run("DELETE FROM users WHERE id < " + std::to_string(id));
    }
    void migrate() override { connection_.run("UPDATE users SET note = CAST(note || '!' AS BLOB)"); }

    void begin_reading() override {
        connection_.run("BEGIN");
        reading_ = true;
    }

private:
    // Reads each row of the result into `row`.
    static RowTotals read(Statement& from, User& row) {
        RowTotals sum;
        from.run([&] {
            row.id = from.number(0);
            row.email.assign(from.column(1));
            row.city = from.number(2);
            row.team = from.number(3);
            row.visits = from.number(4);
            row.note.assign(from.column(5));
            sum.add(row);
        });
        return sum;
    }

    const Connection& connection_;
    std::optional<SqlTransaction> transaction_{};
    LazyStatement insert_{connection_, "INSERT INTO users VALUES(?1, ?2, ?3, ?4, ?5, ?6)"};
    LazyStatement update_{connection_, "UPDATE users SET city = ?2, visits = visits + 1 WHERE id = ?1"};
    LazyStatement get_{connection_, "SELECT * FROM users WHERE id = ?1"};
    LazyStatement find_{connection_, "SELECT * FROM users WHERE email = ?1"};
    LazyStatement range_{connection_, "SELECT * FROM users WHERE id BETWEEN ?1 AND ?2 ORDER BY id"};
    LazyStatement team_{connection_, "SELECT * FROM users WHERE team = ?1"};
    LazyStatement count_city_{connection_, "SELECT count(*) FROM users WHERE city = ?1"};
    LazyStatement count_all_{connection_, "SELECT count(*) FROM users"};
    LazyStatement sum_visits_{connection_, "SELECT sum(visits) FROM users"};
    User row_{};
    bool reading_ = false;
};

class SqliteSeries final : public SeriesSession {
public:
    explicit SqliteSeries(const EngineOptions& options) : connection_(options), snapshot_(options) {
        connection_.run("CREATE TABLE IF NOT EXISTS series(device INTEGER, number INTEGER, line BLOB, "
                        "PRIMARY KEY(device, number)) WITHOUT ROWID");
    }

    void append(std::uint64_t device, std::uint64_t begin, std::uint64_t end, const Lines& lines) override {
        transaction_.run([&] {
            for (std::uint64_t number = begin; number < end; ++number)
                insert_->bind(1, device).bind(2, number).bind(3, lines(number)).run();
        });
    }
    void trim(std::uint64_t device, std::uint64_t end) override { trim_->bind(1, device).bind(2, end).run(); }
    RowTotals read(std::uint64_t device) override { return totals_of(read_->bind(1, device)); }

    void take_snapshot() override { snapshot_.run("BEGIN"); }
    RowTotals latest_in_snapshot() override { return totals_of(*latest_); }

private:
    static RowTotals totals_of(Statement& from) {
        RowTotals sum;
        from.run([&] { sum.add(from.number(0), from.column(1).size()); });
        return sum;
    }

    Connection connection_;
    Connection snapshot_;
    SqlTransaction transaction_{connection_};
    LazyStatement insert_{connection_, "INSERT INTO series VALUES(?1, ?2, ?3)"};
    LazyStatement trim_{connection_, "DELETE FROM series WHERE device = ?1 AND number < ?2"};
    LazyStatement read_{connection_, "SELECT number, line FROM series WHERE device = ?1"};
    LazyStatement latest_{snapshot_, "SELECT number, line FROM series ORDER BY device DESC, number DESC LIMIT 1"};
};

// A document holds its words as one text, each after a space. A second table serves as the multi-valued index.
class SqliteDocuments final : public DocumentSession {
public:
    explicit SqliteDocuments(const EngineOptions& options) : connection_(options) {}

    void insert(const Document& document) override {
        transaction_.run([&] {
            std::string text;
            for (const std::string& word : document.words) {
                text.append(" ").append(word);
                insert_word_.bind_text(1, word).bind(2, document.id).run();
            }
            insert_.bind(1, document.id).bind_text(2, text).run();
        });
    }
    RowTotals search(const std::string& prefix) override { return read(search_.bind_text(1, prefix)); }
    RowTotals scan(const std::string& prefix) override { return read(scan_.bind_text(1, prefix)); }

private:
    static RowTotals read(Statement& from) {
        RowTotals sum;
        from.run([&] { sum.add(from.number(0), static_cast<std::size_t>(std::ranges::count(from.column(1), ' '))); });
        return sum;
    }

    Connection connection_;
    SqlTransaction transaction_{connection_};
    Statement insert_{connection_, "INSERT INTO documents VALUES(?1, ?2)"};
    Statement insert_word_{connection_, "INSERT OR IGNORE INTO words VALUES(?1, ?2)"};
    Statement search_{connection_, "SELECT * FROM documents WHERE id IN "
                                   "(SELECT document FROM words WHERE word >= ?1 AND word < ?1 || char(1114111))"};
    Statement scan_{connection_, "SELECT * FROM documents WHERE instr(words, ' ' || ?1)"};
};

// A transaction never conflicts, because other writers wait until it ends.
class SqliteTickets final : public TicketSession {
public:
    explicit SqliteTickets(const EngineOptions& options) : connection_(options) {}

    std::uint64_t insert() override { return number_from(insert_); }
    std::optional<std::uint64_t> insert_in_transaction(const std::function<void()>& before_commit) override {
        std::uint64_t id = 0;
        transaction_.run([&] {
            id = insert();
            before_commit();
        });
        return id;
    }
    std::uint64_t count() override { return number_from(count_); }

private:
    Connection connection_;
    SqlTransaction transaction_{connection_};
    Statement insert_{connection_, "INSERT INTO tickets(title) VALUES('title') RETURNING id"};
    Statement count_{connection_, "SELECT count(*) FROM tickets"};
};

} // namespace

std::unique_ptr<TransactionSession> sqlite_transactions(const EngineOptions& options) {
    return std::make_unique<SqliteTransactions>(options);
}

std::unique_ptr<RowSession> sqlite_rows(const Connection& connection) {
    return std::make_unique<SqliteRows>(connection);
}

std::unique_ptr<SeriesSession> sqlite_series(const EngineOptions& options) {
    return std::make_unique<SqliteSeries>(options);
}

std::unique_ptr<DocumentSession> sqlite_documents(const EngineOptions& options) {
    return std::make_unique<SqliteDocuments>(options);
}

std::unique_ptr<TicketSession> sqlite_tickets(const EngineOptions& options) {
    return std::make_unique<SqliteTickets>(options);
}

} // namespace bench
