// The names of a store's objects on PostgreSQL, and the pieces of SQL that its queries and procedures share.
// docs/formats/remote.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

inline constexpr std::uint64_t format_version = 5;
inline constexpr std::uint64_t version_modulus = (std::uint64_t{1} << 61) - 1; // a prime

// The header is a row of the store's main table, so it is missing whenever that has been emptied or is being loaded.
// It is the only row without a value. In a row key, the second 0xFF would be followed by an eight-byte number.
// kvilt *stamps* it with the ID of each transaction that writes it. In a restored copy, the stamp differs from xmin.
inline constexpr Bytes header_key{"\xffkvilt:m\xffheader"};

// The header's `bounds` with a *watermark*: an unneeded null bitmap, which a rewrite of the table copies and a
// dump drops. If a server ever omits the bitmap, its rewrites need a confirmation: see restore_check.hpp.
inline constexpr Bytes watermarked_bounds =
    "(coalesce(bounds, ARRAY[''::bytea]) || NULL::bytea)[:coalesce(cardinality(bounds), 1)]";
inline constexpr Bytes has_watermark = "pg_column_size(h.bounds[:]) > pg_column_size(ARRAY(SELECT unnest(h.bounds)))";

// Encloses `text` in the first of the `special` characters, and doubles each of them inside.
inline std::string enclosed(Bytes text, Bytes special) {
    std::string result(1, special.front());
    for (const char c : text) result.append(special.contains(c) ? 2 : 1, c);
    return result + special.front();
}
inline std::string identifier(Bytes name) { return enclosed(name, "\""); }
inline std::string literal(Bytes text) { return "E" + enclosed(text, "'\\"); }

// The generation of the range tombstone that covers the row `r`, or NULL. `h` is the header.
inline constexpr Bytes covering_generation = "h.gens[width_bucket(r.k, h.bounds)]";

// Unlike NOT EXISTS, a scalar subquery is never planned as a hash of the whole table.
inline constexpr Bytes row_is_live = R"((r.v IS NOT NULL AND ({covering} > coalesce(r.gen, 0)) IS NOT TRUE
    AND (r.d IS NULL OR (SELECT true FROM {commits} m WHERE m.id = ~r.d) IS NULL)))";

// Statistics of a small or new table would lead to plans that get slower as it grows. Without row_security, a policy
// causes an error instead of hiding rows.
inline constexpr Bytes required_settings = R"(set_config('enable_seqscan', 'off', {local}),
    set_config('enable_bitmapscan', 'off', {local}), set_config('jit', 'off', {local}),
    set_config('plan_cache_mode', 'force_generic_plan', {local}), set_config('row_security', 'off', {local}),
    set_config('max_parallel_workers_per_gather', '0', {local}), set_config('client_min_messages', 'warning', {local}),
    CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', {local}) END)";

struct Tables {
    using Fields = std::vector<std::pair<Bytes, std::string>>;

    std::string schema{}; // empty until the first connection has resolved the search_path
    std::string table{};
    std::string primary_key{}; // the name of the index; likewise

    // Lower case is required, because SQL that is typed without quotes would mean another table otherwise.
    static Result<Tables> of(Bytes name) {
        const auto is_valid = [](Bytes part) {
            return !part.empty() && part.size() <= 50 &&
                   part.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == Bytes::npos;
        };
        const std::size_t dot = name.find('.');
        const std::string own(dot == Bytes::npos ? name : name.substr(dot + 1));
        if (!is_valid(own) || !is_valid(name.substr(0, dot)))
            return failure(Errc::invalid_option, "open store",
                           ".table must be a name or a schema.name, each with 1 to 50 lowercase letters, digits and "
                           "underscores");
        return Tables{dot == Bytes::npos ? "" : std::string(name.substr(0, dot)), own};
    }

    std::string named(const char* suffix) const {
        return (schema.empty() ? "" : identifier(schema) + ".") + identifier(table + suffix);
    }
    std::string rows() const { return named(""); }
    std::string commits() const { return named("$commits"); }

    // Replaces each {name} in `text` with one of `fields`, with a shared piece of SQL, or with an object of the store.
    std::string expand(Bytes text, const Fields& fields = {}) const {
        std::string sql;
        for (std::size_t open = 0; (open = text.find('{')) != Bytes::npos;) {
            const std::size_t close = text.find('}', open);
            sql.append(text.substr(0, open)).append(value_of(text.substr(open + 1, close - open - 1), fields));
            text.remove_prefix(close + 1);
        }
        return sql.append(text);
    }

private:
    std::string value_of(Bytes name, const Fields& fields) const {
        for (const auto& [field, value] : fields)
            if (field == name) return value;
        if (name == "rows") return rows();
        // True, and free at run time, but an error until a restore has loaded all rows and built their index.
        if (name == "is_complete")
            return literal(identifier(schema) + "." + identifier(primary_key)) + "::regclass IS NOT NULL";
        if (name == "header_key") return R"(E'\\377kvilt:m\\377header'::bytea)";
        if (name == "own_xid") return "pg_current_xact_id()::xid";
        if (name == "keep_stamp") return expand("stamp = CASE WHEN stamp = xmin THEN {own_xid} END");
        if (name == "watermarked") return std::string(watermarked_bounds);
        if (name == "format") return std::to_string(format_version);
        if (name == "live") return expand(row_is_live);
        if (name == "covering") return std::string(covering_generation);
        if (name == "local_settings") return expand(required_settings, {{"local", "true"}});
        if (name == "session_settings") return expand(required_settings, {{"local", "false"}});
        KVILT_ASSERT(name == "commits" || name == "apply" || name == "sweep");
        return named(("$" + std::string(name)).c_str());
    }
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
