// Tests maps and tables in snapshots, transactions and batches, and the queries they have in common.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

using namespace kvilt;

namespace {

struct Seat {
    std::uint8_t row = 0;
    std::uint8_t number = 0;
    std::string guest{};
};
using SeatKey = PrimaryKey<&Seat::row, &Seat::number>;
using PlainSeats = Table<Seat, SeatKey>;
using Seats = Table<Seat, SeatKey, UniqueIndex<&Seat::guest>>;
using Words = Map<std::string, int>;

std::string guests_of(const auto& seats) {
    std::string all;
    for (const Seat& seat : seats) all += seat.guest + " ";
    return all;
}

std::string values_of(const auto& query) {
    std::string all;
    for (const auto& [key, value] : query) all += std::to_string(value);
    return all;
}

} // namespace

TEST_CASE_ON(every_store, "a snapshot shows collections and their indexes as of its creation") {
    Database store = site.open();
    auto words = Words::open(store, "words").value();
    auto seats = Seats::open(store, "seats").value();
    words.put("a", 1).value();
    seats.put({1, 1, "bob"}).value();
    seats.put({1, 2, "ann"}).value();
    const auto old_words = store.snapshot().in(words);
    const auto old_seats = store.snapshot().in(seats);
    const auto by_guest = store.snapshot().in(seats).by<&Seat::guest>();
    words.clear().value();
    words.put("b", 2).value();
    seats.put({1, 1, "carl"}).value();
    seats.erase(1, 2).value();
    store.compact().value();

    CHECK(old_words.get("a").value() == 1);
    CHECK(!old_words.contains("b").value());
    CHECK(values_of(old_words.query()) == "1");
    CHECK((*old_words.scan().begin()).first == "a");
    CHECK(old_seats.get(1, 1).value()->guest == "bob");
    CHECK(guests_of(old_seats.query(1)) == "bob ann ");
    CHECK(guests_of(by_guest) == "ann bob ");
    CHECK(old_seats.verify().value() == 2);

    Database other = site.open("other");
    CHECK_THROWS_AS((void)other.snapshot().in(words), Exception);
    store.close().value();
    CHECK(old_words.get("a").error() == Errc::closed);
    CHECK(by_guest.count().error() == Errc::closed);
}

TEST_CASE_ON(every_store, "a query on a snapshot does not erase entries it never returned") {
    Database store = site.open();
    auto words = Words::open(store, "words").value();
    auto seats = Seats::open(store, "seats").value();
    const auto empty = store.snapshot();
    words.put("a", 1).value();
    seats.put({1, 1, "ann"}).value();
    CHECK(words.erase(empty.in(words).query()).error() == Errc::invalid_argument);
    CHECK(seats.erase(empty.in(seats).query()).error() == Errc::invalid_argument);
    CHECK(words.contains("a").value());
}

TEST_CASE_ON(every_store, "a snapshot older than an index cannot query that index") {
    Database store = site.open();
    PlainSeats::open(store, "seats").value().put({1, 1, "ann"}).value();
    const auto before = store.snapshot();
    const auto seats = Seats::open(store, "seats").value();
    CHECK(before.in(seats).by<&Seat::guest>().count().error() == Errc::incompatible);
    CHECK(before.in(seats).query().count().value() == 1);
    CHECK(store.snapshot().in(seats).by<&Seat::guest>().count().value() == 1);
}

TEST_CASE_ON(every_store, "a snapshot can query an index after the table's definition has changed") {
    struct PricedSeat {
        std::uint8_t row = 0;
        std::uint8_t number = 0;
        std::string guest{};
        int cents = 0;
    };
    Database store = site.open();
    auto seats = Seats::open(store, "seats").value();
    seats.put({1, 1, "ann"}).value();
    const auto before = store.snapshot();
    Table<PricedSeat, PrimaryKey<&PricedSeat::row, &PricedSeat::number>>::open(store, "seats").value();
    seats.put({1, 2, "bob"}).value();
    CHECK(guests_of(before.in(seats).by<&Seat::guest>()) == "ann ");
}

TEST_CASE_ON(every_store, "a transaction that ignores a failed write commits nothing") {
    Database store = site.open();
    auto bytes = Map<std::uint8_t, int>::open(store, "bytes").value();
    auto seats = Seats::open(store, "seats").value();
    seats.put({1, 1, "ann"}).value();
    const auto error_after = [&](const std::function<void(Transaction<>&)>& fail) {
        const auto done = transact(store, [&](Transaction<>& t) {
            t.in(bytes).put(1, 1);
            fail(t);
            t.in(bytes).put(2, 2);
        });
        return done ? std::nullopt : std::optional(done.error().code);
    };
    CHECK(error_after([&](auto& t) { t.in(bytes).put(256, 1); }) == Errc::invalid_argument);
    CHECK(error_after([&](auto& t) { (void)t.in(bytes).put_if_absent(-1, 1); }) == Errc::invalid_argument);
    CHECK(error_after([&](auto& t) { t.in(seats).put({2, 2, "ann"}); }) == Errc::exists);
    CHECK(error_after([&](auto& t) { (void)t.in(seats).update(1, 1, [](Seat& seat) { ++seat.row; }); }) ==
          Errc::invalid_argument);
    CHECK(error_after([&](auto& t) { (void)t.in(bytes).erase(bytes.query()); }) == Errc::invalid_argument);

    Batch batch;
    batch.in(bytes).put(1, 1);
    batch.in(bytes).put(256, 1);
    CHECK(store.apply(batch).error() == Errc::invalid_argument);
    batch.clear();
    batch.in(bytes).put(1, 1, {.sync = true});
    CHECK(store.apply(batch).error() == Errc::invalid_argument);
    CHECK(bytes.query().count().value() == 0);
}

TEST_CASE_ON(every_store, "a transaction can continue after a conditional write violates a unique index") {
    Database store = site.open();
    auto seats = Seats::open(store, "seats").value();
    seats.put({1, 1, "ann"}).value();
    seats.put({1, 2, "bob"}).value();
    transact(store, [&](Transaction<>& t) {
        CHECK(t.in(seats).put_if_absent({2, 1, "ann"}).error() == Errc::exists);
        CHECK(t.in(seats).update(1, 2, [](Seat& seat) { seat.guest = "ann"; }).error() == Errc::exists);
        CHECK(t.in(seats).put_if_absent({2, 2, "carl"}).value());
    }).value();
    CHECK(guests_of(seats.query()) == "ann bob carl ");
    CHECK(seats.verify().value() == 3);
}

TEST_CASE_ON(every_store, "a range has the same bounds in a store and in a map") {
    Database store = site.open();
    auto words = Words::open(store, "words").value();
    int number = 0;
    for (const char* word : {"", "a", "ab", "abc", "b"}) {
        words.put(word, number).value();
        store.put(word, number++).value();
    }
    const auto check = [&](const auto& query, Range keys, const char* expected) {
        std::string own;
        for (const auto& [key, value] : store.scan<Bytes, int>(std::move(keys))) own += std::to_string(value);
        CHECK(own == expected);
        CHECK(values_of(query) == expected);
    };
    check(words.query(), all(), "01234");
    check(words.query().at_least("ab"), from("ab"), "234");
    check(words.query().less_than("ab"), below("ab"), "01");
    check(words.query().at_least("a").less_than("abc"), range("a", "abc"), "12");
    check(words.query().between("a", "ab"), between("a", "ab"), "12");
    check(words.query().prefix("ab"), prefix("ab"), "23");
    check(words.query("ab"), between("ab", "ab"), "2");
}

TEST_CASE_ON(every_store, "a query on a map can be paginated and erased") {
    Database store = site.open();
    auto words = Words::open(store, "words").value();
    for (int n = 1; n <= 5; ++n) words.put(std::string(static_cast<std::size_t>(n), 'a'), n).value();
    for (const bool reversed : {false, true}) {
        std::string pages;
        PageToken token;
        do {
            auto query = words.query().after(token);
            const auto page = (reversed ? query.reverse() : query).limit(2).page().value();
            pages += values_of(page.rows) + " ";
            token = page.next;
        } while (!token.empty());
        CHECK(pages == (reversed ? "54 32 1 " : "12 34 5 "));
    }
    CHECK(words.query().at_least("aa").first().value() == std::pair<std::string, int>("aa", 2));

    CHECK(words.get_many({"aaa", "b"}).value() == std::vector<std::optional<int>>{3, std::nullopt});

    words.erase(words.query().reverse().limit(1)).value();
    words.erase(words.query("aa")).value();
    CHECK(values_of(words.query()) == "134");
    transact(store, [&](auto& t) { return t.in(words).erase(t.in(words).query().less_than("aaaa")); }).value();
    CHECK(values_of(words.query()) == "4");
    CHECK(Words::open(store, "other").value().erase(words.query()).error() == Errc::invalid_argument);
}

TEST_CASE_ON(every_store, "integers in tuples and braces do not wrap around") {
    Database store = site.open();
    auto grid = Map<std::pair<std::uint8_t, std::uint8_t>, int>::open(store, "grid").value();
    auto seats = PlainSeats::open(store, "seats").value();
    int value = 0;
    for (const auto& [row, number] : {std::pair<std::uint8_t, std::uint8_t>{1, 0}, {1, 44}, {1, 255}, {2, 0}}) {
        grid.put({row, number}, ++value).value();
        seats.put({row, number, std::to_string(value)}).value();
    }
    CHECK(grid.get({1, 44}).value() == 2);
    CHECK(grid.get({1, 300}).value() == std::nullopt);
    CHECK(grid.get_many({{2, 0}, {1, 300}, {3, 3}, {1, 44}}).value() ==
          std::vector<std::optional<int>>{4, std::nullopt, std::nullopt, 2});
    const auto found = store.snapshot().in(seats).get_many({{1, 300}, {1, 44}}).value();
    CHECK((!found.at(0) && found.at(1).value().guest == "2"));
    CHECK(seats.get_many(std::vector{std::pair(2, 0)}).value().at(0).value().guest == "4");
    CHECK(grid.put({1, 300}, 9).error() == Errc::invalid_argument);
    CHECK(values_of(grid.query().at_least({1, 300})) == "4");
    CHECK(values_of(grid.query().between({1, -1}, {1, 44})) == "12");
    CHECK(values_of(grid.query().between(-1, 1)) == "123");
    CHECK(values_of(grid.query(1).less_than(300)) == "123");
    CHECK(values_of(grid.query(257).less_than(300)) == "");
    CHECK(guests_of(seats.query().at_least({1, 300})) == "4 ");
    CHECK(guests_of(seats.query().at_least(std::pair(1, 1)).less_than(std::tuple(2, -1))) == "2 3 ");
}

TEST_CASE_ON(every_store, "erasing a reversed query of more than one chunk erases exactly the last entries") {
    Database store = site.open();
    auto words = Words::open(store, "words").value();
    for (int n = 1'000; n < 2'200; ++n) words.put(std::to_string(n), n).value();
    words.erase(words.query().reverse().limit(1'198)).value();
    CHECK(values_of(words.query()) == "10001001");
}
