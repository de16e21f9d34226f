// Tests upgrades during which rows expire.
#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "moves.hpp"
#include <thread>

namespace expiring_rows {

using namespace moves_of_numbers;
using namespace std::chrono_literals;

struct Login {
    int id = 0;
    int token = 0;
};
using Logins = Table<Login, PrimaryKey<&Login::id>, UniqueIndex<&Login::token>>;
using Texts = Map<int, std::vector<char>>;

// Login n expires after n minutes. Staging the texts pushes the upgrade's first commits out of the log.
inline Database filled(databases::Site& site, const std::string& name, int texts) {
    {
        Database db = site.open(name);
        auto logins = Logins::open(db, "logins").value();
        for (const int n : {1, 2, 3, 4, 100}) logins.put({n, n}, {.expires_in = n * 1min}).value();
        for (int n = 0; n < texts; ++n) Texts::open(db, "texts").value().put(n, {}).value();
        Numbers::open(db, "first").value().put(1, 1).value();
    }
    return site.kind() == databases::postgres ? site.open(name) : site.open(name, {.memory_bytes_max = 16_MiB});
}

TEST_CASE_ON(every_store, "an upgrade finishes although the rows that its migrations read keep expiring") {
    auto& clock = site.simulate().clock();
    for (const int texts : {1, 40}) {
        Database db = filled(site, std::to_string(texts), texts);
        const auto used = Logins::declare("logins");
        int attempts = 0;
        const auto wait = migration<1>([&](int n, Transaction<>& t) {
            CHECK_FALSE(t.contains("key").value());
            CHECK(++attempts == 1);
            return clock.advance(61s), n;
        });
        const auto negate = migration<2>([](Login old, Transaction<>&) { return Login{old.id, -old.token}; });
        const auto read = migration<3>([&](const std::vector<char>&, Transaction<>& t) {
            clock.advance(240s / texts);
            for (const Login& login : t.in(used).scan()) CHECK(login.token == -login.id);
            return std::vector<char>(512_KiB);
        });
        const auto restore = migration<4>([](Login old) { return Login{old.id, -2 * old.token}; });
        const auto logins = std::get<0>(upgrade(db, Logins::declare("logins", negate.uses(plain_keys), restore),
                                                Numbers::declare("first", wait.uses(plain_keys)),
                                                Texts::declare("texts", read.uses(used)))
                                            .value());
        CHECK(logins.verify() == 1);
        CHECK(logins.get(100).required().token == 200);
        CHECK(logins.ttl(100).required() < 100min);
    }
}

TEST_CASE_ON(local, "an upgrade does not erase the unique key that another row has taken over from an expired one") {
    auto& clock = site.simulate().clock();
    for (const int texts : {1, 40}) {
        Database db = filled(site, std::to_string(texts), texts);
        auto logins = Logins::open_existing(db, "logins").value();
        const auto used = Logins::declare("logins");
        const auto erase = migration<1>([&](const std::vector<char>&, Transaction<>& t) {
            t.in(used).erase(1);
            clock.advance(61s);
            std::thread([&] { logins.put({7, 1}).value(); }).join();
            return std::vector<char>(512_KiB);
        });
        CHECK(upgrade(db, used, Texts::declare("texts", erase.uses(used))).error() == Errc::conflict);
        CHECK(logins.verify().ok());
    }
}

TEST_CASE_ON(every_store, "a migration cannot reach an open collection through a batch") {
    Database db = filled(site, "store", 0);
    auto other = Numbers::open_existing(db, "first").value();
    const auto step = migration<1>([&](Login old, Transaction<>& t) {
        Batch batch;
        batch.in(other).put(old.id, 7);
        CHECK_FALSE(t.apply(batch).ok());
        return old;
    });
    const auto used = Texts::declare("texts");
    CHECK(upgrade(db, Logins::declare("logins", step.uses(used)), used).error().subject.contains("batch of rows"));
    CHECK(other.get(1) == 1);
}

inline auto copy_to(const std::string& name) {
    return [name](Login old, Transaction<>& t, std::optional<WallTime> expires_at) {
        CHECK(expires_at.has_value() == (old.token != 0));
        t.in(Logins::declare(name)).put({old.id + 1'000, old.token}, {.expires_at = expires_at});
        return old;
    };
}

TEST_CASE_ON(every_store, "rows that get a new primary key keep their TTLs") {
    auto& clock = site.simulate().clock();
    Database db = filled(site, "store", 0);
    Logins::open(db, "logins").value().put({0, 0}).value();
    if (site.kind() != databases::postgres) clock.set_wall_time(clock.wall_time() - 24h);
    const auto second = Logins::declare("second"), third = Logins::declare("third");
    const auto [old, between, moved] =
        upgrade(db, Logins::declare("logins", migration<1>(copy_to("second")).uses(second)),
                Logins::declare("second", migration<2>(copy_to("third")).uses(third)), third)
            .value();
    for (const int id : {0, 100}) CHECK(moved.ttl(2'000 + id).required() == old.ttl(id).required());
    clock.advance(50min);
    CHECK(moved.verify() == 2);
}

} // namespace expiring_rows
