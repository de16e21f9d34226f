// Release 2 of a shop copies each product's price into its orders. Release 3 turns all prices from dollars into cents.
// A customer who installs both gets the right totals. One who skips release 2 must get the same, or an error.
// If the cure is a new way to order the migrations of different collections, port the two calls of upgrade().
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include "case.hpp"

struct Product {
    std::int64_t price = 0;
};
struct OldOrder {
    int product = 0;
};
struct Order {
    int product = 0;
    std::int64_t total = 0;
};
using Products = kvilt::Map<int, Product>;
using Orders = kvilt::Map<int, Order>;

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    const auto copy_price =
        kvilt::migration<1>([](const OldOrder& old, kvilt::Transaction<>& t) { // release 2
            return Order{old.product, t.in(Products::declare("products")).get(old.product).value()->price};
        })
            .uses(Products::declare("products"));
    const auto price_in_cents = kvilt::migration<2>([](Product one) { return one.price *= 100, one; }); // release 3
    const auto total_in_cents = kvilt::migration<3>([](Order one) { return one.total *= 100, one; });   // release 3

    for (const bool skips : {false, true}) {
        auto db = expect(kvilt::Database::open(directory / (skips ? "skips" : "stepwise")), "a store");
        expect(expect(Products::open(db, "products"), "a map").put(7, {5}), "a put");
        expect(expect(kvilt::Map<int, OldOrder>::open(db, "orders"), "a map").put(1, {7}), "a put");
        if (!skips)
            expect(kvilt::upgrade(db, Products::declare("products"), Orders::declare("orders", copy_price)),
                   "release 2");
        auto opened = kvilt::upgrade(db, Products::declare("products", price_in_cents),
                                     Orders::declare("orders", copy_price, total_in_cents));
        auto [products, orders] = expect(std::move(opened), "release 3");
        const auto total = expect(orders.get(1), "an order")->total;
        expect(total == 500,
               std::string("a total of 500 cents ") + (skips ? "after skipping a release" : "step by step"),
               std::to_string(total));
    }
}
