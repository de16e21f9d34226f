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
enum Column : std::uint8_t { key_column, clock_column, value_column, deadline_column, version_column, extra_column };

// A read in two forms. The quick one saves a fifth of the time by ignoring tombstones and markers, and returns the
// tombstones in place of the clock. Its result is valid if there are none, and if no row has a deadline.
struct Read {
    Sql exact;
    Sql quick;

    static bool is_valid_if_quick(const Rows& rows) noexcept {
        for (int row = 0; row < rows.size(); ++row)
            if (!rows.is_null(row, deadline_column)) return false;
        return rows.is_null(0, clock_column);
    }
};

// Reads need no procedure, so they also work where none can be created. Each one joins the header, so it returns
// nothing at all if the store was replaced, or if a pooler has switched to a standby.
class Statements {
public:
    Statements(const Tables& tables, std::uint64_t store, bool accepts_standby, Timeout request_timeout)
        : tables_(tables), store_(store), header_("{is_complete} AND h.id = 0 AND h.n = " + std::to_string(store)),
          on_primary_(accepts_standby ? "" : " AND NOT pg_is_in_recovery()"),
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
        if (may_write) script.emplace_back(apply).prepares = true;
        return script;
    }

private:
    static Sql prepared(std::string text, std::string old_text = {}) {
        std::string name = "kvilt_" + std::to_string(checksum64(text, 0));
        return {std::move(text), std::move(name), std::move(old_text)};
    }

    // `source` is a table or subquery `r` with its join condition.
    Read read(const std::string& source, const std::string& extra = {}) const {
        const std::string rest =
            ", r.d, r.{version}" + extra + " FROM {commits} h LEFT JOIN " + source + " WHERE " + header_;
        const auto in_both_formats = [&](const std::string& text) {
            return prepared(tables_.expand(text, {{"version", "ver"}, {"tombstones", "h.gens"}}),
                            tables_.expand(text, {{"version", "w"}, {"tombstones", "NULL"}, {"live", "true"}}));
        };
        return {
            in_both_formats("SELECT r.k, statement_timestamp(), CASE WHEN {live} THEN r.v END" + rest + on_primary_),
            in_both_formats("SELECT r.k, {tombstones}, r.v" + rest)};
    }
    static std::string head(const std::string& order, const std::string& limit) {
        return "(SELECT * FROM {rows} WHERE k >= $1::bytea AND k < $2::bytea ORDER BY " + order + " LIMIT " + limit +
               ")";
    }
    Read page(const std::string& order) const {
        return read("(SELECT *, sum(length(v)) OVER (ORDER BY " + order + " ROWS UNBOUNDED PRECEDING) AS total FROM " +
                        head(order, "$3::int8") + " head ORDER BY " + order + ") r ON total - length(v) < " +
                        std::to_string(page_value_bytes),
                    ", total");
    }

    const Tables tables_;
    const std::uint64_t store_;
    const std::string header_;
    const std::string on_primary_;
    // The server gives up first. Inside a procedure, the timeout also ends the wait for a standby.
    const std::string timeout_ms_;
    const std::string claim_ = "hashtextextended(encode(r.k, 'hex'), h.n) & -16";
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
    const Sql begin_snapshot = prepared("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY");
    const Sql commit = prepared("COMMIT");

    const Read get = read("{rows} r ON r.k = $1::bytea");
    const Read get_many = read("{rows} r ON r.k = ANY ($1::bytea[])");
    const Read scan_up = page("k");
    const Read scan_down = page("k DESC");
    const Sql claim_first =
        read("LATERAL (SELECT * FROM " + head("k", "262144") +
                 " r WHERE CASE WHEN (r.d <= $3::int8) IS NOT TRUE AND {live} THEN pg_try_advisory_xact_lock(" +
                 claim_ + ") END LIMIT 1) r ON true",
             ", " + claim_ + ", set_config('idle_in_transaction_session_timeout', '" + timeout_ms_ + "', true)")
            .exact;

    const Sql apply = prepared(tables_.expand("CALL {apply}(CASE WHEN {is_complete} THEN $1::int8 END, "
                                              " $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, "
                                              "$14, $15, $16, $17, $18, $19, $20, $21, NULL, NULL)"));
    const Sql sweep{tables_.expand("CALL {sweep}($1, $2, $3, $4, $5, NULL)")};

    // See Committer. Takes the session's ID, its next ID and the attempt's number.
    const Sql begin_settling{"BEGIN ISOLATION LEVEL READ COMMITTED, READ WRITE"};
    const Sql settle{tables_.expand(
        "WITH settled AS (UPDATE {commits} SET n = CASE WHEN n < $3::int8 THEN $3::int8 + 1 ELSE n END, used = now() "
        "WHERE id IN ($1::int8, $2::int8) RETURNING n) SELECT max(n), statement_timestamp() FROM settled")};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
