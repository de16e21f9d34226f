// A table in RocksDB, whose rows and indexes differ in the first byte of their keys. There is only one writer, so a
// write batch is enough to keep them consistent, and is faster than a transaction.
#include "rocksdb.hpp"
#include "row_encoding.hpp"
#include <rocksdb/snapshot.h>
#include <rocksdb/utilities/write_batch_with_index.h>

namespace bench::rocks {

namespace {

std::string row_key(Bytes id) { return std::string("r").append(id); }
std::string email_key(const std::string& email) { return "e" + email; }
std::string city_prefix(std::uint64_t city) { return "c" + big_endian(city); }
std::string team_prefix(std::uint64_t team) { return "t" + big_endian(team); }
Bytes id_in(Bytes key) { return key.substr(key.size() - sizeof(std::uint64_t)); }

bool found(const rocksdb::Status& status) {
    if (!status.IsNotFound()) must(status);
    return status.ok();
}

class RocksDbRows final : public RowSession {
public:
    explicit RocksDbRows(rocksdb::DB& db) : db_(db) {}

    void insert(const User& row) override {
        batch_.Clear();
        insert_in(batch_, row, [&](const std::string& key) { return db_.Get(read_, key, &value_); });
        must(db_.Write({}, &batch_));
    }
    // The batch is indexed, because a new row must not duplicate an earlier row of the same batch either.
    void insert_many(std::uint64_t count, const Rows& rows) override {
        rocksdb::WriteBatchWithIndex batch;
        const auto get = [&](const std::string& key) { return batch.GetFromBatchAndDB(&db_, read_, key, &value_); };
        for (std::uint64_t n = 0; n < count; ++n) insert_in(batch, rows(n), get);
        must(db_.Write({}, batch.GetWriteBatch()));
    }
    void update(std::uint64_t number, std::uint64_t city) override {
        const std::string id = big_endian(number);
        if (!read_row(id, row_)) throw std::runtime_error("the row to update is missing");
        batch_.Clear();
        must(batch_.Delete(city_prefix(row_.city) + id));
        row_.city = city;
        ++row_.visits;
        must(batch_.Put(row_key(id), slice(encode(row_, value_))));
        must(batch_.Put(city_prefix(city) + id, ""));
        must(db_.Write({}, &batch_));
    }

    bool get(std::uint64_t id, User& row) override { return read_row(big_endian(id), row); }
    bool find(const std::string& email, User& row) override {
        std::string id;
        return found(db_.Get(read_, email_key(email), &id)) && read_row(id, row);
    }

    RowTotals read_range(std::uint64_t first, std::uint64_t last) override {
        RowTotals sum;
        scan(row_key(big_endian(first)), row_key(big_endian(last + 1)),
             [&](const rocksdb::Iterator& at) { sum.add(decode(id_in(bytes(at.key())), bytes(at.value()), row_)); });
        return sum;
    }
    RowTotals read_team(std::uint64_t team) override {
        std::vector<std::string> keys;
        scan(team_prefix(team), team_prefix(team + 1),
             [&](const rocksdb::Iterator& at) { keys.push_back(row_key(id_in(bytes(at.key())))); });
        const std::vector<rocksdb::Slice> asked(keys.begin(), keys.end());
        std::vector<rocksdb::PinnableSlice> values(keys.size());
        std::vector<rocksdb::Status> statuses(keys.size());
        constexpr bool sorted = true;
        db_.MultiGet(read_, db_.DefaultColumnFamily(), keys.size(), asked.data(), values.data(), statuses.data(),
                     sorted);
        RowTotals sum;
        for (std::size_t n = 0; n < keys.size(); ++n)
            if (found(statuses[n])) sum.add(decode(id_in(keys[n]), bytes(values[n]), row_));
        return sum;
    }
    std::uint64_t count_city(std::uint64_t city) override { return count(city_prefix(city), city_prefix(city + 1)); }
    // Counts the entries of the smallest index, as SQLite does.
    std::uint64_t count_all() override { return count("c", "d"); }
    std::uint64_t sum_visits() override {
        std::uint64_t sum = 0;
        scan(row_key(big_endian(0)), row_key(big_endian(UINT64_MAX)),
             [&](const rocksdb::Iterator& at) { sum += visits_in(bytes(at.value())); });
        return sum;
    }

    void begin_reading() override { read_.snapshot = snapshot_.emplace(&db_).snapshot(); }

private:
    void insert_in(rocksdb::WriteBatchBase& batch, const User& row, auto get) {
        const std::string id = big_endian(row.id);
        const std::string key = row_key(id);
        const std::string email = email_key(row.email);
        if (found(get(key)) || found(get(email))) throw std::runtime_error("another row has this id or email");
        must(batch.Put(key, slice(encode(row, value_))));
        must(batch.Put(email, id));
        must(batch.Put(city_prefix(row.city) + id, ""));
        must(batch.Put(team_prefix(row.team) + id, ""));
    }

    bool read_row(Bytes id, User& row) {
        rocksdb::PinnableSlice value(&value_);
        if (!found(db_.Get(read_, db_.DefaultColumnFamily(), row_key(id), &value))) return false;
        decode(id, bytes(value), row);
        return true;
    }

    void scan(const std::string& begin, const std::string& end, auto visit) {
        const rocksdb::Slice bound(end);
        rocksdb::ReadOptions options = read_;
        options.iterate_upper_bound = &bound;
        const std::unique_ptr<rocksdb::Iterator> at(db_.NewIterator(options));
        for (at->Seek(begin); at->Valid(); at->Next()) visit(*at);
        must(at->status());
    }
    std::uint64_t count(const std::string& begin, const std::string& end) {
        std::uint64_t entries = 0;
        scan(begin, end, [&](const rocksdb::Iterator&) { ++entries; });
        return entries;
    }

    rocksdb::DB& db_;
    std::optional<rocksdb::ManagedSnapshot> snapshot_{};
    rocksdb::ReadOptions read_{};
    rocksdb::WriteBatch batch_{};
    User row_{};
    std::string value_{};
};

} // namespace

std::unique_ptr<RowSession> rows(rocksdb::DB& db) { return std::make_unique<RocksDbRows>(db); }

} // namespace bench::rocks
