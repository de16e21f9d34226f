// Tests queries over descending and case-insensitive keys, and that collections notice a change of codec.
#include <kvilt/codec/byte_span.hpp>
#include <kvilt/codec/case_insensitive.hpp>
#include <kvilt/codec/descending.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../../from_environment.hpp"
#include "../error_of.hpp"
#include "coded_types.hpp"
#include <algorithm>
#include <functional>
#include <map>

using namespace kvilt;
using namespace kvilt::testing;
using namespace collections_test;

namespace {

struct Ranked {
    CaseInsensitive name;
    Descending<std::uint8_t> rank;
    Descending<CaseInsensitive> tag;
};
using Ranking = Table<Ranked, PrimaryKey<&Ranked::name, &Ranked::rank>, Index<&Ranked::tag>>;

// Short strings of the bytes that escaping, inversion and case folding treat specially.
std::string awkward_text(sim::detail::DeterministicRandom& random) {
    constexpr Bytes bytes("\0\1aAZ[\xfe\xff", 8);
    std::string text;
    for (auto size = random.below(4); size > 0; --size) text += bytes[random.below(bytes.size())];
    return text;
}

bool starts_like(const CaseInsensitive& text, const std::string& start) {
    return CaseInsensitive(text.value.substr(0, start.size())) == CaseInsensitive(start);
}

template <class Name>
struct Login {
    int id = 0;
    Name name{};
};
template <class Name>
using Logins = Table<Login<Name>, PrimaryKey<&Login<Name>::id>, UniqueIndex<&Login<Name>::name>>;

template <class Key, class Value>
Result<void> opens_as(Database& store, const char* name) {
    KVILT_TRY(Map<Key, Value>::open(store, name));
    return {};
}

} // namespace

// An index without terminators sorted "a" after "a\0": https://github.com/HelixDB/helix-db/issues/1065
TEST_CASE_ON(every_store, "queries over descending and case-insensitive fields match a model") {
    sim::detail::DeterministicRandom random(from_environment("KVILT_SEED", 1));
    Database store = site.open();
    auto table = Ranking::open(store, "ranking").value();
    std::map<std::pair<CaseInsensitive, Descending<std::uint8_t>>, Ranked> model;
    const auto some_rank = [&] { return static_cast<int>(random.below(7)) * 85 - 85; }; // from -85 to 425
    const auto same = [](const auto& query, const std::vector<Ranked>& expected) {
        return std::ranges::equal(query.page().value().rows, expected, [](const Ranked& a, const Ranked& b) {
            return a.name.value == b.name.value && a.rank == b.rank && a.tag.value.value == b.tag.value.value;
        });
    };
    const auto rows_where = [&](const std::function<bool(const Ranked&)>& wanted) {
        std::vector<Ranked> rows;
        for (const auto& [key, row] : model)
            if (wanted(row)) rows.push_back(row);
        return rows;
    };
    const auto by_tag = [](std::vector<Ranked> rows) {
        std::ranges::sort(rows, std::less<>(), [](const Ranked& row) { return std::tie(row.tag, row.name, row.rank); });
        return rows;
    };
    for (std::uint64_t step = from_environment("KVILT_CAMPAIGN", site.scaled(300U)); step > 0; --step) {
        const Ranked added{awkward_text(random), static_cast<std::uint8_t>(some_rank()), awkward_text(random)};
        table.put(added).value();
        model[{added.name, added.rank}] = added;

        const std::string text = awkward_text(random);
        const std::string other = awkward_text(random);
        const int high = some_rank();
        const int low = some_rank();
        REQUIRE(same(table.query().prefix(text), rows_where([&](auto& row) { return starts_like(row.name, text); })));
        REQUIRE(same(table.query(text).at_least(low).at_most(high), rows_where([&](auto& row) {
                         return row.name == text && row.rank.value <= high && row.rank.value >= low;
                     })));
        REQUIRE(same(table.by<&Ranked::tag>().prefix(text),
                     by_tag(rows_where([&](auto& row) { return starts_like(row.tag.value, text); }))));
        REQUIRE(same(table.by<&Ranked::tag>().at_most(text).greater_than(other),
                     by_tag(rows_where([&](auto& row) { return row.tag.value <= text && row.tag.value > other; }))));
    }
    CHECK(table.verify().value() == model.size());
}

// Inverting a string's bytes alone leaves "a" before "aa": https://github.com/Mithril-mine/libmdbx/issues/287
TEST_CASE_ON(every_store, "a descending string can be the whole key of a map") {
    Database store = site.open();
    auto map = Map<Descending<std::string>, CaseInsensitive>::open(store, "map").value();
    for (const char* key : {"a", "", "b", "aa"}) map.put(key, "Value").value();
    const auto keys = [](const auto& query) {
        std::string text;
        for (const auto& [key, value] : query) text += key.value + ',';
        return text;
    };
    CHECK(keys(map.query()) == "b,aa,a,,");
    CHECK(keys(map.query().prefix("a")) == "aa,a,");
    CHECK(keys(map.query().between("a", "az").reverse()) == "a,aa,");
    CHECK(map.erase(map.query().between("az", "a")).error() == Errc::invalid_argument);
    CHECK(keys(map.query("a")) == "a,");
    CHECK(map.get("aa").value()->value == "Value");
}

TEST_CASE_ON(local, "an indexed string can become case-insensitive without a migration") {
    Database store = site.open();
    Logins<std::string>::open(store, "logins").value().put({1, "Ann"}).value();
    {
        auto logins = Logins<CaseInsensitive>::open(store, "logins").value();
        CHECK(logins.by<&Login<CaseInsensitive>::name>("ANN").first().value()->name.value == "Ann");
        CHECK(error_of(logins.put({2, "ann"})) == Errc::exists);
    }
    // The earlier program cannot compute the entries of the new index, so it cannot keep the constraint.
    CHECK(error_of(Logins<std::string>::open(store, "logins")) == Errc::incompatible);
}

TEST_CASE_ON(postgres, "on a shared store a program that cannot keep a unique index may read but not write") {
    Database store = site.open();
    Logins<CaseInsensitive>::open(store, "logins").value().put({1, "Ann"}).value();
    auto earlier = Logins<std::string>::open(store, "logins").value();
    CHECK(earlier.get(1).value()->name == "Ann");
    CHECK(error_of(earlier.put({2, "ann"})) == Errc::incompatible);
}

// redb confused a nested user type with a built-in type of the same name: https://github.com/cberner/redb/pull/1298
TEST_CASE_ON(every_store, "a collection does not open with another codec") {
    Database store = site.open();
    opens_as<Plain, Plain>(store, "map").value();
    CHECK(error_of(opens_as<Other, Plain>(store, "map")) == Errc::incompatible);
    CHECK(error_of(opens_as<Plain, Other>(store, "map")) == Errc::incompatible);
    CHECK(error_of(opens_as<Plain, std::string>(store, "map")) == Errc::incompatible);
    CHECK(error_of(opens_as<Descending<Plain>, Plain>(store, "map")) == Errc::incompatible);
    CHECK(error_of(opens_as<CaseInsensitive, Plain>(store, "map")) == Errc::incompatible);
    CHECK(opens_as<Plain, Descending<Plain>>(store, "map").has_value());

    opens_as<Plain, Login<std::optional<Plain>>>(store, "nested").value();
    CHECK(error_of(opens_as<Plain, Login<std::optional<Other>>>(store, "nested")) == Errc::incompatible);
    CHECK(error_of(opens_as<Plain, Login<std::optional<std::string>>>(store, "nested")) == Errc::incompatible);
}

TEST_CASE_ON(local, "an index that another key codec built is not used") {
    Database store = site.open();
    Logins<Plain>::open(store, "logins").value().put({1, {"ann"}}).value();
    using Reversed = Logins<Descending<Plain>>; // the same rows, but other index keys
    CHECK(error_of(Reversed::open(store, "logins")) == Errc::incompatible);
    auto logins = Reversed::open(store, "logins", dropped_index({"name"})).value();
    CHECK(logins.by<&Login<Descending<Plain>>::name>(Plain{"ann"}).count().value() == 1);
    logins.put({2, Plain{"bob"}}).value();
    CHECK(logins.verify().value() == 2);
}

TEST_CASE_ON(local, "an undeclared index on rows with a custom codec does not block writes") {
    using Indexed = Table<Plain, PrimaryKey<&Plain::text>, Index<&Plain::text>>;
    Database store = site.open();
    CHECK(Indexed::open(store, "rows"));
    CHECK(Table<Plain, PrimaryKey<&Plain::text>>::open(store, "rows").value().put({"ann"}));
    CHECK(Indexed::open(store, "rows").value().verify().value() == 1);
}

TEST_CASE_ON(every_store, "an empty name opens what kvilt 0.13 wrote with an unnamed codec") {
    CHECK(detail::codec::key_schema_text_of<Unnamed>() == "user()");
    CHECK(detail::codec::describe_value_type<Login<Unnamed>>().text == "{id:i32,name:user(),}");

    Database store = site.open();
    opens_as<Unnamed, Unnamed>(store, "map").value();
    for (const auto& named : {opens_as<Plain, Unnamed>(store, "map"), opens_as<Unnamed, Plain>(store, "map")}) {
        REQUIRE(error_of(named) == Errc::incompatible);
        CHECK(named.error().message().contains("set its `schema` to \"\""));
    }
}

TEST_CASE_ON(every_store, "byte spans are stored as raw bytes") {
    Database store = site.open();
    std::array<std::uint8_t, 2> key{0, 0xfe};
    const std::vector<std::byte> value{std::byte{'a'}, std::byte{0}};
    store.put(std::span(key), std::span(value)).value();
    CHECK(store.get(Bytes("\0\xfe", 2)).value() == std::string("a\0", 2));
    CHECK(store.compare_and_set(std::span(key), std::span(value), std::span<const std::byte>()).value());
    CHECK(store.get(to_bytes(key)).value() == "");
    Batch batch;
    batch.put(std::span(key), std::span(key));
    store.apply(batch).value();
    CHECK(store.get(std::span(key)).value() == to_bytes(key));
}

TEST_CASE_ON(every_store, "a codec that assigns to its buffer stays within its map") {
    Database store = site.open();
    store.put("c", "a plain key").value();
    auto map = Map<Plain, Plain>::open(store, "map").value();
    for (const char* const text : {"a", "b", "c"}) map.put(Plain{text}, Plain{text}).value();
    CHECK(map.query().at_least(Plain{"b"}).count().value() == 2);
    CHECK(map.query().less_than(Plain{"b"}).count().value() == 1);
    map.erase(map.query().at_least(Plain{"b"})).value();
    CHECK(map.get(Plain{"a"}).value() == Plain{"a"});
    CHECK(map.query().count().value() == 1);
    CHECK(store.contains("c").value());
}
