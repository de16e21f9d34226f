// The application for upgrades.py. Its new release migrates the table `prices` and adds an index, and crashes on row 2
// while that has a negative price.
//
//   create    writes the store `crashing`, and the store `moving`, which has published the upgrade but moved no row
//   NAME      starts the new release on that store, and prints the prices
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include <cstdlib>
#include <iostream>

namespace {

struct Price {
    int id = 0;
    int amount = 0;
};
using OldPrices = kvilt::Table<Price, kvilt::PrimaryKey<&Price::id>>;
using Prices = kvilt::Table<Price, kvilt::PrimaryKey<&Price::id>, kvilt::Index<&Price::amount>>;

Prices upgraded(kvilt::Database& db) {
    const auto to_cents = [](const Price& old) {
        if (old.amount < 0) std::_Exit(3);
        return Price{old.id, 100 * old.amount};
    };
    return Prices::open(db, "prices", kvilt::migration<1>(to_cents)).value();
}

void fill(kvilt::Database& db, int second) {
    auto prices = OldPrices::open(db, "prices").value();
    prices.put({1, 5}).value();
    prices.put({2, second}).value();
}

void create() {
    auto crashing = kvilt::Database::open("crashing").value();
    fill(crashing, -7);

    auto primary = kvilt::Database::open("primary", {.change_feed = true}).value();
    auto moving = kvilt::Database::open("moving").value();
    const auto write = [&](const kvilt::Commit& commit) { return kvilt::apply(moving, commit, "position"); };
    fill(primary, 7);
    auto feed = kvilt::copy_and_subscribe(primary, write).value();
    upgraded(primary);
    while (OldPrices::open_existing(moving, "prices").ok()) write(feed.next().value().value()).value();
    moving.erase("position").value();
}

} // namespace

int main(int, char** words) {
    if (std::string(words[1]) == "create") return create(), 0;
    auto db = kvilt::Database::open(words[1]).value();
    const Prices prices = upgraded(db);
    prices.verify().value();
    for (const Price& price : prices.scan()) std::cout << price.amount << ' ';
}
