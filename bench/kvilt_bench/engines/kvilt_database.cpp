// kvilt::Database with default options. This file must also compile with the headers of a baseline, back to 0.14.0.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../collections.hpp"
#include "kvilt.hpp"

namespace bench {

namespace {

using kvilt::Database;

class KviltTransactions final : public TransactionSession {
public:
    explicit KviltTransactions(Database& db) : db_(db), queue_(must(Queue::open(db, "queue"))) {}

    void transfer(Bytes from, Bytes to) override {
        must(kvilt::transact(db_, [&](auto& t) {
            std::string first = must(t.get(from)).value();
            std::string second = must(t.get(to)).value();
            move_one(first, second);
            t.put(from, first);
            t.put(to, second);
        }));
    }

    void push(std::uint64_t number, Bytes item) override { must(queue_.put(number, item)); }
    bool pop(std::string& item) override {
        auto first = must(queue_.pop_first());
        if (first) item = std::move(first->second);
        return first.has_value();
    }

private:
    using Queue = kvilt::Map<std::uint64_t, std::string>;

    Database& db_;
    Queue queue_;
};

class KviltRows final : public RowSession {
public:
    explicit KviltRows(Database& db) : db_(db), users_(must(Users::open(db, "users"))) {}

    void insert(const User& row) override { must(users_->put(row)); }
    void insert_many(std::uint64_t count, const Rows& rows) override {
        must(kvilt::transact(db_, [&](auto& t) {
            for (std::uint64_t n = 0; n < count; ++n) t.in(*users_).put(rows(n));
        }));
    }
    void update(std::uint64_t id, std::uint64_t city) override {
        const auto change = [&](User& row) {
            row.city = city;
            ++row.visits;
        };
        if (!users_->update(id, change).value()) throw std::runtime_error("the row to update is missing");
    }

    bool get(std::uint64_t id, User& row) override { return take(users_->get(id).value(), row); }
    bool find(const std::string& email, User& row) override {
        return take(users_->by<&User::email>(email).first().value(), row);
    }

    RowTotals read_range(std::uint64_t first, std::uint64_t last) override {
        return totals_of(users_->query().between(first, last));
    }
    RowTotals read_team(std::uint64_t team) override {
        return reading_ ? totals_of(reading_->in(*users_).by<&User::team>(team))
                        : totals_of(users_->by<&User::team>(team));
    }
    std::uint64_t count_city(std::uint64_t city) override { return users_->by<&User::city>(city).count().value(); }
    std::uint64_t count_all() override { return users_->count().value(); }
    std::uint64_t sum_visits() override {
        std::uint64_t sum = 0;
        must(users_->query().for_each([&](const User& row) { sum += row.visits; }));
        return sum;
    }

    void erase_below(std::uint64_t id) override { must(users_->erase(users_->query().less_than(id))); }
    void migrate() override {
        const auto change = [](User row) {
            row.note += '!';
            return row;
        };
        users_.reset(); // a migration needs the only handle
        users_.emplace(must(Users::open(db_, "users", kvilt::migration<1>(change))));
    }

    void begin_reading() override { reading_ = must(kvilt::begin_transaction(db_)); }

private:
    using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::UniqueIndex<&User::email>,
                               kvilt::Index<&User::city>, kvilt::Index<&User::team>>;

    static bool take(std::optional<User> found, User& row) {
        if (found) row = std::move(*found);
        return found.has_value();
    }
    static RowTotals totals_of(const auto& query) {
        RowTotals sum;
        for (const User& row : query) sum.add(row);
        return sum;
    }

    Database& db_;
    std::optional<Users> users_;
    std::optional<kvilt::Transaction<Database>> reading_{};
};

class KviltSeries final : public SeriesSession {
public:
    explicit KviltSeries(Database& db) : db_(db), series_(must(Series::open(db, "series"))) {}

    void append(std::uint64_t device, std::uint64_t begin, std::uint64_t end, const Lines& lines) override {
        for (std::uint64_t number = begin; number < end; ++number) must(series_.put({device, number}, lines(number)));
    }
    void trim(std::uint64_t device, std::uint64_t end) override {
        must(series_.erase(series_.query(device).less_than(end)));
    }
    RowTotals read(std::uint64_t device) override {
        RowTotals sum;
        for (const auto& [key, line] : series_.query(device)) sum.add(std::get<1>(key), line.size());
        return sum;
    }

    void take_snapshot() override { snapshot_.emplace(db_.snapshot()); }
    RowTotals latest_in_snapshot() override {
        const auto [key, line] = snapshot_->in(series_).query().reverse().first().value().value();
        return {1, std::get<1>(key), line.size()};
    }

private:
    using Series = kvilt::Map<std::tuple<std::uint64_t, std::uint64_t>, std::string>;

    Database& db_;
    Series series_;
    std::optional<decltype(db_.snapshot())> snapshot_{};
};

class KviltDocuments final : public DocumentSession {
public:
    explicit KviltDocuments(Database& db) : documents_(must(Documents::open(db, "documents"))) {}

    void insert(const Document& document) override { must(documents_.put(document)); }
    RowTotals search(const std::string& prefix) override {
        RowTotals sum;
        for (const Document& row : documents_.by<&Document::words>().prefix(prefix)) sum.add(row.id, row.words.size());
        return sum;
    }
    RowTotals scan(const std::string& prefix) override {
        const auto matches = [&](const std::string& word) { return word.starts_with(prefix); };
        RowTotals sum;
        for (const Document& row : documents_.query())
            if (std::ranges::any_of(row.words, matches)) sum.add(row.id, row.words.size());
        return sum;
    }

private:
    using Documents = kvilt::Table<Document, kvilt::PrimaryKey<&Document::id>, kvilt::Index<&Document::words>>;

    Documents documents_;
};

class KviltTickets final : public TicketSession {
public:
    explicit KviltTickets(Database& db) : db_(db), tickets_(must(Tickets::open(db, "tickets"))) {}

    std::uint64_t insert() override { return tickets_.insert({.title = "single"}).value(); }
    std::optional<std::uint64_t> insert_in_transaction(const std::function<void()>& before_commit) override {
        auto transaction = must(kvilt::begin_transaction(db_));
        const std::uint64_t id = transaction.in(tickets_).insert({.title = "explicit"}).value();
        before_commit();
        const kvilt::Result<void> committed = transaction.commit();
        if (!committed && committed.error().code == kvilt::Errc::conflict) return std::nullopt;
        must(committed);
        return id;
    }
    std::uint64_t count() override { return tickets_.count().value(); }

private:
    using Tickets = kvilt::Table<Ticket, kvilt::PrimaryKey<&Ticket::id>, kvilt::AutoIncrement>;

    Database& db_;
    Tickets tickets_;
};

class KviltSecondary final : public Secondary {
public:
    explicit KviltSecondary(const std::string& directory) : db_(must(kvilt::open_secondary(directory))) {}

    void refresh() override { static_cast<void>(db_.refresh().value()); }
    bool get(Bytes key, std::string& value) override { return KviltSession<Database>(db_).get(key, value); }

private:
    Database db_;
};

class KviltDatabase final : public KviltEngine<Database> {
public:
    explicit KviltDatabase(const std::string& directory)
        : KviltEngine(must(Database::open(directory))), directory_(directory) {}

    std::unique_ptr<Secondary> secondary() override { return std::make_unique<KviltSecondary>(directory_); }
    std::unique_ptr<TransactionSession> transactions() override { return std::make_unique<KviltTransactions>(store()); }
    std::unique_ptr<RowSession> rows() override { return std::make_unique<KviltRows>(store()); }
    std::unique_ptr<DocumentSession> documents() override { return std::make_unique<KviltDocuments>(store()); }
    std::unique_ptr<TicketSession> tickets() override { return std::make_unique<KviltTickets>(store()); }
    std::unique_ptr<SeriesSession> series() override { return std::make_unique<KviltSeries>(store()); }

    // The base class cannot tell that a type-erased store has SSTables.
    void wait_until_idle() override {
        must(store().flush());
        wait_until_quiet();
    }
    void wait_for_background_work() override { wait_until_quiet(); }

private:
    std::string directory_;
};

} // namespace

std::vector<Candidate> kvilt_database_candidates() {
    Description description = kvilt_description(
        "kvilt-database", "Database::open() with default options, even under a memory limit; never compressed");
    description.transactions = description.rows = description.relational = description.secondaries = true;
    description.upkeep = true;
    return {
        {description, [](const EngineOptions& options) { return std::make_unique<KviltDatabase>(options.directory); }}};
}

} // namespace bench
