// Closes and destroys a Database while other threads use it in every way.
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/map.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../../databases/every_store.hpp"
#include "../env/temporary_directory.hpp"
#include "../error_of.hpp"
#include <atomic>
#include <functional>
#include <latch>
#include <thread>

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
using Call = std::function<Result<void>()>;

const std::string text(2'000, 'v'); // a cursor copies it on demand, unlike the rows

template <class R>
Result<void> status_of(R result) {
    KVILT_TRY(std::move(result));
    return {};
}

// For the calls that can report an error only by throwing it.
Call catching(std::function<void()> call) {
    return [call]() -> Result<void> {
        if (const auto code = thrown_by(call)) return failure(*code, "call");
        return {};
    };
}

// Repeats each call on its own thread until it fails, and runs `close` once all of them have begun.
void race(const std::vector<Call>& calls, const std::function<void()>& close) {
    std::latch begun(std::ssize(calls));
    std::vector<std::thread> threads;
    for (const Call& call : calls)
        threads.emplace_back([&] {
            Result<void> done = call();
            begun.count_down();
            while (done) done = call();
            CHECK_MESSAGE(error_of(done) == Errc::closed, done.error().message());
        });
    begun.wait();
    close();
    for (std::thread& thread : threads) thread.join();
}

void fill(Database& db) {
    Orders orders = Orders::open(db, "orders").value();
    for (int id = 1; id <= 10; ++id) {
        db.put("k" + std::to_string(id), text).value();
        orders.put({id, "old", std::to_string(id)}).value();
        if (id == 5) db.flush().value();
    }
}

// These do not use the Database object.
std::vector<Call> reads_of_handles(Database& db) {
    const Orders orders = Orders::open(db, "orders").value();
    const auto snapshot = db.snapshot();
    return {
        [=] { return status_of(orders.get(1)); },
        [=] { return status_of(orders.by<&Order::code>("1").first()); },
        [=] { return orders.scan().for_each([](const Order& order) { CHECK(order.id > 0); }); },
        [=]() -> Result<void> {
            KVILT_TRY_ASSIGN(page, orders.by<&Order::status>("old").page());
            CHECK(page.rows.size() == 10);
            return {};
        },
        [=] { return status_of(snapshot.in(orders).verify()); },
        [=] { return snapshot.scan(prefix("k"), [](Bytes, Bytes value) { CHECK(value == text); }); },
    };
}

std::vector<Call> reads(Database& db) {
    std::vector<Call> calls = {
        [&] { return status_of(db.view("k1", [](Bytes value) { CHECK(value == text); })); },
        [&] { return static_cast<void>(db.stats()), status_of(db.get_many({"k1", "k9"})); },
        [&] { return status_of(Orders::open(db, "orders")); },
        catching([&] {
            for (const auto& [key, value] : db.snapshot().scan(prefix("k"))) CHECK(value == text);
        }),
    };
    for (const Call& call : reads_of_handles(db)) calls.push_back(call);
    return calls;
}

Call inserts(Orders orders, std::atomic<unsigned>& acknowledged) {
    return [orders, &acknowledged]() mutable -> Result<void> {
        KVILT_TRY(orders.insert({0, "new", "n" + std::to_string(acknowledged)}));
        ++acknowledged;
        return {};
    };
}

std::vector<Call> writes(Database& db, std::atomic<unsigned>& acknowledged) {
    const Counts counts = Counts::open(db, "counts").value();
    const Call increment = [&db, counts] {
        return status_of(transact(db, [&](Transaction<>& t) -> Result<void> {
            KVILT_TRY_ASSIGN(count, t.in(counts).get(0));
            return t.in(counts).put(0, count.value_or(0) + 1);
        }));
    };
    return {
        inserts(Orders::open(db, "orders").value(), acknowledged),
        increment,
        increment,
        [&] { return db.put("other", text, {.expires_in = 100s, .sync = true}); },
        [&db, counts]() -> Result<void> {
            KVILT_TRY_ASSIGN(t, begin_transaction(db));
            KVILT_TRY(t.scan(prefix("k"), [&](Bytes, Bytes) { t.in(counts).put(1, 1); }));
            return t.commit();
        },
        [&]() -> Result<void> {
            KVILT_TRY(Orders::open(db, "brief"));
            return status_of(drop_table(db, "brief"));
        },
    };
}

} // namespace

TEST_CASE_ON(every_store, "calls that overlap with close() finish or report that the database is closed") {
    std::atomic<unsigned> acknowledged = 0;
    for (int round = 0; round < 4; ++round) {
        Database db = site.open();
        if (round == 0) fill(db);
        race(round % 2 == 0 ? reads(db) : writes(db, acknowledged), [&] {
            std::atomic<int> closes = 0;
            std::thread second([&] { closes += !error_of(db.close()); });
            closes += !error_of(db.close());
            site.open().close().value();
            second.join();
            CHECK(closes == 1);
        });
    }
    Database db = site.open();
    CHECK(Orders::open(db, "orders").value().verify().value() == 10 + acknowledged);
}

TEST_CASE_ON(every_store, "a database can be destroyed while other threads use its handles") {
    auto db = std::make_unique<Database>(site.open());
    fill(*db);
    std::atomic<unsigned> acknowledged = 0;
    std::vector<Call> calls = reads_of_handles(*db);
    calls.push_back(inserts(Orders::open(*db, "orders").value(), acknowledged));
    race(calls, [&] {
        db.reset();
        db = std::make_unique<Database>(site.open());
    });
    CHECK(Orders::open(*db, "orders").value().verify().value() == 10 + acknowledged);
}

TEST_CASE_ON(every_store, "close() does not wait for a parked scan or transaction and leaves them their bytes") {
    Database db = site.open();
    fill(db);
    const Counts counts = Counts::open(db, "counts").value();
    auto cursor = db.cursor();
    REQUIRE(cursor.last().value());
    const Bytes outside = cursor.value();
    auto unread = detail::BackendAccess::backend(db).cursor(all(), {}, ext::KeySpace::user);
    REQUIRE(unread.next());
    CHECK(error_of(transact(db, [&](Transaction<>& t) {
              CHECK(error_of(t.scan(all(), [&](Bytes, Bytes inside) {
                        std::thread([&] { db.close().value(); }).join();
                        site.open().compact().value();
                        CHECK((inside == text && outside == text && unread.value() == text));
                    })) == Errc::closed);
              t.in(counts).put(1, 1);
          })) == Errc::closed);
    CHECK(error_of(cursor.prev()) == Errc::closed);
}

TEST_CASE_ON(disk, "close() between a commit and the end of its cursors does not read the committed writes") {
    Database db = site.open();
    detail::DatabaseTransaction t(detail::BackendAccess::backend(db));
    const std::string large(100'000, 'v');
    t.write("k", Bytes(large), ext::Always(), WriteOptions()).value();
    auto unread = t.cursor(all(), {}, ext::KeySpace::user);
    REQUIRE(unread.next());
    REQUIRE(t.try_commit({}).value());
    const std::string reuses_the_memory(large.size(), 'x');
    db.close().value();
    CHECK((unread.value() == large));
}

TEST_CASE_ON(local, "close() may overlap with maintenance and feeds and hooks") {
    const bool is_ring = site.kind() == databases::mirrored;
    std::atomic<Database*> hooked = nullptr;
    const auto hook = [&](const Event&) {
        if (Database* const own = hooked) CHECK(error_of(own->close()) != std::nullopt);
    };
    Database db = is_ring ? site.open() : site.open("store", {.change_feed = true, .on_event = hook});
    hooked = &db;
    fill(db);
    const TemporaryDirectory directory;
    std::vector<Call> calls = {
        [&] { return status_of(Backups(directory / "backups").add(db)); },
        [&] { return db.compact(); },
        [&] { return status_of(upgrade(db, Orders::declare("orders"), Counts::declare("counts"))); },
    };
    const Call load = [&] {
        BulkLoad loading(db, {.memory_bytes_max = 64_KiB});
        for (int n = 100; n < 150; ++n) loading.put(std::to_string(n), text);
        return loading.commit();
    };
    const Call wait = [&, is_first = true]() mutable -> Result<void> {
        KVILT_TRY_ASSIGN(feed, copy_and_subscribe(db, [](const Commit&) { return Result<void>(); }));
        return status_of(feed.next(std::exchange(is_first, false) ? 0s : 3600s));
    };
    if (!is_ring) {
        SUBCASE("a bulk load") { calls.push_back(load); }
        SUBCASE("a feed") { calls.push_back(wait); }
    }
    race(calls, [&] { db.close().value(); });
    CHECK(site.open().get("k1").value() == text);
}

TEST_CASE("a secondary can be closed while other threads read and refresh it") {
    const TemporaryDirectory directory;
    Database primary = Database::open(directory / "store").value();
    fill(primary);
    Database secondary = open_secondary(directory / "store").value();
    std::vector<Call> calls = reads(secondary);
    calls.push_back([&] {
        fill(primary);
        return status_of(secondary.refresh());
    });
    race(calls, [&] { secondary.close().value(); });
}
