// Tests the reads, writes and retries of transactions.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/detail/sim/random.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../../from_environment.hpp"
#include "../collections/index_cases.hpp"
#include "../error_of.hpp"
#include "busy_writer.hpp"
#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <stdexcept>
#include <thread>
#include <variant>

using namespace kvilt;
using namespace kvilt::testing;
using namespace collections_test;

namespace {

struct Account {
    long cents = 0;
    bool operator==(const Account&) const = default;
};

using Orders = OrdersWith<>;

} // namespace

TEST_CASE_ON(every_store, "a transaction reads and writes several maps and keys atomically") {
    Database bank = site.open();
    const auto accounts = Map<std::string, Account>::open(bank, "accounts").value();
    auto log = Map<int, std::string>::open(bank, "log").value();
    log.put(7, "old").value();
    bank.put("count", 1L).value();
    const Result<long> left = transact(bank, [&](auto& t) -> Result<long> {
        auto ann = t.in(accounts).get("ann");
        if (!ann.ok()) return std::unexpected(ann.error());
        CHECK(!*ann);
        t.in(accounts).put("ann", {5});
        CHECK(t.in(accounts).get("ann").value() == Account{5});
        t.in(log).erase(7);
        CHECK(!t.in(log).get(7).value());
        t.put("count", t.template get<long>("count").value().value() + 1);
        std::thread([&] {
            CHECK(log.get(7).value() == "old");
            CHECK(!accounts.get("ann").value());
        }).join();
        return 5;
    });
    CHECK(left.value() == 5);
    CHECK(accounts.get("ann").value() == Account{5});
    CHECK(!log.get(7).value());
    CHECK(bank.get<long>("count").value() == 2);
}

TEST_CASE_ON(every_store, "a transaction retries if and only if its read set changed") {
    Database store = site.open();
    auto map = Map<std::string, int>::open(store, "map").value();
    map.put("read", 1).value();
    store.put("read", "1").value();

    // Returns how often a transaction runs that reads through `read`, while `write` writes.
    const auto runs_of = [&](auto read, auto write) {
        int runs = 0;
        transact(store, [&](auto& t) {
            read(t);
            if (++runs == 1) std::thread(write).join();
            t.put("written", runs);
        }).value();
        CHECK(store.get<int>("written").value() == runs);
        return runs;
    };
    const auto get = [&](auto& t) { (void)t.in(map).get("read").value(); };
    const auto get_absent = [&](auto& t) { (void)t.get("absent").value(); };
    const auto scan = [&](auto& t) {
        for (const auto& [key, value] : t.in(map).query().at_least("a").less_than("m")) CHECK(value > 0);
    };
    const auto scan_first = [&](auto& t) { (void)t.in(map).scan().begin(); };
    const auto scan_last = [&](auto& t) { (void)t.in(map).scan().reverse().begin(); };
    const auto scan_raw = [&](auto& t) {
        for (const auto& [key, value] : t.scan()) CHECK(!key.empty());
    };
    CHECK(runs_of(get, [&] { map.put("read", 2).value(); }) == 2);
    CHECK(runs_of(get, [&] { map.put("other", 2).value(); }) == 1);
    CHECK(runs_of(get, [&] { store.put("read", "2").value(); }) == 1);
    CHECK(runs_of(get_absent, [&] { store.put("absent", "2").value(); }) == 2);
    CHECK(runs_of(get_absent, [&] { store.put("other", "2").value(); }) == 1);
    CHECK(runs_of(scan, [&] { map.put("a", 1).value(); }) == 2); // a phantom
    CHECK(runs_of(scan, [&] { map.erase("a").value(); }) == 2);
    CHECK(runs_of(scan, [&] { map.put("m", 1).value(); }) == 1);
    CHECK(runs_of(scan_first, [&] { map.put("b", 1).value(); }) == 2);
    CHECK(runs_of(scan_first, [&] { map.put("c", 1).value(); }) == 1);
    CHECK(runs_of(scan_last, [&] { map.put("z", 1).value(); }) == 2);
    CHECK(runs_of(scan_last, [&] { map.put("y", 1).value(); }) == 1);
    CHECK(runs_of(scan_raw, [&] { store.put("new", "").value(); }) == 2);
    CHECK(runs_of(scan_raw, [&] { map.put("new", 1).value(); }) == 1);
    CHECK(runs_of([](auto&) {}, [&] { store.put("new", "").value(); }) == 1);
}

TEST_CASE_ON(every_store, "a transaction that always conflicts gives up with a distinct error") {
    Database store = site.open();
    int runs = 0;
    const auto result = transact(store,
                                 [&](auto& t) {
                                     const int read = t.template get<int>("read").value().value_or(0);
                                     std::thread([&] { store.put("read", ++runs).value(); }).join();
                                     t.put("written", read);
                                 },
                                 {.attempts_max = 3});
    CHECK(result.error() == Errc::conflict);
    CHECK(result.error().message() ==
          "transact: version conflict: concurrent writes changed the data that the transaction read in all 3 attempts: "
          "make it shorter, read less, or raise .attempts_max");
    CHECK(runs == 3);
    CHECK(!store.get("written").value());
}

TEST_CASE_ON(every_store, "a transaction that fails or throws writes nothing") {
    Database store = site.open();
    const auto map = Map<std::uint8_t, int>::open(store, "map").value();
    const auto failed = transact(store, [](auto& t) -> Result<void> {
        t.put("a", 1);
        return failure(Errc::not_found, "pay", "there is no account");
    });
    CHECK(failed.error() == Errc::not_found);
    CHECK_THROWS_AS((void)transact(store,
                                   [](auto& t) {
                                       t.put("a", 1);
                                       throw std::runtime_error("no");
                                   }),
                    std::runtime_error);
    CHECK(transact(store, [&](auto& t) {
              t.put("a", 1);
              t.in(map).put(256, 1);
          }).error() == Errc::invalid_argument);
    CHECK(transact(store, [&](auto& t) {
              t.put("a", 1);
              t.put(detail::row_marker, 1);
          }).error() == Errc::invalid_argument);
    CHECK(transact(store, [&](auto& t) { t.put("a", 1), t.put(std::string(70'000, 'x'), 1); }).error() ==
          Errc::invalid_argument);
    Database other = site.open("other");
    const auto foreign = Map<std::uint8_t, int>::open(other, "map").value();
    CHECK_THROWS_AS((void)transact(store, [&](auto& t) { t.in(foreign).put(1, 1); }), Exception);
    CHECK(!store.get("a").value());
    store.close().value();
    CHECK(transact(store, [](auto&) {}).error() == Errc::closed);
}

TEST_CASE_ON(every_store, "a batch that erases a range aborts a transaction") {
    Database store = site.open();
    store.put("a", 1).value();
    const auto done = transact(store, [](auto& t) {
        t.put("b", 2);
        (void)t.apply(detail::range_tombstones(all()));
    });
    CHECK(done.error() == Errc::invalid_argument);
    CHECK(store.get("a").value());
    CHECK(!store.get("b").value());
}

TEST_CASE_ON(every_store, "a transaction commits if its function returns a successful std::expected<void>") {
    enum class Refusal { no_funds };
    Database store = site.open();
    CHECK(transact(store, [](auto& t) -> std::expected<void, Refusal> {
        t.put("paid", 1);
        return {};
    }));
    CHECK(store.get<int>("paid").value() == 1);
}

TEST_CASE_ON(every_store, "a direct read fails its transaction, even if the error is ignored") {
    Database store = site.open();
    auto map = Map<int, int>::open(store, "map").value();
    auto orders = Orders::open(store, "orders").value();
    const auto query = orders.query("ann");
    const std::function<void()> reads[] = {
        [&] { (void)store.get("key").value(); },
        [&] { (void)store.get_many({"key"}).value(); },
        [&] { (void)store.scan(); },
        [&] { (void)store.snapshot(); },
        [&] { (void)map.get(1).value(); },
        [&] { (void)map.contains(1).value(); },
        [&] { (void)map.scan(); },
        [&] { (void)map.query().count().value(); },
        [&] { (void)orders.get("ann", 1).value(); },
        [&] { (void)orders.scan(); },
        [&] { (void)query.count().value(); },
    };
    for (const auto& read : reads) {
        const auto bypass = [&](Transaction<>& t) {
            CHECK_THROWS_AS(read(), Exception);
            t.put("key", "value");
        };
        CHECK(error_of(transact(store, bypass)) == Errc::invalid_argument);
        CHECK_NOTHROW(read());
    }
    const auto before = store.snapshot();
    CHECK(transact(store, [&](Transaction<>&) {
        CHECK(!before.get("key").value());
        CHECK(!before.in(map).get(1).value());
    }));
}

TEST_CASE_ON(every_store, "operations that would bypass a running transaction are rejected") {
    Database store = site.open();
    auto map = Map<int, int>::open(store, "map").value();
    auto orders = Orders::open(store, "orders").value();
    Database other_store = site.open("other_store");
    auto other = Map<int, int>::open(other_store, "map").value();
    map.put(1, 1).value();
    Batch batch;
    batch.in(map).put(2, 2).value();
    CHECK_THROWS_AS((void)transact(store, [&](auto&) { map.put(1, 2).value(); }), Exception);
    const Result<void> ignored = transact(store, [&](auto& t) {
        const Result<void> written = map.put(1, 2);
        CHECK(written.error().message() ==
              "write: invalid argument: this call was made inside transact(), but would not be part of the "
              "transaction: write through the callback's transaction argument, as in t.in(map).put(key, value); a "
              "migration gets one by taking a kvilt::Transaction<Store>& as its second parameter");
        CHECK(map.put_if_absent(2, 2).error() == Errc::invalid_argument);
        CHECK(map.update(1, [](int&) {}).error() == Errc::invalid_argument);
        CHECK(map.erase(1).error() == Errc::invalid_argument);
        CHECK(map.take(1).error() == Errc::invalid_argument);
        CHECK(map.pop_first().error() == Errc::invalid_argument);
        CHECK(orders.put({"ann", 1}).error() == Errc::invalid_argument);
        CHECK(orders.erase("ann", 1).error() == Errc::invalid_argument);
        CHECK(store.apply(batch).error() == Errc::invalid_argument);
        CHECK(store.apply(Batch()).error() == Errc::invalid_argument);
        CHECK(store.put("raw", "").error() == Errc::invalid_argument);
        CHECK(store.put_if_absent("raw", "").error() == Errc::invalid_argument);
        CHECK(store.erase("raw").error() == Errc::invalid_argument);
        CHECK(store.erase_range(all()).error() == Errc::invalid_argument);
        CHECK(Orders::open(store, "orders").error() == Errc::invalid_argument);
        CHECK(drop_map(store, "map").error() == Errc::invalid_argument);
        CHECK(store.close().error() == Errc::invalid_argument);
        CHECK(transact(store, [](auto&) {}).error() == Errc::invalid_argument);
        // Another store has nothing to do with it.
        other.put(1, 1).value();
        CHECK(transact(other_store, [&](auto&) { return map.put(1, 2); }).error() == Errc::invalid_argument);
        CHECK(transact(other_store, [&](auto& inner) { inner.in(other).put(2, 2); }));
        t.in(map).put(3, 3);
    });
    CHECK(error_of(ignored) == Errc::invalid_argument);
    CHECK(map.get(1).value() == 1);
    CHECK(!map.get(3).value());
    CHECK(other.get(2).value() == 2);
    map.put(1, 2).value(); // also after the exception
    store.apply(batch).value();
    CHECK(map.get(2).value() == 2);
}

TEST_CASE_ON(every_store, "a batch is applied if all keys have the expected values") {
    Database store = site.open();
    store.put("a", "1").value();
    auto& node = detail::BackendAccess::backend(store);
    Batch batch;
    batch.put("b", "2");
    batch.erase("a");
    const auto apply = [&](std::initializer_list<ExpectedValue> expected) {
        return node.commit(batch, AllEqual{{expected.begin(), expected.size()}}, {}).value();
    };
    CHECK(!apply({{"a", "2"}}));
    CHECK(!apply({{"a", std::nullopt}}));
    CHECK(!apply({{"a", "1"}, {"b", ""}}));
    CHECK(store.get("a").value() == "1");
    CHECK(apply({{"a", "1"}, {"b", std::nullopt}}));
    CHECK(!store.get("a").value());
    CHECK(store.get("b").value() == "2");
}

TEST_CASE_ON(every_store, "concurrent transactions lose no update and are atomic to each other") {
    Database bank = site.open();
    constexpr int accounts = 8;
    for (int n = 0; n < accounts; ++n) bank.put(kvilt::key<int>(n), 100L).value();
    std::atomic<int> wrong = 0;
    const auto work = [&](unsigned seed) {
        for (unsigned n = 0; n < site.scaled(fewer_if_sanitized(3'000)); ++n) {
            seed = seed * 1'103'515'245 + 12'345;
            const int from = static_cast<int>(seed >> 16) % accounts;
            const int to = static_cast<int>(seed >> 20) % accounts;
            transact(bank,
                     [&](auto& t) {
                         long sum = 0;
                         for (const auto& [key, cents] : t.template scan<int, long>(all())) sum += cents;
                         if (sum != 100 * accounts) ++wrong;
                         t.put(kvilt::key<int>(from), t.template get<long>(kvilt::key<int>(from)).value().value() - 1);
                         t.put(kvilt::key<int>(to), t.template get<long>(kvilt::key<int>(to)).value().value() + 1);
                     },
                     {.attempts_max = 100'000})
                .value();
        }
    };
    std::thread other(work, 1);
    work(2);
    other.join();
    CHECK(wrong == 0);
}

TEST_CASE_ON(every_store, "a transaction reads its own rows and retries if a row joins its query") {
    index_cases::check_table_in_transaction(site.open());
}

TEST_CASE_ON(every_store, "random operations in transactions match std::map") {
    Database store = site.open();
    sim::detail::DeterministicRandom random(1);
    std::map<int, int> stored;
    for (int n = 0; n < site.scaled(400); ++n) {
        std::map<int, int> pairs = stored;
        const auto result = transact(store, [&](auto& t) -> Result<void> {
            for (std::uint64_t step = random.below(12); step > 0; --step) {
                const int key = static_cast<int>(random.below(20));
                const int end = static_cast<int>(random.below(21));
                const auto change = [&](int which) {
                    if (random.below(2) == 0) {
                        t.put(kvilt::key<int>(which), n);
                        pairs[which] = n;
                    } else {
                        t.erase(kvilt::key<int>(which));
                        pairs.erase(which);
                    }
                };
                change(key);
                // Later changes do not matter to a scan.
                std::vector<std::pair<int, int>> expected;
                for (const auto& pair : pairs)
                    if (pair.first >= key && pair.first < end) expected.emplace_back(pair);
                std::vector<std::pair<int, int>> found;
                const auto visit = [&](const auto& pair) {
                    found.emplace_back(pair);
                    if (random.below(2) == 0) change(static_cast<int>(random.below(20)));
                };
                if (random.below(2) == 0) {
                    for (const auto& pair :
                         t.template scan<int, int>(range(kvilt::key<int>(key), kvilt::key<int>(end))))
                        visit(pair);
                } else {
                    std::reverse(expected.begin(), expected.end());
                    for (const auto& pair :
                         t.template scan<int, int>(range(kvilt::key<int>(key), kvilt::key<int>(end))).reverse())
                        visit(pair);
                }
                REQUIRE(found == expected);
                const auto present = pairs.find(end);
                REQUIRE(t.template get<int>(kvilt::key<int>(end)).value() ==
                        (present == pairs.end() ? std::nullopt : std::optional(present->second)));
            }
            if (random.below(4) == 0) return failure(Errc::not_found, "give up");
            return {};
        });
        if (result) stored = std::move(pairs);
        std::map<int, int> now;
        for (const auto& pair : store.template scan<int, int>(all())) now.emplace(pair);
        REQUIRE(now == stored);
    }
}

TEST_CASE_ON(every_store, "a transaction function can abort with its own error and the caller receives it") {
    enum class Refusal { no_funds };
    Database store = site.open();
    const auto pay = [&](bool covered) {
        return transact(store, [&](auto& t) -> std::expected<bool, Refusal> {
            t.put("paid", 1);
            if (!covered) return std::unexpected(Refusal::no_funds);
            return false;
        });
    };
    REQUIRE(!pay(false).ok()); // one check tells whether it has committed
    CHECK(std::get<Refusal>(pay(false).error()) == Refusal::no_funds);

    using Both = std::expected<int, std::variant<Refusal, Error>>;
    const Both too_long = transact(store, [](auto& t) -> Both { return t.put(std::string(70'000, 'x'), 1), 1; });
    CHECK(std::get<Error>(too_long.error()) == Errc::invalid_argument);

    using Numbers = std::expected<std::vector<int>, Refusal>;
    const auto list = [](auto&) -> Numbers { return std::vector{7}; };
    static_assert(std::is_same_v<decltype(transact(store, list).value()), std::vector<int>>); // safe in a range-for
    CHECK(transact(store, list).value() == std::vector{7});

    using MoveOnly = std::expected<void, std::unique_ptr<int>>;
    const auto nested = transact(store, [](auto& t) -> Result<MoveOnly> {
        t.put("paid", 1);
        return MoveOnly(std::unexpect, std::make_unique<int>(7));
    });
    CHECK(*std::get<std::unique_ptr<int>>(nested.error()) == 7);
    CHECK(!store.get("paid").value());

    CHECK(pay(true).value() == false); // a bool is a value, and not a request to abort
    CHECK(store.get("paid").value());

    struct Status {
        bool ok() const;
    };
    struct Report {
        std::error_code warning;
    };
    const auto hide = []<class... T>(std::type_identity<std::tuple<T...>>) {
        return (std::size_t{detail::HidesError<T>::value} + ...);
    };
    using Ambiguous =
        std::tuple<std::error_code, std::error_condition, std::errc, Error, Errc, std::unexpected<Refusal>,
                   std::optional<Error>, std::variant<int, std::error_code>, std::pair<int, std::errc>,
                   Result<std::error_code>, std::optional<Result<int>>, std::exception_ptr, std::runtime_error, Status>;
    using Clear = std::tuple<void, bool, int, std::string, std::optional<int>, Refusal, Report, std::vector<Error>,
                             std::expected<int, std::error_code>, Result<std::optional<Account>>, std::unique_ptr<int>>;
    CHECK(hide(std::type_identity<Ambiguous>()) == std::tuple_size_v<Ambiguous>);
    CHECK(hide(std::type_identity<Clear>()) == 0);
}

TEST_CASE("results that refer to a finished transaction are told from results that own their data") {
    const auto dangling = []<class... T>(std::type_identity<std::tuple<T...>>) {
        return (std::size_t{detail::may_dangle<T>} + ...);
    };
    Transaction<>* const t = nullptr;
    const Map<int, int>* const map = nullptr;
    using Refused =
        std::tuple<Bytes, const char*, std::span<const int>, std::optional<Bytes>, std::vector<std::pair<Bytes, int>>,
                   Result<Bytes>, std::expected<Account*, int>, std::tuple<const Account&>, std::array<Bytes, 2>,
                   std::reference_wrapper<Account>, std::vector<int>::iterator, decltype(t->scan()),
                   decltype(t->cursor()), decltype(t->snapshot()), decltype(t->in(*map)), decltype(t->in(*map).scan()),
                   decltype(t->in(*map).query())>;
    using Accepted = std::tuple<void, int, std::string, Account, std::map<std::string, Account>, Page<Account>,
                                Result<std::optional<Account>>, std::expected<void, const char*>, std::array<int, 2>,
                                std::shared_ptr<Account>, std::unique_ptr<int, void (*)(int*)>, std::chrono::seconds>;
    CHECK(dangling(std::type_identity<Refused>()) == std::tuple_size_v<Refused>);
    CHECK(dangling(std::type_identity<Accepted>()) == 0);
}

// ---- progress. Only a local store can hold back other writers to guarantee it.

namespace {

struct Session {
    int id = 0;
    int user = 0;
    int hits = 0;
};
using Sessions = Table<Session, PrimaryKey<&Session::id>, kvilt::Index<&Session::user>>;

} // namespace

TEST_CASE_ON(local, "a transaction commits even if another thread keeps changing its read set") {
    Database store = site.open();
    Batch batch;
    for (int key = 0; key < 8; ++key) batch.put(kvilt::key<int>(key), 0);
    store.apply(batch).value();
    bool batches = false;
    SUBCASE("by puts") {}
    SUBCASE("by batches") { batches = true; }
    const BusyWriter writer([&] { (batches ? store.apply(batch) : store.put(kvilt::key<int>(3), 0)).value(); });
    const auto add_up = [&](auto& t) {
        int count = 0;
        for (const auto& [key, value] : t.template scan<int, int>(range(kvilt::key<int>(0), kvilt::key<int>(8))))
            count += 1 + value;
        writer.await_write();
        t.put("count", count);
    };
    CHECK(transact(store, add_up, {.attempts_max = 16}));
    CHECK(store.get<int>("count").value() == 8);
    for (const int end = writer.writes() + 2; writer.writes() < end;) std::this_thread::yield(); // it continues
}

TEST_CASE_ON(every_store, "a function that waits for another writer neither deadlocks nor overwrites it") {
    Database store = site.open();
    store.put("count", 0).value();
    int runs = 0;
    const auto raise = [&](auto& t) {
        const int count = t.template get<int>("count").value().value();
        if (++runs <= 4) std::thread([&] { store.put("count", count + 1).value(); }).join();
        t.put("count", count + 10);
    };
    CHECK(transact(store, raise));
    CHECK(runs == 5);
    CHECK(store.get<int>("count").value() == 14);
}

TEST_CASE_ON(local, "a transaction commits even if a scanned row expires during every attempt") {
    ManualClock& clock = site.simulate().clock();
    Database store = site.open();
    for (int key = 1; key <= 100; ++key)
        store.put(kvilt::key<int>(key), 1, {.expires_in = std::chrono::seconds(key)}).value();
    const auto count = transact(store, [&](auto& t) {
        int sum = 0;
        for (const auto& [key, value] : t.template scan<int, int>(range(kvilt::key<int>(0), kvilt::key<int>(101))))
            sum += value;
        clock.advance(1s);
        t.put("sum", sum);
        return sum;
    });
    CHECK(count.value() == 97); // at the snapshot of the fourth attempt
}

// ---- tables

TEST_CASE_ON(every_store, "a row that expires during a transaction keeps its index entries until the end") {
    ManualClock& clock = site.simulate().clock();
    Database store = site.open();
    auto sessions = Sessions::open(store, "sessions").value();
    sessions.put({1, 7}, {.expires_in = std::chrono::seconds(1)}).value();
    std::vector<std::size_t> found;
    transact(store, [&](Transaction<>& t) {
        auto own = t.in(sessions);
        own.put({2, 7}, {.expires_in = std::chrono::seconds(1)}).value();
        own.put({3, 7}, {.expires_in = std::chrono::seconds(0)}).value();
        clock.advance(2s);
        for (const int id : {1, 2}) own.update(id, [](Session& session) { ++session.hits; }).value();
        found.push_back(own.by<&Session::user>(7).count().value());
        CHECK(own.verify().value() == found.back());
    }).value();
    CHECK(found == std::vector<std::size_t>{2, 1});
    CHECK(sessions.verify().value() == 0);
}

TEST_CASE_ON(every_store, "verify() within a transaction counts each written row once") {
    Database store = site.open();
    auto sessions = Sessions::open(store, "sessions").value();
    for (int id = 0; id < 10; ++id) sessions.put({id, id % 3}).value();
    transact(store, [&](auto& t) {
        for (int id = 5; id < 20; ++id) t.in(sessions).put({id, id % 4});
        t.in(sessions).erase(0);
        CHECK(t.in(sessions).verify().value() == 19);
        t.in(sessions).clear().value();
        CHECK(t.in(sessions).verify().value() == 0);
    }).value();
    CHECK(sessions.verify().value() == 0);
}

TEST_CASE_ON(every_store, "clear() finds an entry that keeps moving to another key or shard") {
    Database store = site.open();
    auto jobs = Map<int, int>::open(store, "jobs").value();
    for (std::uint64_t round = from_environment("KVILT_STEPS", site.scaled(100U)); round > 0; --round) {
        jobs.put(0, 1).value();
        std::atomic<int> key = 0;
        {
            const auto move = [&](auto& t) {
                const bool present = t.in(jobs).take(key.load()).value().has_value();
                if (present) t.in(jobs).put(key + 1, 1);
                return present;
            };
            const BusyWriter mover([&] { key += transact(store, move).value() ? 1 : 0; });
            while (key < 2) std::this_thread::yield();
            jobs.clear().value();
        }
        REQUIRE(!jobs.contains(key.load()).value());
    }
}

// ---- large transactions

TEST_CASE_ON(local, "a large transaction commits the last write to each key") {
    constexpr int keys = 24'000; // more than 16 MiB, so that the commit uses up its batch
    const auto value_of = [](int n) {
        return std::string(n % 100 == 0 ? 5'000U : 800U, static_cast<char>('a' + n % 26));
    };
    Database store = site.open();
    transact(store, [&](auto& t) {
        for (int n = 0; n < keys; ++n) t.put(key<int>(n), t.get(key<int>(n)).value().value_or(value_of(n)));
        for (int n = 0; n < keys; n += 7) t.put(key<int>(n), value_of(n + 1));
        for (int n = 0; n < keys; n += 11) t.erase(key<int>(n));
    }).value();
    int wrong = 0;
    for (int n = 0; n < keys; ++n)
        wrong += store.get(key<int>(n)).value().value_or("") != (n % 11 == 0 ? "" : value_of(n + (n % 7 == 0)));
    CHECK(wrong == 0);
}

TEST_CASE_ON(every_store, "the cursors of a transaction satisfy the laws") {
    Database store = site.open();
    laws::CursorTest test{.seed = from_environment("KVILT_SEED", 1)};
    for (const std::string& key : laws::cursor_test_keys())
        if (key.size() != 2) store.put(key, test.entries[key] = "stored").value();
    CHECK(transact(store, [&](auto& t) { return laws::check_scans(t, test); }).value() == "");
}

TEST_CASE_ON(every_store, "scans that skip a transaction's own erases match std::map") {
    const std::uint64_t seed = from_environment("KVILT_SEED", 1);
    INFO("KVILT_SEED=", seed);
    Database store = site.open();
    constexpr int keys = 300;
    sim::detail::DeterministicRandom random(seed);
    const auto below = [&](int end) { return static_cast<int>(random.below(static_cast<std::uint64_t>(end))); };
    std::map<int, int> model;
    for (int key = 0; key < keys; key += 1 + below(2)) store.put(kvilt::key<int>(key), model[key] = -1).value();
    transact(store, [&](auto& t) {
        const auto change = [&](int value) {
            const int key = below(keys);
            if (below(5) != 0) return t.put(kvilt::key<int>(key), model[key] = value).value();
            for (int erased = key; erased < key + 40; ++erased) t.erase(kvilt::key<int>(erased)), model.erase(erased);
        };
        for (int step = static_cast<int>(from_environment("KVILT_STEPS", site.scaled(1'000U))); step > 0; --step) {
            if (below(2) == 0) change(step);
            const int from = below(4) == 0 ? 0 : below(keys);
            const int to = below(4) == 0 ? keys : from + below(keys);
            std::vector<std::pair<int, int>> expected(model.lower_bound(from), model.lower_bound(to));
            std::vector<std::pair<int, int>> found;
            auto scan = t.template scan<int, int>(range(kvilt::key<int>(from), kvilt::key<int>(to)));
            const bool reverse = below(2) == 0;
            if (reverse) std::ranges::reverse(expected);
            if (below(8) == 0) change(step); // the scan does not see it
            for (const auto& entry : reverse ? std::move(scan).reverse() : std::move(scan)) {
                found.emplace_back(entry);
                if (below(50) == 0) change(step);
            }
            REQUIRE(found == expected);
        }
    }).value();
}
