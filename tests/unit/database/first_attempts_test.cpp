// Runs a newcomer's guesses at the API that compile. Those that are refused are in tests/compile_fail/attempts/.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include <algorithm>
#include <filesystem>
#include <iterator>
#include <map>
#include <numeric>
#include <ranges>
#include <sstream>
#include <variant>
#include <vector>

namespace {
namespace first_attempts {

using kvilt::Database;
using kvilt::Errc;

struct User {
    int id = 0;
    std::string city;
    int age = 0;
};

using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::Index<&User::city>>;
using Stock = kvilt::Map<std::string, int>;

struct Shop {
    Shop() {
        stock.put("tea", 20).value();
        stock.put("jam", 1).value();
        stock.put("bun", 6).value();
        users.put({1, "Oslo", 30}).value();
        users.put({2, "Rome", 40}).value();
        users.put({3, "Oslo", 50}).value();
    }

    kvilt::TemporaryDirectory directory;
    Database db = Database::open(std::filesystem::path(directory.path()) / "shop").value();
    Stock stock = Stock::open(db, "stock").value();
    Users users = Users::open(db, "users").value();
};

// The diagnostics of misuse must not make the standard library believe that it is valid.
static_assert(!std::is_default_constructible_v<Stock> && !std::is_default_constructible_v<Database>);
static_assert(!std::is_constructible_v<Database, const char*> && !std::is_constructible_v<Stock, kvilt::Result<Stock>>);
static_assert(!std::ranges::range<Stock> && !std::ranges::range<Users> && !std::ranges::range<Database>);

TEST_CASE_FIXTURE(Shop, "first attempts: a store takes strings, numbers and containers") {
    db.put("k", "v", {}).value();
    const std::optional<std::string> text = db.get("k").value();
    CHECK(text == "v");

    kvilt::Batch batch;
    batch.put("n", 1);
    batch.erase("k");
    db.apply(batch, {}).value();
    CHECK(db.get<int>("n") == 1);
    CHECK(!db.contains("k").value());

    const std::map<std::string, std::vector<int>> lists{{"a", {1, 2}}};
    db.put("lists", lists, {.expires_in = std::chrono::hours(1), .sync = true}).value();
    CHECK(db.get<std::map<std::string, std::vector<int>>>("lists") == lists);

    kvilt::Store<> memory;
    memory.put("k", "v").value();
    CHECK(memory.get("k") == "v");
}

TEST_CASE_FIXTURE(Shop, "first attempts: a scan works with ranges and views") {
    CHECK(stock.get(std::string_view("tea")) == 20);
    std::string seen;
    for (const auto& entry : stock.scan()) seen += entry.first + std::to_string(entry.second);
    CHECK(seen == "bun6jam1tea20");

    seen.clear();
    for (const auto& [name, count] : stock.scan() | std::views::take(2)) seen += name;
    for (const auto& name : stock.scan() | std::views::keys) seen += name;
    CHECK(seen == "bunjambunjamtea");
    CHECK(std::ranges::count_if(stock.scan(), [](const auto& entry) { return entry.second > 1; }) == 2);

    std::vector<int> ids;
    for (const User& user : users.scan() | std::views::filter([](const User& one) { return one.age > 35; }))
        ids.push_back(user.id);
    for (const User& user : users.by<&User::city>("Oslo").limit(1)) ids.push_back(user.id);
    CHECK(ids == std::vector{2, 3, 1});
}

TEST_CASE_FIXTURE(Shop, "first attempts: a scan or a query works as a pair of iterators") {
    auto scan = stock.scan();
    const std::map<std::string, int> copy(scan.begin(), scan.end());
    CHECK(copy == std::map<std::string, int>{{"bun", 6}, {"jam", 1}, {"tea", 20}});
    CHECK(scan.end() == scan.end());

    const auto oslo = users.by<&User::city>("Oslo");
    const std::vector<User> rows(oslo.begin(), oslo.end());
    CHECK(rows.size() == 2);
    CHECK(std::accumulate(oslo.begin(), oslo.end(), 0, [](int sum, const User& user) { return sum + user.age; }) == 80);
    CHECK(std::find_if(oslo.begin(), oslo.end(), [](const User& user) { return user.age == 40; }) == oslo.end());

    const auto nowhere = users.by<&User::city>("Atlantis");
    CHECK(std::distance(nowhere.begin(), nowhere.end()) == 0);
}

TEST_CASE_FIXTURE(Shop, "first attempts: a transaction returns nothing or a value, or is committed explicitly") {
    kvilt::transact(db, [&](auto& t) { t.in(stock).put("tea", 1); }).value();
    CHECK(stock.get("tea") == 1);
    CHECK(kvilt::transact(db, [&](auto& t) {
              t.in(stock).put("tea", 2).value();
              return true;
          }).value());
    CHECK(stock.get("tea") == 2);

    auto t = kvilt::begin_transaction(db).value();
    t.put("a", 1);
    t.commit().value();
    CHECK(db.get<int>("a") == 1);
}

TEST_CASE_FIXTURE(Shop, "first attempts: an error is compared, printed and returned") {
    db.close().value();
    const kvilt::Result<void> put = stock.put("tea", 1);
    REQUIRE(!put);
    CHECK(put.error() == Errc::closed);

    std::ostringstream out;
    out << put.error().code << ' ' << put.error();
    CHECK(out.str() == "closed " + put.error().message());

    CHECK([&]() -> kvilt::Result<void> { return put.error(); }().error() == Errc::closed);
    CHECK([&]() -> kvilt::Result<bool> { return put.error(); }().error().message() == put.error().message());
    CHECK([&]() -> kvilt::Result<std::optional<int>> { return put.error(); }().error() == Errc::closed);
    // If the value can be an Error, the standard's meaning stays.
    CHECK([&]() -> kvilt::Result<std::variant<int, kvilt::Error>> { return put.error(); }().has_value());
}

} // namespace first_attempts
} // namespace
