// Tests the conditions that SQLite has no counterpart for, or that sqlite_test.cpp does not generate.
#include <kvilt/bulk_load.hpp>
#include <kvilt/codec/calendar.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/codec/key_range.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include "../../../databases/every_store.hpp"
#include <chrono>

using namespace kvilt;

namespace {

struct Note {
    int id = 0;
    std::optional<std::chrono::sys_seconds> deleted_at{};
    std::vector<std::optional<int>> scores{};
    std::optional<CaseInsensitive> title{};
};
using Notes = Table<Note, PrimaryKey<&Note::id>, kvilt::Index<&Note::deleted_at>, kvilt::Index<&Note::scores>,
                    UniqueIndex<&Note::title>>;

} // namespace

TEST_CASE_ON(every_store, "an empty optional satisfies no condition on times or elements or custom keys") {
    using std::chrono::sys_days;
    Database store = site.open();
    auto notes = Notes::open(store, "notes").value();
    notes.insert({1, std::nullopt, {std::nullopt, 9}, std::nullopt}).value();
    notes.insert({2, sys_days(), {std::nullopt, 1}, "Ann"}).value();
    CHECK(notes.by<&Note::scores>().less_than(5).count() == 1);
    CHECK(notes.by<&Note::scores>(std::nullopt).count() == 2);
    CHECK(notes.by<&Note::title>().prefix("").count() == 1);
    CHECK(notes.by<&Note::title>().prefix("aN").first().required().id == 2);
    CHECK(notes.by<&Note::deleted_at>().at_least(std::nullopt).count() == 0);
    notes.erase(notes.by<&Note::deleted_at>().less_than(sys_days::max())).value();
    CHECK(notes.query().reverse().first().required().id == 1);
}

TEST_CASE_ON(every_store, "a range erase of a map spares the empty key") {
    using Name = std::optional<std::string>;
    Database store = site.open();
    auto map = Map<Name, int>::open(store, "map").value();
    for (const Name& name : {Name(), Name(""), Name("a"), Name("ab"), Name("b")}) map.put(name, 0).value();
    CHECK(map.query().prefix("a").count() == 2);
    CHECK(map.query().greater_than(std::string_view("a")).count() == 2);
    map.erase(map.query().at_most("ab")).value();
    CHECK(map.count() == 2);
    CHECK(map.contains(std::nullopt).value());
    CHECK(prefix<Name>("a").contains(key<Name>(Name("ab"))));
    CHECK(!prefix<Name>("").contains(key<Name>(Name())));
}

TEST_CASE_ON(disk, "a trim never erases the rows that it was meant to keep") {
    Database store = site.open();
    auto map = Map<int, int>::open(store, "map").value();
    for (int n = 0; n < 5; ++n) map.put(n, n).value();
    const auto newest = map.query().reverse();
    const PageToken rest = newest.limit(10).page().value().next;
    CHECK(map.erase(newest.after(rest)).ok());
    CHECK(map.erase(newest.after(PageToken(rest.text()))).error() == Errc::invalid_argument);
    CHECK(map.erase(newest.limit(3).reverse()).error() == Errc::invalid_argument);
    CHECK(map.count() == 5);
}

TEST_CASE_ON(disk, "a bound of several descending fields compares their values") {
    Database store = site.open();
    auto map = Map<std::pair<Descending<int>, Descending<std::uint8_t>>, int>::open(store, "map").value();
    for (int n = 0; n < 9; ++n) map.put(std::pair(n / 3, n % 3), n).value();
    CHECK(map.query().less_than(std::pair(1, 1)).first().required().second == 3);
    CHECK(map.query().at_least(std::pair(1, 300)).count() == 3);
    CHECK(map.query().between(std::tuple(1), std::pair(1, 1)).count() == 2);
}

TEST_CASE_ON(disk, "an error names the violated constraint and its table") {
    Database store = site.open();
    auto notes = Notes::open(store, "notes").value();
    auto drafts = Notes::open(store, "drafts").value();
    notes.insert({.id = 1, .title = "Ann"}).value();
    CHECK(notes.insert({.id = 1}).error().constraint == "notes(id)");
    const Error taken = notes.put({.id = 2, .title = "ann"}).error();
    CHECK(notes.violates<&Note::title>(taken));
    CHECK(!notes.violates<&Note::id>(taken));
    CHECK(!drafts.violates<&Note::title>(taken));

    const auto load_with = [&](const Note& second) {
        BulkLoad load(store);
        load.in(drafts).put({.id = 1, .title = "Ann"});
        load.in(drafts).put(second);
        return load.commit().error().constraint;
    };
    CHECK(load_with({.id = 1}) == "drafts(id)");
    CHECK(load_with({.id = 2, .title = "ann"}) == "drafts(title)");

    auto unindexed = [&] { return Table<Note, PrimaryKey<&Note::id>>::open(store, "old").value(); };
    for (const int id : {1, 2}) unindexed().insert({.id = id, .title = "Ann"}).value();
    CHECK(Notes::open(store, "old").error().constraint == "old(title)");
}

TEST_CASE_ON(disk, "a time beyond the range of its field does not wrap around") {
    using namespace std::chrono;
    Database store = site.open();
    const year_month_day today = 2024y / 5 / 1, never = 9999y / 12 / 31;

    auto events = Map<std::pair<int, sys_time<nanoseconds>>, int>::open(store, "events").value();
    events.put({1, sys_days(today)}, 1).value();
    CHECK(events.query().between({1, {}}, {1, sys_days(never)}).count() == 1);
    CHECK_FALSE(events.put({1, sys_days(never)}, 1).ok());

    auto shifts =
        Map<std::pair<year_month_day, std::optional<local_time<nanoseconds>>>, int>::open(store, "shifts").value();
    shifts.put({today, local_days(today)}, 1).value();
    CHECK(shifts.query().between(sys_days::min(), sys_days::max()).count() == 1);
    CHECK(shifts.query(sys_days(today)).between(local_days::min(), local_days(never)).count() == 1);
}
