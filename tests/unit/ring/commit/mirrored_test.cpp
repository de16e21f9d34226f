// presets::Mirrored behind a Database: the features of a single store, and what a program can do about its disks.
#include <kvilt/backup.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/ring/presets.hpp>

#include "../../env/temporary_directory.hpp"
#include "../../error_of.hpp"
#include "../isolation/slow_world.hpp"
#include "faulty_links.hpp"
#include <atomic>
#include <thread>

namespace mirrored {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using presets::Mirrored;

struct User {
    int id = 0;
    std::string name{};
    int city = 0;
};
using Users = Table<User, PrimaryKey<&User::id>, AutoIncrement, UniqueIndex<&User::name>, Index<&User::city>>;
using Accounts = Map<int, int>;

struct Fixture {
    explicit Fixture(Mirrored::Options chosen = {}) : options(std::move(chosen)) {}

    Database open(const std::string& directory = "bank") {
        return Mirrored::open(directory, options, world.environment()).value();
    }
    auto admin() { return cluster_of(db).value(); }

    MemoryWorld world{};
    Mirrored::Options options;
    Database db = open();
};

// For tests that look inside the ring.
struct Inside {
    explicit Inside(std::size_t log_bytes_min = 1_MiB)
        : store(Mirrored::open("bank", {.replication = {.log_bytes_min = log_bytes_min, .catch_up_page_bytes = 1}},
                               world.environment())
                    .value()) {
        links.install(ring());
        write_all("0");
    }

    detail::BackendIn<Mirrored>& ring() { return detail::BackendAccess::backend(store); }
    NodeId leader() { return ring().front_coordinator().leader_cache().leader(ring().placement().group_of(0))->node; }
    void cut_off(NodeId node) { ring().network().cut(ring().front(), node); }
    Result<void> write_all(const std::string& value) {
        Batch batch;
        for (const char* key : {"a", "b", "c", "d"}) batch.put(key, value);
        return store.apply(batch);
    }
    std::string read_all() {
        std::string all;
        for (const auto& [key, value] : store.scan()) all += value;
        return all;
    }

    MemoryWorld world{};
    sim::detail::DeterministicRandom random{1};
    commits::FaultyLinks links{random};
    Mirrored store;
};

TEST_CASE("a mirrored database has indexes, sequences, TTLs and transactions, and keeps them when it is reopened") {
    Fixture f;
    {
        auto users = Users::open(f.db, "users").value();
        CHECK(users.insert({0, "ann", 1}).value() == 1);
        CHECK(error_of(users.insert({0, "ann", 2})) == Errc::exists);
        transact(f.db, [&](auto& t) {
            t.in(users).insert({0, "bob", 1}).value();
            t.in(users).insert({0, "eve", 1}, {.expires_in = 1h}).value();
        }).value();
        CHECK(users.by<&User::city>(1).count().value() == 3);
    }
    f.db.close().value();
    f.db = f.open();
    auto users = Users::open(f.db, "users").value();
    const int eve = users.by<&User::name>("eve").first().value()->id;
    CHECK(users.update(eve, [](User& user) { user.city = 2; }).value());
    CHECK(users.ttl(eve).value() == 1h);
    f.world.clock().advance(2h);
    CHECK(users.verify().value() == 2);
    CHECK(users.insert({0, "eve", 3}).value() > eve);
    users.erase(users.by<&User::city>(1)).value();
    CHECK(users.verify().value() == 1);
    users.clear().value();
    CHECK(users.verify().value() == 0);
}

TEST_CASE("a row that has expired does not return without its index entries when the clock steps back") {
    Fixture f;
    auto users = Users::open(f.db, "users").value();
    const int ann = users.insert({0, "ann", 1}, {.expires_in = 1min}).value();
    f.world.clock().advance(2min);
    CHECK(!users.get(ann).value());
    f.world.clock().set_wall_time(f.world.clock().wall_time() - 2min);
    CHECK(users.verify().value() == 0);
    const int bob = users.insert({0, "bob", 1}, {.expires_in = 10s}).value(); // new rows follow the clock
    CHECK(users.ttl(bob).value() == 10s);
    CHECK(users.verify().value() == 1);
    f.world.clock().advance(10s);
    CHECK(!users.get(bob).value());
}

TEST_CASE("erases leave no cells, even while a disk is out, and a range erase is one record") {
    Inside f;
    f.store.cluster().stop(NodeId{(f.leader().number + 1) % 3}).value();
    auto& leader = *f.ring().node_slot(f.leader()).member();
    for (int n = 0; n < 1'000; ++n) f.store.put("key" + std::to_string(n), "").value();
    f.store.erase("a").value();
    const auto before = leader.metadata().writes();
    f.store.erase_range(prefix("key")).value();
    CHECK(leader.metadata().writes() - before == 5); // with its log entry, the position and the commit index twice
    int cells = 0;
    leader.replica_store().walk(0, {}, false, [&](Bytes, const Cell&) { return ++cells != 0; }).value();
    CHECK(cells == 3);
}

TEST_CASE("an uncommitted erase is not revealed, and is undone") {
    for (const bool erases_range : {false, true}) {
        Inside f;
        const NodeId leader = f.leader();
        f.links.before = [&](detail::ring::OwnedMessage& sent) { // the followers seem to be up, but reject everything
            if (sent.message().to != leader) ++sent.message().placement_version;
        };
        CHECK((erases_range ? error_of(f.store.erase_range(all())) : error_of(f.store.erase("a"))) ==
              Errc::outcome_unknown);
        CHECK(!f.store.get("a").ok());
        f.links.before = {};
        f.cut_off(leader);
        CHECK(f.read_all() == "0000");
        f.store.cluster().faults().heal_all();
        f.store.cluster().repair().value();
        CHECK(f.store.cluster().differences().value() == 0);
    }
}

TEST_CASE("a message that outlives its handle neither keeps the table open nor writes to it") {
    Inside f;
    auto& leader = f.ring().node_slot(f.leader());
    Database db = std::move(f.store);
    std::deque<detail::ring::OwnedMessage> late;
    using Plain = Table<User, PrimaryKey<&User::id>>;
    {
        Plain users = Plain::open(db, "users").value();
        f.links.after = [&](const Message& request) {
            if (!request.schema_checks.empty()) late.emplace_back(request);
        };
        users.put({1, "ann"}).value();
        Batch batch;
        batch.in(users).put({2, "bob"});
        db.apply(batch).value();
        f.links.after = {};
        for (const int id : {1, 2}) users.erase(id).value();
    }
    REQUIRE(late.size() == 2);
    detail::ring::IgnoredReplies ignored;
    for (const auto& update : late) leader.receive(update.message(), ignored);
    db.put("commits", "all earlier writes").value();
    const auto indexed = Table<User, PrimaryKey<&User::id>, Index<&User::city>>::open(db, "users").value();
    CHECK(indexed.verify().value() == 0);
}

TEST_CASE("maintenance drops the tombstones that earlier releases have stored as cells") {
    Inside f;
    auto& node = *f.ring().node_slot(f.leader()).member();
    std::string stamp;
    const auto tombstone = detail::BackendIn<Mirrored>::C::make({1, 1}, RecordKind::tombstone, {}, stamp);
    node.replica_store().write(0, "old", tombstone, false, node.fence_epoch()).value();
    node.metadata().write_own("swept", {}).value();
    CHECK(f.store.cluster().differences().value() == 0);
    while (f.store.cluster().maintain().more) {
    }
    CHECK(!node.replica_store().read_cold(0, "old", [](const Cell&) {}).value());
    CHECK(f.read_all() == "0000");
}

TEST_CASE("health() reports a commit that only the leader has stored") {
    Inside f;
    const NodeId leader = f.leader();
    f.links.after = [&](const Message&) {
        for (const unsigned next : {1U, 2U}) f.cut_off(NodeId{(leader.number + next) % 3});
    };
    CHECK(f.write_all("1").error() == Errc::outcome_unknown);
    f.links.after = {};
    f.ring().network().heal_all();
    REQUIRE(f.store.cluster().differences().value() != 0);
    CHECK_FALSE(f.store.cluster().health().empty());
    f.store.cluster().maintain({.anti_entropy_interval = never});
    CHECK(f.store.cluster().health().empty());
    CHECK(f.store.cluster().differences().value() == 0);
}

TEST_CASE("a replica that may hold part of a commit leads only with consent") {
    Inside f;
    auto cluster = f.store.cluster();
    const NodeId torn{0}, stale{1}, lost{2};
    cluster.stop(stale).value();
    f.write_all("1").value();
    auto& metadata = f.ring().node_slot(torn).member()->metadata();
    std::string position = metadata.read_text("position/0").value();
    position.back() = 1; // as a repair leaves it that has copied cells from a replica further ahead
    metadata.write_own("position/0", position).value();
    for (const NodeId node : {torn, lost}) cluster.faults().crash(node).value();
    ring::lose_disk(f.world, "bank/node-2");
    for (const NodeId node : {torn, stale}) cluster.start(node).value();
    CHECK(cluster.rebuild(lost).error() == Errc::unavailable);
    CHECK(cluster.health().back().kind == HealthProblem::Kind::node_needed);
    CHECK(cluster.rebuild(lost, DataLoss::accept).value().shards_short == 1);
    CHECK(f.read_all() == "1111");
}

TEST_CASE("a mirrored database builds indexes, migrates, renames and drops") {
    struct Old {
        int id = 0;
        std::string name{};
    };
    Fixture f;
    {
        auto old = Table<Old, PrimaryKey<&Old::id>>::open(f.db, "users").value();
        for (int id = 1; id <= 2'000; ++id) old.put({id, "user " + std::to_string(id)}).value();
    }
    f.admin().faults().crash(NodeId{0}).value();
    {
        const auto add_city = migration<1>([](const Old& old) { return User{old.id, old.name, old.id % 10}; });
        auto users = Users::open(f.db, "users", add_city).value();
        CHECK(users.verify().value() == 2'000);
        CHECK(users.by<&User::city>(3).count().value() == 200);
    }
    rename_table(f.db, "users", "people").value();
    CHECK(drop_table(f.db, "people").value());
    CHECK(table_names(f.db).value().empty());
}

TEST_CASE("a snapshot, a scan and a transaction survive the loss of any node") {
    for (const NodeId node : {NodeId{0}, NodeId{1}, NodeId{2}}) {
        Fixture f;
        for (int n = 0; n < 100; ++n) f.db.put(ring::key(n), std::string(100, 'o')).value();
        const auto snapshot = f.db.snapshot();
        auto cursor = f.db.cursor();
        auto transaction = begin_transaction(f.db).value();
        CHECK(!transaction.get("other").value());
        f.db.erase_range(all()).value();
        f.admin().faults().crash(node).value();
        CHECK(snapshot.get(ring::key(7)).value() == std::string(100, 'o'));
        int entries = 0;
        for (bool more = cursor.first().value(); more; more = cursor.next().value()) ++entries;
        CHECK(entries == 100);
        transaction.put("other", "value").value();
        transaction.commit().value();
        CHECK(!f.db.get(ring::key(7)).value());
    }
}

TEST_CASE("a snapshot reports it if all of its nodes have restarted") {
    Fixture f;
    f.db.put("key", "value").value();
    const auto snapshot = f.db.snapshot();
    for (const NodeId node : {NodeId{0}, NodeId{1}, NodeId{2}}) {
        f.admin().stop(node).value();
        f.admin().start(node).value();
    }
    CHECK(error_of(snapshot.get("key")) == Errc::unavailable);
}

TEST_CASE("a long transaction conflicts only with writes to what it has read") {
    for (const bool is_changed : {false, true}) {
        Fixture f;
        f.db.put("read", "1").value();
        auto transaction = begin_transaction(f.db).value();
        transaction.put("copy", *transaction.get("read").value()).value();
        if (is_changed) f.db.erase("read").value();
        for (int n = 0; n < 1'000; ++n) f.db.put(ring::key(n), "other").value();
        f.admin().repair().value(); // purges the tombstone
        CHECK(transaction.commit().has_value() == !is_changed);
    }
}

TEST_CASE("after the conversion, a program reads the ring's health and replaces a disk") {
    Fixture f;
    auto accounts = Accounts::open(f.db, "accounts").value();
    accounts.put(1, 100).value();
    for (const NodeId node : {NodeId{0}, NodeId{1}, NodeId{2}}) {
        f.admin().faults().crash(node).value();
        ring::lose_disk(f.world, "bank/node-" + std::to_string(node.number));
        CHECK(accounts.update(1, [](int& cents) { ++cents; }).value());
        CHECK(!f.admin().health().empty());
        f.admin().replace(node, {.directory = "disk" + std::to_string(node.number)}).value();
        CHECK(f.admin().health().empty());
    }
    CHECK(accounts.get(1).value() == 103);
    CHECK(error_of(cluster_of<presets::DynamoDb>(f.db)) == Errc::invalid_argument);
    f.db.close().value();
    CHECK(error_of(cluster_of(f.db)) == Errc::closed);
}

TEST_CASE("a mirrored database is backed up, restored and copied, even with a node down") {
    Fixture f;
    Users::open(f.db, "users").value().insert({0, "ann", 1}, {.expires_in = 1h}).value();
    f.admin().faults().crash(NodeId{1}).value();
    Backups backups("backups", f.world.environment());
    CHECK(backups.add(f.db).value().lost_nodes == std::vector{NodeId{1}});
    f.world.clock().advance(1min); // the clock in a backup is up to ten seconds ahead, as after a crash
    backups.restore("restored").value();
    Database restored = f.open("restored");
    Database copied = f.open("copied");
    copy(f.db, copied).value();
    for (Database* const db : {&restored, &copied}) {
        const auto users = Users::open(*db, "users").value();
        CHECK(users.verify().value() == 1);
        CHECK(users.ttl(1).value() == 59min);
    }
}

// Restores the latest backup, and checks that every disk has `expected` and can take part in writes.
void check_restored(MemoryWorld& world, const std::string& expected) {
    (void)remove_tree(world.files(), "restored");
    CHECK(Backups("backups", world.environment()).restore("restored").value().lost_nodes.empty());
    for (std::size_t run = 0; run < 3; ++run) {
        auto store = Mirrored::open("restored", {}, world.environment()).value();
        if (run == 0) CHECK(store.cluster().differences().value() == 0);
        store.cluster().repair().value();
        for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
        store.cluster().faults().crash(store.cluster().nodes()[run].node).value();
        for (const char* key : {"a", "b", "c", "d"}) CHECK(store.get(key).value() == expected);
        store.put("later", "1").value();
    }
}

// Adds a backup, and returns the numbers of the nodes whose files it has.
std::string back_up(Inside& f) {
    Backups backups("backups", f.world.environment());
    const std::string place = "backups/00000" + std::to_string(backups.add(f.store).value().number) + "/node-";
    backups.keep_last(1).value();
    CHECK(backups.list().value().size() == 1);
    std::string nodes;
    for (const char node : Bytes("01234"))
        if (f.world.files().exists(place + node).value()) nodes += node;
    return nodes;
}

void damage_tables(MemoryWorld& world, const std::string& directory) {
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names)
        if (name.starts_with("table-")) world.flip(directory + "/" + name, 5'000, 1).value();
}

TEST_CASE("a mirror's backups keep to one replica for as long as it is current and intact") {
    Inside f;
    for (int n = 0; n < 20; ++n) f.store.put("large" + std::to_string(n), std::string(2'000, 'v')).value();
    f.store.flush().value();
    REQUIRE(back_up(f) == "0");
    check_restored(f.world, "0");
    SUBCASE("it lags") { f.cut_off(NodeId{0}); }
    SUBCASE("it has an uncommitted write") {
        for (const char* node : {"bank/node-1", "bank/node-2"})
            f.world.inject({.kind = CallKind::write, .for_ever = true, .path = node});
        REQUIRE(!f.write_all("lost"));
        f.world.clear_faults();
        f.store.resume().value();
        f.cut_off(NodeId{0});
    }
    SUBCASE("it is damaged") { damage_tables(f.world, "bank/node-0"); }
    SUBCASE("it is lost together with the store's directory") {
        f.store.close().value();
        ring::lose_disk(f.world, "bank/node-0");
        const auto names = f.world.files().list("bank").value();
        for (const std::string& name : names)
            if (!name.starts_with("node-")) f.world.files().remove("bank/" + name).value();
        f.store = Mirrored::open("bank", {}, f.world.environment()).value();
    }
    f.write_all("1").value();
    REQUIRE(back_up(f) == "1");
    check_restored(f.world, "1");

    f.ring().network().heal_all();
    f.store.cluster().repair().value();
    CHECK(back_up(f) == "1");
    Backups backups("backups", f.world.environment());
    CHECK(backups.list().value().back().written_bytes < 20'000);
    damage_tables(f.world, "backups/000003/node-1");
    CHECK(error_of(backups.restore("damaged")) == Errc::corruption);
    CHECK(!f.world.files().exists("damaged/node-0").value());
}

TEST_CASE("a follower that lags within the term, or is incomplete, does not become the backup") {
    Inside f;
    f.cut_off(NodeId{0});
    f.write_all("1").value();
    REQUIRE(back_up(f) == "1");
    f.ring().network().heal_all();
    f.cut_off(NodeId{1});
    f.write_all("2").value();
    f.ring().network().heal_all();
    f.store.cluster().repair().value();
    f.cut_off(NodeId{1});
    SUBCASE("lagging") { f.write_all("2").value(); }
    SUBCASE("unless it can catch up") {
        f.write_all("3").value();
        f.ring().network().heal_all();
        CHECK(back_up(f) == "1");
        return check_restored(f.world, "3");
    }
    SUBCASE("with an old TTL clock") {
        auto& metadata = f.ring().node_slot(NodeId{0}).member()->metadata();
        metadata.save_clock(detail::ring::ClockRecord::encode(1, {})).value();
        CHECK(back_up(f) == "0");
        return;
    }
    SUBCASE("incomplete") {
        auto& metadata = f.ring().node_slot(NodeId{1}).member()->metadata();
        const std::string name = detail::ring::position_record(f.ring().placement().group_of(0));
        metadata.write_own(name, metadata.read_text(name).value().substr(0, 16) + '\1').value();
    }
    CHECK(back_up(f) == "0");
    check_restored(f.world, "2");
}

TEST_CASE("a backup omits a write that arrives while it starts, and is never committed") {
    Inside f;
    std::optional<detail::ring::OwnedMessage> update;
    f.links.after = [&](const Message& request) {
        if (request.kind != MessageKind::update) return;
        if (!update) return void(update.emplace(request));
        f.cut_off(NodeId{1});
        f.cut_off(NodeId{2});
    };
    f.write_all("lost").value();
    REQUIRE(error_of(f.write_all("1")) == Errc::outcome_unknown); // so the backup's snapshot has to commit it
    f.ring().network().heal_all();
    f.links.after = [&](const Message& request) {
        if (request.kind != MessageKind::apply_catch_up || !update) return;
        using Chunk = detail::ring::CatchUpChunk;
        if (Chunk::decode(request.payload)->step != Chunk::Step::last) return;
        detail::ring::IgnoredReplies ignored;
        f.ring().node_slot(NodeId{0}).receive(update->message(), ignored);
        f.cut_off(NodeId{0});
        update.reset();
    };
    CHECK(back_up(f) == "1");
    CHECK(f.read_all() == "1111");
    check_restored(f.world, "1");
}

TEST_CASE("a mirror's backup also has the members that hold no replica") {
    Inside f;
    f.store.cluster().join().value();
    f.write_all("1").value();
    CHECK(back_up(f).size() == 2);
    check_restored(f.world, "1");
}

TEST_CASE("the nodes of a small mirror have small memtables, and take turns at flushing them") {
    Inside f;
    bool was_alone = false;
    for (int n = 0; n < 320; ++n) {
        f.store.put("key", std::string(64_KiB, 'v')).value();
        const Stats stats = f.store.stats();
        was_alone |= stats.flushes + stats.frozen_memtables == 1;
    }
    CHECK(was_alone);
    CHECK(f.store.stats().flushes <= 4);
    CHECK(f.store.stats().memory_bytes() < 80_MiB);
}

TEST_CASE("a conditional write in a transaction keeps the TTL that it has read, and sees the transaction's writes") {
    Fixture f;
    f.db.put("a", "1", {.expires_in = 1h}).value();
    transact(f.db, [](auto& t) {
        CHECK(t.get("a").value() == "1");
        CHECK(!t.compare_and_set("b", "1", "2").value());
        CHECK(!t.compare_and_set("a", "0", "2").value());
        CHECK(t.compare_and_set("a", "1", "2").value());
        CHECK(!t.compare_and_set("a", "1", "3").value());
    }).value();
    CHECK(f.db.get("a").value() == "2");
    f.world.clock().advance(2h);
    CHECK(!f.db.get("a").value());
}

// Returns the number of nodes whose WAL files contain `text`.
int count_in_files(MemoryWorld& world, const std::string& text) {
    int nodes = 0;
    for (const std::string node : {"ring/node-0", "ring/node-1", "ring/node-2"}) {
        const auto names = world.files().list(node).value();
        nodes += std::any_of(names.begin(), names.end(), [&](const std::string& name) {
            return name.starts_with("log-") &&
                   detail::engine::read_text(world.files(), node + "/" + name)->contains(text);
        });
    }
    return nodes;
}

TEST_CASE("only a replica that no acknowledgement depends on writes behind") {
    ring::SlowWorld world;
    Mirrored::Options options = ring::synced<Mirrored>();
    options.memtable = {};
    options.log = {.segment_bytes_min = 128_KiB};
    auto store = world.open<Mirrored>(options);
    int writes = 0;
    const auto last = [&] { return "<" + std::to_string(writes) + ">"; };
    const auto write = [&](ConsistencyLevel level = ConsistencyLevel::standard) {
        ++writes;
        store.put("key", last(), {.level = level}).value();
        detail::BackendAccess::backend(store).nodes().drain();
    };
    const auto write_until_held = [&] {
        for (int n = 0; n < 300; ++n) write();
        for (int n = 0; n < 1'000 && count_in_files(world.memory(), last()) == 3; ++n) write();
        REQUIRE(count_in_files(world.memory(), last()) == 2);
    };
    write_until_held();
    CHECK(store.verify().ok());
    store.sync().value();
    CHECK(count_in_files(world.memory(), last()) == 3);
    write_until_held();
    for (int n = 0; n < 3; ++n) {
        write(ConsistencyLevel::all);
        CHECK(count_in_files(world.memory(), last()) == 3);
    }
    const auto check_kill = [&](std::uint32_t lost) {
        const auto after = world.memory().kill();
        ring::lose_disk(*after, "ring/node-" + std::to_string(lost));
        CHECK(Mirrored::open("ring", options, after->environment()).value().get("key").value() == last());
    };
    write_until_held();
    for (const std::uint32_t lost : {0U, 1U, 2U}) check_kill(lost);
    store.cluster().faults().crash(NodeId{1}).value();
    write();
    check_kill(0);
}

TEST_CASE("a mirrored database has metrics if it is monitored, and refuses a change feed") {
    Fixture f;
    CHECK_THROWS_AS((void)metrics_of(f.db), Exception);
    CHECK(subscribe(f.db).error().message().contains("a ring has no change feed"));
    Database monitored = Monitored<Mirrored>::open("monitored", {}, f.world.environment()).value();
    transact(monitored, [](auto& t) { return t.put("key", "value"); }).value();
    CHECK(metrics_of(monitored)[StoreCall::transaction].count() == 1);
    CHECK(cluster_of(monitored).has_value());
}

// https://github.com/canonical/raft/issues/343, https://github.com/logcabin/logcabin/issues/174
TEST_CASE("a follower that is elected in the middle of a catch-up has no partial commit, even after a restart") {
    for (const bool restarts : {false, true}) {
        Inside f(1);
        const NodeId leader = f.leader(), follower{(leader.number + 1) % 3}, other{(leader.number + 2) % 3};
        f.cut_off(other);
        f.write_all("1").value();
        f.links.before = [&](detail::ring::OwnedMessage& sent) {
            if (sent.message().kind == MessageKind::update) f.cut_off(follower);
        };
        for (const char* unacknowledged : {"2", "3"}) {
            CHECK(error_of(f.write_all(unacknowledged)) == Errc::outcome_unknown);
            f.ring().network().heal(f.ring().front(), follower);
        }
        f.links.before = nullptr;
        f.links.after = [&, chunks = 0](const Message& sent) mutable {
            if (sent.kind == MessageKind::apply_catch_up && ++chunks == 3) f.cut_off(leader);
        };
        CHECK(!f.write_all("4"));
        f.store.cluster().faults().crash(leader).value();
        if (restarts) f.store.cluster().faults().crash(follower).value();
        f.store.cluster().faults().heal_all();
        (void)f.store.cluster().start(follower);
        CHECK(f.read_all() == "1111");
    }
}

// https://github.com/jgroups-extras/jgroups-raft/issues/301
TEST_CASE("a follower that needs a full copy loses the keys that were erased meanwhile") {
    Inside f(1);
    const NodeId follower{(f.leader().number + 1) % 3};
    f.cut_off(follower);
    f.store.erase_range(range("a", "c")).value();
    f.store.put("d", "1").value();
    f.store.cluster().faults().heal_all();
    f.store.cluster().repair().value();
    f.store.cluster().faults().crash(f.leader()).value();
    CHECK(f.read_all() == "01");
    CHECK(f.store.cluster().differences().value() == 0);
}

// https://github.com/elastic/elasticsearch/pull/38561
TEST_CASE("a follower receives a large commit in few pages, because each page verifies all of it") {
    Inside f(1);
    const NodeId follower{(f.leader().number + 1) % 3};
    f.cut_off(follower);
    Batch batch;
    for (int n = 0; n < 1'000; ++n) batch.put("key" + std::to_string(n), std::string(100, 'v'));
    f.store.apply(batch).value();
    for (int n = 0; n < 100; ++n) f.write_all("1").value(); // truncates the log
    int pages = 0;
    f.links.after = [&](const Message& request) { pages += request.kind == MessageKind::read_catch_up; };
    f.ring().network().heal(f.ring().front(), follower);
    f.store.cluster().repair().value();
    CHECK(pages > 10);
    CHECK(pages < 50);
    CHECK(f.store.cluster().differences().value() == 0);
    f.links.after = {};
}

TEST_CASE("the timeout of a commit grows with its size") {
    Inside f;
    const std::string records(60'000'000, '\0');
    detail::ring::Commit commit{.records = records};
    const detail::ring::WriteRequest large{.key = "a", .commit = &commit};
    detail::BackendIn<Mirrored>::Ring::Write write(f.ring().front_coordinator(), large);
    detail::ring::RequestTimers timers(1);
    const std::uint64_t began_us = detail::ring::steady_us();
    detail::ring::ClientRequest request(write, detail::ring::ClientRequest::Kind::write, timers);
    CHECK(request.deadline_us() > began_us + records.size());
}

TEST_CASE("a deposed leader answers neither a read nor a compare-and-set from its old data") {
    for (const bool reads : {false, true}) {
        Inside f;
        const NodeId old = f.leader(), other{(old.number + 1) % 3};
        ring::cut_off(f.store, {old}); // the store's own coordinator still reaches it
        f.store.via(other).put("a", "new").value();
        if (reads)
            CHECK(f.store.get("a").value() == "new");
        else
            CHECK(f.store.compare_and_set("a", "new", "newer").value());
    }
}

TEST_CASE("a synced write is durable on a follower that had to catch up first") {
    Inside f;
    const NodeId leader = f.leader(), follower{(leader.number + 1) % 3}, other{(leader.number + 2) % 3};
    f.cut_off(follower);
    f.write_all("1").value();
    f.store.cluster().faults().heal_all();
    f.cut_off(other);
    f.store.put("a", "2", {.sync = true}).value();
    const auto after = f.world.crash(CrashChoice::nothing_unsynced());
    ring::lose_disk(*after, "bank/node-" + std::to_string(leader.number));
    CHECK(Mirrored::open("bank", {}, after->environment()).value().get("a").value() == "2");
}

TEST_CASE("threads transfer money on real disks while nodes crash, and every snapshot has the same total") {
    const TemporaryDirectory directory;
    Database db = Mirrored::open(directory / "bank").value();
    auto accounts = Accounts::open(db, "accounts").value();
    for (int n = 0; n < 4; ++n) accounts.put(n, 100).value();
    std::atomic<int> transfers{0}, violations{0};
    const auto is_tolerated = [](const Error& error) {
        return error == Errc::outcome_unknown || error == Errc::unavailable;
    };
    const auto client = [&](const std::stop_token& stop, int from) {
        for (int n = 0; !stop.stop_requested(); ++n) {
            const auto total =
                transact(db,
                         [&](auto& t) -> Result<int> {
                             KVILT_TRY(t.in(accounts).update(from, [](int& cents) { --cents; }));
                             KVILT_TRY(t.in(accounts).update(n % 4, [](int& cents) { ++cents; }));
                             int sum = 0;
                             KVILT_TRY(t.in(accounts).query().for_each([&](int, int cents) { sum += cents; }));
                             return sum;
                         },
                         {.sync = n % 50 == 0});
            ++((total.ok() ? *total == 400 : is_tolerated(total.error())) ? transfers : violations);
        }
    };
    std::vector<std::jthread> threads;
    for (int from = 0; from < 3; ++from) threads.emplace_back(client, from);
    const auto admin = cluster_of(db);
    for (std::uint32_t round = 0; round < 6 && violations == 0; ++round)
        for (const bool crashes : {true, false}) {
            for (const int before = transfers; transfers < before + 100 && violations == 0;)
                std::this_thread::sleep_for(1ms);
            auto nodes = *admin;
            (void)(crashes ? nodes.faults().crash(NodeId{round % 3}) : nodes.start(NodeId{round % 3}));
        }
    threads.clear();
    CHECK(violations == 0);
    int sum = 0;
    for (const auto& [number, cents] : accounts.scan()) sum += cents;
    CHECK(sum == 400);
}

TEST_CASE("a slow transaction commits although other threads keep writing to what it reads") {
    const TemporaryDirectory directory;
    Database db = Mirrored::open(directory / "bank").value();
    const std::jthread writer([&](const std::stop_token& stop) {
        for (int n = 0; !stop.stop_requested(); ++n) (void)db.put("hot", n);
    });
    const auto slow = [](auto& t) {
        (void)t.get("hot");
        std::this_thread::sleep_for(20ms);
        return t.put("result", "done");
    };
    CHECK(transact(db, slow, {.attempts_max = 64}));
}

} // namespace mirrored
