// Tests upgrades of several collections, and the amount of work that passes over many rows take.

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../../from_environment.hpp"
#include "two_versions.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace two_versions;

namespace {

std::size_t pairs_in(Database& store) {
    const auto& backend = detail::BackendAccess::backend(store);
    std::size_t pairs = 0;
    for (std::size_t shard = 0; shard < backend.shard_count(); ++shard)
        for (auto scan = backend.shard_cursor(shard, all(), {}); scan.next();)
            pairs += !detail::is_in_catalogue(scan.key());
    return pairs;
}

constexpr std::size_t old_pairs = 3 * user_count;
constexpr std::size_t new_pairs = 4 * user_count + 2 * 3 + 1;

} // namespace

// https://github.com/opsmill/infrahub/issues/6948: the schema changes although a migration fails.
TEST_CASE_ON(local, "a failed upgrade of several collections changes none of them") {
    Database db = site.open();
    fill(db);
    Numbers::open(db, "log").value();
    db.close().value();
    db = site.open();
    auto log = Numbers::open_existing(db, "log").value();
    const auto error_after = [&](std::function<Result<void>(Transaction<>&)> action) {
        return new_version(db, std::move(action)).error();
    };
    CHECK(error_after([&](Transaction<>& t) { return t.put("log", 1), failure(Errc::full, "m"); }) == Errc::full);
    CHECK(error_after([&](Transaction<>&) { return log.put(1, 1); }).subject.contains("migration"));
    CHECK(error_after([&](Transaction<>& t) { return t.commit(); }) == Errc::invalid_argument);
    CHECK(error_after([&](Transaction<>&) { return db.close(); }) == Errc::invalid_argument);
    CHECK(error_after([&](Transaction<>& t) {
              t.in(Cities::declare("cities")).put({9, city_of(0)}); // an ignored error
              return Result<void>();
          }) == Errc::exists);
    CHECK(error_after([&](Transaction<>&) { return db.put("direct", 1); }) == Errc::invalid_argument);
    CHECK(error_after([&](Transaction<>& t) {
              (void)t.contains("raced");
              std::thread([&] { db.put("raced", 1).value(); }).join();
              return Result<void>();
          }) == Errc::conflict);
    db.erase("raced").value();
    CHECK_THROWS(error_after([](Transaction<>& t) { return t.in(Users::declare("users")).put({}); }));
    for (const char* name : {"cities", "unlisted"})
        CHECK_THROWS(error_after([&](Transaction<>& t) { return t.in(Numbers::declare(name)).put(1, 1); }));
    CHECK(pairs_in(db) == old_pairs);

    const auto before = db.stats().sequence;
    CHECK(upgrade(db, Numbers::declare("new"), Numbers::declare("users")).error() == Errc::incompatible);
    CHECK(upgrade(db, Numbers::declare("new"), Numbers::declare("new")).error() == Errc::invalid_argument);
    CHECK(check_old_version(db));
    CHECK(db.stats().sequence == before);
    check_new_version(db);
    CHECK(pairs_in(db) == new_pairs);
}

// https://github.com/nextgenhealthcare/connect/issues/875: an interrupted upgrade can never be repeated.
TEST_CASE_ON(unreplicated, "after a crash at any point of an upgrade one version sees all data") {
    const std::uint64_t every = from_environment("KVILT_UPGRADE_CRASH_EVERY", site.kind() == databases::disk ? 1 : 3);
    std::array<int, 2> outcomes{};
    const auto check = [&](MemoryWorld& crashed, bool rolls_back) {
        bool is_old = false;
        {
            Database reader = site.open_in(crashed, "store", {.read_only = true});
            is_old = check_old_version(reader);
            if (!is_old) check_new_version(reader);
        }
        ++outcomes[is_old];
        Database store = site.open_in(crashed);
        if (is_old && rolls_back) {
            CHECK(check_old_version(store));
            fill(store);
            CHECK(pairs_in(store) == old_pairs);
        }
        check_new_version(store);
        CHECK(pairs_in(store) == new_pairs);
    };
    for (const bool syncs : {true, false}) {
        MemoryWorld world;
        Database store = site.open_in(world, "store", {.sync_every_write = syncs});
        fill(store);
        std::vector<std::unique_ptr<MemoryWorld>> images;
        std::uint64_t calls = 0;
        world.on_call([&](const Call& call) {
            if (call.kind == CallKind::sync && ++calls % every == 0)
                images.push_back(world.crash(CrashChoice::seeded(calls, 50)));
        });
        new_version(store).value();
        world.on_call({});
        for (std::size_t n = 0; n < images.size(); ++n) check(*images[n], n % 2 == 0);
    }
    MESSAGE(outcomes[1], " crashes before publishing, ", outcomes[0], " after");
    CHECK((outcomes[0] > 0 && outcomes[1] > 0));
}

TEST_CASE_ON(disk, "handles that were opened before an interrupted upgrade could be cleaned up accept every write") {
    int unmoved = 0;
    for (std::uint64_t call = 1;; ++call) {
        CAPTURE(call);
        MemoryWorld world;
        Database db = site.open_in(world, "store", {.sync_every_write = true});
        fill(db);
        world.inject({.kind = CallKind::sync, .call = call, .for_ever = true});
        if (new_version(db) && db.erase("absent")) break;
        const auto write = [&](auto users, Numbers balances) {
            world.clear_faults();
            db.resume().value();
            Batch batch;
            batch.in(balances).put(0, -1);
            CHECK(db.apply(batch));
            CHECK(transact(db, [&](Transaction<>& t) { t.in(users).erase(1); }));
            CHECK(users.update(2, [](auto& user) { user.age = 99; }).value());
            CHECK(users.erase(users.query().at_least(4)));
            CHECK(users.verify().value() == 3);
        };
        bool was_old = false;
        if (auto older = old_version(db)) {
            was_old = true;
            write(std::get<0>(*older), std::get<1>(*older));
        } else {
            unmoved += detail::collections::catalogue_of(db)->find("users")->entry.staging != 0;
            auto newer = new_version(db).value();
            write(std::get<0>(newer), std::get<2>(newer));
        }
        const auto [users, cities, balances] = new_version(db).value();
        CHECK(users.verify().value() == 3);
        CHECK(users.get(2).value()->age == 99);
        CHECK(balances.get(0).value() == (was_old ? -99 : -1));
    }
    CHECK(unmoved > 0);
}

namespace numbered {
struct Before {
    int number = 0;
};
struct After {
    int city = 0;
};
struct City {
    int id = 0;
};
} // namespace numbered

TEST_CASE_ON(every_store, "a failed upgrade uses up no ids") {
    using namespace numbered;
    using NumberedCities = Table<numbered::City, PrimaryKey<&numbered::City::id>, AutoIncrement>;
    Database db = site.open();
    for (int n = 0; n < 3; ++n) Map<int, Before>::open(db, "people").value().put(n, {n}).value();
    for (const bool fails : {true, false}) {
        const auto add_city = migration<1>([&](const Before& before, Transaction<>& t) -> Result<After> {
            if (fails && before.number == 2) return failure(Errc::invalid_argument, "test");
            return After{t.in(NumberedCities::declare("cities")).insert({}).value()};
        });
        CHECK(upgrade(db, Map<int, After>::declare("people", add_city.uses(NumberedCities::declare("cities"))),
                      NumberedCities::declare("cities"))
                  .has_value() != fails);
    }
    CHECK(NumberedCities::open(db, "cities").value().query().first().value()->id == 1);
}

TEST_CASE_ON(every_store, "a failed migration names the collection and the row") {
    Database db = site.open();
    fill(db);
    const auto refusal = failure(Errc::invalid_argument, "migrate", "too large");
    CHECK(new_version(db, {[&](Transaction<>&) { return Result<void>(refusal); }}).error().subject ==
          "a row (id 5) of users: too large");
    const auto limit = migration<1>([&](int units) { return units < 3 ? Result<int>(units) : refusal; });
    CHECK(Numbers::open(db, "balances", limit).error().subject == "a row (key 3) of balances: too large");
    Map<std::string, int>::open(db, "stock").value().put("pears", 9).value();
    CHECK(Map<std::string, int>::open(db, "stock", limit).error().subject ==
          "a row (key \"pears\") of stock: too large");
}

TEST_CASE_ON(every_store, "threads that start the same upgrade apply it once") {
    Database db = site.open();
    fill(db);
    std::thread other;
    bool has_opened = false;
    CHECK(new_version<Database>(db, [&](Transaction<>&) {
        other = std::thread([&] { has_opened = new_version(db).has_value(); });
        return Result<void>();
    }));
    other.join();
    CHECK(has_opened);
    check_new_version(db);
}

TEST_CASE_ON(disk, "passes over many rows take few records and syncs") {
    constexpr std::uint64_t rows = 1'200;
    MemoryWorld& world = site.simulate();
    Database db = site.open_in(world, "store", {.sync_every_write = true});
    fill(db, rows);
    const auto records_per_row = [&](const std::function<void()>& work) {
        const auto records = db.stats().sequence;
        const auto syncs = world.calls(CallKind::sync);
        work();
        CHECK(world.calls(CallKind::sync) - syncs < 60);
        return (db.stats().sequence - records) / rows;
    };
    const auto rename = migration<1>([](OldUser user) { return user.city += '!', user; });
    const auto birthday = migration<2>([](OldUser user) { return user.age += user.id == 700, user; });
    CHECK(records_per_row([&] { CHECK(OldUsers::open(db, "users", rename)->verify() == rows); }) == 2);
    CHECK(records_per_row([&] { CHECK(OldUsers::open(db, "users", rename, birthday)->verify() == rows); }) == 3);
    CHECK(records_per_row([&] { CHECK(Map<int, long>::open(db, "balances")->migrate() == rows); }) == 1);
    CHECK(records_per_row([&] { CHECK(drop_map(db, "balances").value()); }) == 0);
    auto users = OldUsers::open(db, "users", rename, birthday).value();
    CHECK(records_per_row([&] { CHECK(users.erase(users.by<&OldUser::age>())); }) == 2);
    CHECK(pairs_in(db) == 0);
}
