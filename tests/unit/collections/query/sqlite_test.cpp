// A differential test: runs random queries, counts, pages, erases and inserts on a table and on SQLite, which must
// agree. KVILT_CAMPAIGN sets the number of queries.
#include <kvilt/codec/descending.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/detail/sim/random.hpp>
#include <kvilt/transaction.hpp>

#include "../../../databases/every_store.hpp"
#include "../../../from_environment.hpp"
#include <memory>
#include <optional>
#include <sqlite3.h>
#include <string>
#include <tuple>
#include <vector>

using namespace kvilt;

namespace {

struct Track {
    std::int32_t album = 0;
    std::uint8_t number = 0;
    std::optional<std::int8_t> year{};
    std::optional<std::string> composer{};
    Descending<std::uint8_t> plays{};
    std::optional<Descending<std::string>> label{};
    std::optional<Descending<std::int8_t>> side{};
    std::optional<std::int32_t> code{};
};
using Tracks = Table<Track, PrimaryKey<&Track::album, &Track::number>, kvilt::Index<&Track::year>,
                     kvilt::Index<&Track::composer, &Track::year>, kvilt::Index<&Track::plays, &Track::label>,
                     UniqueIndex<&Track::label, &Track::side>, UniqueIndex<&Track::code>>;
constexpr const char* schema = "CREATE TABLE tracks (album, number, year, composer, plays, label, side, code UNIQUE, "
                               "PRIMARY KEY (album, number), UNIQUE (label, side))";

using Ids = std::vector<long>;
long id_of(const Track& track) { return track.album * 1000L + track.number; }

// SQL literals. Strings are blobs, so that they can hold any byte.
std::string sql(int number) { return std::to_string(number); }
std::string sql(const std::string& text) {
    std::string hex = "x'";
    for (const char c : text) hex += {"0123456789abcdef"[c >> 4 & 15], "0123456789abcdef"[c & 15]};
    return hex + "'";
}
template <class T>
std::string sql(const Descending<T>& wrapped) {
    return sql(wrapped.value);
}
template <class T>
std::string sql(const std::optional<T>& value) {
    return value ? sql(*value) : "NULL";
}
template <class... Ts>
std::string sql(const std::tuple<Ts...>& values) {
    std::string list = std::apply([](const auto&... value) { return ((sql(value) + ',') + ...); }, values);
    list.back() = ')';
    return '(' + list;
}

class Sqlite {
public:
    Sqlite() { REQUIRE(sqlite3_open(":memory:", &db_) == SQLITE_OK); }
    Sqlite(const Sqlite&) = delete;
    ~Sqlite() { sqlite3_close(db_); }

    // Returns the first column of each row.
    Ids run(const std::string& statement) {
        Ids ids;
        const auto add = [](void* to, int, char** row, char**) {
            return static_cast<Ids*>(to)->push_back(std::stol(row[0])), 0;
        };
        if (sqlite3_exec(db_, statement.c_str(), add, &ids, nullptr) != SQLITE_OK)
            FAIL(statement << ": " << std::string(sqlite3_errmsg(db_)));
        return ids;
    }

private:
    sqlite3* db_ = nullptr;
};

// The SQL form of a query.
struct Select {
    std::vector<std::string> index{};
    std::string where = "1";
    bool reversed = false;
    int limit = -1;

    std::string text() const {
        std::string order;
        for (const std::string& column : index) {
            const bool descends = column == "plays" || column == "label" || column == "side";
            order += column + (descends != reversed ? " DESC" : "") + (reversed ? " NULLS LAST, " : " NULLS FIRST, ");
        }
        return "SELECT album * 1000 + number FROM tracks WHERE " + where + " ORDER BY " + order +
               (reversed ? "1 DESC" : "1") + " LIMIT " + sql(limit);
    }
};

class Campaign {
public:
    explicit Campaign(std::uint64_t seed) : random_(seed) { sqlite_.run(schema); }

    // Runs `steps` queries outside a transaction, or in one that commits or rolls back.
    void run(Database& store, const Tracks& tracks, int steps) {
        sqlite_.run("BEGIN");
        const int way = draw(4);
        if (way == 0) {
            Transaction<> t = begin_transaction(store).value();
            run_on(t.in(tracks), steps);
        } else if (way == 1) {
            transact(store, [&](auto& t) { run_on(t.in(tracks), steps); }, {.attempts_max = 1}).value();
        } else {
            run_on(tracks, steps);
        }
        sqlite_.run(way == 0 ? "ROLLBACK" : "COMMIT");
        REQUIRE(ids_in(tracks.query()) == sqlite_.run(Select().text()));
    }

    std::uint64_t queries_with_rows = 0;

private:
    int draw(unsigned count) { return static_cast<int>(random_.below(count)); }
    // Few values, so that rows tie. They include the limits of the fields, and values beyond them.
    int number() { return std::array{-200, -128, -1, 0, 1, 2, 3, 127, 255, 300}[random_.below(10)]; }
    std::string text() {
        std::string bytes;
        for (int size = draw(3); size > 0; --size) bytes += "\0\1a\xff"[draw(4)];
        return bytes;
    }
    template <class T>
    std::optional<T> or_null(T value, unsigned one_in = 3) {
        return draw(one_in) == 0 ? std::nullopt : std::optional(value);
    }

    template <class Rows>
    static Ids ids_in(const Rows& rows) {
        Ids ids;
        for (const Track& track : rows) ids.push_back(id_of(track));
        return ids;
    }

    void run_on(Tracks tracks, int steps) {
        for (; steps > 0; --steps) {
            if (sqlite_.run("SELECT count(*) FROM tracks")[0] < 40) insert(tracks);
            ask(tracks);
        }
    }

    void insert(Tracks& tracks) {
        const auto small = [&] { return static_cast<std::int8_t>(number()); };
        const auto byte = [&] { return static_cast<std::uint8_t>(number()); };
        const Track row{number(), byte(),          or_null(small()), or_null(text()),
                        byte(),   or_null(text()), or_null(small()), or_null(number())};
        const std::string values =
            sql(std::tie(row.album, row.number, row.year, row.composer, row.plays, row.label, row.side, row.code));
        INFO(values);
        const Result<void> inserted = tracks.insert(row);
        REQUIRE(inserted.ok() != sqlite_.run("INSERT OR IGNORE INTO tracks VALUES " + values + " RETURNING 1").empty());
        if (inserted.ok()) return;
        std::string taken; // a row can violate several constraints, so check the one that the error names
        if (tracks.violates<&Track::album, &Track::number>(inserted.error()))
            taken += "(album, number) = " + sql(std::tie(row.album, row.number));
        if (tracks.violates<&Track::label, &Track::side>(inserted.error()))
            taken += "(label, side) = " + sql(std::tie(row.label, row.side));
        if (tracks.violates<&Track::code>(inserted.error())) taken += "code = " + sql(row.code);
        REQUIRE(sqlite_.run(Select{.where = taken}.text()).size() == 1);
    }

    void ask(Tracks& tracks) {
        const auto plain = [&] { return number(); };
        const auto nullable = [&] { return or_null(number(), 12); };
        const auto nullable_text = [&] { return or_null(text(), 12); };
        const int n = number();
        const std::optional<int> maybe = or_null(n);
        const std::optional<std::string> name = or_null(text());
        const auto with = [&](const auto& query, Select select, const char* next, auto bound) {
            const auto refined = add_conditions(query, select, next, bound);
            check(tracks, refined, select);
        };
        // clang-format off
        switch (draw(15)) {
        case 0: return with(tracks.query(), {}, "album", plain);
        case 1: return with(tracks.query(), {}, "(album, number)", [&] { return std::tuple{number(), number()}; });
        case 2: return with(tracks.query(n), {{}, "album = " + sql(n)}, "number", plain);
        case 3: return with(tracks.by<&Track::year>(), {{"year"}}, "year", nullable);
        case 4: return with(tracks.by<&Track::year>(), {{"year"}}, "(year, album)",
                            [&] { return std::tuple{nullable(), number()}; });
        case 5: return with(tracks.by<&Track::year>(maybe), {{}, "year IS " + sql(maybe)}, "album", plain);
        case 6: return with(tracks.by<&Track::composer>(), {{"composer", "year"}}, "composer", nullable_text);
        case 7: return with(tracks.by<&Track::composer>(name), {{"year"}, "composer IS " + sql(name)}, "year", plain);
        case 8: return with(tracks.by<&Track::plays>(), {{"plays", "label"}}, "plays", plain);
        case 9: return with(tracks.by<&Track::plays>(n), {{"label"}, "plays = " + sql(n)}, "label", nullable_text);
        case 10: return with(tracks.by<&Track::label>(), {{"label", "side"}}, "label", nullable_text);
        case 11: return with(tracks.by<&Track::label>(name), {{"side"}, "label IS " + sql(name)}, "side", nullable);
        case 12: return with(tracks.by<&Track::code>(), {{"code"}}, "code", nullable);
        case 13: return check(tracks, tracks.by<&Track::code>(maybe), {{}, "code IS " + sql(maybe)});
        default: return check(tracks, tracks.by<&Track::code>(n), {{}, "code = " + sql(n)});
        }
        // clang-format on
    }

    template <class Rows, class DrawBound>
    Rows add_conditions(Rows query, Select& select, const std::string& next, DrawBound bound) {
        const auto add = [&](Rows refined, const std::string& condition) {
            query = std::move(refined);
            select.where += " AND " + condition;
        };
        for (int count = (draw(5) + 2) / 3; count > 0; --count) {
            const auto a = bound();
            const int kind = draw(6);
            if (kind == 0) add(query.less_than(a), next + " < " + sql(a));
            if (kind == 1) add(query.at_most(a), next + " <= " + sql(a));
            if (kind == 2) add(query.at_least(a), next + " >= " + sql(a));
            if (kind == 3) add(query.greater_than(a), next + " > " + sql(a));
            if (const auto b = std::max(a, bound()); kind == 4)
                add(query.between(a, b), next + " BETWEEN " + sql(a) + " AND " + sql(b));
            if constexpr (requires { a->size(); })
                if (kind == 5 && a) add(query.prefix(*a), "instr(" + next + ", " + sql(*a) + ") = 1");
        }
        return query;
    }

    template <class Rows>
    void check(Tracks& tracks, Rows query, Select select) {
        static_cast<void>(query.reverse().limit(1)); // must leave `query` as it is
        select.reversed = draw(2) == 0;
        if (select.reversed) query = query.reverse();
        const int action = draw(12);
        const bool pages = action < 3;
        if (!pages && draw(2) == 0) query = query.limit(select.limit = draw(6));
        INFO("action " << action << " on " << select.text());
        const Ids expected = sqlite_.run(select.text());
        queries_with_rows += !expected.empty();
        if (pages) {
            REQUIRE(read_pages(query) == expected);
        } else if (action < 6) {
            REQUIRE(query.count().value() == expected.size());
        } else if (action < 10) {
            REQUIRE(ids_in(query) == expected);
        } else if (action == 10) {
            const std::optional<Track> first = query.first().value();
            REQUIRE((first ? !expected.empty() && id_of(*first) == expected[0] : expected.empty()));
        } else {
            tracks.erase(query).value();
            sqlite_.run("DELETE FROM tracks WHERE album * 1000 + number IN (" + select.text() + ")");
            REQUIRE(ids_in(tracks.query()) == sqlite_.run(Select().text()));
        }
    }

    template <class Rows>
    Ids read_pages(const Rows& query) {
        Ids ids;
        Page<Track> page;
        do {
            const std::size_t size = 1 + random_.below(8);
            page = query.after(PageToken(page.next.text())).limit(size).page().value();
            REQUIRE((page.next.empty() ? page.rows.size() <= size : page.rows.size() == size));
            for (const Track& track : page.rows) ids.push_back(id_of(track));
        } while (!page.next.empty());
        REQUIRE(query.after(page.next).count().value() == 0);
        return ids;
    }

    kvilt::testing::sim::detail::DeterministicRandom random_;
    Sqlite sqlite_{};
};

} // namespace

TEST_CASE_ON(every_store, "random queries and erases agree with SQLite") {
    constexpr int block = 20;
    const std::uint64_t queries = site.scaled(from_environment("KVILT_CAMPAIGN", 10'000));
    Campaign campaign(from_environment("KVILT_SEED", 1) + site.kind());
    Database store = site.open();
    const Tracks tracks = Tracks::open(store, "tracks").value();
    for (std::uint64_t done = 0; done < queries; done += block) {
        campaign.run(store, tracks, block);
        if (done % 2'000 == 500) store.compact().value();
    }
    CHECK(tracks.verify().ok());
    CHECK(campaign.queries_with_rows > queries / 2);
    MESSAGE(queries << " queries agreed, of which " << campaign.queries_with_rows << " matched rows");
}
