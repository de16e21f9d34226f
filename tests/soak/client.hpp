// The application's side of a store: it makes requests, and counts them and the data that they leave alive.
#pragma once

#include <kvilt/map.hpp>

#include "../databases/open.hpp"
#include "store.hpp"
#include "trace.hpp"
#include <cstdio>
#include <random>

namespace soak {

inline constexpr int archive_series = -1; // unrelated data, which a Database keeps in a map of its own

struct DatabaseStore final : Store {
    using Rows = kvilt::Map<Key, std::string>;

    explicit DatabaseStore(kvilt::Database opened) : db(std::move(opened)) {}

    Result<void> put(Key key, const std::string& value, Ttl ttl) override {
        if (std::get<0>(key) == archive_series) return archive.put(key, value);
        return ttl ? rows.put(key, value, {.expires_in = *ttl}) : rows.put(key, value);
    }
    Result<void> read(Key key) override { return status_of(rows.get(key)); }
    Result<void> erase(Key key) override { return status_of(rows.erase(key)); }
    Result<void> compact() override { return db.compact(); }
    Result<void> close() override { return db.close(); }
    std::unique_ptr<databases::RingAdmin> admin() override { return databases::admin_of_mirrored(db); }

    kvilt::Database db;
    Rows archive = Rows::open(db, "archive").value();
    Rows rows = Rows::open(db, "rows").value();
};

class Client {
public:
    explicit Client(Counts& counts) : counts_(counts) {
        for (char& byte : noise_) byte = static_cast<char>(random(256));
    }

    std::unique_ptr<Store> store;
    double live_bytes = 0;
    bool may_be_full = false; // puts may then return Errc::full, but reads and erases must still work

    // Throws if a cell combines a ring with a workload or event that needs a Database.
    DatabaseStore& database() { return dynamic_cast<DatabaseStore&>(*store); }
    int random(int below) { return static_cast<int>(random_() % static_cast<unsigned>(below)); }

    bool count(const auto& outcome) {
        ++counts_[operations];
        if (outcome.ok()) return true;
        ++counts_[errors];
        if (!std::exchange(has_failed_, true))
            std::fprintf(stderr, "first error: %s\n", outcome.error().message().c_str());
        return false;
    }

    // Writes an incompressible value of up to 1 MiB, which takes the place of another.
    bool put(Key key, int bytes, Ttl ttl = {}) {
        const auto from = static_cast<std::size_t>(random(1 << 20));
        const auto done = store->put(key, noise_.substr(from, static_cast<std::size_t>(bytes)), ttl);
        counts_[put_bytes] += bytes;
        count(may_be_full && !done && done.error() == kvilt::Errc::full ? Result<void>() : done);
        return done.has_value();
    }
    void insert(Key key, int bytes) { live_bytes += put(key, bytes) ? bytes : 0; }
    void fill(int series, int rows, int bytes) {
        for (int number = 0; number < rows; ++number) insert({series, number}, bytes);
    }

private:
    Counts& counts_;
    std::minstd_rand random_;
    std::string noise_ = std::string(2 << 20, 0);
    bool has_failed_ = false;
};

} // namespace soak
