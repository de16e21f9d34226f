// Tests that a ring handles full disks as a single store does.

#include <kvilt/map.hpp>

#include "../../from_environment.hpp"
#include "../../rings.hpp"
#include "../../small_disk.hpp"
#include "disks.hpp"
#include <array>
#include <map>
#include <random>
#include <set>

namespace full_disks {

using namespace ring;
using documented::ReadmeRing;
using presets::DynamoDb;
using presets::Mirrored;
using presets::Riak;

constexpr std::size_t disk_bytes = 3_MiB, row_bytes = 8'000;

template <class Store>
struct SmallRing {
    std::array<MemoryWorld, 5> worlds;
    Disks disks{worlds, true};
    std::optional<Store> store;
    bool shares_disk;
    int rows = 0;

    explicit SmallRing(bool on_one_disk = false) : shares_disk(on_one_disk) {
        for (std::size_t disk = 0; disk < 3; ++disk) {
            worlds[disk].set_capacity(on_one_disk ? 3 * disk_bytes : disk_bytes);
            worlds[disk].files().create_directory(std::to_string(disk)).value();
        }
        open();
    }

    void open() {
        typename Store::Options options;
        options.partition.nodes = {{.directory = "0/a"},
                                   {.directory = shares_disk ? "0/b" : "1/b"},
                                   {.directory = shares_disk ? "0/c" : "2/c"}};
        Environment environment = worlds[4].environment();
        environment.files = &disks;
        store.reset();
        store.emplace(Store::open("4", options, environment).value());
    }

    static std::string row(int n) { return value(n) + std::string(row_bytes, 'v'); }
    auto overwrite(int n) { return store->put(key(n), row(n), {.context = store->fetch(key(n)).value().context}); }
    void add_rows(int count) {
        for (; count > 0; --count, ++rows) store->put(key(rows), row(rows)).value();
    }
    // As another program would.
    void take_free_space(std::size_t disk) { worlds[disk].set_capacity(worlds[disk].used_bytes()); }

    // Every put either succeeds or leaves no trace.
    void fill() {
        for (int refusals = 0; refusals < 5;) {
            REQUIRE(rows < 1'000);
            const auto put = store->put(key(rows), row(rows));
            put ? ++rows : ++refusals;
            if (put) continue;
            REQUIRE_MESSAGE(put.error() == Errc::full, put.error().message());
            REQUIRE_FALSE(store->get(key(rows)).value());
        }
    }
    void check_rows(int from = 0) {
        for (int n = from; n < rows; ++n) REQUIRE((store->get(key(n)).value() == row(n)));
    }
    void maintain() {
        for (int round = 0; round < 4; ++round) {
            worlds[4].clock().advance(1min);
            while (store->cluster().maintain({.anti_entropy_interval = never}).more) {
            }
        }
    }
    void check_heals() {
        maintain();
        for (const HealthProblem& problem : store->cluster().health()) FAIL_CHECK(problem.text);
    }
};

TEST_CASE_TEMPLATE("a full ring reads and erases, and then resumes by itself", Store, Mirrored, DynamoDb, ReadmeRing,
                   Riak) {
    for (const std::string story : {"equal disks", "one disk", "another program", "a roomy node"}) {
        CAPTURE(story);
        SmallRing<Store> full(story == "one disk");
        full.add_rows(130);
        if (story == "a roomy node") full.worlds[0].set_capacity(64_MiB), full.worlds[1].set_capacity(4_MiB);
        for (std::size_t disk = 0; disk < 3 && story == "another program"; ++disk) full.take_free_space(disk);
        full.fill();
        full.check_rows();
        for (int restart = 0; restart < 4; ++restart) {
            if (restart % 2 != 0) full.store->close().value();
            full.open();
            full.fill();
            full.store->erase(key(restart)).value();
        }
        const int erased = full.rows - 10;
        for (int n = 4; n < erased; ++n) full.store->erase(key(n)).value();
        full.add_rows(30);
        full.check_rows(erased);
        full.check_heals();
    }
}

TEST_CASE_TEMPLATE("restarts do not use up the reserves of disks that have no room for a flush", Store, Mirrored,
                   DynamoDb, ReadmeRing, Riak) {
    SmallRing<Store> full;
    for (std::size_t disk = 0; disk < 3; ++disk) full.worlds[disk].set_capacity(64_MiB);
    full.open();
    full.add_rows(30);
    full.store->put("brief", "v", {.expires_in = 1h}).value();
    for (std::size_t disk = 0; disk < 3; ++disk) full.take_free_space(disk);
    full.fill();
    int erases = 0;
    for (std::size_t restart = 0; restart < from_environment("KVILT_RESTARTS", 30); ++restart) {
        CAPTURE(restart);
        while (full.store->erase(std::string(500, 'e') + key(++erases))) REQUIRE(erases < 10'000);
        if (restart % 2 != 0) (void)full.store->close();
        full.open();
        for (int n = 0; n < 10; ++n) REQUIRE(full.store->get(key(n)).value());
    }
    full.worlds[4].clock().advance(2h);
    if (Store::template has<Capability::leader>) CHECK_FALSE(full.store->get("brief").value());
    for (std::size_t disk = 0; disk < 3; ++disk) full.worlds[disk].set_capacity(64_MiB);
    full.check_heals();
    full.check_rows();
}

TEST_CASE_TEMPLATE("hints for a full node block no purge", Store, ReadmeRing, Riak) {
    SmallRing<Store> one;
    one.store->cluster().join({.directory = "3"}).value();
    one.add_rows(10);
    for (int n = 0; n < 10; ++n) one.store->erase(key(n)).value();
    one.store->cluster().stop(NodeId{2}).value();
    one.take_free_space(2);
    one.add_rows(80);
    CHECK(one.store->cluster().start(NodeId{2}).error() == Errc::full);
    std::uint64_t purged = 0;
    for (int round = 0; round < 4; ++round, one.worlds[4].clock().advance(1min))
        purged += one.store->cluster().maintain({.anti_entropy_interval = never}).purged_keys;
    CHECK(purged == 10);
    one.check_rows(10);
    one.worlds[2].set_capacity(disk_bytes);
    one.check_heals();
    CHECK(one.store->cluster().differences().value() == 0);
}

TEST_CASE("a ring with last-write-wins opens on full disks after its first TTL") {
    SmallRing<Careful> full;
    full.add_rows(10);
    for (std::size_t disk = 0; disk < 3; ++disk) full.take_free_space(disk);
    full.fill();
    full.store->erase("absent").value();
    (void)full.store->put("brief", "v", {.expires_in = 1h});
    full.store.reset();
    for (std::size_t disk = 0; disk < 3; ++disk) full.take_free_space(disk);
    full.open();
    full.check_rows();
}

TEST_CASE_TEMPLATE("clear() makes room in a full ring", Store, Mirrored, DynamoDb, ReadmeRing) {
    using Rows = Map<int, std::string>;
    SmallRing<Store> full;
    auto rows = Rows::open(*full.store, "rows").value();
    for (int n = 0; n < 130; ++n) rows.put(n, full.row(n)).value();
    for (std::size_t disk = 0; disk < 3; ++disk) full.take_free_space(disk);
    full.fill();
    rows.clear().value();
    CHECK_FALSE(rows.get(0).value());
    full.add_rows(30);
    full.check_rows();
    full.check_heals();
}

TEST_CASE_TEMPLATE("erasing tiny values makes room on full disks", Store, Mirrored, ReadmeRing) {
    const auto long_key = [](int n) { return key(n) + std::string(2'000, 'k'); };
    SmallRing<Store> full;
    int rows = 0, erased = 0;
    while (full.store->put(long_key(rows), "v")) ++rows;
    SUBCASE("with all nodes") {}
    SUBCASE("after erases during rolling outages") {
        for (const NodeId node : {NodeId{2}, NodeId{0}}) {
            full.store->cluster().stop(node).value();
            while (erased < rows && full.store->erase(long_key(erased))) ++erased;
            (void)full.store->cluster().start(node);
        }
        full.maintain();
    }
    for (; erased < rows; ++erased) full.store->erase(long_key(erased)).value();
    full.check_heals();
    for (int n = 0; n < rows * 3 / 4; ++n) {
        if (full.store->put(long_key(rows + n), "v")) continue;
        full.maintain(); // the change log gives way
        full.store->put(long_key(rows + n), "v").value();
    }
}

TEST_CASE_TEMPLATE("one full disk of three stops no write", Store, Mirrored, ReadmeRing) {
    for (std::size_t disk = 0; disk < 2; ++disk) {
        SmallRing<Store> one;
        one.add_rows(10);
        one.take_free_space(disk);
        one.add_rows(100);
        CHECK(one.store->cluster().health().at(0).kind == HealthProblem::Kind::node_full);
        one.worlds[disk].set_capacity(disk_bytes);
        one.check_heals();
        one.check_rows();
    }
}

TEST_CASE_TEMPLATE("a write that is too large for two disks leaves no trace on the third", Store, Mirrored,
                   ReadmeRing) {
    SmallRing<Store> two;
    two.worlds[0].set_capacity(64_MiB);
    CHECK(two.store->put("large", std::string(disk_bytes, 'v')).error() == Errc::full);
    CHECK_FALSE(two.store->get("large", {.level = ConsistencyLevel::all}).value());
    two.add_rows(1);
}

TEST_CASE("full followers replace a leader whose last write does not even fit in their reserves") {
    SmallRing<Mirrored> full;
    full.worlds[0].set_capacity(64_MiB);
    full.add_rows(10);
    for (const std::uint32_t node : {1U, 2U}) full.take_free_space(node);
    full.store->put(key(9), std::string(1_MiB, 'v'), {.level = ConsistencyLevel::one}).value();
    SUBCASE("the leader has room") {}
    SUBCASE("the leader needs its reserve to undo the write") {
        full.take_free_space(0);
        full.open();
    }
    CHECK((full.store->get(key(9)).value() == full.row(9)));
    full.store->cluster().stop(NodeId{2}).value();
    full.check_rows();
    full.store->erase(key(0)).value();
}

TEST_CASE_TEMPLATE("a full node makes room with the erases that it has missed", Store, Mirrored, ReadmeRing) {
    SmallRing<Store> one;
    one.add_rows(150);
    one.store->flush().value();
    one.store->cluster().stop(NodeId{2}).value();
    one.take_free_space(2);
    for (int n = 0; n < 140; ++n) one.store->erase(key(n)).value();
    one.add_rows(40);
    one.store->close().value();
    one.open();
    one.check_heals();
    CHECK(one.store->cluster().differences().value() == 0);
}

TEST_CASE("a follower without room for an undo log catches up although the third disk is out") {
    SmallRing<Mirrored> two;
    two.add_rows(220);
    two.store->cluster().stop(NodeId{2}).value();
    int erased = 0;
    SUBCASE("it has missed overwrites") {
        for (int n = 0; n < two.rows; ++n) two.overwrite(n).value();
    }
    SUBCASE("it has missed erases and inserts") {
        while (erased < 200) two.store->erase(key(erased++)).value();
        two.add_rows(200);
    }
    two.store->cluster().stop(NodeId{0}).value();
    two.store->cluster().start(NodeId{2}).value();
    two.check_rows(erased);
    two.add_rows(10);
    two.store->cluster().start(NodeId{0}).value();
    two.check_heals();
    CHECK(two.store->cluster().differences().value() == 0);
}

TEST_CASE("a full follower that lags a little stands in for a failed disk") {
    SmallRing<Mirrored> full;
    full.add_rows(100);
    full.take_free_space(2);
    while (full.store->cluster().health().empty()) full.add_rows(1);
    full.add_rows(2);
    REQUIRE(full.store->cluster().repair().error() == Errc::full);
    full.store->cluster().stop(NodeId{1}).value();
    full.store->erase(key(0)).value();
    full.check_rows(1);
}

TEST_CASE_TEMPLATE("requests during an outage do not jam a full node, however far it lags", Store, Mirrored, DynamoDb,
                   ReadmeRing) {
    for (int lag = 5; lag < 200; lag += lag * (crash_every() > 1 ? 20 : 1) / 4) {
        CAPTURE(lag);
        SmallRing<Store> one;
        for (const std::size_t disk : {0U, 1U}) one.worlds[disk].set_capacity(64_MiB);
        while (one.store->cluster().health().empty()) one.add_rows(1);
        one.add_rows(lag);
        one.store->cluster().stop(NodeId{0}).value();
        for (int n = 0; n < 10; ++n) {
            (void)one.store->get(key(n));
            (void)one.store->put(key(n), one.row(n));
            (void)one.store->erase(key(n));
        }
        CHECK(one.worlds[2].used_bytes() <= disk_bytes - 128_KiB); // room to rewrite an SSTable
        one.open();
        const int erased = one.rows - 10;
        for (int n = 0; n < erased; ++n) one.store->erase(key(n)).value();
        one.check_heals();
        one.check_rows(erased);
    }
}

TEST_CASE_TEMPLATE("a node joins although another one is full and lags", Store, DynamoDb, ReadmeRing) {
    SmallRing<Store> full;
    full.worlds[2].set_capacity(2_MiB);
    full.fill();
    full.store->cluster().join({.directory = "3"}).value();
    full.maintain();
    full.add_rows(10);
    full.check_rows();
}

TEST_CASE_TEMPLATE("a membership change that does not fit is undone", Store, DynamoDb, ReadmeRing) {
    SmallRing<Store> full;
    const auto cluster = [&] { return full.store->cluster(); };
    const auto check_undone = [&](const Result<MoveReport>& moved) {
        REQUIRE(!moved);
        CHECK(moved.error() == Errc::full);
        CHECK_MESSAGE(moved.error().message().contains("undone"), moved.error().message());
    };
    full.worlds[3].files().create_directory("3").value();
    SUBCASE("a join, and then a higher capacity") {
        full.add_rows(200);
        full.worlds[3].set_capacity(1_MiB);
        check_undone(cluster().join({.directory = "3/d"}));
        CHECK(cluster().nodes().size() == 3);
        check_undone(cluster().set_capacity(cluster().join({.directory = "3/d", .capacity = 0.1}).value().node, 2));
    }
    SUBCASE("a leave") {
        const NodeId large = cluster().join({.directory = "3/d", .capacity = 2}).value().node;
        full.add_rows(360);
        check_undone(cluster().leave(large));
    }
    full.add_rows(10);
    full.check_heals();
    CHECK(cluster().differences().value() == 0);
    cluster().stop(NodeId{1}).value();
    full.check_rows();
}

TEST_CASE("a node is not removed while the others have no room for its shards") {
    SmallRing<ReadmeRing> full;
    auto cluster = full.store->cluster();
    const NodeId large = cluster.join({.directory = "3", .capacity = 2}).value().node;
    full.add_rows(360);
    cluster.stop(large).value();
    CHECK(cluster.remove(large).error() == Errc::full);
    full.add_rows(5);
    for (int n = 0; n < 200; ++n) full.store->erase(key(n)).value();
    full.store->compact().value();
    cluster.remove(large).value();
    full.check_rows(200);
}

TEST_CASE_TEMPLATE("a new change replaces moves that are stuck on a full disk", Store, DynamoDb, ReadmeRing) {
    SmallRing<Store> full;
    const auto cluster = [&] { return full.store->cluster(); };
    const NodeId large = cluster().join({.directory = "3", .capacity = 2}).value().node;
    full.add_rows(360);
    for (const NodeStatus& status : cluster().nodes()) cut_off(*full.store, {status.node}); // interrupts the leave
    REQUIRE(!cluster().leave(large));
    full.open();
    REQUIRE(cluster().continue_moves().error() == Errc::full);
    for (int n = 0; n < 5; ++n) full.store->erase(key(n)).value(); // the source misses these
    SUBCASE("the node stays") { cluster().set_capacity(large, 2).value(); }
    SUBCASE("another node takes its place") { cluster().join({.capacity = 2}).value(); }
    CHECK(cluster().nodes().size() == 4);
    full.add_rows(10);
    full.check_heals();
    CHECK(cluster().differences().value() == 0);
    for (int n = 0; n < 5; ++n) CHECK(!full.store->get(key(n)).value());
    full.check_rows(5);
}

// The disks differ in size and never grow, so only erases can end a shortage. At most one node is stopped.
template <class Store>
class Shortage {
public:
    explicit Shortage(std::uint64_t seed) : random_(seed) {
        for (std::size_t disk = 0; disk < 4; ++disk) ring_.worlds[disk].set_capacity((2 + random_() % 3) * 1_MiB);
        ring_.open();
    }

    void play(int events) {
        for (; events > 0; --events) random_() % 2 == 0 ? use() : operate();
        start_node();
        ring_.maintain();
        remove_node_that_is_too_small();
        for (int n = 0; n < ring_.rows; ++n) read(n).value();
        for (int n = 0; n < ring_.rows; ++n) ring_.store->erase(key(n)).value();
        ring_.check_heals();
        ring_.add_rows(60);
    }

    std::string log;

private:
    void use() {
        const int count = 1 + below(300), first = below(ring_.rows + 1), known = std::min(count, ring_.rows - first);
        const auto repeat = [&](const char* name, int times, auto request) {
            int done = 0;
            for (int n = 0; n < times && n - done < 5; ++n) done += request(first + n);
            log += name + (" " + std::to_string(done) + " of " + std::to_string(times) + ", ");
        };
        const int kind = below(5);
        if (kind < 2) repeat("insert", count, [&](int) { return put(ring_.rows++); });
        if (kind == 2) repeat("overwrite", known, [&](int n) { return put(n); });
        if (kind == 3) repeat("erase", known, [&](int n) { return note(n, false, ring_.store->erase(key(n))); });
        if (kind == 4) repeat("read", known, [&](int n) { return read(n).has_value(); });
    }

    void operate() {
        const NodeId node{static_cast<std::uint32_t>(below(3))};
        constexpr const char* events[] = {"stop", "stop", "stop", "start", "reopen", "maintain", "rebuild", "join"};
        const std::string event = events[below(8)];
        log += event + (event == "stop" || event == "rebuild" ? " " + std::to_string(node.number) : "") + ", ";
        if (event == "stop" || event == "start") start_node();
        if (event == "stop") (void)ring_.store->cluster().stop(stopped_ = node);
        if (event == "reopen") ring_.open();
        if (event == "maintain") ring_.maintain();
        if (event == "rebuild") (void)ring_.store->cluster().rebuild(node);
        if constexpr (!std::same_as<Store, Mirrored>)
            if (event == "join") (void)ring_.store->cluster().join({.directory = "3"});
    }

    // As health() advises. The other nodes may have to wait for the erases before they can take its shards.
    void remove_node_that_is_too_small() {
        for (const HealthProblem& problem : ring_.store->cluster().health()) {
            if (problem.kind != HealthProblem::Kind::node_incomplete) continue;
            log += "remove, ";
            (void)ring_.store->cluster().stop(problem.node);
            if constexpr (!std::same_as<Store, Mirrored>) (void)ring_.store->cluster().remove(problem.node);
        }
    }

    void start_node() { (void)ring_.store->cluster().start(stopped_); }
    int below(int limit) { return static_cast<int>(random_() % static_cast<unsigned>(limit)); }

    bool put(int n) {
        const auto found = ring_.store->fetch(key(n));
        return found && note(n, true, ring_.store->put(key(n), ring_.row(n), {.context = found->context}));
    }
    bool note(int n, bool is_put, const auto& written) {
        if (written) is_present_[n] = is_put;
        if (!written && written.error() == Errc::outcome_unknown) in_doubt_.insert(n);
        return written.has_value();
    }
    Result<void> read(int n) {
        KVILT_TRY_ASSIGN(found, ring_.store->fetch(key(n)));
        REQUIRE((in_doubt_.contains(n) || found.values.empty() != is_present_[n]));
        return {};
    }

    SmallRing<Store> ring_;
    std::mt19937_64 random_;
    NodeId stopped_{0};
    std::map<int, bool> is_present_;
    std::set<int> in_doubt_;
};

template <class Store>
void play_shortage(std::uint64_t seed) {
    Shortage<Store> shortage(seed);
    INFO("KVILT_SEED=", seed, ": ", shortage.log);
    CHECK_NOTHROW(shortage.play(20));
}

TEST_CASE_TEMPLATE("erases end a shortage of space after any story", Store, Mirrored, DynamoDb, ReadmeRing) {
    for (std::uint64_t run = 0; run < from_environment("KVILT_CAMPAIGN", 1); ++run)
        play_shortage<Store>(test_seed() + run);
}

TEST_CASE("stories that have jammed a ring") {
    play_shortage<Mirrored>(20261259); // an intact node was given up while another had no room to catch up
    play_shortage<Mirrored>(53);       // an empty node needed room for all of its data twice
    play_shortage<Mirrored>(61);       // failed catch-ups filled the key log
    play_shortage<DynamoDb>(28);       // a catch-up did not notice that there was room again
    play_shortage<DynamoDb>(61);       // many groups each took a little of the headroom
    play_shortage<DynamoDb>(20261236); // tiny SSTables piled up
}

TEST_CASE("reads do not force puts into the reserves") {
    SmallRing<Mirrored> full;
    full.add_rows(10);
    full.take_free_space(2);
    SUBCASE("one full follower") {}
    SUBCASE("two full followers") { full.take_free_space(1); }
    for (int n = 0; n < 60; ++n) {
        (void)full.store->put(key(10 + n), full.row(n), {.level = ConsistencyLevel::one});
        (void)full.store->get(key(10 + n), {.level = ConsistencyLevel::all});
    }
    CHECK(full.worlds[1].contents("1/b/ballast").value().size() >= 64_KiB);
    CHECK(full.worlds[2].contents("2/c/ballast").value().size() >= 64_KiB);
}

TEST_CASE_TEMPLATE("empty values leave the reserve to erases", Store, Mirrored, ReadmeRing) {
    SmallRing<Store> full;
    full.add_rows(10);
    full.take_free_space(2);
    const std::size_t reserve = full.worlds[2].contents("2/c/ballast").value().size();
    for (int n = 0; n < 200; ++n) full.store->put(key(n) + std::string(2'000, 'k'), "").value();
    CHECK(full.worlds[2].contents("2/c/ballast").value().size() >= reserve / 2);
}

TEST_CASE_TEMPLATE("overwrites need no manual call, even while hints pile up", Store, Mirrored, ReadmeRing) {
    SmallRing<Store> busy;
    busy.add_rows(disk_bytes * 4 / 10 / row_bytes);
    for (int n = 0; n < 6 * busy.rows; ++n) {
        if (n == 3 * busy.rows) busy.store->cluster().stop(NodeId{2}).value();
        busy.overwrite(n * 7 % busy.rows).value();
    }
    busy.store->cluster().start(NodeId{2}).value();
    busy.check_heals();
}

// Mounted only once, because the threads that an earlier ring leaves in the pool would not see new mounts.
const std::array<SmallDisk, 3>& empty_disks(std::size_t mib) {
    static const std::array<SmallDisk, 3> disks{SmallDisk(mib), SmallDisk(mib), SmallDisk(mib)};
    for (const SmallDisk& disk : disks) disk.clear();
    return disks;
}

// With real threads. The variables are those of tests/overwrites.hpp.
TEST_CASE_TEMPLATE("live data of 40 % of real disks can be overwritten", Store, Mirrored, DynamoDb, ReadmeRing) {
    const std::size_t mib = from_environment("KVILT_DISK_MIB", 8), bytes = from_environment("KVILT_VALUE_BYTES", 4000);
    const auto& [a, b, c] = empty_disks(mib);
    if (!a || !b || !c) return;
    typename Store::Options options;
    options.partition.nodes = {{.directory = a.store()}, {.directory = b.store()}, {.directory = c.store()}};
    Store store = Store::open(a.store() + "-ring", options).value();
    const std::size_t per_disk = (mib << 20) / (bytes + 10);
    std::vector<std::size_t> last(per_disk * 4 / 10);
    const auto key_of = [](std::size_t n) { return std::to_string(1'000'000'000 + n); };
    const auto value_of = [&](std::size_t put) { return key_of(put) + std::string(bytes - 10, 'v'); };
    std::mt19937_64 random(test_seed());
    for (std::size_t put = 0, puts = last.size() + per_disk * from_environment("KVILT_DISK_WRITES", 1); put < puts;
         ++put) {
        const std::size_t n = put < last.size() ? put : random() % last.size();
        std::string context;
        if constexpr (std::same_as<Store, ReadmeRing>) context = store.fetch(key_of(n)).value().context;
        store.put(key_of(n), value_of(last[n] = put), {.context = context}).value();
    }
    for (std::size_t n = 0; n < last.size(); ++n) REQUIRE((store.get(key_of(n)).value() == value_of(last[n])));
}

TEST_CASE("a full node keeps the hints that have counted toward a quorum") {
    MemoryWorld world({.capacity_bytes = 8_MiB});
    Riak store = Riak::open("ring", small<Riak>(4), world.environment()).value();
    const NodeId holder = non_replicas(store, "k")[0];
    store.cluster().stop(store.cluster().owners("k")[0]).value();
    store.put("k", "v").value();
    for (int n = 0; n < 400; ++n) (void)store.put(key(n), std::string(row_bytes, 'v'));
    REQUIRE(store.put("large", std::string(1_MiB, 'v')).error() == Errc::full);
    CHECK(store.cluster().nodes()[holder.number].hints != 0);
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.hints_dropped == 0);
}

TEST_CASE_TEMPLATE("no intact node is given up while another is half rebuilt", Store, Mirrored, ReadmeRing) {
    SmallRing<Store> one;
    one.add_rows(60);
    one.worlds[2].set_capacity(384_KiB);
    REQUIRE(one.store->cluster().rebuild(NodeId{2}).error() == Errc::full);
    CHECK(one.store->cluster().rebuild(NodeId{1}).error() == Errc::unavailable);
    one.store->cluster().stop(NodeId{1}).value();
    CHECK(one.store->cluster().rebuild(NodeId{1}).error() == Errc::unavailable);
    one.worlds[2].set_capacity(disk_bytes);
    one.open();
    one.check_heals();
    one.check_rows();
}

TEST_CASE_TEMPLATE("replace() says so if the new disk is too small", Store, Mirrored, ReadmeRing) {
    SmallRing<Store> full;
    full.fill();
    full.worlds[3].set_capacity(768_KiB);
    CHECK(full.store->cluster().replace(NodeId{2}, {.directory = "3"}).error() == Errc::full);
    CHECK(full.store->get(key(0), {.level = ConsistencyLevel::all}).value());
    full.store->cluster().stop(NodeId{2}).value();
    CHECK(full.store->cluster().replace(NodeId{2}, {.directory = "3"}).error() == Errc::full);
    full.worlds[3].set_capacity(64_MiB);
    full.store->cluster().rebuild(NodeId{2}).value();
    full.check_rows();
}

} // namespace full_disks
