// The releases of five programs. Each release upgrades a store, adds rows if it is the first, and prints all rows.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <functional>
#include <sstream>

namespace histories {

using namespace kvilt;

using Release = std::function<std::string(Database&, bool is_first)>;

template <class Row, class... Indexes>
using Keyed = Table<Row, PrimaryKey<&Row::id>, Indexes...>;

template <class T>
void print(std::ostream& to, const T& value) {
    if constexpr (std::is_enum_v<T>)
        to << static_cast<int>(value) << ' ';
    else if constexpr (std::is_aggregate_v<T>)
        detail::codec::for_each_member(value, [&](const auto& field) { histories::print(to, field); });
    else
        to << value << ' ';
}

template <class... Tables>
std::string rows_in(const Tables&... tables) {
    std::ostringstream text;
    const auto add = [&](const auto& table) {
        table.verify().value();
        for (const auto& row : table.scan()) {
            histories::print(text, row);
            text << (table.ttl(row.id).value() == forever ? "; " : "expires; ");
        }
        text << "| ";
    };
    (add(tables), ...);
    return text.str();
}

template <class Fill, class... Declarations>
Release release(Fill fill, Declarations... declarations) {
    return [=](Database& db, bool is_first) {
        auto tables = upgrade(db, declarations...).value();
        if (is_first) std::apply(fill, tables);
        return std::apply([](const auto&... all) { return histories::rows_in(all...); }, tables);
    };
}

inline constexpr Database::PutOptions for_a_day{.expires_in = std::chrono::hours(24)};

// Two tables whose migrations read and write each other, between changes of units and names.
namespace shop {

struct Product {
    int id = 0;
    int price = 0;
};
struct SoldProduct {
    int id = 0;
    int cents = 0;
    int sold = 0;
};
struct BareOrder {
    int id = 0;
    int product = 0;
};
struct Order {
    int id = 0;
    int product = 0;
    int total = 0;
};
using Products = Keyed<Product, kvilt::Index<&Product::price>>;
using SoldProducts = Keyed<SoldProduct, kvilt::Index<&SoldProduct::sold>>;
using Orders = Keyed<Order, kvilt::Index<&Order::product>>;

inline Order with_total(const BareOrder& old, Transaction<>& t) {
    auto products = t.in(Products::declare("products"));
    if (!products.contains(old.product).value()) products.put({old.product, 1}, for_a_day);
    products.erase(products.by<&Product::price>(0)).value();
    return {old.id, old.product, products.get(old.product).value()->price};
}
inline SoldProduct with_sales(SoldProduct product, Transaction<>& t) {
    auto orders = t.in(Orders::declare("orders"));
    for (const Order& order : orders.by<&Order::product>(product.id)) product.sold += order.total;
    orders.put({100 + product.id, product.id, product.cents});
    orders.update(1, [](Order& order) { ++order.total; }).value();
    return product;
}

inline const auto copy_price = migration<1>(with_total).uses(Products::declare("products"));
inline const auto price_in_cents = migration<2>([](Product one) { return one.price *= 100, one; });
inline const auto total_in_cents = migration<3>([](Order one) { return one.total *= 100, one; });
inline const auto rename_price = migration<4>(renamed("price", "cents"));
inline const auto add_sales = migration<5>(with_sales).uses(Orders::declare("orders"));
inline const auto add_fee = migration<6>([](Order one) { return one.total += 30, one; });

inline std::vector<Release> releases() {
    const auto fill = [](auto& products, auto& orders) {
        products.put({6, 0}).value();
        products.put({7, 5}, for_a_day).value();
        for (const int id : {1, 2}) orders.put({id, 6 + id}).value();
    };
    const auto in_cents = Orders::declare("orders", copy_price, total_in_cents);
    const auto sold = SoldProducts::declare("products", price_in_cents, rename_price, add_sales);
    return {release(fill, Products::declare("products"), Keyed<BareOrder>::declare("orders")),
            release(fill, Products::declare("products"), Orders::declare("orders", copy_price)),
            release(fill, Products::declare("products", price_in_cents), in_cents),
            release(fill, SoldProducts::declare("products", price_in_cents, rename_price), in_cents),
            release(fill, sold, in_cents),
            release(fill, sold, Orders::declare("orders", copy_price, total_in_cents, add_fee))};
}

} // namespace shop

// A field moves to a new table, which is migrated, moved to a third table and dropped.
namespace moves {

struct Named {
    int id = 0;
    std::string city = "rome";
};
struct User {
    int id = 0;
    int city = 0;
};
using Cities = Keyed<Named, AutoIncrement, UniqueIndex<&Named::city>>;
using Places = Keyed<Named, kvilt::Index<&Named::city>>;

inline User with_city(const Named& old, Transaction<>& t) {
    auto cities = t.in(Cities::declare("cities"));
    const auto known = cities.by<&Named::city>(old.city).first().value();
    return {old.id, known ? known->id : cities.insert({0, old.city}).value()};
}
inline Named to_place(const Named& city, Transaction<>& t) {
    t.in(Keyed<Named>::declare("places")).put({10 * city.id, city.city});
    return city;
}
inline Named marked(const Named& row) { return {row.id, row.city + '!'}; }

inline std::vector<Release> releases() {
    const auto fill = [](auto& users, auto&... others) {
        for (const int id : {1, 2}) users.put({id}).value();
        (others.put({5, "oslo"}).value(), ...);
    };
    const auto users = Keyed<User>::declare("users", migration<10>(with_city).uses(Cities::declare("cities")));
    const auto move = migration<30>(to_place).uses(Keyed<Named>::declare("places"));
    const auto moved = Cities::declare("cities", migration<20>(marked), move);
    const auto drop = [=](const auto& places) {
        return [start = release(fill, users, moved, places)](Database& db, bool is_first) {
            start(db, is_first);
            drop_table(db, "cities").value();
            return start(db, false);
        };
    };
    return {release(fill, Keyed<Named>::declare("users")),
            release(fill, users, Cities::declare("cities")),
            release(fill, users, Cities::declare("cities", migration<20>(marked))),
            release(fill, users, moved, Keyed<Named>::declare("places")),
            drop(Places::declare("places")),
            drop(Places::declare("places", migration<40>(marked)))};
}

} // namespace moves

// Like release(), but then retires tables. It prints the last declared table, and the names of all that remain.
template <class Fill, class... Declarations>
Release retiring(std::vector<std::string> retired, Fill fill, Declarations... declarations) {
    return [=](Database& db, bool is_first) {
        auto kept = std::get<sizeof...(Declarations) - 1>(upgrade(db, declarations...).value());
        if (is_first) fill(db, kept);
        for (const std::string& name : retired) retire_table(db, name).value();
        std::string text = histories::rows_in(kept);
        const std::vector<std::string> names = table_names(db).value();
        for (const std::string& name : names) text += name;
        return text;
    };
}

// Both ends of a move are renamed, before and after it. The source is then retired.
namespace renames {

using namespace moves;

inline std::vector<Release> releases() {
    const auto fill = [](Database&, auto& table) { table.put({1}).value(); };
    const auto move = migration<2>(to_place).uses(Keyed<Named>::declare("places"));
    const auto mark = migration<1>(marked);
    const auto source = Cities::declare("old", renamed_from("towns"), mark, move, renamed_from("cities"));
    return {retiring({}, fill, Cities::declare("towns")),
            retiring({}, fill, Cities::declare("cities", renamed_from("towns"), mark)),
            retiring({}, fill, Cities::declare("cities", renamed_from("towns"), mark, move), Places::declare("places")),
            retiring({}, fill, source, Places::declare("sites", renamed_from("places"))),
            retiring({"old"}, fill, source, Places::declare("sites", renamed_from("places"))),
            retiring({"old", "towns"}, fill, source,
                     Places::declare("sites", renamed_from("places"), migration<3>(marked)))};
}

} // namespace renames

// Each tenant fills a shared table and a new one of its own, which is merged after the shared one has migrated.
namespace merger {

using namespace moves;

inline const auto log_of = [](const std::string& name) {
    const auto own = Places::declare(name.substr(0, 1) + "/new");
    const auto split = [=](const Named& row, Transaction<>& t) {
        t.in(Cities::declare("all")).insert({0, name}).value();
        t.in(own).put(row);
        return row;
    };
    return Places::declare(name, migration<1>(split).uses(own, Cities::declare("all")));
};
inline const auto merged = [](const std::string& name) {
    const auto merge = [=](const Named& row, Transaction<>& t) {
        t.in(Cities::declare("all")).insert({0, name}).value();
        return row;
    };
    return Places::declare(name, migration<3>(merge).uses(Cities::declare("all")));
};

inline std::vector<Release> releases() {
    const auto fill_first = [](Database& db, auto&) {
        for (const char* name : {"b/log", "a/log"}) Places::open(db, name).value().put({1}).value();
    };
    const auto fill = [](Database&, auto& table) { table.insert({}).value(); };
    const auto logs = declare_each("*/log", log_of);
    const auto unmerged = declare_each("*/new", [](const std::string& name) { return Places::declare(name); });
    const auto once = Cities::declare("all", migration<2>(marked));
    const auto last = retiring({"*/log", "*/new"}, fill, logs, declare_each("*/new", merged),
                               Cities::declare("all", migration<2>(marked), migration<4>(marked)));
    return {retiring({}, fill_first, Cities::declare("all")),
            retiring({}, fill, logs, unmerged, Cities::declare("all")), retiring({}, fill, logs, unmerged, once),
            retiring({}, fill, logs, declare_each("*/new", merged), once), last};
}

} // namespace merger

// One table, opened by itself, with reused names, nested defaults, enumerators and a unique index that goes away.
namespace edits {

enum class Role : std::uint8_t { guest, banned, root };
enum class Fewer : std::uint8_t { guest, banned };
enum class Moved : std::uint8_t { admin, guest, banned };
struct Town {
    int zip = 0;
};
struct Rated {
    int zip = 0;
    int stars = 3;
};
struct Coded {
    int code = 0;
    int stars = 3;
    int zip = -1;
};
template <class Home, class Enum>
struct Bare {
    int id = 0;
    Home home{};
    Enum role = Enum::banned;
};
template <class Home, class Enum, class Status>
struct Task {
    int id = 0;
    Home home{};
    Enum role = Enum::banned;
    Status status{};
};

template <class Table, class... Migrations>
Release alone(Migrations... migrations) {
    return [=](Database& db, bool is_first) {
        auto table = Table::open(db, "tasks", migrations...).value();
        typename Table::RowType row{1, {4711}};
        if constexpr (requires { row.status; }) row.status = 'x';
        if (is_first) table.put(row).value();
        return histories::rows_in(table);
    };
}

inline std::vector<Release> releases() {
    using First = Task<Town, Role, std::string>;
    const auto drop = migration<2>(dropped("status"));
    const auto rename = migration<4>(renamed("home.zip", "home.code"), renumbered());
    const auto drop_again = migration<7>(dropped("status"));
    return {alone<Keyed<First, UniqueIndex<&First::status>>>(),
            alone<Keyed<Task<Rated, Fewer, std::string>>>(),
            alone<Keyed<Bare<Rated, Fewer>>>(drop),
            alone<Keyed<Task<Rated, Fewer, int>>>(drop),
            alone<Keyed<Task<Coded, Moved, std::int64_t>>>(drop, rename),
            alone<Keyed<Task<Coded, Moved, std::string>>>(drop, rename, drop_again)};
}

} // namespace edits

} // namespace histories
