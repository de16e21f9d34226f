// Tests every codec as a key, as a value and in every kind of index, and the choice between indexes.
#include <kvilt/codec/calendar.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/codec/key_range.hpp>
#include <kvilt/codec/path.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "coded_types.hpp"
#include "hostile_types.hpp"

using namespace kvilt;
using namespace collections_test;

namespace {

template <class T>
struct Holder {
    T one;
    std::optional<T> maybe;
    std::vector<T> many;

    T copy() const { return one; }
};

// Checks that a row's only entry lies in the range that a query reads. Two rows must share it exactly if `collides`.
void check_entries(const auto& entries, const auto& of_other_row, const Range& query, bool collides) {
    REQUIRE(entries.size() == 1);
    CHECK(query.contains(entries[0].key));
    CHECK((entries[0].key == of_other_row[0].key) == collides);
}

template <class Kind, class Row>
void check_index(const Row& row, const Range& query, bool collides) {
    check_entries(Kind::entries_of(row, "", "1.."), Kind::entries_of(row, "", "2.."), query, collides);
}

// Uses the indexes without a Table, which would take seconds to compile for each type.
template <class T>
void check_type(const char* name, const T& low, const T& high) {
    INFO(std::string(name));
    CHECK((key<T>(low) < key<T>(high)));
    CHECK((KeyCodec<T>::decode(key<T>(high)).value() == high));
    CHECK((ValueCodec<T>::decode(detail::ValueBytes<T>(high)).value() == high));

    using Row = Holder<T>;
    for (const T& value : {low, high}) {
        Row row = ValueCodec<Row>::decode(detail::ValueBytes<Row>({value, value, {value, value}})).value();
        const Range plain = keys_with<std::tuple<T>>(value);
        check_index<kvilt::Index<&Row::one>>(row, plain, false);
        check_index<UniqueIndex<&Row::many>>(row, plain, true);
        check_index<UniqueIndex<computed<"copy", 1, &Row::copy>, &Row::maybe>>(row, plain, true);
        row.maybe.reset();
        check_index<UniqueIndex<computed<"copy", 1, &Row::copy>, &Row::maybe>>(row, plain, false);
    }
}

struct Track {
    hostile::Color id{};
    std::filesystem::path file{};
    hostile::Label album{};
    std::vector<int> ratings{};
};
using Tracks = Table<Track, PrimaryKey<&Track::id>, UniqueIndex<&Track::file>,
                     kvilt::Index<&Track::album, &Track::ratings>, kvilt::Index<&Track::album>>;

} // namespace

TEST_CASE("every codec works as a key, as a value and in every kind of index") {
    using std::chrono::year;
    check_type("bool", false, true);
    check_type("integer", -1, 0);
    check_type("float", -0.5, 0.0);
    check_type<std::string>("string", "", "a");
    check_type("struct and enum", hostile::Label(), hostile::Label{hostile::Color::green});
    check_type("time", std::chrono::sys_seconds(-1s), std::chrono::sys_seconds());
    check_type("date", year(1969) / 12 / 31, year(2026) / 1 / 1);
    check_type<std::filesystem::path>("path", "", "/no/such/file");
    check_type<Descending<CaseInsensitive>>("descending, case-insensitive", "B", "a");
    check_type<std::pair<std::array<char, 1>, std::vector<std::byte>>>("containers", {}, {{'a'}, {std::byte{0}}});
    check_type<Plain>("user-defined", {""}, {"a"});

    CHECK(prefix<Descending<CaseInsensitive>>("A").contains(key<Descending<CaseInsensitive>>("ab")));
}

TEST_CASE_ON(every_store, "no function from the namespace of a user's type is called") {
    Database store = site.open();
    auto tracks = Tracks::open(store, "tracks").value();
    tracks.put({hostile::Color::red, "/no/such/file"}).value();
    CHECK(tracks.put({hostile::Color::green, "/no/such/file"}).error() == Errc::exists);
    CHECK(tracks.by<&Track::file>().prefix("/no").for_each(hostile::Callback()).has_value());
    tracks.erase(hostile::Color::red).value();
    CHECK_FALSE(store.view("key", hostile::Callback()).value());
    CHECK(transact(store, [](auto&) { return hostile::Label(); }).has_value());
}

// https://github.com/pingcap/tidb/issues/50125: a query on the first field missed the rows with an empty array.
TEST_CASE_ON(every_store, "a query prefers the index on exactly its fields") {
    Database store = site.open();
    auto tracks = Tracks::open(store, "tracks").value();
    const hostile::Label album;
    tracks.put({hostile::Color::red, "a", album, {4, 5}}).value();
    tracks.put({hostile::Color::green, "b", album, {}}).value();
    CHECK(tracks.by<&Track::album>(album).count().value() == 2);
    CHECK(tracks.by<&Track::album>(album, 4).count().value() == 1);
    CHECK(tracks.by(kvilt::Index<&Track::album>(), album).at_least(hostile::Color::green).first().value()->file == "b");
    tracks.erase(tracks.by<&Track::album>(album)).value();
    CHECK(tracks.count().value() == 0);
}
