// Migrates a busy store to etcd and back.
#include <kvilt/copy.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/etcd.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "../../unit/env/temporary_directory.hpp"
#include "etcd_servers.hpp"
#include <atomic>
#include <map>
#include <thread>

using namespace kvilt;
using namespace std::chrono_literals;

namespace {

using Remote = remote::Etcd;
using Local = assemble<memtable::Art<threads::Many>, log::WithHistory<log::Mapped>, conflict::Expiring>;

// Also has the rows of the map.
template <class S>
std::map<std::string, std::string> content(S& store) {
    std::map<std::string, std::string> pairs;
    for (const auto& [key, value] : store.scan(all())) pairs.emplace(key, value);
    const auto names = Map<int, std::string>::open(store, "names").value();
    for (const auto& [key, value] : names.scan()) pairs.emplace("name " + std::to_string(key), value);
    return pairs;
}

// Moves a store while a thread writes to it.
template <class From, class To>
void move_busy_store(From& from, To& to) {
    std::atomic<bool> stop = false;
    std::atomic<int> written = 0;
    std::thread busy([&] {
        auto names = Map<int, std::string>::open(from, "names").value();
        for (int n = 0; !stop; ++n, ++written) {
            const std::string key = std::to_string(n * 7 % 300);
            if (n % 5 == 0) from.erase(key).value();
            if (n % 5 == 1) names.put(n % 100, key).value();
            if (n % 5 == 2) from.erase_range(range(key, key + "1")).value();
            if (n % 5 == 3) from.put(key, std::to_string(n), {.expires_in = 10h}).value();
            if (n % 5 == 4) from.put(key, std::to_string(n)).value();
            std::this_thread::sleep_for(100us);
        }
    });
    LiveCopy move(from, to, {.memory_bytes_max = 4'000});
    move.catch_up().value();
    for (const int enough = written + 200; written < enough;) std::this_thread::yield();
    move.catch_up().value();
    stop = true;
    busy.join();
    CHECK(move.catch_up().value().changes > 0);
    CHECK(content(from) == content(to));
    CHECK(content(to).size() > 100);
}

} // namespace

TEST_CASE("a store migrates to etcd and back intact under concurrent writes") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const TemporaryDirectory directory;
    auto local = Local::open(directory / "local").value();
    for (int n = 0; n < 500; ++n) local.put(std::to_string(n), "old").value();
    auto remote =
        Remote::open({.endpoints = servers.endpoints(), .prefix = "shop/", .request_timeout = patience}).value();
    move_busy_store(local, remote);
    auto back = Local::open(directory / "back").value();
    move_busy_store(remote, back);
}

TEST_CASE("a copy to etcd names the key whose value is too large") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const TemporaryDirectory directory;
    auto local = Local::open(directory / "local").value();
    for (const char* key : {"a", "c"}) local.put(key, "small").value();
    local.put("b\n", std::string(3'000'000, 'x')).value();
    auto remote = Remote::open({.endpoints = servers.endpoints(), .request_timeout = patience}).value();
    const auto refused = copy(local, remote);
    CHECK(refused.error() == Errc::invalid_argument);
    CHECK(refused.error().message().find("key \"b.\": the request exceeds the servers' limit") != std::string::npos);
    local.put("b\n", "less").value();
    CHECK(copy(local, remote).value().entries == 3);
}

TEST_CASE("a copy to a Database on etcd respects the transaction size limit") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    const TemporaryDirectory directory;
    auto local = Local::open(directory / "local").value();
    for (int n = 0; n < 300; ++n) local.put(std::to_string(n), "value").value();
    Map<int, std::string>::open(local, "names").value().put(1, "ann", {.expires_in = 1h}).value();
    Database db = Remote::open({.endpoints = servers.endpoints(), .request_timeout = patience}).value();
    CHECK(copy(local, db).value().entries == 301);
    CHECK(content(local) == content(db));

    auto names = Map<int, std::string>::open(db, "names").value();
    transact(db, [&](auto& t) { t.in(names).put(2, *t.in(names).get(1).value()); }).value();
    CHECK(names.get(2).value() == "ann");
    CHECK(*names.ttl(1).value() < 2h);

    auto back = Local::open(directory / "back").value();
    CHECK(write_to_both(db, back).error() == Errc::invalid_argument);
}
