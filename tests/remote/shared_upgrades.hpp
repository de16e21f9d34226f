// Two versions of a program share a table or map in a remote store with transactions, as during a rolling update.
// Upgraders are disturbed, die and are succeeded. See docs/design/testing.md.
#pragma once

#include <doctest/doctest.h>

#include "../from_environment.hpp"
#include "../upgrade_stories.hpp"
#include <atomic>
#include <future>

namespace shared_upgrades {

using namespace kvilt;
using namespace kvilt::ext;
using stories::Interruption;
using stories::SharedUpgrade;
using stories::Users;
using stories::Version0;
using stories::Version1;

inline constexpr std::int64_t year_us = std::int64_t{365} * 24 * 3'600 * 1'000'000;

// The World of a stories::Story. Its leases last so long that they lapse only when a test says so.
template <class S>
class TwoProcesses {
public:
    static constexpr std::size_t processes = 2;

    template <class Open>
    TwoProcesses(Open& open, const std::string& name, std::size_t batch_rows) {
        for (std::size_t n = 0; n < processes; ++n) {
            stores_.push_back(open(name));
            detail::collections::catalogue_of(stores_.back())->in_use()->pace() = {300'000'000, batch_rows};
        }
    }

    S& store(std::size_t process) { return stores_[process]; }

    template <class Action>
    static bool crashes_during(std::mt19937_64&, Action action) {
        action();
        return false;
    }

private:
    std::vector<S> stores_{};
};

template <class S>
void older_writes_keep_new_fields(TwoProcesses<S> world) {
    auto older = Map<int, Version0>::open(world.store(0), "users").value();
    Batch batch;
    batch.in(older).put(1, {1, "batch"}).value();
    auto newer = Map<int, Version1>::open(world.store(1), "users").value();
    newer.put(1, {1, "ann", 5, 0, 7}).value();
    older.put(1, {1, "put"}).value();
    CHECK(world.store(0).apply(batch).error() == Errc::conflict);
    CHECK(older.update(1, [](Version0& user) { user.cents = 6; }).value());
    CHECK(stories::overlay(*newer.get(1).value(), {}) == stories::Fields{"put", 6, 0, 7});

    CHECK(drop_map(world.store(1), "users").error() == Errc::locked);
    newer = Map<int, Version1>::open(world.store(1), "other").value();
    rename_map(world.store(1), "users", "people").value();
    older.put(2, {2, "bob"}).value();
    CHECK(drop_map(world.store(1), "people").value());
    CHECK(older.get(2).error() == Errc::not_found);
    CHECK(older.count().error() == Errc::not_found);
    CHECK(older.put(3, {3, "carl"}).error() == Errc::not_found);
}

template <class S>
void older_writes_maintain_new_indexes(TwoProcesses<S> world) {
    auto older = Users<Version0>::open(world.store(0), "users").value();
    std::optional<Users<Version0, UniqueIndex<&Version0::name>, S>> newer;
    int runs = 0;
    transact(world.store(0), [&](Transaction<S>& t) {
        t.in(older).put({1, "ann"});
        if (++runs == 1) newer = Users<Version0, UniqueIndex<&Version0::name>>::open(world.store(1), "users").value();
    }).value();
    CHECK(runs == 2);
    older.put({2, "bob"}).value();
    CHECK(older.put({3, "bob"}).error() == Errc::exists);
    CHECK(newer->put({3, "ann"}).error() == Errc::exists);
    CHECK(newer->by(UniqueIndex<&Version0::name>(), "bob").count().value() == 1);
    CHECK(older.drop_index({"name"}).value());
    CHECK(newer->by(UniqueIndex<&Version0::name>(), "bob").count().error() == Errc::incompatible);
    CHECK(newer->verify().error() == Errc::incompatible);
}

// ---- upgrades that are disturbed at a chosen row

inline std::function<void()> on_row{};
inline std::int64_t visit_row() {
    if (on_row) on_row();
    return 0;
}

struct User {
    std::int32_t id = 0;
    std::string email{};
    std::int32_t city = 0;
    std::int64_t cents = 0;
    std::string notes{};
};
struct WatchedUser { // has the same schema, and calls on_row() whenever an index build decodes a row
    std::int32_t id = 0;
    std::string email{};
    std::int32_t city = 0;
    std::int64_t cents = visit_row();
    std::string notes{};
};
using IndexedUsers = Users<WatchedUser, UniqueIndex<&WatchedUser::email>, Index<&WatchedUser::city>>;

inline User user(int id) { return {id, "user" + std::to_string(id), id % 3, id}; }

// A table of 100 rows, which the older program has open. The newer one upgrades it in batches of 10 rows.
template <class S>
class Scenarios {
public:
    static constexpr int rows = 100;

    template <class Open>
    Scenarios(Open& open, const std::string& name)
        : world_(open, name, 10), older_(Users<User>::open(world_.store(0), "users").value()) {
        Batch batch;
        for (int id = 1; id <= rows; ++id) batch.in(older_).put(user(id)).value();
        world_.store(0).apply(batch).value();
    }

    void a_periodic_job_does_not_restart_an_index_build() {
        const auto job = [&] { Users<User>::open(world_.store(0), "users").value(); };
        CHECK(build({{15, job}, {45, job}, {75, job}}).value() == rows);
        CHECK(visits_ == rows);
    }

    void older_programs_read_until_a_migration_is_published() {
        const auto job = [&] {
            auto users = Users<User>::open(world_.store(0), "users").value();
            CHECK(users.get(1).value()->cents == 1);
            CHECK(users.count().value() == rows);
            CHECK(users.put(user(1)).error() == Errc::locked);
        };
        CHECK(migrate({{15, job}, {rows, job}}).value() == 100 * total);
        CHECK(visits_ == rows);
        CHECK(older_.get(1).error() == Errc::incompatible);
        CHECK(older_.put(user(1)).error() == Errc::incompatible);
        CHECK(Users<User>::open(world_.store(0), "users").error() == Errc::incompatible);
    }

    // https://github.com/pingcap/tidb/issues/44619: an index lacked rows after its builder had changed twice.
    void an_index_build_survives_several_owners() {
        for (const int id : {5, 35, 95}) {
            CHECK_THROWS_AS(static_cast<void>(build({{25, kill()}})), Interruption);
            older_.put({id, "changed" + std::to_string(id), 7}).value();
            older_.erase(id + 1).value();
            upgrade().let_lapse(); // the build is in nobody's way, so it is kept
            Users<User>::open(world_.store(0), "users").value();
        }
        CHECK(build({}).value() == rows - 3);
        CHECK(visits_ < 50);
    }

    void a_migration_continues_where_it_stopped() {
        CHECK_THROWS_AS(static_cast<void>(migrate({{35, kill()}})), Interruption);
        CHECK(migrate({{35, [&] { is_cut_off_ = true; }}}).error() == Errc::unavailable);
        CHECK(migrate({}).value() == 100 * total);
        CHECK(visits_ == rows - 60);
    }

    // https://github.com/senacor/elasticsearch-evolution/issues/172: a killed process kept the migration lock.
    void a_dead_migration_blocks_writers_until_its_lease_lapses() {
        for (const std::int64_t skew : {-year_us, year_us}) {
            CHECK_THROWS_AS(static_cast<void>(migrate({{35, kill()}})), Interruption);
            CHECK(older_.put({1, "changed"}).error() == Errc::locked);
            upgrade().shift_lease(skew, 1'000);
            older_.put({1, "changed", 0, 2}).value();
        }
        CHECK(migrate({}).value() == 100 * (total + 1));
    }

    void a_dead_index_build_gives_way_once_its_lease_lapses() {
        const auto die = [&] { CHECK_THROWS_AS(static_cast<void>(build({{35, kill()}})), Interruption); };
        die();
        CHECK(older_.put({0, user(1).email}).error() == Errc::exists);
        CHECK(!older_.drop_index({"city"}).value());
        upgrade().let_lapse();
        older_.put({0, user(1).email}).value();
        CHECK(build({}).error() == Errc::exists);
        older_.erase(0).value();
        die();
        upgrade().let_lapse();
        CHECK(older_.drop_index({"city"}).value());
        CHECK(upgrade().key() == "");
        die();
        CHECK(migrate({}).error() == Errc::locked);
        upgrade().let_lapse();
        CHECK(migrate({}).value() == 100 * total);
    }

    // The index entry of this row exceeds PostgreSQL's limit, but the builder dies before it finds out.
    void a_dead_index_build_does_not_protect_long_rows() {
        older_.put({rows, std::string(5'000, 'x')}).value();
        CHECK_THROWS_AS(static_cast<void>(build({{35, kill()}})), Interruption);
        upgrade().let_lapse();
        CHECK(older_.erase(rows).has_value());
    }

    // https://github.com/pingcap/tidb/issues/49773: a builder that had been cut off came back and corrupted the index.
    void a_cancelled_upgrader_commits_nothing() {
        std::uint64_t first_lease_us = 0;
        const auto overtake = [&] {
            first_lease_us = upgrade().lease().duration_us;
            upgrade().let_lapse();
            older_.put({1, "changed", 0, 2}).value();
        };
        const auto has_longer_lease = [&] { CHECK(upgrade().lease().duration_us == 2 * first_lease_us); };
        CHECK(migrate({{rows, overtake}, {rows + 1, has_longer_lease}}).value() == 100 * (total + 1));
    }

    void an_upgrader_with_a_wrong_clock_is_not_cancelled() {
        std::future<Result<void>> writer;
        const auto write = [&] {
            upgrade().shift_lease(-year_us, upgrade().lease().duration_us);
            writer = std::async(std::launch::async, [&] { return older_.put({1, "changed"}); });
            writer.wait_for(std::chrono::milliseconds(200));
        };
        CHECK(migrate({{15, write}}).value() == 100 * total);
        CHECK(!writer.get());
    }

    void two_processes_share_one_upgrade() {
        older_ = Users<User>::open(world_.store(0), "other").value();
        std::atomic<std::int64_t> calls = 0;
        const auto stamp = migration<1>([&](User row) { return row.email = std::to_string(++calls), row; });
        const auto start = [&](std::size_t process) {
            return Users<User, UniqueIndex<&User::email>>::open(world_.store(process), "users", stamp)->verify();
        };
        auto first = std::async(std::launch::async, start, 0);
        CHECK(start(1).value() == rows);
        CHECK(first.get().value() == rows);
    }

    // https://github.com/yugabyte/yugabyte-db/issues/30312: a unique key that moved to another row was a duplicate.
    void a_unique_key_that_moves_is_no_duplicate() {
        const auto contend = [&] { older_.put({4, "changed"}).value(); }; // the builder then looks its keys up
        const auto move_key = [&] { // after the builder has read the first row again
            older_.erase(1).value();
            older_.put({0, user(1).email}).value();
        };
        CHECK(build({{1, contend}, {11, move_key}}).value() == rows);
    }

    // https://github.com/matrixorigin/matrixone/issues/28931: an index omitted a concurrent update, or a duplicate.
    void a_concurrent_update_reaches_the_index() {
        const auto duplicate = [&] { older_.put({18, user(19).email}).value(); };
        CHECK(build({{15, duplicate}}).error() == Errc::exists);
        const auto update = [&] {
            for (const int id : {1, 12, 17, 50}) older_.put({id, "changed" + std::to_string(id), 7}).value();
        };
        older_.put(user(18)).value();
        CHECK(build({{15, update}}).value() == rows);
    }

    void an_index_build_keeps_up_with_a_busy_writer() {
        std::atomic<bool> is_built = false;
        auto writer = std::async(std::launch::async, [&] {
            std::mt19937 random(1);
            for (int n = 0; !is_built && n < 2'000; ++n) {
                User row = user(1 + static_cast<int>(random() % rows));
                row.email += random() % 2 == 0 ? "" : " changed";
                row.city = static_cast<int>(random() % 2);
                older_.erase(older_.query(row.id)).value();
                older_.put(row).value();
            }
        });
        const auto users = IndexedUsers::open(world_.store(1), "users");
        is_built = true;
        writer.get();
        CHECK(users.value().verify().value() == rows);
    }

    void a_concurrent_change_of_a_ttl_reaches_the_index() {
        older_.put(user(13), {.expires_in = std::chrono::hours(1)}).value();
        older_.put(user(14), {.expires_in = std::chrono::hours(2)}).value();
        const auto change_ttls = [&] {
            older_.put(user(13)).value();
            older_.put(user(16), {.expires_in = std::chrono::hours(3)}).value();
        };
        CHECK(build<Users<WatchedUser, Index<&WatchedUser::city>>>({{15, change_ttls}}).value() == rows);
        check_deadlines();
        const auto keep = migration<1>([](WatchedUser row) { return row; });
        CHECK(IndexedUsers::open(world_.store(1), "users", keep)->ttl(16).value() > std::chrono::hours(2));
        check_deadlines();
    }

    // https://github.com/FoundationDB/fdb-record-layer/issues/703: batches were limited by rows, not by bytes.
    void batches_fit_the_limits_of_the_server() {
        for (int id = 1; id <= 10; ++id) older_.update(id, [](User& row) { row.notes.resize(300'000); }).value();
        older_.put({12, "large", 0, 12, std::string(1'300'000, 'x')}).value();
        older_.put({11, "medium", 0, 11, std::string(400'000, 'x')}).value(); // etcd refuses the two together
        CHECK(build({}).value() == rows);
        older_.erase(12).value();
        const auto keep = migration<1>([](WatchedUser row) { return row; });
        auto users = IndexedUsers::open(world_.store(1), "users", keep).value();
        users.erase(users.query()).value();
        CHECK(users.verify().value() == 0);
    }

private:
    using Actions = std::map<int, std::function<void()>>; // by the number of the visit
    static constexpr std::int64_t total = rows * (rows + 1) / 2;

    SharedUpgrade<S> upgrade() { return {world_.store(0)}; }
    std::function<void()> kill() {
        return [this] { upgrade().kill_upgrader(); };
    }

    void visit(const Actions& actions) {
        if (const auto action = actions.find(++visits_); action != actions.end()) action->second();
    }

    // Returns the number of rows after the indexes have been built and verified.
    template <class Indexed = IndexedUsers>
    Result<std::uint64_t> build(const Actions& actions) {
        struct Unhook {
            ~Unhook() { on_row = nullptr; }
        } const unhook;
        visits_ = 0;
        int before_build = 0; // open() constructs some rows only to learn their defaults
        on_row = [&] { ++before_build; };
        CHECK(!Indexed::open_existing(world_.store(1), "none"));
        on_row = [&] {
            if (before_build-- <= 0) visit(actions);
        };
        KVILT_TRY_ASSIGN(users, Indexed::open(world_.store(1), "users"));
        on_row = nullptr;
        return users.verify();
    }

    // Returns the sum of all balances after the migration.
    Result<std::int64_t> migrate(const Actions& actions) {
        visits_ = 0;
        const auto to_cents = migration<1>([&](User row) -> Result<User> {
            visit(actions);
            if (std::exchange(is_cut_off_, false)) return failure(Errc::unavailable, "migrate");
            row.cents *= 100;
            return row;
        });
        KVILT_TRY(Users<User>::open(world_.store(1), "users", to_cents));
        KVILT_TRY_ASSIGN(users, Users<User>::open(world_.store(1), "users", migration<1>()));
        std::int64_t sum = 0;
        for (const User& row : users.scan()) sum += row.cents;
        return sum;
    }

    // Checks that each index has the same deadlines as the rows, and that the upgrade has left no other keys.
    void check_deadlines() {
        const auto deadlines_under = [&](const std::string& first) {
            std::multiset<Deadline> all;
            auto keys =
                detail::collections::shard_cursor(detail::BackendAccess::backend(world_.store(0)), 0, prefix(first));
            while (keys.next())
                if (!detail::collections::is_catalogue_key(keys.key())) all.insert(DeadlineStamp::read(keys.cell()));
            return all;
        };
        const auto entry = upgrade().catalogue().find("users").value().entry;
        const auto of_rows = deadlines_under(detail::collections::rows_of(entry));
        CHECK(of_rows.count(no_deadline) == rows - 2);
        for (const auto& index : entry.indexes)
            CHECK(deadlines_under(detail::collections::row_prefix(index.number, detail::table_marker)) == of_rows);
        CHECK(deadlines_under(std::string(detail::row_marker)).size() == (1 + entry.indexes.size()) * rows);
    }

    TwoProcesses<S> world_;
    Users<User, S> older_;
    int visits_ = 0;
    bool is_cut_off_ = false;
};

} // namespace shared_upgrades

// For both functions, open(name) returns a new client of the shared store `name`, which is empty at first. A name
// consists of lowercase letters, digits and underscores.

// Runs the scripted scenarios.
template <class Open>
void check_shared_upgrades(Open open) {
    using S = decltype(open(std::string()));
    using Scenarios = shared_upgrades::Scenarios<S>;
    shared_upgrades::older_writes_keep_new_fields<S>({open, "fields", 10});
    shared_upgrades::older_writes_maintain_new_indexes<S>({open, "indexes", 10});
    int number = 0;
    for (const auto scenario :
         {&Scenarios::a_periodic_job_does_not_restart_an_index_build,
          &Scenarios::older_programs_read_until_a_migration_is_published,
          &Scenarios::an_index_build_survives_several_owners, &Scenarios::a_migration_continues_where_it_stopped,
          &Scenarios::a_dead_migration_blocks_writers_until_its_lease_lapses,
          &Scenarios::a_dead_index_build_gives_way_once_its_lease_lapses,
          &Scenarios::a_dead_index_build_does_not_protect_long_rows, &Scenarios::a_cancelled_upgrader_commits_nothing,
          &Scenarios::an_upgrader_with_a_wrong_clock_is_not_cancelled, &Scenarios::two_processes_share_one_upgrade,
          &Scenarios::a_unique_key_that_moves_is_no_duplicate, &Scenarios::a_concurrent_update_reaches_the_index,
          &Scenarios::an_index_build_keeps_up_with_a_busy_writer,
          &Scenarios::a_concurrent_change_of_a_ttl_reaches_the_index,
          &Scenarios::batches_fit_the_limits_of_the_server}) {
        const std::string name = "scenario_" + std::to_string(++number);
        CAPTURE(name);
        Scenarios scenarios(open, name);
        (scenarios.*scenario)();
    }
}

// Runs as many random stories as KVILT_STORIES says, starting from the seed KVILT_SEED.
template <class Open>
void check_shared_upgrade_stories(Open open, std::uint64_t default_count = 8) {
    const std::uint64_t first = from_environment("KVILT_SEED", 0);
    const std::uint64_t count = from_environment("KVILT_STORIES", default_count);
    stories::Totals totals;
    for (std::uint64_t seed = first; seed < first + count; ++seed) {
        shared_upgrades::TwoProcesses<decltype(open(std::string()))> world(open, "story_" + std::to_string(seed),
                                                                           1 + seed % 3);
        REQUIRE_MESSAGE(stories::Story(world, seed, totals).run() == "", "KVILT_SEED=", seed);
    }
    MESSAGE(totals.text());
}
