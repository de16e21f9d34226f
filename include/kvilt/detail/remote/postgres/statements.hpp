// The statements that an open store sends to PostgreSQL.
// docs/formats/remote.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/remote/postgres/connection.hpp>
#include <kvilt/detail/remote/postgres/tables.hpp>
#include <kvilt/remote/postgres_options.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

inline constexpr std::size_t page_value_bytes = 4_MiB; // a page ends after this many

// The result of every read. The value is NULL unless the row is live, and the key is NULL too if no row matches.
enum Column : std::uint8_t {
    key_column,
    clock_column,
    value_column,
    deadline_column,
    version_column,
    header_column,    // its xmin, unless an exact read has found tombstones
    unstamped_column, // its xmin, if an exact read has found it without a valid stamp
    extra_column
};

// A read in two forms. The quick one ignores the $commits table, and returns the tombstones in place of the clock. Its
// result is valid if there are none, if no row has a deadline, and if an exact read has seen the same header. That is
// identified by its xmin, which a restore changes.
struct Read {
    Sql exact;
    Sql quick;

    static bool is_valid_if_quick(const Rows& rows, std::uint32_t header) noexcept {
        int header_row = 0; // all rows of a page have the header's columns
        for (int row = 0; row < rows.size(); ++row) {
            if (!rows.is_null(row, deadline_column)) return false;
            if (rows.is_null(row, value_column)) header_row = row;
        }
        return rows.xid(header_row, header_column) == header && rows.is_null(header_row, clock_column);
    }
};

// Reads need no procedure, so they also work where none can be created. Each one joins the header, so it returns
// nothing at all if the store was replaced or is being restored, or if a pooler has switched to a standby.
class Statements {
public:
    Statements(const Tables& tables, std::uint64_t store, bool accepts_standby, Timeout request_timeout)
        : tables_(tables), store_(store), on_primary_(accepts_standby ? "" : " AND NOT pg_is_in_recovery()"),
          timeout_ms_(std::to_string(std::clamp<std::int64_t>(request_timeout.count() / 4 * 3, 1, 2'000'000'000))) {}
    Statements(const Statements&) = delete;
    Statements& operator=(const Statements&) = delete;

    std::uint64_t store() const noexcept { return store_; }

    // Returns the script that sets up a direct connection.
    Script set_up_session(bool may_write) const {
        Script script{configure_session_};
        for (const Sql* one : {&begin_snapshot, &commit, &claim_first}) script.emplace_back(*one).prepares = true;
        for (const Read* one : {&get, &get_many, &scan_up, &scan_down})
            for (const Sql* form : {&one->exact, &one->quick}) script.emplace_back(*form).prepares = true;
        for (const Sql* one : {&keep_claim, &apply, &apply_claimed})
            if (may_write) script.emplace_back(*one).prepares = true;
        return script;
    }

private:
    static Sql prepared(std::string text, std::vector<std::string> old_texts = {}) {
        std::string name = "kvilt_" + std::to_string(checksum64(text, 0));
        return {std::move(text), std::move(name), std::move(old_texts)};
    }

    // `source` is a table or subquery `r` with its join condition.
    Read read(const std::string& source, const std::string& extra = {}) const {
        const std::string id = std::to_string(store_);
        const std::string rest = ", r.d, r.{version}, {xmin}, {unstamped}" + extra + " FROM {holder} h LEFT JOIN " +
                                 source + " WHERE {is_complete} AND {header}";
        const std::string exact =
            "SELECT r.k, statement_timestamp(), CASE WHEN {live} THEN r.v END" + rest + on_primary_;
        const auto with = [&](const std::string& text, Tables::Fields fields) {
            fields.insert(fields.end(), {{"version", "ver"},
                                         {"xmin", "CASE WHEN h.gens IS NULL THEN h.xmin END"},
                                         {"unstamped", "nullif(h.xmin, h.stamp)"},
                                         {"holder", tables_.rows()},
                                         {"header", tables_.expand("h.k = {header_key} AND h.ver = " + id)}});
            return tables_.expand(text, fields);
        };
        const Tables::Fields format_2{{"xmin", "NULL"},
                                      {"unstamped", "h.xmin"},
                                      {"holder", tables_.commits()},
                                      {"header", "h.id = 0 AND h.n = " + id}};
        Tables::Fields format_1 = format_2;
        format_1.insert(format_1.end(), {{"version", "w"}, {"live", "true"}});
        const std::string in_both = exact + " AND (SELECT n FROM {commits} WHERE id = 0) = " + id;
        const std::vector<std::string> old{with(exact, format_1), with(exact, format_2),
                                           with(in_both, {{"xmin", "NULL"}, {"unstamped", "h.xmin"}})};
        return {prepared(with(in_both, {}), old),
                prepared(with("SELECT r.k, h.gens, r.v" + rest, {{"xmin", "h.xmin"}, {"unstamped", "NULL"}}), old)};
    }
    // The quick form finds the header in the same index scan, as one more row.
    Read lookup(const std::string& keys, const std::string& keys_and_header) const {
        Read both = read("{rows} r ON r.k " + keys);
        both.quick = prepared(
            tables_.expand("SELECT k, gens, v, d, ver, xmin FROM {rows} WHERE {is_complete} AND k " + keys_and_header),
            both.exact.old_texts);
        return both;
    }
    Sql call(const std::string& store) const {
        return prepared(tables_.expand("CALL {apply}(" + store +
                                       ", $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, "
                                       "$19, $20, $21, $22, NULL, NULL)"));
    }
    static std::string head(const std::string& order, const std::string& limit) {
        return "(SELECT * FROM {rows} WHERE k >= $1::bytea AND k < $2::bytea ORDER BY " + order + " LIMIT " + limit +
               ")";
    }
    Read page(const std::string& order) const {
        return read("(SELECT *, sum(length(v)) OVER (ORDER BY " + order + " ROWS UNBOUNDED PRECEDING) AS total FROM " +
                        head(order, "$3::int8") + " head ORDER BY " + order +
                        ") r ON coalesce(total, 0) - coalesce(length(r.v), 0) < " + std::to_string(page_value_bytes),
                    ", total");
    }

    const Tables tables_;
    const std::uint64_t store_;
    const std::string on_primary_;
    // The server gives up first. Inside a procedure, the timeout also ends the wait for a standby.
    const std::string timeout_ms_;
    const std::string claim_ = "hashtextextended(encode(r.k, 'hex'), r.{version} # h.tableoid::int8)";
    const std::string candidates_ =
        " FROM " + head("k", "262144") + " r WHERE CASE WHEN (r.d <= $3::int8) IS NOT TRUE AND {live} THEN ";
    // The keepalives end the snapshots of a client whose machine has died.
    const Sql configure_session_{tables_.expand(
        "SELECT {session_settings}, set_config('statement_timeout', '" + timeout_ms_ +
        "', false), set_config('default_transaction_isolation', 'read committed', false), "
        "set_config('tcp_keepalives_idle', '5', false), set_config('tcp_keepalives_interval', '2', false), "
        "set_config('tcp_keepalives_count', '3', false)")};

public:
    const Sql configure{
        .text = tables_.expand("SELECT {local_settings}, set_config('statement_timeout', '" + timeout_ms_ + "', true)"),
        .is_only_pooled = true};
    // PostgreSQL 16 and earlier have no transaction_timeout.
    const Sql configure_for_idling{configure.text + ", (SELECT count(set_config(name, '0', true)) "
                                                    "FROM pg_catalog.pg_settings WHERE name IN "
                                                    "('idle_in_transaction_session_timeout', 'transaction_timeout'))"};
    const Sql begin_snapshot = prepared("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY");
    const Sql commit = prepared("COMMIT");

    const Read get = lookup("= $1::bytea", "IN ($1::bytea, {header_key})");
    const Read get_many = lookup("= ANY ($1::bytea[])", "= ANY ($1::bytea[] || {header_key})");
    const Read scan_up = page("k");
    const Read scan_down = page("k DESC");
    // Every commit dates its session. Times well after the snapshot's are from before the clock was set back.
    const Sql last_commit_time{
        .text = tables_.expand("SELECT (extract(epoch FROM max(used)) * 1000000)::int8 FROM {commits} "
                               "WHERE id > 0 AND used < now() + " +
                               timeout_ms_ + " * interval '1 ms'"),
        .old_texts = {"SELECT 0::int8"}};
    // The extra column is the claim. It is NULL if others have claimed all entries, of which the first is returned.
    const Sql claim_first =
        read("LATERAL (SELECT *, " + claim_ + " AS claim" + candidates_ + "pg_try_advisory_xact_lock(" + claim_ +
                 ") END UNION ALL SELECT *, NULL" + candidates_ + "true END LIMIT 1) r ON true",
             ", claim, set_config('idle_in_transaction_session_timeout', '" + timeout_ms_ + "', true)")
            .exact;
    // Carries a claim from the end of its snapshot to the start of the CALL in the same pipeline. Only a session lock
    // can do that. A CALL of a missing procedure would leave it behind, so this statement fails first. Opening pg_proc
    // refreshes the cache for that lookup.
    const Sql keep_claim = prepared("SELECT pg_advisory_lock($1::int8) FROM pg_catalog.pg_proc WHERE oid = " +
                                    literal(tables_.named("$apply")) + "::text::regproc");

    const Sql apply = call("CASE WHEN {is_complete} THEN $1::int8 END");
    const Sql apply_claimed = call("$1"); // must reach the procedure, even if a restore has just begun
    const Sql sweep{tables_.expand("CALL {sweep}($1, $2, $3, $4, $5, NULL)")};

    // See Committer. Takes the session's ID, its next ID and the attempt's number.
    const Sql begin_settling{"BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE"};
    const Sql settle{tables_.expand(
        "WITH settled AS (UPDATE {commits} SET n = CASE WHEN n < $3::int8 THEN $3::int8 + 1 ELSE n END, used = now() "
        "WHERE id IN ($1::int8, $2::int8) RETURNING n) SELECT max(n), statement_timestamp() FROM settled")};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
