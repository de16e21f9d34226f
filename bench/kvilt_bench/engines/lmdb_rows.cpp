// A table in LMDB, with one named database for the rows and one for each index. The ids of a city or a team are sorted
// duplicates, so LMDB can count them without reading them. Time series are in the unnamed database.
#include "lmdb.hpp"
#include "row_encoding.hpp"

namespace bench::lmdb {

namespace {

class Cursor {
public:
    Cursor(MDB_txn* txn, MDB_dbi dbi) { must(::mdb_cursor_open(txn, dbi, &cursor_)); }
    Cursor(const Cursor&) = delete;
    Cursor& operator=(const Cursor&) = delete;
    ~Cursor() { ::mdb_cursor_close(cursor_); }

    // These return whether there is such an entry.
    bool seek(Bytes key, MDB_cursor_op operation) {
        key_ = val(key);
        return move(operation);
    }
    bool move(MDB_cursor_op operation) {
        const int code = ::mdb_cursor_get(cursor_, &key_, &value_, operation);
        if (code != MDB_NOTFOUND) must(code);
        return code == MDB_SUCCESS;
    }

    // After erase(), MDB_NEXT moves to the entry that followed the erased one.
    void erase() { must(::mdb_cursor_del(cursor_, 0)); }
    void replace(Bytes value) {
        const std::string own_key(key()); // the entry may move
        MDB_val put_key = val(own_key);
        MDB_val put_value = val(value);
        must(::mdb_cursor_put(cursor_, &put_key, &put_value, MDB_CURRENT));
    }

    Bytes key() const { return bytes(key_); }
    Bytes value() const { return bytes(value_); }
    std::size_t duplicates() const {
        std::size_t count = 0;
        must(::mdb_cursor_count(cursor_, &count));
        return count;
    }

private:
    MDB_cursor* cursor_ = nullptr;
    MDB_val key_{};
    MDB_val value_{};
};

class LmdbRows final : public RowSession {
public:
    explicit LmdbRows(MDB_env* env) : env_(env) {
        constexpr unsigned duplicates = MDB_CREATE | MDB_DUPSORT | MDB_DUPFIXED;
        WriteTransaction writing(env_);
        must(::mdb_dbi_open(writing.txn(), "users", MDB_CREATE, &users_));
        must(::mdb_dbi_open(writing.txn(), "by_email", MDB_CREATE, &by_email_));
        must(::mdb_dbi_open(writing.txn(), "by_city", duplicates, &by_city_));
        must(::mdb_dbi_open(writing.txn(), "by_team", duplicates, &by_team_));
        writing.commit();
        must(::mdb_txn_begin(env_, nullptr, MDB_RDONLY, &read_));
        ::mdb_txn_reset(read_);
    }
    ~LmdbRows() override { ::mdb_txn_abort(read_); }

    void insert(const User& row) override {
        WriteTransaction writing(env_);
        insert_in(writing, row);
        writing.commit();
    }
    void insert_many(std::uint64_t count, const Rows& rows) override {
        WriteTransaction writing(env_);
        for (std::uint64_t n = 0; n < count; ++n) insert_in(writing, rows(n));
        writing.commit();
    }
    void update(std::uint64_t id, std::uint64_t city) override {
        const std::string key = big_endian(id);
        WriteTransaction writing(env_);
        if (!read_row(writing.txn(), key, row_)) must(MDB_NOTFOUND);
        writing.erase(by_city_, big_endian(row_.city), key);
        row_.city = city;
        ++row_.visits;
        writing.put(users_, key, encode(row_, buffer_));
        writing.put(by_city_, big_endian(city), key);
        writing.commit();
    }

    bool get(std::uint64_t id, User& row) override {
        const ReadTransaction reading(read_);
        return read_row(read_, big_endian(id), row);
    }
    bool find(const std::string& email, User& row) override {
        const ReadTransaction reading(read_);
        const std::optional<Bytes> id = value_of(read_, by_email_, email);
        return id && read_row(read_, *id, row);
    }

    RowTotals read_range(std::uint64_t first, std::uint64_t last) override {
        const ReadTransaction reading(read_);
        Cursor at(read_, users_);
        RowTotals sum;
        for (bool more = at.seek(big_endian(first), MDB_SET_RANGE); more && from_big_endian(at.key()) <= last;
             more = at.move(MDB_NEXT))
            sum.add(decode(at.key(), at.value(), row_));
        return sum;
    }
    RowTotals read_team(std::uint64_t team) override {
        std::optional<ReadTransaction> own;
        if (!reading_) own.emplace(read_);
        Cursor at(read_, by_team_);
        RowTotals sum;
        for (bool more = at.seek(big_endian(team), MDB_SET_KEY); more; more = at.move(MDB_NEXT_DUP))
            if (read_row(read_, at.value(), row_)) sum.add(row_);
        return sum;
    }
    std::uint64_t count_city(std::uint64_t city) override {
        const ReadTransaction reading(read_);
        Cursor at(read_, by_city_);
        return at.seek(big_endian(city), MDB_SET_KEY) ? at.duplicates() : 0;
    }
    std::uint64_t count_all() override {
        const ReadTransaction reading(read_);
        MDB_stat stat{};
        must(::mdb_stat(read_, users_, &stat));
        return stat.ms_entries;
    }
    std::uint64_t sum_visits() override {
        const ReadTransaction reading(read_);
        std::uint64_t sum = 0;
        for (Cursor at(read_, users_); at.move(MDB_NEXT);) sum += visits_in(at.value());
        return sum;
    }

    void erase_below(std::uint64_t id) override {
        WriteTransaction writing(env_);
        for (Cursor at(writing.txn(), users_); at.move(MDB_NEXT) && from_big_endian(at.key()) < id; at.erase()) {
            decode(at.key(), at.value(), row_);
            writing.erase(by_email_, row_.email);
            writing.erase(by_city_, big_endian(row_.city), big_endian(row_.id));
            writing.erase(by_team_, big_endian(row_.team), big_endian(row_.id));
        }
        writing.commit();
    }
    void migrate() override {
        WriteTransaction writing(env_);
        for (Cursor at(writing.txn(), users_); at.move(MDB_NEXT);) at.replace(buffer_.assign(at.value()).append("!"));
        writing.commit();
    }

    void begin_reading() override {
        must(::mdb_txn_renew(read_));
        reading_ = true;
    }

private:
    void insert_in(const WriteTransaction& writing, const User& row) {
        const std::string id = big_endian(row.id);
        writing.put(users_, id, encode(row, buffer_), MDB_NOOVERWRITE);
        writing.put(by_email_, row.email, id, MDB_NOOVERWRITE);
        writing.put(by_city_, big_endian(row.city), id);
        writing.put(by_team_, big_endian(row.team), id);
    }

    static std::optional<Bytes> value_of(MDB_txn* txn, MDB_dbi dbi, Bytes key) {
        MDB_val wanted = val(key);
        MDB_val found{};
        const int code = ::mdb_get(txn, dbi, &wanted, &found);
        if (code == MDB_NOTFOUND) return std::nullopt;
        must(code);
        return bytes(found);
    }
    bool read_row(MDB_txn* txn, Bytes id, User& row) const {
        const std::optional<Bytes> value = value_of(txn, users_, id);
        if (value) decode(id, *value, row);
        return value.has_value();
    }

    MDB_env* env_;
    MDB_dbi users_ = 0;
    MDB_dbi by_email_ = 0;
    MDB_dbi by_city_ = 0;
    MDB_dbi by_team_ = 0;
    MDB_txn* read_ = nullptr;
    bool reading_ = false; // read_ stays active until the session ends
    User row_{};
    std::string buffer_{};
};

class LmdbSeries final : public SeriesSession {
public:
    LmdbSeries(MDB_env* env, MDB_dbi dbi) : env_(env), dbi_(dbi) {}
    ~LmdbSeries() override {
        if (snapshot_ != nullptr) ::mdb_txn_abort(snapshot_);
    }

    void append(std::uint64_t device, std::uint64_t begin, std::uint64_t end, const Lines& lines) override {
        WriteTransaction writing(env_);
        for (std::uint64_t number = begin; number < end; ++number)
            writing.put(dbi_, key_of(device, number), lines(number));
        writing.commit();
    }
    void trim(std::uint64_t device, std::uint64_t end) override {
        WriteTransaction writing(env_);
        for_each(writing.txn(), device, end, [](Cursor& at) { at.erase(); });
        writing.commit();
    }
    RowTotals read(std::uint64_t device) override {
        RowTotals sum;
        for_each(WriteTransaction(env_).txn(), device, UINT64_MAX, [&](const Cursor& at) { add(at, sum); });
        return sum;
    }

    void take_snapshot() override { must(::mdb_txn_begin(env_, nullptr, MDB_RDONLY, &snapshot_)); }
    RowTotals latest_in_snapshot() override {
        RowTotals sum;
        if (Cursor at(snapshot_, dbi_); at.move(MDB_LAST)) add(at, sum);
        return sum;
    }

private:
    // The key stays valid until the next call.
    Bytes key_of(std::uint64_t device, std::uint64_t number) {
        return key_.assign(big_endian(device)).append(big_endian(number));
    }
    static void add(const Cursor& at, RowTotals& sum) {
        sum.add(from_big_endian(at.key().substr(8)), at.value().size());
    }
    void for_each(MDB_txn* txn, std::uint64_t device, std::uint64_t end, auto visit) {
        const std::string limit(key_of(device, end));
        Cursor at(txn, dbi_);
        for (bool more = at.seek(key_of(device, 0), MDB_SET_RANGE); more && at.key() < limit; more = at.move(MDB_NEXT))
            visit(at);
    }

    MDB_env* env_;
    MDB_dbi dbi_;
    MDB_txn* snapshot_ = nullptr;
    std::string key_{};
};

} // namespace

std::unique_ptr<SeriesSession> series(MDB_env* env, MDB_dbi dbi) { return std::make_unique<LmdbSeries>(env, dbi); }

std::unique_ptr<RowSession> rows(MDB_env* env) { return std::make_unique<LmdbRows>(env); }

} // namespace bench::lmdb
