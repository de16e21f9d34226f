// The SQL that decides whether a store without valid stamps has all of its rows.
// docs/decisions/0128-require-evidence-that-a-restore-has-ended.md
//
// A load may commit any number of times, stall or abort, and a dump has no end marker. Neither time nor the absence of
// a tool therefore counts as evidence. Only the order of committed writes does, which all users and standbys can see.
#pragma once

#include <kvilt/detail/remote/postgres/tables.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

inline constexpr Bytes confirm_restore = "COMMENT ON TABLE {commits} IS 'restored'";

// Whether one of three events has followed the writing of {row}:
//   - The primary key was added, which is how a full restore ends.
//   - The TOAST table was replaced, which is how an atomic rewrite by ALTER TABLE or pg_repack ends.
//   - The operator has run confirm_restore.
// Unlike pg_class and pg_index, these catalogue rows are not touched by GRANT, REINDEX, CLUSTER or VACUUM FULL.
inline constexpr Bytes load_has_ended = R"(EXISTS (SELECT FROM (
        SELECT xmin, cmin FROM pg_catalog.pg_depend WHERE refobjid = {row}.tableoid AND (classid, objid) IN (
            SELECT tableoid, oid FROM pg_catalog.pg_constraint WHERE conrelid = {row}.tableoid AND contype = 'p'
            UNION ALL SELECT tableoid, reltoastrelid FROM pg_catalog.pg_class WHERE oid = {row}.tableoid)
        UNION ALL SELECT xmin, cmin FROM pg_catalog.pg_description
            WHERE objoid = c.tableoid AND description = 'restored') event
    WHERE (age(event.xmin) & 4294967295, {row}.cmin::text::int8)
        <= (age({row}.xmin) & 4294967295, event.cmin::text::int8)))";

// The transaction that loaded the header went on to $commits, so it was done with the main table.
inline constexpr Bytes was_loaded_atomically = "h.xmin = c.xmin AND h.cmin::text::int8 < c.cmin::text::int8";

// Whether kvilt itself wrote the row 0 (`c`) and the header (`h`). to_jsonb() reads the columns that old formats lack.
// Those have no stamps, but their releases wrote both rows in the transaction that created or upgraded the table.
// After that, only range tombstones changed the header. In format 2 they changed the row 0, which differs from a copy
// by the lock that the sweeper has left on the row -1 (`f`).
inline constexpr Bytes row_0_is_original = R"(to_jsonb(c) ->> 'gen' = c.xmin::text OR f.n < 4 AND c.xmin IN ({ddl})
    OR f.n = 2 AND to_jsonb(c) ->> 'gen' IS NOT NULL AND f.xmax <> '0')";
inline constexpr Bytes header_is_original = R"(to_jsonb(h) ->> 'stamp' = h.xmin::text OR f.n < 4 AND (h.xmin IN ({ddl})
    OR (f.n < 3 OR to_jsonb(h) ->> 'gen' IS NOT NULL) AND NOT {is_restoring}))";

// Returns a Boolean expression. `is_restoring` is one that tells whether pg_restore is connected.
inline std::string has_all_rows(const Tables& tables, const std::string& is_restoring) {
    const std::string ddl =
        "SELECT xmin FROM pg_catalog.pg_attribute WHERE attrelid = " + literal(tables.rows()) + "::regclass";
    const auto is_whole = [&](const char* row, Bytes is_original) {
        return tables.expand(is_original, {{"ddl", ddl}, {"is_restoring", is_restoring}}) + " OR " +
               tables.expand(load_has_ended, {{"row", row}});
    };
    return tables.expand("EXISTS (SELECT FROM {commits} f, {commits} c LEFT JOIN {rows} h ON k = {header_key} "
                         "WHERE f.id = -1 AND c.id = 0 AND ({atomic} OR ({first}) AND ({second})))",
                         {{"atomic", std::string(was_loaded_atomically)},
                          {"first", is_whole("h", header_is_original)},
                          {"second", is_whole("c", row_0_is_original)}});
}

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
