// Abandoned index builds and mixed collections, which a dead process or an older release has left on a server.
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../error_of.hpp"
#include "pooled_driver.hpp"

namespace remote_leftovers {

using namespace kvilt;
using kvilt::detail::collections::catalogue_of;

struct Note {
    int id = 0;
    std::string text{};
};
template <class... More>
using Notes = Table<Note, PrimaryKey<&Note::id>, More...>;

TEST_CASE("a dead index build does not make a transaction refuse a long row") {
    const MemoryDriver::Options server;
    PooledClient<Database> older(server), builder(server);
    auto notes = Notes<>::open(older.store, "notes").value();
    notes.put({1, "short"}).value();
    catalogue_of(builder.store)->in_use()->pace().lease_us = 0;
    builder.before_commit = [&] { builder.before_commit = [&] { builder.next_error = Errc::unavailable; }; };
    REQUIRE(error_of(Notes<Index<&Note::text>>::open(builder.store, "notes")) == Errc::unavailable);
    REQUIRE(!catalogue_of(older.store)->find("notes")->entry.upgrader.empty());
    notes.put({2, "short"}).value();

    CHECK(transact(older.store, [&](Transaction<>& t) { t.in(notes).put({3, std::string(2'000, 'x')}); }));
    CHECK(notes.count() == 3);
}

TEST_CASE("a client finds the rows that kvilt 0.23 mixed with few requests") {
    using Numbers = Map<int, int>;
    const MemoryDriver::Options server;
    PooledClient<Database> creator(server), client(server);
    for (int n = 0; n < 200; ++n) Numbers::open(creator.store, "db" + std::to_string(n)).value();
    const auto catalogue = catalogue_of(creator.store).value();
    auto stored = catalogue.find("db150").value();
    auto entry = stored.entry;
    entry.number = catalogue.find("db5")->entry.number;
    catalogue.replace(stored, entry).value();

    CHECK(Numbers::open(client.store, "db7"));
    CHECK(client.requests < 10);
    CHECK(error_of(Numbers::open(client.store, "db5")) == Errc::corruption);
}

} // namespace remote_leftovers
