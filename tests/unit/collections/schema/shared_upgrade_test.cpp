// kvilt::upgrade() on a shared server, with a failure or another client at each of its requests.
#include <kvilt/database.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>
#include <kvilt/remote/driver_store.hpp>

#include <doctest/doctest.h>

#include "../../../../examples/extending/memory_driver.hpp"
#include "../../../from_environment.hpp"
#include "../../../remote/joint_upgrades.hpp"

using namespace joint_upgrades;

namespace {

enum class Moment { before_read, before_commit, after_commit };
using Hook = std::function<Result<void>(Moment)>;

// Has a manual clock, and calls a hook that can make each request fail.
struct HookedDriver : MemoryDriver {
    struct Options {
        MemoryDriver::Options server{};
        Hook hook{};
    };
    explicit HookedDriver(const Options& options) : MemoryDriver(options.server), hook(options.hook) {}
    static Result<std::unique_ptr<HookedDriver>> open(const Options& options) {
        return std::make_unique<HookedDriver>(options);
    }

    static Deadline now() { return time_us; }
    Result<std::vector<remote::ext::Entry>> get_many(std::span<const Bytes> keys, Snapshot* at) {
        if (hook) KVILT_TRY(hook(Moment::before_read));
        return MemoryDriver::get_many(keys, at);
    }
    Result<remote::ext::Page> scan_page(const remote::ext::PageRequest& request, Snapshot& at) {
        if (hook) KVILT_TRY(hook(Moment::before_read));
        reverse_pages += request.reverse ? 1 : 0;
        if (request.reverse && fails_in_reverse) return failure(Errc::unavailable, "scan", "timed out");
        return MemoryDriver::scan_page(request, at);
    }
    Result<bool> commit(const remote::ext::Guards& guards, const remote::ext::Mutations& writes, Snapshot* at) {
        if (hook) KVILT_TRY(hook(Moment::before_commit));
        Result<bool> committed = MemoryDriver::commit(guards, writes, at);
        if (hook) KVILT_TRY(hook(Moment::after_commit));
        return committed;
    }

    Hook hook;
    static inline Deadline time_us = 1;
    static inline std::atomic<int> reverse_pages = 0;
    static inline bool fails_in_reverse = false;
};

struct World {
    // So long that no renewal comes from real time, which would make the requests of two runs differ.
    std::uint64_t lease_us = 300'000'000;

    void let_leases_lapse() const {
        using detail::collections::UpgradeLease;
        Database db = connect();
        const auto catalogue = detail::collections::catalogue_of(db).value();
        for (const char* name : {"prices", "stock", "ledger", "totals", "shop/a", "shop/b"}) {
            const auto entry = catalogue.find(name).value().entry;
            if (entry.upgrader.empty()) continue;
            const std::string key = UpgradeLease::key_of(entry);
            UpgradeLease lease = UpgradeLease::decode(catalogue.read(key).value());
            lease.duration_us = 0;
            detail::BackendAccess::backend(db).write(key, Bytes(lease.encode()), ext::Always(), WriteOptions()).value();
        }
    }

    Database connect(Hook hook = nullptr) const {
        Database db = remote::DriverStore<HookedDriver>::open({server, std::move(hook)}).value();
        detail::collections::catalogue_of(db)->in_use()->pace() = {lease_us, 2};
        return db;
    }
    Result<void> start(Hook hook = nullptr, const std::function<Result<void>()>& on_row = nullptr) const {
        Database db = connect(std::move(hook));
        return start_new_release(db, on_row);
    }

    MemoryDriver::Options server{};
    OldRelease<Database> older{connect(), 3};
};

// For each moment of an upgrade, runs one in a new world. From that moment on, it calls disturb(world, is_first), and
// the request fails if that returns true. The next start must then leave the upgrade complete.
// Most requests only read the catalogue, so it takes each commit but a sample of the rest, unless KVILT_STRIDE is 1.
void at_each_moment(const std::function<bool(World&, bool is_first)>& disturb) {
    std::vector<Moment> all;
    World().start([&](Moment moment) { return all.push_back(moment), Result<void>(); }).value();
    const std::uint64_t stride = from_environment("KVILT_STRIDE", 17);
    for (std::size_t chosen = 1; chosen <= all.size(); ++chosen) {
        if (all[chosen - 1] != Moment::before_commit && chosen % stride != 0) continue;
        CAPTURE(chosen);
        World world;
        std::size_t moments = 0;
        bool has_failed = false;
        const Result<void> started = world.start([&](Moment moment) -> Result<void> {
            if (++moments < chosen || !disturb(world, moments == chosen)) return {};
            has_failed = true;
            return failure(moment == Moment::after_commit ? Errc::outcome_unknown : Errc::unavailable, "request");
        });
        if (!has_failed) started.value();
        if (!started) {
            world.let_leases_lapse();
            if (chosen % 2 == 0 && world.older.restart()) world.older.check_unchanged();
            world.start().value();
        }
        world.older.check_upgraded(world.connect());
    }
}

enum class First : std::uint8_t { guest };
enum class Added : std::uint8_t { guest, banned };
enum class Reused : std::uint8_t { guest, admin };
template <class Role>
struct Member {
    int id = 0;
    Role role{};
    int age = 0;
};
template <class Role, class... Indexes>
using Members = Table<Member<Role>, PrimaryKey<&Member<Role>::id>, Indexes...>;

} // namespace

TEST_CASE("either release starts after a shared upgrade has died at any request") {
    at_each_moment([](World&, bool) { return true; });
}

TEST_CASE("either release starts after any one request of a shared upgrade has failed") {
    at_each_moment([](World&, bool is_first) { return is_first; });
}

TEST_CASE("a shared upgrade keeps what the old release writes at any request") {
    for (const bool lapses : {false, true})
        at_each_moment([&](World& world, bool is_first) {
            if (!is_first) return false;
            if (lapses) world.let_leases_lapse();
            world.older.write();
            world.older.write_plain_key();
            return false;
        });
}

TEST_CASE("a shared upgrade takes effect once if another instance overtakes it at any request") {
    at_each_moment([](World& world, bool is_first) {
        if (!is_first) return false;
        world.let_leases_lapse();
        world.start().value();
        return false;
    });
}

TEST_CASE("a slow shared upgrade keeps the leases of all its collections") {
    World world{.lease_us = 3'000};
    int calls = 0;
    const auto dawdle = [&]() -> Result<void> {
        HookedDriver::time_us += world.lease_us / 3;
        REQUIRE(world.older.write() == 5); // all but the table that only gets an index
        ++calls;
        return world.older.restart();
    };
    world.start(nullptr, dawdle).value();
    CHECK(calls == 4 * 3);
    world.older.check_upgraded(world.connect());
}

TEST_CASE("a shared upgrade gives up if a plain key that it reads changes during every attempt") {
    World world{.lease_us = 3'000};
    const auto interfere = [&] { return world.older.write_plain_key(), Result<void>(); };
    CHECK(world.start(nullptr, interfere).error() == Errc::conflict);
    world.older.check_unchanged();
}

TEST_CASE("a shared upgrade with nothing to do commits nothing") {
    World world;
    int commits = 0;
    const auto refuse = [&](Moment moment) -> Result<void> {
        if (moment == Moment::before_read) return {};
        ++commits;
        return failure(Errc::read_only, "commit");
    };
    CHECK(world.start(refuse).error() == Errc::read_only);
    world.start().value();
    commits = 0;
    world.start(refuse).value();
    CHECK(commits == 0);
}

TEST_CASE("a failing migration changes no collection of a shared store") {
    const HookedDriver::Options server;
    a_failing_migration_changes_nothing(
        [&] { return Database(remote::DriverStore<HookedDriver>::open(server).value()); });
}

TEST_CASE("a shared migration with a transaction finds a duplicate in few requests") {
    int requests = 0;
    Database db =
        remote::DriverStore<HookedDriver>::open({.hook = [&](Moment) { return ++requests, Result<void>(); }}).value();
    {
        auto items = Items::open(db, "items").value();
        Batch batch;
        for (int id = 1; id <= 1'000; ++id) batch.in(items).put({id, id}).value();
        db.apply(batch).value();
    }
    const auto cap = [](Item item, Transaction<>&) { return Item{item.id, std::min(item.amount, 999)}; };
    const auto totals = Amounts::declare("totals");
    requests = 0;
    CHECK(upgrade(db, IndexedItems::declare("items", migration<1>(cap).uses(totals)), totals).error() == Errc::exists);
    CHECK(requests < 200);
}

TEST_CASE("several instances upgrade a shared store at once") {
    const HookedDriver::Options server;
    instances_start_at_once_beside_a_writer(
        [&] { return Database(remote::DriverStore<HookedDriver>::open(server).value()); }, 20);
}

TEST_CASE("a tenant that the old release creates at any request of a shared upgrade is migrated or refused") {
    using Numbers = Map<int, int>;
    const auto all = Numbers::declare("all");
    const auto merge =
        migration<1>([&](int value, Transaction<>& t) { return t.in(all).put(value, value), value; }).uses(all);
    const auto start = [&](Database db) {
        const auto tenants =
            declare_each("t/*", [&](const std::string& name) { return Numbers::declare(name, merge); });
        const auto scaled = Numbers::declare("all", migration<2>([](int value) { return 10 * value; }));
        return std::get<1>(upgrade(db, tenants, scaled).value()).get(2).value();
    };
    const auto create = [](Database& db, int tenant) {
        auto opened = Numbers::open(db, "t/" + std::to_string(tenant));
        return opened.ok() && opened->put(0, tenant).ok();
    };
    // Either program runs as a whole between two requests of the other.
    for (const bool pauses_creator : {false, true})
        for (int chosen = 1, moments = 1; chosen <= moments; chosen += pauses_creator ? 1 : 3) {
            CAPTURE(chosen);
            const MemoryDriver::Options server;
            const auto connect = [&](Hook hook) -> Database {
                return remote::DriverStore<HookedDriver>::open({server, std::move(hook)}).value();
            };
            Database older = connect(nullptr);
            REQUIRE(create(older, 1));
            bool is_written = false;
            moments = 0;
            Database paused = connect([&](Moment) {
                if (++moments == chosen)
                    pauses_creator ? void(start(connect(nullptr))) : void(is_written = create(older, 2));
                return Result<void>();
            });
            pauses_creator ? void(is_written = create(paused, 2)) : void(start(std::move(paused)));
            CHECK(start(connect(nullptr)) == (is_written ? std::optional(20) : std::nullopt));
        }
}

TEST_CASE("a shared upgrade finishes although the rows of a used collection keep expiring") {
    using Numbers = Map<int, int>;
    const auto tick = [](Moment) { return ++HookedDriver::time_us, Result<void>(); };
    Database db = remote::DriverStore<HookedDriver>::open({.hook = tick}).value();
    {
        Numbers::open(db, "source").value().put(1, 1).value();
        auto sessions = Numbers::open(db, "sessions").value();
        Batch batch;
        for (int n = 1; n <= 1'000; ++n)
            batch.in(sessions).put(n, n, {.expires_in = std::chrono::microseconds(2 * n)}).value();
        batch.in(sessions).put(1'000, 1'000, {.expires_in = 1h}).value();
        db.apply(batch).value();
    }
    int calls = 0;
    const auto used = Numbers::declare("sessions");
    const auto add = migration<1>([&](int value, Transaction<>& t) { return t.in(used).put(0, ++calls), value; });
    const auto negate = migration<2>([](int value) { return -value; });
    const auto [source, sessions] =
        upgrade(db, Numbers::declare("source", add.uses(used)), Numbers::declare("sessions", negate)).value();
    CHECK(sessions.get(0).value() == -1);
    CHECK(sessions.get(1'000).value() == -1'000);
}

// https://github.com/xataio/pgroll/issues/583: a backfill kept following the rows that were being inserted.
TEST_CASE("an index build on a server ends although another client keeps appending rows") {
    const MemoryDriver::Options server;
    Database older = remote::DriverStore<HookedDriver>::open({server}).value();
    auto items = Items::open(older, "items").value();
    int rows = 0;
    for (; rows < 10; ++rows) items.put({rows, rows}).value();
    constexpr int rows_max = 200;
    const auto append = [&](Moment moment) -> Result<void> {
        if (moment != Moment::after_commit || rows == rows_max) return {};
        ++rows;
        return items.put({rows, rows});
    };
    bool finds_the_end = true;
    SUBCASE("by finding the last row") {}
    SUBCASE("by skipping the new rows, if that fails") { finds_the_end = false; }
    Database newer = remote::DriverStore<HookedDriver>::open({server, append}).value();
    HookedDriver::fails_in_reverse = !finds_the_end;
    auto indexed = IndexedItems::open(newer, "items");
    HookedDriver::fails_in_reverse = false;
    CHECK(rows < rows_max);
    CHECK(indexed.value().verify().value() == static_cast<std::uint64_t>(rows));
}

TEST_CASE("a new enumerator is not stored until it can be recorded after another client's index build") {
    const MemoryDriver::Options server;
    Database db = remote::DriverStore<HookedDriver>::open({server}).value();
    for (int id = 1; id <= 3; ++id) Members<First>::open(db, "members").value().put({id}).value();
    std::optional<Members<Added>> members;
    const auto meanwhile = [&](Moment) -> Result<void> {
        if (members || detail::collections::catalogue_of(db)->find("members")->entry.upgrader.empty()) return {};
        members.emplace(Members<Added>::open(db, "members").value());
        CHECK(members->put({1, Added::banned}).error() == Errc::locked);
        CHECK(members->take(2).value().has_value());
        return members->erase(3);
    };
    Database builder = remote::DriverStore<HookedDriver>::open({server, meanwhile}).value();
    auto indexed = Members<First, Index<&Member<First>::age>>::open(builder, "members").value();
    members.value().put({1, Added::banned}).value();
    CHECK(indexed.verify().value() == 1);
    CHECK(Members<Reused>::open(db, "members").error() == Errc::incompatible);
}

TEST_CASE("an index build on a server overtakes a faster writer in the middle of the key range") {
    const World world;
    Database older = world.connect();
    auto items = Items::open(older, "items").value();
    constexpr int gap = 1'000;
    for (const int n : {0, gap, 2 * gap, 2 * gap + 1}) items.put({n, n}).value();
    int added = 0;
    bool is_building = false;
    const auto insert = [&](Moment moment) -> Result<void> {
        for (int n = 0; is_building && moment == Moment::after_commit && n < 3 && added < 300; ++n) {
            ++added;
            for (const int id : {added, gap + added}) KVILT_TRY(items.put({id, id}));
        }
        return {};
    };
    auto newer = remote::DriverStore<HookedDriver>::open({world.server, insert}).value();
    detail::collections::catalogue_of(newer)->in_use()->pace() = {world.lease_us, 2};
    is_building = true;
    const auto indexed = IndexedItems::open(newer, "items").value();
    CHECK(added < 300);
    CHECK(indexed.verify().value() == static_cast<std::uint64_t>(4 + 2 * added));
}

// For a reverse page, etcd loads and sorts the whole range.
TEST_CASE("an index build on a server reads no page in reverse unless it meets new rows") {
    Database db = World().connect();
    for (int n = 0; n < 10; ++n) Items::open(db, "items").value().put({n, n}).value();
    HookedDriver::reverse_pages = 0;
    IndexedItems::open(db, "items").value();
    CHECK(HookedDriver::reverse_pages.load() == 0);
}
