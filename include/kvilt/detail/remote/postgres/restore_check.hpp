// The SQL that decides whether a store without valid stamps has all of its rows.
// docs/decisions/0128-require-evidence-that-a-restore-has-ended.md
//
// A load may commit any number of times, stall or abort, and a dump has no end marker. Neither time nor the absence of
// a tool therefore counts as evidence. Only the order of committed writes does, which all users and standbys can see.
#pragma once

#include <kvilt/detail/remote/postgres/tables.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// No dump includes the comment on a table's row type, so no restore can repeat this.
inline constexpr Bytes confirm_restore = "COMMENT ON TYPE {rows} IS 'restored'";

// Whether one of three events has followed the writing of {row}:
//   - The primary key was added, which is how a full restore ends.
//   - The TOAST table was replaced, which is how an atomic rewrite by ALTER TABLE or pg_repack ends. The watermark
//     shows that its source was not loaded from a dump.
//   - The operator has run confirm_restore.
// Unlike pg_class and pg_index, these catalogue rows are not touched by GRANT, REINDEX, CLUSTER or VACUUM FULL.
// pg_upgrade writes them anew, and is recognized by a table that is younger than its rows.
inline constexpr Bytes load_has_ended = R"(EXISTS (SELECT FROM (
        SELECT xmin, cmin FROM pg_catalog.pg_depend WHERE (classid, objid) IN (
            SELECT tableoid, oid FROM pg_catalog.pg_constraint WHERE conrelid = {relation} AND contype = 'p'
                AND (is_old OR age({row}.xmin) & 4294967295 <= (SELECT age(xmin) & 4294967295
                    FROM pg_catalog.pg_attribute WHERE attrelid = {relation} AND attname = 'ctid'))
            UNION ALL SELECT tableoid, reltoastrelid FROM pg_catalog.pg_class WHERE oid = {relation}
                AND {trusts_rewrite})
        UNION ALL SELECT d.xmin, d.cmin FROM pg_catalog.pg_description d JOIN pg_catalog.pg_class t ON objoid = reltype
            WHERE t.oid = {main} AND description = 'restored') event
    WHERE (age(event.xmin) & 4294967295, {row}.cmin::text::int8)
        <= (age({row}.xmin) & 4294967295, event.cmin::text::int8)))";

// `h` is the header, and `c` and `f` are the rows 0 and -1. to_jsonb() reads the columns that old formats lack.
inline constexpr Bytes both_tables_are_whole = R"(EXISTS (
    SELECT FROM {rows} h RIGHT JOIN {commits} c ON k = {header_key}, {commits} f,
        LATERAL (SELECT f.n < 4 AND to_jsonb(h) -> 'stamp' IS NULL AS is_old) layout
    WHERE f.id = -1 AND c.id = 0 AND (
        (to_jsonb(h) ->> 'stamp' = h.xmin::text OR {rows_ended} OR is_old AND ({old_header})) AND
        (to_jsonb(c) ->> 'gen' = c.xmin::text OR {commits_ended} OR is_old AND ({old_row_0}))
        OR f.n < 3 AND {rows_ended_after_row_0})))";

// Old formats have no stamps, but their releases wrote both rows in the transaction that created or upgraded the table.
// After that, only range tombstones changed the header. In format 2 they changed the row 0, which differs from a copy
// by the lock that the sweeper has left on the row -1.
inline constexpr Bytes old_header_is_original =
    "h.xmin IN ({ddl}) OR (f.n < 3 OR to_jsonb(h) ->> 'gen' IS NOT NULL) AND NOT {is_restoring}";
inline constexpr Bytes old_row_0_is_original =
    "c.xmin IN ({ddl}) OR f.n = 2 AND to_jsonb(c) ->> 'gen' IS NOT NULL AND f.xmax <> '0'";

// Returns a Boolean expression for a store of `format`. `is_restoring` tells whether pg_restore is connected.
inline std::string has_all_rows(const Tables& tables, std::uint64_t format, const std::string& is_restoring) {
    const std::string main = literal(tables.rows()) + "::regclass";
    const auto has_ended = [&](const std::string& relation, const char* row) {
        return tables.expand(load_has_ended, {{"relation", relation},
                                              {"row", row},
                                              {"main", main},
                                              {"trusts_rewrite", std::string(format < 4 ? "is_old" : has_watermark)}});
    };
    const Tables::Fields old{{"ddl", "SELECT xmin FROM pg_catalog.pg_attribute WHERE attrelid = " + main},
                             {"is_restoring", is_restoring}};
    return tables.expand(both_tables_are_whole, {{"rows_ended", has_ended(main, "h")},
                                                 {"commits_ended", has_ended("c.tableoid", "c")},
                                                 {"rows_ended_after_row_0", has_ended(main, "c")},
                                                 {"old_header", tables.expand(old_header_is_original, old)},
                                                 {"old_row_0", tables.expand(old_row_0_is_original, old)}});
}

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
