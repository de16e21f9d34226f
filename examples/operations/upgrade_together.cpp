// An atomic upgrade: version 2 of a program migrates two collections and fills a third. The first attempt fails, and
// version 1 repairs the bad row. Version 3 migrates tenants, renames a map and removes another.
// See docs/guides/schema_migrations.md.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include "../expect.hpp"
#include <filesystem>

struct OldUser {
    std::string name;
    std::string email;
};
struct User {
    std::string name;
};
using Users = kvilt::Map<int, User>;
using Emails = kvilt::Map<std::string, std::string>;
using Prices = kvilt::Map<std::string, int>;
using Hours = kvilt::Map<std::string, std::string>;

void version_1(kvilt::Database& db, int tea) {
    kvilt::Map<int, OldUser>::open(db, "users").value().put(1, {"Ann", "ann@example.org"}).value();
    Prices::open(db, "prices").value().put("tea", tea).value();
    Prices::open(db, "branch/oslo").value().put("tea", 50).value(); // a surcharge in cents
    Prices::open(db, "coupons").value().put("spring", 1).value();
    Hours::open(db, "times").value().put("monday", "9-17").value();
}

User without_email(const OldUser& old, kvilt::Transaction<>& t) {
    t.in(Emails::declare("emails")).put(old.email, old.name);
    return User{old.name};
}
const auto move_email = kvilt::migration<1>(without_email).uses(Emails::declare("emails"));

const auto to_cents = kvilt::migration<2>([](int euros) -> kvilt::Result<int> {
    if (euros < 0) return kvilt::failure(kvilt::Errc::invalid_argument, "migrate", "a price is negative");
    return 100 * euros;
});

bool version_2(kvilt::Database& db) {
    auto opened = kvilt::upgrade(db, Users::declare("users", move_email), Emails::declare("emails"),
                                 Prices::declare("prices", to_cents));
    if (!opened) return false; // the previous version can still start
    auto& [users, emails, prices] = *opened;
    expect(emails.count().value() == users.count().value(), "every address was moved");
    return prices.get("tea").value() == 300;
}

int with_base_price(int surcharge, kvilt::Transaction<>& t) {
    return surcharge + t.in(Prices::declare("prices")).get("tea").required();
}
const auto add_base_price = kvilt::migration<3>(with_base_price).uses(Prices::declare("prices"));

void version_3(kvilt::Database& db) {
    const auto branches =
        kvilt::declare_each("branch/*", [](const std::string& name) { return Prices::declare(name, add_base_price); });
    kvilt::upgrade(db, Users::declare("users", move_email), Emails::declare("emails"),
                   Prices::declare("prices", to_cents), branches)
        .value();
    auto oslo = Prices::open(db, "branch/oslo", add_base_price).value();
    expect(oslo.get("tea").required() == 350, "each branch has its full price");

    auto hours = Hours::open(db, "hours", kvilt::renamed_from("times")).value();
    kvilt::retire_map(db, "coupons").value();
    expect(hours.contains("monday").value() && !Prices::open(db, "coupons").ok(), "the names have changed");
}

int main() {
    std::filesystem::remove_all("upgraded_shop");
    auto db = kvilt::Database::open("upgraded_shop").value();
    version_1(db, -1);
    expect(!version_2(db), "a bad row fails the whole upgrade");
    version_1(db, 3);
    expect(version_2(db), "the upgrade succeeds once the row is repaired");
    version_3(db);
}
