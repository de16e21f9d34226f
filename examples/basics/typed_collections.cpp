// Everyday operations on plain keys, maps, TTLs and transactions. The guides quote excerpts from this file.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <iostream>

using namespace std::chrono_literals;

struct Link {
    std::string url;
    std::uint64_t hits = 0;
};

void use_plain_keys(kvilt::Database& db) {
    db.put("user/ann", "Ann Smith").value();
    const std::optional<std::string> name = db.get("user/ann").value();
    db.erase("user/ann").value();
    expect(name == "Ann Smith" && !db.contains("user/ann").value(), "a plain key can be written, read and erased");

    db.put("user/bob", "Bob Jones").value();
    for (auto [key, value] : db.scan(kvilt::prefix("user/"))) std::cout << key << " = " << value << '\n';
}

void use_a_map(kvilt::Database& db) {
    auto links = kvilt::Map<std::string, Link>::open(db, "links").value();

    links.put("docs", {"https://example.org/docs"}).value();
    const std::optional<Link> docs = links.get("docs").value(); // empty if the key is absent
    for (const auto& [name, link] : links.scan()) std::cout << name << ' ' << link.url << '\n';
    links.erase("docs").value();
    expect(docs && !links.contains("docs").value(), "a map stores and erases structs");

    auto views = kvilt::Map<std::string, int>::open(db, "views").value();
    views.update("/", [](std::optional<int>& count) { count = count.value_or(0) + 1; }).value();
    expect(views.get("/").value() == 1, "update() can create a missing value");

    const auto before = db.snapshot();
    views.erase("/").value();
    expect(before.in(views).get("/").value() == 1, "a snapshot still sees an erased entry");
}

void use_a_ttl(kvilt::Database& db) {
    auto tokens = kvilt::Map<std::string, std::string>::open(db, "tokens").value();

    tokens.put("ann", "k3x", {.expires_in = 30min}).value();
    tokens.put("bob", "a7b", {.expires_at = std::chrono::system_clock::now() + 24h}).value();

    const std::optional<std::chrono::microseconds> remaining = tokens.ttl("ann").value();
    expect(remaining && *remaining <= 30min, "ttl() returns the remaining time");

    const auto keep_value = [](std::string& /*token*/) {};
    const bool logged_in = tokens.update("ann", keep_value, {.expires_in = 30min}).value();
    expect(logged_in, "an update can renew the TTL");

    tokens.update("ann", [](std::string& /*unchanged*/) {}, {.expires_in = kvilt::forever}).value();
    expect(tokens.ttl("ann").value() == kvilt::forever, "an update can remove the TTL");
}

enum class Declined { insufficient_funds };

void abort_a_transaction(kvilt::Database& db) {
    auto balances = kvilt::Map<std::string, int>::open(db, "balances").value();

    const auto paid = kvilt::transact(db, [&](auto& t) -> std::expected<void, Declined> {
        const int balance = t.in(balances).get("ann").value().value_or(0);
        if (balance < 20) return std::unexpected(Declined::insufficient_funds); // rolls back
        t.in(balances).put("ann", balance - 20);
        return {};
    });
    if (!paid) {
        const auto* error = std::get_if<kvilt::Error>(&paid.error());
        std::cout << (error != nullptr ? error->message() : "payment declined") << '\n';
    }
    expect(!paid && std::holds_alternative<Declined>(paid.error()), "a transaction can abort with a custom error");
}

using Balances = kvilt::Map<std::string, int>;

void deposit(Balances balances, const std::string& name, int amount) {
    balances.update(name, [&](std::optional<int>& balance) { balance = balance.value_or(0) + amount; }).value();
}

void share_a_function() {
    auto db = kvilt::Database::open_in_memory().value();
    auto balances = Balances::open(db, "balances").value();

    deposit(balances, "ann", 50);
    kvilt::transact(db, [&](auto& t) {
        deposit(t.in(balances), "ann", -20);
        deposit(t.in(balances), "bob", 20);
    }).value();
    expect(balances.get("ann").value() == 30, "one function works inside and outside a transaction");
}

// A parser calls these functions one at a time, so the import cannot be written as a single function.
class Importer {
public:
    explicit Importer(kvilt::Database& db) : db_(db), prices_(Prices::open(db, "prices").value()) {}

    void on_begin() { transaction_ = kvilt::begin_transaction(db_).value(); }
    void on_price(const std::string& item, int cents) { transaction_.in(prices_).put(item, cents); }
    void on_syntax_error() { transaction_.rollback(); }
    kvilt::Result<void> on_end() { return transaction_.commit({.sync = true}); }

private:
    using Prices = kvilt::Map<std::string, int>;

    kvilt::Database& db_;
    Prices prices_;
    kvilt::Transaction<kvilt::Database> transaction_; // rolls back if it is still open when destroyed
};

void use_an_explicit_transaction(kvilt::Database& db) {
    const auto prices = kvilt::Map<std::string, int>::open(db, "prices").value();
    Importer importer(db);
    importer.on_begin();
    importer.on_price("tea", 300);
    importer.on_syntax_error();
    importer.on_begin();
    importer.on_price("jam", 450);
    importer.on_end().value();
    expect(!prices.get("tea").value() && prices.get("jam").value() == 450, "only the committed import is stored");
}

int main() {
    std::filesystem::remove_all("site"); // left over from an earlier run
    auto db = kvilt::Database::open("site").value();
    use_plain_keys(db);
    use_a_map(db);
    use_a_ttl(db);
    abort_a_transaction(db);
    share_a_function();
    use_an_explicit_transaction(db);
}
