// Behind a pooler, clients deadlock if each holds one connection and waits for a second one.
#include <kvilt/copy.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "pooled_driver.hpp"

using namespace kvilt;

namespace {

enum class OneSide : std::uint8_t { left };
enum class TwoSides : std::uint8_t { left, right };
template <class Side>
struct Box {
    int id = 0;
    Side side{};
    int row = 0;
};
template <class Side, class... Indexes>
using Boxes = Table<Box<Side>, PrimaryKey<&Box<Side>::id>, Indexes...>;

struct Seat {
    int id = 0;
    int guest = 0;
    int hall = 0;
};
template <class... More>
using Seats = Table<Seat, PrimaryKey<&Seat::id>, UniqueIndex<&Seat::guest>, Index<&Seat::hall>, More...>;

void read_in_every_way(const auto& seats) {
    CHECK(!seats.get(9).value());
    CHECK(!seats.contains(9).value());
    for (const Seat& seat : seats.scan()) CHECK(seat.id == 1);
    CHECK(seats.count().value() == 1);
    CHECK(seats.template by<&Seat::guest>(2).first().value());
    CHECK(seats.template by<&Seat::hall>(3).first().value());
    CHECK(!seats.template by<&Seat::hall>(9).first().value());
    CHECK(seats.template by<&Seat::hall>(3).count().value() == 1);
    CHECK(seats.verify().value() == 1);
}

} // namespace

TEST_CASE_TEMPLATE("reads check the catalogue through their own snapshot", S, PooledStore, Database) {
    const MemoryDriver::Options server;
    PooledClient<S> client(server), other(server);
    auto seats = Seats<>::open(client.store, "seats").value();
    const auto prices = Map<int, int>::open(client.store, "prices").value();
    seats.put({1, 2, 3}).value();
    SUBCASE("with the known entry") {}
    SUBCASE("after another client has added an index") {
        Seats<Index<&Seat::hall, &Seat::guest>>::open(other.store, "seats").value();
    }

    read_in_every_way(seats);
    read_in_every_way(client.store.snapshot().in(seats));
    transact(client.store, [&](Transaction<S>& t) { read_in_every_way(t.in(seats)); }).value();
    CHECK(!prices.query().first().value());
    CHECK(client.second_connections == 0);

    const auto by_guest = [&](Transaction<S>& t) { return t.in(seats).template by<&Seat::guest>(2).first(); };
    const auto by_hall = [&](Transaction<S>& t) { return t.in(seats).template by<&Seat::hall>(3).first(); };
    client.requests = 0;
    CHECK(transact(client.store, by_guest).value());
    CHECK(transact(client.store, by_hall).value());
    CHECK(client.requests == 2 + 2);

    drop_table(other.store, "seats").value();
    CHECK(seats.count().error() == Errc::not_found);
    CHECK(seats.template by<&Seat::hall>(3).first().error() == Errc::not_found);
    CHECK(transact(client.store, by_guest).error() == Errc::not_found);
    CHECK(transact(client.store, by_hall).error() == Errc::not_found);
    CHECK(transact(client.store, [&](Transaction<S>& t) { return t.in(seats).count(); }).error() == Errc::not_found);
}

TEST_CASE_TEMPLATE("a transaction writes after a schema change with one connection", S, PooledStore, Database) {
    const MemoryDriver::Options server;
    PooledClient<S> client(server), other(server);
    auto seats = Seats<>::open(client.store, "seats").value();
    const auto newer = Seats<Index<&Seat::hall, &Seat::guest>>::open(other.store, "seats").value();
    transact(client.store, [&](Transaction<S>& t) {
        if (!t.in(seats).contains(1).value()) t.in(seats).put({1, 2, 3});
    }).value();
    CHECK(client.second_connections == 0);
    CHECK(newer.verify().value() == 1);
}

TEST_CASE_TEMPLATE("a transaction records an enumerator with one connection", S, PooledStore, Database) {
    enum class Side : std::uint8_t { left };
    const MemoryDriver::Options server;
    PooledClient<S> client(server);
    auto sides = Map<int, Side>::open(client.store, "sides").value();
    const auto catalogue = detail::collections::catalogue_of(client.store).value();
    auto stored = catalogue.find("sides").value();
    auto without_notes = stored.entry;
    without_notes.defaults.clear();
    REQUIRE(catalogue.replace(stored, without_notes).value());
    transact(client.store, [&](Transaction<S>& t) {
        if (!t.in(sides).contains(1).value()) t.in(sides).put(1, Side::left);
    }).value();
    CHECK(client.second_connections == 0);
    CHECK(!catalogue.find("sides")->entry.defaults.empty());
}

TEST_CASE_TEMPLATE("a transaction that cannot record an enumerator needs one connection", S, PooledStore, Database) {
    const MemoryDriver::Options server;
    PooledClient<Database> builder(server);
    PooledClient<S> client(server);
    Boxes<OneSide>::open(builder.store, "boxes").value().put({1}).value();
    bool has_run = false;
    const std::function<void()> during_index_build = [&] {
        if (detail::collections::catalogue_of(client.store)->find("boxes")->entry.upgrader.empty()) {
            builder.before_commit = during_index_build;
            return;
        }
        auto boxes = Boxes<TwoSides>::open(client.store, "boxes").value();
        const auto after_a_read = [&](auto write) {
            return transact(client.store, [&](Transaction<S>& t) {
                if (t.in(boxes).contains(1).value()) write(t.in(boxes));
            });
        };
        CHECK(after_a_read([](auto rows) { rows.put({1, TwoSides::right}); }).error() == Errc::locked);
        CHECK(after_a_read([](auto rows) { rows.erase(1); }));
        CHECK(client.second_connections == 0);

        Batch batch;
        batch.in(boxes).erase(2);
        const int requests = client.requests;
        for (int id = 3; id < 10; ++id) batch.in(boxes).erase(id);
        CHECK(client.requests == requests);
        has_run = true;
    };
    builder.before_commit = during_index_build;
    Boxes<OneSide, Index<&Box<OneSide>::row>>::open(builder.store, "boxes").value();
    CHECK(has_run);
}

TEST_CASE("a copy and a comparison need only one connection to each store") {
    PooledClient<Database> from, to;
    Batch batch;
    for (int n = 0; n < 4'200; ++n) batch.in(from.store).put(std::to_string(n), "").value();
    from.store.apply(batch).value();
    CHECK(copy(from.store, to.store));
    to.store.erase_range(all()).value();
    CHECK(compare(from.store, to.store).value().count == 4'200);
    CHECK(from.second_connections + to.second_connections == 0);
}

TEST_CASE("a backfill between servers ends although on_progress holds it below the rate of new keys") {
    PooledClient<PooledStore> from, to;
    int keys = 0;
    const auto add = [&](int count, auto&... stores) {
        Batch batch;
        for (; count > 0; --count) batch.put(std::to_string(1'000'000 + keys++), "");
        (stores.apply(batch).value(), ...);
    };
    add(4'200, from.store);
    from.store.put("last", "").value();
    auto both = write_to_both(from.store, to.store).value();
    int calls = 0;
    const auto outpace = [&](const CopyProgress&) { // like dual writes, but cheaper
        REQUIRE(++calls < 100);
        add(300, from.store, to.store);
    };
    CHECK(both.copy({.on_progress = outpace}).value().entries == 4'201);
    CHECK(compare(from.store, to.store).value().count == 0);
    CHECK(from.second_connections + to.second_connections == 0);
}
