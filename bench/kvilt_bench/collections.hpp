// What some engines have beyond single keys and values: transactions, queues, typed rows and expiry. Each interface is
// the access of one thread. Every call commits; what a commit survives is in the description of the engine. Errors
// throw.
#pragma once

#include "engine.hpp"
#include <bit>
#include <cstdint>
#include <cstring>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace bench {

// Takes one from the number with which the first value begins, and adds it to that of the second one.
inline void move_one(std::string& from, std::string& to) noexcept {
    const auto add = [](std::string& value, std::uint64_t more) {
        std::uint64_t number;
        std::memcpy(&number, value.data(), sizeof number);
        number += more;
        std::memcpy(value.data(), &number, sizeof number);
    };
    add(from, ~std::uint64_t{0});
    add(to, 1);
}

// So that keys sort like their numbers.
inline std::string big_endian(std::uint64_t number) {
    number = std::byteswap(number);
    return {reinterpret_cast<const char*>(&number), sizeof number};
}

class TransactionSession {
public:
    TransactionSession() = default;
    TransactionSession(const TransactionSession&) = delete;
    TransactionSession& operator=(const TransactionSession&) = delete;
    virtual ~TransactionSession() = default;

    // Reads the values of two keys, changes them by move_one() and writes both, in one serializable transaction. Begins
    // again if another thread has changed one of them.
    virtual void transfer(Bytes from, Bytes to) = 0;

    // A queue: push() adds an item behind all others, whose numbers are smaller. pop() removes the first item and
    // returns it, or returns false if there is none. If several threads pop, each item goes to one of them.
    virtual void push(std::uint64_t number, Bytes item) = 0;
    virtual bool pop(std::string& item) = 0;
};

struct User {
    std::uint64_t id = 0;
    std::string email{};
    std::uint64_t city = 0;
    std::uint64_t team = 0;
    std::uint64_t visits = 0;
    std::string note{};

    bool operator==(const User&) const = default;
};

// Totals of a query. Every row is added, so that each engine has to decode all of them.
struct RowTotals {
    std::uint64_t rows = 0;
    std::uint64_t ids = 0;
    std::uint64_t bytes = 0;

    void add(std::uint64_t id, std::size_t size) noexcept {
        ++rows;
        ids += id;
        bytes += size;
    }
    void add(const User& row) noexcept { add(row.id, row.email.size() + row.note.size()); }
    bool operator==(const RowTotals&) const = default;
};

// A table of users with the primary key `id`, a unique index on `email`, and indexes on `city` and `team`. Only one
// session at a time.
class RowSession {
public:
    // Returns the n-th row, which stays valid until the next call.
    using Rows = std::function<const User&(std::uint64_t n)>;

    RowSession() = default;
    RowSession(const RowSession&) = delete;
    RowSession& operator=(const RowSession&) = delete;
    virtual ~RowSession() = default;

    // Throws if another row has the same email.
    virtual void insert(const User& row) = 0;
    // Inserts `count` rows in one transaction.
    virtual void insert_many(std::uint64_t count, const Rows& rows) = 0;
    // Atomically sets the city of an existing row and increments its visits.
    virtual void update(std::uint64_t id, std::uint64_t city) = 0;

    // These return whether there is such a row. `row` is an object that the caller uses again and again.
    virtual bool get(std::uint64_t id, User& row) = 0;
    virtual bool find(const std::string& email, User& row) = 0;

    // Reads the rows with the ids from `first` to `last`, in order.
    virtual RowTotals read_range(std::uint64_t first, std::uint64_t last) = 0;
    virtual RowTotals read_team(std::uint64_t team) = 0;
    virtual std::uint64_t count_city(std::uint64_t city) = 0;
    virtual std::uint64_t count_all() = 0;
    virtual std::uint64_t sum_visits() = 0;

    // These throw unless Description::upkeep is set. migrate() appends '!' to every note, and only this session can use
    // the table afterwards.
    virtual void erase_below(std::uint64_t id);
    virtual void migrate();

    // Begins a transaction that lasts as long as the session, in which only read_team() may be called. Its snapshot is
    // taken no later than the first read.
    virtual void begin_reading() = 0;
};

// Log lines without indexes, whose key is a device and a line number. Only one session at a time.
class SeriesSession {
public:
    using Lines = std::function<Bytes(std::uint64_t number)>;

    SeriesSession() = default;
    SeriesSession(const SeriesSession&) = delete;
    SeriesSession& operator=(const SeriesSession&) = delete;
    virtual ~SeriesSession() = default;

    // Adds the lines from `begin` to before `end` in the engine's cheapest way, which need not be atomic.
    virtual void append(std::uint64_t device, std::uint64_t begin, std::uint64_t end, const Lines& lines) = 0;
    // Erases the lines before `end`.
    virtual void trim(std::uint64_t device, std::uint64_t end) = 0;
    virtual RowTotals read(std::uint64_t device) = 0;

    // The snapshot lasts as long as the session, and is taken no later than the first read from it.
    virtual void take_snapshot() = 0;
    // Reads the line with the highest number of the last device.
    virtual RowTotals latest_in_snapshot() = 0;
};

struct Document {
    std::uint64_t id = 0;
    std::vector<std::string> words{};
};

// A table of documents with a multi-valued index on their words.
class DocumentSession {
public:
    DocumentSession() = default;
    DocumentSession(const DocumentSession&) = delete;
    DocumentSession& operator=(const DocumentSession&) = delete;
    virtual ~DocumentSession() = default;

    virtual void insert(const Document& document) = 0;
    // Both read each document once that has a word with this prefix, and add its id and its number of words to the
    // totals. search() uses the index, and scan() reads the whole table.
    virtual RowTotals search(const std::string& prefix) = 0;
    virtual RowTotals scan(const std::string& prefix) = 0;
};

struct Ticket {
    std::uint64_t id = 0;
    std::string title{};
};

// A table of tickets, whose ids the engine assigns.
class TicketSession {
public:
    TicketSession() = default;
    TicketSession(const TicketSession&) = delete;
    TicketSession& operator=(const TicketSession&) = delete;
    virtual ~TicketSession() = default;

    // Inserts a row and returns its id.
    virtual std::uint64_t insert() = 0;
    // Begins a transaction, inserts a row, calls `before_commit` and commits. Returns nothing if the commit conflicts.
    virtual std::optional<std::uint64_t> insert_in_transaction(const std::function<void()>& before_commit) = 0;
    virtual std::uint64_t count() = 0;
};

// Keys whose values may expire. Only one session at a time.
class ExpirySession {
public:
    ExpirySession() = default;
    ExpirySession(const ExpirySession&) = delete;
    ExpirySession& operator=(const ExpirySession&) = delete;
    virtual ~ExpirySession() = default;

    // The value expires after an hour, or never.
    virtual void put(Bytes key, Bytes value, bool expires) = 0;
    // Returns whether the key is present. What has expired is absent, whether its space is free or not.
    virtual bool get(Bytes key, std::string& value) = 0;

    // Turns the clock of the store forward.
    virtual void let_an_hour_pass() = 0;
    // Removes what has expired, so that its space can be used again.
    virtual void free_expired() = 0;
};

} // namespace bench
