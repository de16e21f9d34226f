// Tests a collection's rows and indexes when different versions of a program take turns using it.
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "../../seed.hpp"
#include "../users.hpp"
#include <random>
#include <variant>

using namespace kvilt;
using namespace kvilt::testing;
using namespace user_versions;

TEST_CASE_ON(every_store, "a failed upgrade changes no row and the old program keeps working") {
    Database store = site.open();
    add_users(store, 20);
    Users<User>::open(store, "users").value().put({12, "user 3"}).value();
    const auto before = stored_rows(store);
    using Titled = Users<TitledUser, UniqueIndex<&TitledUser::title>>;
    const auto refuse = [](const User& user) -> Result<TitledUser> {
        if (user.id == 15) return failure(Errc::invalid_argument, "migrate");
        return to_titled(user);
    };
    const auto interrupt = [](const User& user) { return user.id == 15 ? throw std::bad_alloc() : to_titled(user); };
    SUBCASE("a wider field") {
        CHECK(Users<RichUser, UniqueIndex<&RichUser::name>>::open(store, "users").error() == Errc::exists);
    }
    SUBCASE("a migration") { CHECK(Titled::open(store, "users", migration<1>(to_titled)).error() == Errc::exists); }
    SUBCASE("an error") {
        CHECK(Users<TitledUser>::open(store, "users", migration<1>(refuse)).error() == Errc::invalid_argument);
    }
    SUBCASE("another key") {
        const auto renumber = migration<1>([](User user) { return user.id += user.id == 15, user; });
        CHECK(Users<User>::open(store, "users", renumber).error() == Errc::invalid_argument);
    }
    SUBCASE("an exception") { CHECK_THROWS((void)Users<TitledUser>::open(store, "users", migration<1>(interrupt))); }
    CHECK(stored_rows(store) == before);
    CHECK(Users<User>::open(store, "users").value().put({20, "user 3"}));
    CHECK(Users<TitledUser>::open(store, "users", migration<1>(to_titled)).value().get(15).value()->title == "user 15");
}

TEST_CASE_ON(disk, "a disk that fills up during a migration leaves the table readable by one of the two programs") {
    const auto pad = migration<1>([](const User& user) { return TitledUser{user.id, std::string(10'000, 'x')}; });
    int cancelled = 0;
    int unfinished = 0;
    for (std::uint64_t capacity = 200_KiB; capacity < 2_MiB; capacity += 200_KiB) {
        MemoryWorld world;
        Database store = site.open_in(world);
        add_users(store, 50);
        world.set_capacity(capacity);
        if (auto titled = Users<TitledUser>::open(store, "users", pad)) {
            CHECK(titled->verify().value() == 50);
            unfinished += detail::collections::catalogue_of(store)->find("users")->entry.staging != 0;
        } else {
            CHECK(Users<User>::open(store, "users").value().verify().value() == 50);
            ++cancelled;
        }
        world.set_capacity(1'000_MiB);
        CHECK(Users<TitledUser>::open(store, "users", pad).value().put({50}));
    }
    CHECK(cancelled > 0);
    CHECK(unfinished > 0);
}

TEST_CASE_ON(every_store, "a table accepts writes after a migration has removed its last index") {
    Database store = site.open();
    Users<User, Index<&User::name>>::open(store, "users").value().put({1, "ann"}).value();
    CHECK(Users<TitledUser>::open(store, "users", migration<1>(to_titled)).value().put({2, "bob"}));
    CHECK(Users<TitledUser>::open(store, "users", migration<1>()).value().get(1).value()->title == "ann");
    CHECK(stored_rows(store).size() == 2);
}

TEST_CASE_ON(every_store, "a field written with its default value keeps that value alongside unknown fields") {
    struct Unpaid {
        std::int32_t id = 0;
        std::int32_t cents = 0;
    };
    struct Priced {
        std::int32_t id = 0;
        std::int32_t cents = 500;
    };
    struct Named {
        std::int32_t id = 0;
        std::string name{};
    };
    Database store = site.open();
    ById<Named>::open(store, "users").value().put(1, {1, "ann"}).value();
    ById<User>::open(store, "users").value();
    ById<Unpaid>::open_existing(store, "users").value().put(1, {1, 0}).value();
    CHECK(ById<Priced>::open(store, "users").value().get(1).value()->cents == 0);
    CHECK(ById<Named>::open(store, "users").value().get(1).value()->name == "ann");
}

TEST_CASE_ON(every_store, "an older program preserves unknown fields and indexes") {
    using Noted = Users<NotedUser, Index<&NotedUser::note, &NotedUser::cents>>;
    Database store = site.open();
    add_users(store, 1);
    auto newer = Noted::open(store, "users").value();
    for (int id = 1; id < 5; ++id) newer.put({id, "ann", 1, "call back"}).value();
    const auto before = stored_rows(store);
    auto older = Users<User>::open(store, "users").value();
    CHECK(older.migrate().value() == 0);
    CHECK(stored_rows(store) == before);

    older.put({1, "put", 2}).value();
    CHECK(older.update(2, [](User& user) { user.cents = 2; }).value());
    transact(store, [&](auto& t) { t.in(older).put({3, "transaction", 2}); }).value();
    older.erase(older.query().at_least(4)).value();
    CHECK(older.put_if_absent({5, "new", 2}).value());
    CHECK(newer.by<&NotedUser::note, &NotedUser::cents>("call back", 2).count().value() == 3);
    CHECK(newer.get(1).value()->name == "put");
    CHECK(newer.verify().value() == 5);
    Batch batch;
    batch.in(older).put({1, "batch"});
    batch.in(older).put({1, "twice", 7});
    batch.in(older).erase(2);
    batch.in(older).put({2, "anew"});
    SUBCASE("a batch") { store.apply(batch).value(); }
    SUBCASE("a batch in a transaction") {
        transact(store, [&](auto& t) { return t.apply(batch); }).value();
    }
    CHECK(newer.by<&NotedUser::note, &NotedUser::cents>("call back", 7).first().value()->name == "twice");
    CHECK(newer.get(2).value()->note.empty());
    CHECK(newer.verify().value() == 5);
    older.clear().value();
    CHECK(stored_rows(store).empty());
}

TEST_CASE_ON(disk, "a bulk load preserves unknown fields and fills unknown indexes") {
    using Indexed = Users<User, Index<&User::name>>;
    Database store = site.open();
    Users<NotedUser>::open(store, "noted").value().put({1, "ann", 5, "call back"}).value();
    const auto indexed = Indexed::open(store, "indexed").value();
    BulkLoad load(store);
    for (const char* name : {"noted", "indexed"}) {
        const auto older = Users<User>::open(store, name).value();
        Batch batch;
        batch.in(older).put({1, "bob"});
        load.add(batch);
        load.in(older).put({2, "eve"});
    }
    load.commit().value();
    const NotedUser first = Users<NotedUser>::open(store, "noted").value().get(1).value().value();
    CHECK(first.name + ", " + first.note == "bob, call back");
    CHECK(indexed.verify().value() == 2);
}

TEST_CASE_ON(every_store,
             "an index on fields of any built-in type is maintained by a program that does not declare it") {
    enum class Colour : std::int8_t { red = -1 };
    struct Place {
        std::uint16_t x = 258;
        char y = '\xf0';
    };
    struct Wide {
        std::int32_t id = 0;
        double real = -0.0;
        float small = -1.5F;
        bool flag = true;
        Colour colour = Colour::red;
        std::chrono::seconds age{-3};
        std::vector<std::string> tags{std::string("a\0b", 3), ""};
        std::optional<std::int64_t> maybe{};
        std::pair<Place, std::array<std::int8_t, 2>> nested{{}, {-1, 1}};
        std::string name{};
        std::int32_t cents = 0;
    };
    Database store = site.open();
    const auto indexed = Users<Wide, Index<&Wide::real, &Wide::small, &Wide::flag, &Wide::colour, &Wide::age>,
                               UniqueIndex<&Wide::tags, &Wide::maybe, &Wide::nested>>::open(store, "rows")
                             .value();
    auto plain = Users<Wide>::open(store, "rows").value();
    plain.put({}).value();
    plain.put({.id = 1, .real = 7, .maybe = -9}).value();
    CHECK(plain.put({.id = 2, .maybe = -9}).error() == Errc::exists);
    Users<User>::open(store, "rows").value().put({3}).value();
    CHECK(indexed.verify().value() == 3);
}

TEST_CASE_ON(every_store,
             "unknown fields are kept in nested structs; a write that would lose them in a container is rejected") {
    struct Town {
        std::string name{};
    };
    struct LargeTown {
        std::string name{};
        int zip = 0;
    };
    struct Trip {
        Town from{};
        std::vector<Town> stops{};
        int days = 0;
    };
    struct LongTrip {
        LargeTown from{};
        std::vector<LargeTown> stops{};
    };
    Database store = site.open();
    auto newer = ById<LongTrip>::open(store, "trips").value();
    newer.put(1, {{"Rome", 1}, {{"Pisa", 2}}}).value();
    struct WholeTrip {
        LargeTown from{};
        std::vector<LargeTown> stops{};
        int days = 0;
    };
    ById<WholeTrip>::open(store, "trips").value();
    auto older = ById<Trip>::open_existing(store, "trips").value();
    CHECK(older.update(1, [](Trip& trip) { trip.from.name = "Roma", trip.days = 3; }).value());
    CHECK(older.update(1, [](Trip& trip) { trip.stops.push_back({"Bari"}); }).error() == Errc::incompatible);
    CHECK(newer.update(1, [](LongTrip& trip) { trip.from.zip += trip.stops.at(0).zip; }).value());
    CHECK(newer.get(1).value()->from.name == "Roma");
    CHECK(newer.get(1).value()->from.zip == 3);
    CHECK(older.get(1).value()->days == 3);
}

TEST_CASE_ON(every_store, "a put that keeps unknown fields removes the TTL and a migration keeps it") {
    using namespace std::chrono_literals;
    Database store = site.open();
    for (const int id : {1, 2}) ById<NotedUser>::open(store, "users").value().put(id, {}, {.expires_in = 1h}).value();
    ById<User>::open(store, "users").value().put(1, {}).value();
    const auto users =
        ById<TitledUser>::open(store, "users", migration<1>(dropped("note")), migration<2>(to_titled)).value();
    CHECK(users.ttl(1).value() == forever);
    CHECK(*users.ttl(2).value() <= 1h);
}

TEST_CASE_ON(every_store, "migrations run once per row and in order from any stored version") {
    int calls = 0;
    const auto to_cents = migration<1>([&](User user) { return ++calls, user.cents *= 100, user; });
    const auto add_fee = migration<2>([&](User user) { return user.cents += 1, user; });
    const auto rename = migration<3>(to_titled);
    Database store = site.open();
    add_users(store, 5);
    SUBCASE("none") {}
    SUBCASE("the first") { CHECK(Users<User>::open(store, "users", to_cents).value().get(2).value()->cents == 200); }
    CHECK(Users<TitledUser>::open(store, "users", migration<2>(), rename).error() == Errc::incompatible);
    for (int run = 0; run < 2; ++run)
        CHECK(Users<TitledUser>::open(store, "users", to_cents, add_fee, rename).value().get(2).value()->cents == 201);
    CHECK(calls == 5);
    CHECK(Users<TitledUser>::open(store, "users", migration<3>()).value().verify().value() == 5);
    CHECK(Users<User>::open(store, "users", to_cents).error().message() ==
          "open table: incompatible: users: a newer version of the program has applied migration 3: use that version, "
          "or pass its migrations or their placeholder");
    CHECK(stored_rows(store).size() == 5);

    Users<TitledUser>::open(store, "new", to_cents, add_fee, rename).value().put({1, "", 7}).value();
    CHECK(Users<TitledUser>::open(store, "new", to_cents, add_fee, rename).value().get(1).value()->cents == 7);
}

TEST_CASE_ON(every_store, "a nondeterministic migration leaves a unique index consistent") {
    Database store = site.open();
    add_users(store, 5);
    int next = 0;
    const auto number = migration<1>([&](User user) { return user.cents = ++next, user; });
    CHECK(Users<User, UniqueIndex<&User::cents>>::open(store, "users", number).value().verify().value() == 5);
}

TEST_CASE_ON(every_store, "a migration drops only the fields that it takes or that are declared as dropped") {
    Database store = site.open();
    ById<NotedUser>::open(store, "users").value().put(1, {1, "ann", 5, "secret"}).value();
    const auto forgetful = [](const User& user) { return NotedUser{user.id, user.name, user.cents}; };
    CHECK(ById<NotedUser>::open(store, "users", migration<1>(forgetful)).error() == Errc::incompatible);
    const auto keep = migration<1>([](User user) { return user; });
    CHECK(ById<User>::open(store, "users", keep).error() == Errc::incompatible);
    CHECK(ById<User>::open(store, "users", keep, migration<2>(dropped("note"))));
    CHECK(!stored_rows(store).begin()->second.contains("secret"));
}

TEST_CASE_ON(unreplicated, "a write prepared before a definition change is not committed unchanged") {
    Database store = site.open();
    auto older = std::optional(Users<User>::open(store, "users").value());
    Batch batch;
    batch.in(*older).put({1, "batch"});
    BulkLoad load(store);
    load.add(batch);
    SUBCASE("a new field") {
        auto newer = Users<NotedUser>::open(store, "users").value();
        newer.put({1, "ann", 5, "note"}).value();
        CHECK(store.apply(batch).error() == Errc::conflict);
        CHECK(load.commit().error() == Errc::conflict);
        older->put({1, "put"}).value();
        CHECK(newer.get(1).value()->note == "note");
    }
    SUBCASE("a new index") {
        older.reset();
        batch.clear();
        CHECK(Users<User, Index<&User::name>>::open(store, "users").error() == Errc::locked);
        CHECK(load.commit());
    }
}

TEST_CASE_ON(disk, "a table opened while its store was read-only records its type before its first write") {
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    Users<User, Index<&User::name>>::open(store, "users").value();
    world.inject({.kind = CallKind::sync});
    REQUIRE(!store.sync());
    auto plain = Users<User>::open(store, "users").value();
    auto noted = Users<NotedUser>::open(store, "users").value();
    world.clear_faults();
    store.resume().value();
    plain.put({1, "ann"}).value();
    noted.put({2, "bob"}).value();
    CHECK(Users<User, Index<&User::name>>::open(store, "users").value().verify().value() == 2);
}

TEST_CASE_ON(unreplicated, "a subscriber reads rows of retired types or gets a gap error") {
    Database store = site.open("store", {.change_feed = true});
    const std::string position = subscribe(store).value().position();
    add_users(store, 3);
    const auto count_changes = [&]<class Table>(const Table& table) -> Result<int> {
        auto feed = subscribe(store, position).value();
        int changes = 0;
        while (const auto commit = feed.next().value())
            KVILT_TRY(table.visit_changes(*commit, [&](const std::tuple<int>&, const auto&) { ++changes; }));
        return changes;
    };
    using Indexed = Users<NotedUser, Index<&NotedUser::note>>;
    CHECK(Indexed::open(store, "users").value().migrate().value() == 3);
    CHECK(count_changes(Indexed::open(store, "users").value()).value() == 6);
    const auto edit = migration<1>(renamed("name", "title"), dropped("note"));
    CHECK(count_changes(Users<TitledUser>::open(store, "users", edit).value()).value() == 9);
    CHECK(count_changes(Users<TitledUser>::open(store, "users", migration<1>()).value()).error() ==
          Errc::history_unavailable);
}

TEST_CASE_ON(unreplicated, "a collection that a replica opens early is the same collection as the original's") {
    Database original = site.open("store", {.change_feed = true});
    Database replica = site.open("replica");
    auto feed = subscribe(original).value();
    CHECK(Users<User>::open_existing(replica, "users").error() == Errc::not_found);
    CHECK(ById<User>::open_existing(replica, "users").error() == Errc::not_found);
    CHECK(stored_rows(replica).size() + table_names(replica)->size() + map_names(replica)->size() == 0);
    auto early = Users<NotedUser>::open(replica, "users").value();
    auto mistyped = ById<int>::open(replica, "counts").value();
    Map<std::string, int>::open(original, "counts").value();
    Users<User>::open(original, "other").value().put({1, "secret"}).value();
    using Indexed = Users<NotedUser, Index<&NotedUser::name>>;
    Indexed::open(original, "users").value().put({1, "ann"}).value();
    while (const auto commit = feed.next().value()) apply(replica, *commit, "position").value();
    CHECK(mistyped.put(1, 1).error() == Errc::incompatible);
    early.put({2, "bob"}).value(); // after a failover
    CHECK(early.get(1).value()->name == "ann");
    CHECK(Indexed::open_existing(replica, "users").value().verify().value() == 2);
}

TEST_CASE_ON(unreplicated, "a replica leaves upgrades to the original until it is promoted") {
    using Indexed = Users<User, Index<&User::name>>;
    using Titled = Users<TitledUser, UniqueIndex<&TitledUser::title>>;
    Database original = site.open("store", {.change_feed = true});
    Database replica = site.open("replica");
    auto feed = subscribe(original).value();
    const auto catch_up = [&](auto after_each) {
        while (const auto commit = feed.next().value()) apply(replica, *commit, "position").value(), after_each();
    };
    add_users(original, 3);
    catch_up([] {});
    const auto before = stored_rows(replica);
    CHECK(Indexed::open_existing(replica, "users").error() == Errc::read_only);
    CHECK(Users<NotedUser>::open(replica, "users").value().get(1).value()->name == "user 1");
    const auto rename = migration<1>(to_titled);
    CHECK(Users<TitledUser>::open_existing(replica, "users", rename).value().get(1).value()->title == "user 1");
    CHECK(stored_rows(replica) == before);

    SUBCASE("the original is upgraded while another version starts on the replica") {
        Titled::open(original, "users", rename).value();
        catch_up([&] { CHECK(Users<TitledUser>::open_existing(replica, "users", rename).value().verify() == 3U); });
        CHECK(Titled::open_existing(replica, "users", rename).value().verify().value() == 3);
    }
    SUBCASE("the replica is promoted") {
        replica.erase("position").value();
        CHECK(Indexed::open_existing(replica, "users").value().verify().value() == 3);
    }
}

TEST_CASE_ON(unreplicated, "a subscriber's collection does not read the catalogue of a closed store") {
    Database store = site.open("store", {.change_feed = true});
    const auto older = ById<User>::open(store, "users").value();
    auto newer = ById<NotedUser>::open(store, "users").value();
    auto feed = subscribe(store).value();
    newer.put(1, {}).value();
    const Commit commit = feed.next().value().value();
    store.close().value();
    CHECK(older.visit_changes(commit, [](int, const auto&) {}).error() == Errc::closed);
}

TEST_CASE_ON(every_store,
             "an older program preserves an unknown variant field and does not overwrite a row it cannot parse") {
    struct PayingUser {
        std::int32_t id = 0;
        std::variant<std::int32_t, std::string> account{};
        std::string note{};
        std::string name{};
        std::int32_t cents = 0;
    };
    Database store = site.open();
    auto newer = ById<PayingUser>::open(store, "users").value();
    newer.put(1, {1, "DE42", "call back"}).value();
    const auto [key, row] = *stored_rows(store).begin();
    auto older = ById<User>::open(store, "users").value();
    older.put(1, {1, "ann"}).value();
    CHECK(std::get<std::string>(newer.get(1).value()->account) == "DE42");
    CHECK(newer.get(1).value()->note == "call back");

    const std::string truncated = row.substr(0, row.size() - 1);
    detail::BackendAccess::backend(store).write(key, Bytes(truncated), Always(), WriteOptions()).value();
    CHECK(older.put(1, {1, "bob"}).error() == Errc::corruption);
    CHECK(stored_rows(store).at(key) == truncated);
}

TEST_CASE_ON(disk, "catalogue I/O for one map does not grow with the number of maps") {
    Database store = site.open();
    ById<int>::open(store, "first").value();
    for (int n = 0; n < 300; ++n) {
        REQUIRE(detail::collections::catalogue_of(store)->read_root()->bytes->size() < 500);
        const std::uint64_t before = store.stats().sequence;
        ById<int>::open(store, "new " + std::to_string(n)).value();
        REQUIRE(store.stats().sequence - before <= 3);
    }
    CHECK(map_names(store).value().size() == 301);
}

TEST_CASE_ON(disk, "a corrupt catalogue entry or row never causes a crash") {
    Database store = site.open();
    add_users(store, 1);
    Users<NotedUser, UniqueIndex<&NotedUser::note, &NotedUser::cents>>::open(store, "users")
        .value()
        .put({0, "dr"})
        .value();
    const auto pairs = stored_rows(store);
    const auto entry = detail::collections::catalogue_of(store)->find("users").value();
    std::mt19937_64 random(seed());
    const auto damaged = [&](std::string bytes) {
        if (!bytes.empty() && random() % 2 == 0) bytes[random() % bytes.size()] = "\0\1\2\xff{}(),:^i"[random() % 12];
        return bytes;
    };
    int written = 0;
    for (int round = 0; round < 400; ++round) {
        MemoryWorld world;
        Database other = site.open_in(world);
        detail::BackendAccess::backend(other).write(entry.key, damaged(*entry.bytes), Always(), WriteOptions()).value();
        for (const auto& [key, value] : pairs)
            detail::BackendAccess::backend(other).write(key, damaged(value), Always(), WriteOptions()).value();
        if (auto users = Users<User>::open(other, "users")) written += users->put({0, "bob"}).has_value();
    }
    CHECK((written > 0 && written < 400));
}
