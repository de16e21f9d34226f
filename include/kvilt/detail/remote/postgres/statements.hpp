// The SQL of a store on PostgreSQL.
// docs/formats/remote.md, docs/decisions/0099-commit-on-postgresql-with-locks.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/remote/postgres/connection.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// CockroachDB and YugabyteDB lack advisory locks, but their SERIALIZABLE level needs no help from gates.
enum class Dialect : std::uint8_t { postgres, cockroach, yugabyte };

inline constexpr std::uint64_t format_version = 1;
inline constexpr std::uint64_t version_modulus = (std::uint64_t{1} << 61) - 1; // a prime
inline constexpr std::size_t page_value_bytes = 4_MiB;                         // a page ends after this many
inline constexpr std::uint64_t swept_rows_max = 1'000;

// The quoted names of a store's relations.
struct Tables {
    std::string rows{};
    std::string commits{};
    std::string deadlines{}; // an index, whose name has no schema

    // Lower case is required, because SQL that is typed without quotes would mean another table otherwise.
    static Result<Tables> of(Bytes name) {
        const auto is_valid = [](Bytes part) {
            return !part.empty() && part.size() <= 50 &&
                   part.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == Bytes::npos;
        };
        const std::size_t dot = name.find('.');
        const std::string table(dot == Bytes::npos ? name : name.substr(dot + 1));
        if (!is_valid(table) || !is_valid(name.substr(0, dot)))
            return failure(Errc::invalid_option, "open store",
                           ".table must be a name or a schema.name, each with 1 to 50 lowercase letters, digits and "
                           "underscores");
        const std::string head = dot == Bytes::npos ? "\"" : "\"" + std::string(name.substr(0, dot)) + "\".\"";
        return Tables{head + table + "\"", head + table + "$commits\"", "\"" + table + "$deadlines\""};
    }
};

// A guard that fails must stop the rest of its pipeline. Dividing by zero does that without a stored procedure.
class Statements {
public:
    Statements(const Tables& tables, Dialect dialect, std::uint64_t store)
        : rows_(tables.rows), commits_(tables.commits), dialect_(dialect), store_(store) {}
    Statements(const Statements&) = delete;
    Statements& operator=(const Statements&) = delete;

    bool has_gates() const noexcept { return dialect_ == Dialect::postgres; }
    std::uint64_t store() const noexcept { return store_; }

    void prepare(Script& script) const {
        for (const Sql* one :
             {&begin_snapshot, &begin_commit, &commit, &get, &get_many, &scan_up, &scan_down, &upsert, &insert,
              &lock_key, &erase, &erase_range, &check, &check_and_put, &check_and_erase, &check_range, &claim})
            script.emplace_back(*one).prepares = true;
        if (has_gates()) script.emplace_back(take_gates).prepares = true;
    }

private:
    // The name depends on the text, so that a connection pooler cannot mix up the statements of two stores.
    static Sql prepared(std::string text) {
        std::string name = "kvilt_" + std::to_string(checksum64(text, 0));
        return {std::move(text), std::move(name)};
    }
    static std::string guard(const std::string& found) {
        return "WITH found AS (" + found + ") SELECT 1 / count(*) /* a routine conflict if 0 */ FROM found";
    }
    std::string page(const std::string& order) const {
        return "SELECT k, v, d, w FROM (SELECT k, v, d, w, sum(length(v)) OVER (ORDER BY " + order +
               " ROWS UNBOUNDED PRECEDING) AS total FROM (SELECT k, v, d, w FROM " + rows_ + in_range_ + " ORDER BY " +
               order + " LIMIT $3::int8) AS head) AS sized WHERE total - length(v) < " +
               std::to_string(page_value_bytes) + " ORDER BY " + order;
    }

    const std::string rows_;
    const std::string commits_;
    const Dialect dialect_;
    const std::uint64_t store_;
    const std::string in_range_ = " WHERE k >= $1::bytea AND k < $2::bytea";
    // Takes a key, and either a version, or a value and a deadline.
    const std::string if_matches_ =
        " WHERE k = $1::bytea AND (w = $2::int8 OR (v = $3::bytea AND d IS NOT DISTINCT FROM $4::int8))";
    const std::string insert_ =
        "INSERT INTO " + rows_ + " (k, v, d, w) VALUES ($1::bytea, $2::bytea, $3::int8, $4::int8)";

public:
    const Sql begin_snapshot = prepared("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY");
    const Sql begin_commit = prepared(has_gates() ? "BEGIN ISOLATION LEVEL READ COMMITTED" //
                                                  : "BEGIN ISOLATION LEVEL SERIALIZABLE");
    const Sql commit = prepared("COMMIT");

    const Sql get = prepared("SELECT k, v, d, w FROM " + rows_ + " WHERE k = $1::bytea");
    const Sql get_many = prepared("SELECT k, v, d, w FROM " + rows_ + " WHERE k = ANY ($1::bytea[])");
    const Sql scan_up = prepared(page("k"));
    const Sql scan_down = prepared(page("k DESC"));

    const Sql upsert =
        prepared(insert_ + " ON CONFLICT (k) DO UPDATE SET v = excluded.v, d = excluded.d, w = excluded.w");
    const Sql insert = prepared(insert_);
    // Locks the key's row, and inserts one first if necessary.
    const Sql lock_key = prepared(insert_ + " ON CONFLICT (k) DO UPDATE SET w = excluded.w WHERE false");
    const Sql erase = prepared("DELETE FROM " + rows_ + " WHERE k = $1::bytea");
    const Sql erase_range = prepared("DELETE FROM " + rows_ + in_range_);

    const Sql check = prepared(guard("SELECT 1 FROM " + rows_ + if_matches_ + " FOR SHARE"));
    const Sql check_and_put = prepared(
        guard("UPDATE " + rows_ + " SET v = $5::bytea, d = $6::int8, w = $7::int8" + if_matches_ + " RETURNING 1"));
    const Sql check_and_erase = prepared(guard("DELETE FROM " + rows_ + if_matches_ + " RETURNING 1"));
    // Versions are random, so their sum identifies the rows.
    const Sql check_range = prepared(guard("SELECT 1 FROM " + rows_ + in_range_ + " HAVING coalesce(sum(w), 0) % " +
                                           std::to_string(version_modulus) + " = $3::int8"));
    const Sql take_gates = prepared(
        "SELECT count(CASE WHEN g % 2 = 1 THEN pg_advisory_xact_lock(s, g / 2) ELSE pg_advisory_xact_lock_shared(s, g "
        "/ 2) END) FROM unnest($1::text::int4[]) AS g, (SELECT " +
        std::to_string(store_ % 0x8000'0000) + " AS s) AS store");

    // See Committer.
    const Sql add_session{"INSERT INTO " + commits_ + " (id, n, t) VALUES ($1::int8, 0, now())"};
    const Sql claim = prepared(
        guard("UPDATE " + commits_ + " SET n = $2::int8, t = now() WHERE id = $1::int8 AND n < $2::int8 RETURNING 1"));
    const Sql settle{"UPDATE " + commits_ +
                     " SET n = CASE WHEN n < $2::int8 THEN $2::int8 + 1 ELSE n END, t = now() WHERE id = $1::int8 "
                     "RETURNING n"};

    // Neither waits for a lock. A client whose clock is ahead must not delete rows early, so the server's counts too.
    const Sql sweep_sessions{"DELETE FROM " + commits_ + " WHERE id = ANY (ARRAY(SELECT id FROM " + commits_ +
                             " WHERE id > 0 AND t < now() - interval '1 day' FOR UPDATE SKIP LOCKED))"};
    const Sql sweep_rows{"WITH gone AS (DELETE FROM " + rows_ + " WHERE k = ANY (ARRAY(SELECT k FROM " + rows_ +
                         " WHERE d <= least($1::int8, (extract(epoch FROM now()) * 1000000)::int8) - $2::int8 ORDER BY "
                         "d LIMIT " +
                         std::to_string(swept_rows_max) +
                         " FOR UPDATE SKIP LOCKED)) RETURNING 1) SELECT count(*) FROM gone"};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
