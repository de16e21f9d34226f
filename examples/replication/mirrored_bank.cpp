// The README's bank on three disks, one of which fails and is replaced. See docs/guides/mirrored.md.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/mirrored.hpp>

#include "../expect.hpp"
#include <filesystem>
#include <iostream>

namespace {

struct Account {
    std::string owner;
    std::int64_t cents = 0;
};

// Knows nothing about the disks.
void pay(kvilt::Database& db, kvilt::Map<int, Account>& accounts) {
    const auto transfer = [&](auto& t) {
        t.in(accounts).update(1, [](Account& ann) { ann.cents -= 20; }).value();
        t.in(accounts).update(2, [](Account& bob) { bob.cents += 20; }).value();
    };
    kvilt::transact(db, transfer, {.sync = true}).value();
}

} // namespace

int main() {
    for (const char* old : {"bank", "disk1", "disk2", "disk3", "disk4"}) std::filesystem::remove_all(old);

    const kvilt::presets::Mirrored::Options three_disks{
        .partition = {.nodes = {{.directory = "disk1"}, {.directory = "disk2"}, {.directory = "disk3"}}}};
    kvilt::Database db = kvilt::open_mirrored("bank", three_disks).value();

    auto accounts = kvilt::Map<int, Account>::open(db, "accounts").value();
    accounts.put(1, {"ann", 120}).value();
    accounts.put(2, {"bob", 77}).value();
    pay(db, accounts);

    auto disks = kvilt::cluster_of(db).value();
    disks.stop(kvilt::NodeId{0}).value(); // stands in for a failure
    std::filesystem::remove_all("disk1");
    pay(db, accounts);

    for (const kvilt::HealthProblem& problem : disks.health()) std::cout << problem.text << '\n';
    disks.replace(kvilt::NodeId{0}, {.directory = "disk4"}).value();

    expect(disks.health().empty(), "the new disk has been filled");
    expect(accounts.get(1).required().cents == 80 && accounts.get(2).required().cents == 117,
           "both transfers are there");
}
