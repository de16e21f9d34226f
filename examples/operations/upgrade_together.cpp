// An atomic upgrade: version 2 of a program migrates two collections and fills a third. The first attempt fails, and
// version 1 repairs the bad row. See docs/guides/schema_migrations.md.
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

void version_1(kvilt::Database& db, int tea) {
    kvilt::Map<int, OldUser>::open(db, "users").value().put(1, {"Ann", "ann@example.org"}).value();
    Prices::open(db, "prices").value().put("tea", tea).value();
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

int main() {
    std::filesystem::remove_all("upgraded_shop");
    auto db = kvilt::Database::open("upgraded_shop").value();
    version_1(db, -1);
    expect(!version_2(db), "a bad row fails the whole upgrade");
    version_1(db, 3);
    expect(version_2(db), "the upgrade succeeds once the row is repaired");
}
