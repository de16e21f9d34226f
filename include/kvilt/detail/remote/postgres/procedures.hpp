// The two stored procedures that make all changes to a store on PostgreSQL.
// docs/decisions/0124-commit-on-postgresql-in-one-procedure-call.md
//
// A procedure starts once the server has all of its arguments, and commits by itself. No lock therefore ever waits for
// the client or the network.
//
// A row is *live* unless one of two kinds of record hides it:
//   - A range tombstone. The header maps each key to a generation, and hides its row if that has a lower one.
//   - An expiry marker in the $commits table, which hides all rows with one deadline. A table's row and its index
//     entries share a deadline.
//
// Invariants:
//   1. A commit reads the header after it has taken its Gates, so the tombstones over its keys cannot grow meanwhile.
//      It gives new rows the latest generation, so that a tombstone which has been removed does not hide them from
//      someone who still has the old header.
//   2. Whoever relies on an expiry, or deletes only some of the rows with a deadline, commits a marker for it.
//   3. A commit looks for markers again once it holds all row locks, so it never overwrites the work of a commit that
//      regarded its guards as expired.
//   4. A tombstone or marker is removed only after all rows that it hides.
//   5. Locks are taken in this order: gates, rows by key, the header, markers by deadline, the session. The sweeper
//      waits only for markers.
//   6. Nothing changes while a restore has yet to load one of the tables. A stamped header stands for the first, and
//      the commit's session or the row 0 for the second.
//
// Existing stores keep the procedures that they have, so any change to them needs a new format_version.
#pragma once

#include <kvilt/detail/remote/postgres/tables.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// The operations on one key. Those with a condition roll the commit back if it does not hold.
enum class KeyStep : char {
    put = 'p',
    put_if_absent = 'i',
    put_if_same = 'u',
    erase = 'e',
    erase_and_lock = 'x', // also keeps others from inserting the key
    erase_if_same = 'd',
    check_absent = 'a',
    check_same = 'c',
    check_same_and_lock = 's',
};

enum class CommitStatus : std::uint8_t { applied, applied_with_tombstone, rejected, no_session, wrong_server };
enum class SweepStatus : std::uint8_t { done, more, blocked };

// A direct connection has made the settings once, and passes no lock timeout.
inline constexpr Bytes pooled_prologue = R"(IF lock_ms IS NOT NULL THEN
        IF current_setting('transaction_isolation') <> 'read committed' THEN
            COMMIT;
            SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
        END IF;
        ok := num_nulls({local_settings}, set_config('lock_timeout', lock_ms::text, true)) >= 0;
    END IF;)";

// Finds out, without keeping a lock, whether another commit holds a row that this one writes: see Gates.
inline constexpr Bytes choose_gates = R"(IF contended_gates IS NOT NULL THEN
        BEGIN
            PERFORM FROM {rows} WHERE xmax <> '0' AND k = ANY (ARRAY(SELECT own FROM unnest(keys) WITH ORDINALITY
                one (own, place) WHERE chr(get_byte(steps, place::int - 1)) NOT IN ('a', 'c', 's'))) FOR UPDATE NOWAIT;
            IF FOUND THEN RAISE raise_exception; END IF;
        EXCEPTION WHEN raise_exception THEN NULL; WHEN lock_not_available THEN gates := contended_gates;
        END;
    END IF;)";

// See Gates::Mode. Expressions cost a fraction of PERFORM. Only a session lock can be released early, so the handler
// makes sure that none outlives an error.
inline constexpr Bytes take_gates = R"(BEGIN
        FOREACH g IN ARRAY gates LOOP
            CONTINUE WHEN CASE g & 7
                WHEN 2 THEN pg_advisory_xact_lock_shared(g - 2) IS NULL OR pg_advisory_lock(g + 6) IS NULL
                    OR pg_advisory_unlock(g + 6)
                WHEN 0 THEN pg_advisory_xact_lock_shared(g) IS NOT NULL
                WHEN 1 THEN pg_advisory_xact_lock(g - 1) IS NOT NULL END;
            ok := CASE g & 7
                WHEN 3 THEN pg_advisory_lock(g - 3) IS NULL OR pg_advisory_xact_lock_shared(g + 5) IS NULL
                    OR pg_advisory_unlock(g - 3)
                WHEN 4 THEN pg_advisory_xact_lock(g - 4) IS NULL OR pg_advisory_xact_lock(g + 4) IS NOT NULL
                ELSE CASE WHEN pg_try_advisory_lock_shared(g - 5) THEN pg_advisory_unlock_shared(g - 5)
                    ELSE pg_advisory_xact_lock_shared(g - 5) IS NOT NULL END END;
        END LOOP;
    EXCEPTION WHEN query_canceled OR others THEN
        PERFORM pg_advisory_unlock(CASE g & 7 WHEN 2 THEN g + 6 WHEN 3 THEN g - 3 END);
        RAISE;
    END;)";

inline constexpr Bytes upsert_row = R"(INSERT INTO {rows} AS r (k, v, d, ver, gen)
                VALUES (keys[i], new_values[i], new_deadlines[i], version, h.gen)
                ON CONFLICT (k) DO UPDATE SET v = excluded.v, d = excluded.d, ver = excluded.ver, gen = excluded.gen)";

// Compares a value and a deadline (-1 for none) or, without a value, a version. Markers are left to the final check.
inline constexpr Bytes row_is_same = R"(r.k = keys[i] AND ({covering} > coalesce(r.gen, 0)) IS NOT TRUE
                AND CASE r.v = old_values[i] WHEN true THEN coalesce(r.d, -1) WHEN false THEN NULL ELSE r.ver END
                    = old_numbers[i])";

inline constexpr Bytes run_key_steps = R"(FOR i IN 1 .. length(steps) LOOP
        step := get_byte(steps, i - 1);
        IF step = ascii('c') THEN
            PERFORM FROM {rows} r WHERE {same};
        ELSIF step = ascii('u') THEN
            UPDATE {rows} r SET v = new_values[i], d = new_deadlines[i], ver = version WHERE {same};
        ELSIF step = ascii('p') THEN
            {upsert};
        ELSIF step = ascii('i') THEN
            {upsert} WHERE NOT {live};
        ELSIF step = ascii('d') THEN
            DELETE FROM {rows} r WHERE {same};
        ELSIF step = ascii('s') THEN
            PERFORM FROM {rows} r WHERE {same} FOR SHARE;
        ELSIF step = ascii('a') THEN
            PERFORM WHERE NOT EXISTS (SELECT FROM {rows} r WHERE r.k = keys[i] AND {live});
        ELSE
            DELETE FROM {rows} WHERE k = keys[i];
            CONTINUE WHEN FOUND OR step = ascii('e');
            {upsert};
            DELETE FROM {rows} WHERE k = keys[i];
        END IF;
        EXIT attempt WHEN NOT FOUND;
    END LOOP;)";

// The end of the next 256 rows or 16 MiB to delete, from `low` up to `high`.
inline constexpr Bytes end_of_chunk = R"(coalesce((SELECT k FROM (SELECT k, sum(size) OVER (ORDER BY k) - size AS total
                FROM (SELECT k, greatest(pg_column_size(v), 65536) AS size FROM {rows} WHERE k >= low AND k < high
                    ORDER BY k LIMIT 257) head) sized WHERE total >= 256 * 65536 ORDER BY k LIMIT 1), high))";

// Maps the keys from `low` to `high` to the generation {to}, unless theirs is newer than `g`.
inline constexpr Bytes set_tombstone = R"(UPDATE {rows} c SET {keep_stamp}, (bounds, gens) = (
            SELECT CASE WHEN c.stamp = c.xmin THEN {watermarked} ELSE bounds END, gens FROM (
                SELECT array_agg(b ORDER BY b) AS bounds, array_agg(now ORDER BY b) AS gens FROM (
                    SELECT b, now, lag(now, 1, 0::int8) OVER (ORDER BY b) AS previous FROM (
                        SELECT b, CASE WHEN b >= low AND b < high AND was <= g THEN {to} ELSE was END AS now FROM (
                            SELECT DISTINCT b, coalesce(c.gens[width_bucket(b, c.bounds)], 0) AS was
                            FROM unnest(c.bounds || low || high) b) old_map) new_map) edges
                WHERE now <> previous) arrays) WHERE k = {header_key})";

// The commit's own rows may lie in an erased range, and survive it.
inline constexpr Bytes erase_ranges = R"(FOR i IN 1 .. cardinality(erased) BY 2 LOOP
        low := erased[i];
        high := erased[i + 1];
        stop_at := coalesce(stop_at, clock_timestamp() + step_ms * interval '1 ms');
        LOOP
            middle := {chunk};
            DELETE FROM {rows} WHERE k >= low AND k < middle AND ver <> version AND v IS NOT NULL;
            low := middle;
            EXIT WHEN low = high OR clock_timestamp() > stop_at;
        END LOOP;
        IF low < high THEN
            UPDATE {rows} SET {keep_stamp}, gen = greatest(gen, (SELECT gen FROM {commits} WHERE id = -1), 0) + 1
                WHERE k = {header_key} RETURNING gen INTO g;
            {set_tombstone};
            UPDATE {rows} SET gen = g WHERE ver = version
                AND k = ANY (ARRAY(SELECT own FROM unnest(keys) own WHERE own >= low AND own < high));
            success := 1;
        END IF;
    END LOOP;)";

// See CommitCall. Arrays that only some commits need are NULL in the others.
inline constexpr Bytes apply_parameters = R"(store int8, lock_ms int8, step_ms int8, session int8, next_session int8,
    number int8, version int8, gates int8[], steps bytea, keys bytea[], old_values bytea[], old_numbers int8[],
    new_values bytea[], new_deadlines int8[], guarded bytea[], sums int8[], erased bytea[], unexpired int8[],
    expired int8[], valid_until int8, contended_gates int8[], claim int8, INOUT status int8, INOUT clock timestamptz)";

// A table may have the name of a variable.
inline constexpr Bytes apply_body = R"(#variable_conflict use_variable
DECLARE
    h record; g int8; step int; ok bool; success int8; low bytea; middle bytea; high bytea; stop_at timestamptz;
BEGIN
<<attempt>> BEGIN
    {prologue}
    IF claim IS NOT NULL THEN ok := pg_advisory_xact_lock(claim) IS NULL OR pg_advisory_unlock(claim); END IF;
    {choose_gates}
    {take_gates}
    SELECT gen, bounds, gens INTO h FROM {rows} WHERE stamp = xmin AND k = {header_key} AND ver = store;
    IF NOT FOUND OR current_setting('transaction_read_only') = 'on' THEN
        status := 4;
        EXIT attempt;
    END IF;
    IF sums IS NOT NULL THEN
        FOR i IN 1 .. cardinality(sums) LOOP
            PERFORM FROM {rows} r WHERE r.k >= guarded[2 * i - 1] AND r.k < guarded[2 * i] AND {live}
                HAVING coalesce(sum(r.ver), 0) % {modulus} = sums[i];
            EXIT attempt WHEN NOT FOUND;
        END LOOP;
    END IF;
    {run_key_steps}
    IF coalesce(cardinality(erased), cardinality(expired), cardinality(unexpired)) > 0 THEN
        IF erased IS NOT NULL THEN {erase_ranges} END IF;
        IF expired IS NOT NULL THEN
            INSERT INTO {commits} (id, n, used) SELECT unnest(expired), 0, now() ON CONFLICT (id) DO NOTHING;
        END IF;
        EXIT attempt WHEN clock_timestamp() >= to_timestamp(0) + valid_until * interval '1 us'
            OR EXISTS (SELECT FROM {commits} WHERE id = ANY (unexpired));
    END IF;
    UPDATE {commits} SET id = next_session, n = number, used = now() WHERE id = session AND n < number;
    IF NOT FOUND THEN
        status := 3;
        EXIT attempt WHEN session IS NOT NULL;
        INSERT INTO {commits} (id, n, used) SELECT next_session, 0, now() FROM {commits} WHERE id = 0 AND n = store;
        status := 4;
        EXIT attempt WHEN NOT FOUND;
    END IF;
    status := coalesce(success, 0);
    clock := clock_timestamp();
    COMMIT;
    RETURN;
END;
    status := coalesce(status, 2);
    clock := clock_timestamp();
    ROLLBACK;
END)";

// Works on the oldest tombstone. The position is kept in the row -1, because every read visits the header's versions.
inline constexpr Bytes sweep_tombstone = R"(SELECT h.bounds[i], h.bounds[i + 1], h.gens[i] INTO first_key, high, g
            FROM generate_subscripts(h.gens, 1) i WHERE h.gens[i] > 0 ORDER BY h.gens[i], i LIMIT 1;
        SELECT greatest(first_key, CASE WHEN gen = g THEN bounds[1] END) INTO low
            FROM {commits} WHERE id = -1 FOR UPDATE SKIP LOCKED;
        IF FOUND THEN
            status := 1;
            WHILE low < high AND status = 1 LOOP
                middle := {chunk};
                DELETE FROM {rows} WHERE ctid = ANY (ARRAY(SELECT ctid FROM {rows}
                    WHERE k >= low AND k < middle AND coalesce(gen, 0) < g FOR UPDATE SKIP LOCKED));
                PERFORM FROM {rows} WHERE k >= low AND k < middle AND coalesce(gen, 0) < g LIMIT 1;
                IF FOUND THEN status := 2; ELSE low := middle; END IF;
                EXIT WHEN clock_timestamp() > now() + step_ms * interval '1 ms';
            END LOOP;
            UPDATE {commits} SET gen = g, bounds = ARRAY[low]
                WHERE id = -1 AND (gen, bounds[1]) IS DISTINCT FROM (g, low);
            IF low >= high THEN
                low := first_key;
                PERFORM FROM {rows} WHERE k = {header_key} FOR UPDATE SKIP LOCKED;
                IF FOUND THEN
                    {clear_tombstone};
                    UPDATE {commits} SET bounds = NULL WHERE id = -1;
                ELSE
                    status := 2;
                END IF;
            END IF;
        END IF;)";

// A client whose clock is ahead must not delete rows early, so the server's counts too. Markers are ordered by
// descending deadline, and those of swept deadlines go first.
inline constexpr Bytes sweep_expired = R"(g := least(client_us, (extract(epoch FROM now()) * 1000000)::int8) - grace_us;
        WITH gone AS (DELETE FROM {rows} WHERE k = ANY (ARRAY(
            SELECT k FROM (SELECT k, sum(size) OVER (ROWS UNBOUNDED PRECEDING) - size AS total FROM (
                SELECT k, pg_column_size(v) AS size FROM {rows} WHERE d <= g ORDER BY d LIMIT 1000
                FOR UPDATE SKIP LOCKED) head) sized WHERE total < 1 << 24)) RETURNING d, pg_column_size(v) AS size)
        SELECT array_agg(DISTINCT d ORDER BY d), count(*) = 1000 OR sum(size) >= 1 << 24 INTO deadlines, ok FROM gone;
        INSERT INTO {commits} (id, n, used) SELECT ~one, 0, now() FROM unnest(deadlines) one
            WHERE (SELECT true FROM {rows} WHERE d = one LIMIT 1) ON CONFLICT (id) DO NOTHING;
        WITH gone AS (DELETE FROM {commits} WHERE id = ANY (ARRAY(
            SELECT id FROM {commits} m WHERE id < -1 AND (SELECT true FROM {rows} WHERE d = ~m.id LIMIT 1) IS NULL
            ORDER BY id DESC LIMIT 1000 FOR UPDATE SKIP LOCKED)) RETURNING id)
        SELECT CASE WHEN ok OR count(*) = 1000 THEN 1 ELSE status END INTO status FROM gone;
        PERFORM FROM {commits} WHERE id = -1
            AND used NOT BETWEEN now() - interval '1 hour' AND now() + interval '1 hour' FOR UPDATE SKIP LOCKED;
        IF FOUND THEN
            UPDATE {commits} SET used = now() WHERE id = -1;
            DELETE FROM {commits} WHERE id = ANY (ARRAY(
                SELECT id FROM {commits} WHERE id > 0 AND used < now() - interval '1 day' FOR UPDATE SKIP LOCKED));
        END IF;)";

inline constexpr Bytes sweep_parameters =
    "store int8, lock_ms int8, step_ms int8, client_us int8, grace_us int8, INOUT status int8";

// It changes nothing that clients can see, so it need not wait for a standby.
inline constexpr Bytes sweep_body = R"(#variable_conflict use_variable
DECLARE
    h record; g int8; ok bool; first_key bytea; low bytea; middle bytea; high bytea; deadlines int8[];
BEGIN
    {prologue}
    status := 0;
    SELECT bounds, gens INTO h FROM {rows} WHERE stamp = xmin AND k = {header_key} AND ver = store
        AND has_table_privilege(tableoid, 'DELETE') AND EXISTS (SELECT FROM {commits} WHERE id = 0 AND n = store);
    IF NOT FOUND OR current_setting('transaction_read_only') = 'on' THEN RETURN; END IF;
    SET LOCAL synchronous_commit = local;
    IF h.gens IS NOT NULL THEN
        {sweep_tombstone}
    END IF;
    IF client_us IS NOT NULL THEN
        {sweep_expired}
    END IF;
    COMMIT;
END)";

inline constexpr Bytes format_tag = "/* format {format} */";

// Returns the PL/pgSQL that creates both procedures for the tables' owner. They run with their caller's permissions.
inline std::string create_procedures(const Tables& tables) {
    Tables::Fields parts{{"modulus", std::to_string(version_modulus)},
                         {"set_tombstone", tables.expand(set_tombstone, {{"to", "g"}})},
                         {"clear_tombstone", tables.expand(set_tombstone, {{"to", "0"}})}};
    const std::pair<Bytes, Bytes> pieces[]{
        {"prologue", pooled_prologue},   {"choose_gates", choose_gates}, {"take_gates", take_gates},
        {"upsert", upsert_row},          {"same", row_is_same},          {"run_key_steps", run_key_steps},
        {"chunk", end_of_chunk},         {"erase_ranges", erase_ranges}, {"sweep_tombstone", sweep_tombstone},
        {"sweep_expired", sweep_expired}};
    for (const auto& [name, text] : pieces) parts.emplace_back(name, tables.expand(text, parts));
    const auto create = [&](const char* suffix, Bytes parameters, Bytes body) {
        const std::string name = "PROCEDURE " + tables.named(suffix) + "(" + std::string(parameters) + ")";
        return "CREATE " + name + " LANGUAGE plpgsql AS " +
               literal(tables.expand(format_tag) + tables.expand(body, parts)) + "; GRANT EXECUTE ON " + name +
               " TO PUBLIC; BEGIN EXECUTE " + literal("ALTER " + name + " OWNER TO ") +
               " || (SELECT relowner::regrole::text FROM pg_catalog.pg_class WHERE oid = " + literal(tables.rows()) +
               "::regclass); EXCEPTION WHEN insufficient_privilege THEN NULL; END;";
    };
    return create("$apply", apply_parameters, apply_body) + create("$sweep", sweep_parameters, sweep_body);
}

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
