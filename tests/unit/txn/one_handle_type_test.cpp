// Tests functions that take a map or table, with or without a transaction.
#include <kvilt/bulk_load.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../../databases/every_store.hpp"
#include "../error_of.hpp"

using namespace kvilt;

namespace {

struct Order {
    int id = 0;
    std::string status{};
    std::string code{};
};
using Orders =
    Table<Order, PrimaryKey<&Order::id>, AutoIncrement, kvilt::Index<&Order::status>, UniqueIndex<&Order::code>>;
using Counts = Map<int, int>;

int add(Orders orders, const char* code) { return orders.insert({0, "open", code}).value(); }
std::uint64_t count_open(const Orders& orders) { return orders.by<&Order::status>("open").count().value(); }
void erase_open(Orders& orders) { orders.erase(orders.by<&Order::status>("open")).value(); }
void set(Counts counts, int key) { counts.put(key, 1).value(); }

} // namespace

TEST_CASE_ON(every_store, "one function takes a table inside and outside a transaction") {
    Database db = site.open();
    Orders orders = Orders::open(db, "orders").value();
    Counts counts = Counts::open(db, "counts").value();
    add(orders, "a");
    auto first = begin_transaction(db).value();
    auto second = begin_transaction(db).value();
    CHECK(add(first.in(orders), "b") != add(second.in(orders), "c"));
    set(first.in(counts), 1);
    CHECK(count_open(first.in(first.in(orders))) == 2);
    CHECK(first.snapshot().in(first.in(counts)).contains(1).value());
    CHECK(count_open(orders) == 1);
    CHECK(!counts.contains(1).value());
    first.commit().value();
    second.commit().value(); // inserts do not conflict

    auto undone = begin_transaction(db).value();
    auto view = undone.in(orders);
    static_assert(detail::is_in_transaction<decltype(view)> && !detail::is_in_transaction<Orders>);
    view.erase(1);
    SUBCASE("a query") { erase_open(view); }
    SUBCASE("clear()") { view.clear().value(); }
    CHECK(view.verify().value() == 0);
    undone.rollback().value();
    CHECK(count_open(orders) == 3);

    Orders kept = orders;
    transact(db, [&](auto& t) { kept = t.in(orders); }).value();
    CHECK(error_of(kept.put({9, "open", "z"})) == Errc::closed);
    CHECK(error_of(kept.query().count()) == Errc::closed);
}

TEST_CASE_ON(every_store, "a copy of t.in() cannot write outside its transaction or hide an error") {
    Database db = site.open();
    Orders orders = Orders::open(db, "orders").value();
    Counts counts = Counts::open(db, "counts").value();
    auto t = begin_transaction(db).value();
    Orders own = t.in(orders);
    const Counts own_counts = t.in(counts);
    add(own, "a");
    auto other = begin_transaction(db).value();
    CHECK(thrown_by([&] { static_cast<void>(other.in(own)); }) == Errc::invalid_argument);
    CHECK(thrown_by([&] { static_cast<void>(db.snapshot().in(own)); }) == Errc::invalid_argument);
    CHECK(error_of(orders.erase(own.query())) == Errc::invalid_argument);

    SUBCASE("a failed write") { CHECK(error_of(own.put({})) == Errc::invalid_argument); }
    SUBCASE("a query from outside") { CHECK(error_of(own.erase(orders.query())) == Errc::invalid_argument); }
    SUBCASE("migrate()") { CHECK(error_of(own.migrate()) == Errc::invalid_argument); }
    SUBCASE("drop_index()") { CHECK(error_of(own.drop_index({"status"})) == Errc::invalid_argument); }
    SUBCASE("a batch") {
        Batch batch;
        batch.in(own_counts).put(1, 1);
        CHECK(error_of(db.apply(batch)) == Errc::invalid_argument);
    }
    if (site.kind() == databases::disk) SUBCASE("a bulk load") {
            BulkLoad load(db);
            load.in(own).put({5, "open", "b"});
            CHECK(error_of(load.commit()) == Errc::invalid_argument);
        }
    CHECK(error_of(t.commit()) == Errc::invalid_argument);
    CHECK(orders.count().value() + counts.count().value() == 0);
}
