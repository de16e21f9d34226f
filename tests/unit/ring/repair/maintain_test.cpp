// Checks that maintain() alone keeps a ring healthy. These tests never call start(), rebuild(), repair() or scrub().
#include <kvilt/testing/memory_world/seeded_random.hpp>

#include "../ring.hpp"
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

std::vector<std::string> files_of(MemoryWorld& world, std::uint32_t node) {
    const std::string directory = "ring/node-" + std::to_string(node) + "/";
    std::vector<std::string> paths;
    const auto names = world.files().list(directory);
    if (names)
        for (const std::string& name : *names) paths.push_back(directory + name);
    return paths;
}

// Calls maintain() until nothing is due, and returns the number of calls.
template <class Store>
int maintain_all(Store& store, const MaintainOptions& options = {}) {
    int calls = 1;
    while (store.cluster().maintain(options).more) REQUIRE(++calls < 1'000'000);
    return calls;
}

template <class Store>
std::string problems(Store& store) {
    std::string text;
    for (const HealthProblem& problem : store.cluster().health()) text += problem.text + "\n";
    return text;
}

// A client that knows which values each key may have, and a ring to which bad things happen.
template <class Store>
class Hardship {
public:
    static constexpr bool has_tables = std::is_same_v<Store, Strict>;

    explicit Hardship(std::uint64_t seed) : random_(seed) { open(); }

    void run(int steps) {
        for (int step = 0; step < steps; ++step) {
            const std::uint64_t chance = random_.next() % 100;
            if (chance < 45)
                write();
            else if (chance < 70)
                read(random_.next() % keys);
            else if (chance < 86)
                maintain(random_.next() % 3 == 0 ? 1h : std::chrono::seconds(random_.next() % 100));
            else if (chance < 88)
                lose_power();
            else
                do_harm(chance);
        }
        store_->cluster().faults().heal_all();
        for (int round = 0; round < 10 && problems(*store_) != ""; ++round) maintain(1h);
        CHECK(problems(*store_) == "");
        maintain(48h);
        CHECK(store_->cluster().differences().value() == 0);
        store_->verify().value();
        for (std::uint64_t key = 0; key < keys; ++key) CHECK(read(key));
    }

private:
    static constexpr std::uint64_t keys = 60;
    static constexpr std::uint32_t nodes = 5;

    void open() { store_.emplace(Store::open("ring", small<Store>(nodes), world_->environment()).value()); }

    void write() {
        const std::uint64_t number = random_.next() % keys;
        std::set<std::string>& possible = possible_[number];
        const std::string next = random_.next() % 4 == 0 ? "" : value(++written_);
        const auto result = next.empty() ? store_->erase(key(static_cast<int>(number)), {.sync = true})
                                         : store_->put(key(static_cast<int>(number)), next, {.sync = true});
        if (result)
            possible = {next};
        else if (result.error() == Errc::outcome_unknown)
            possible.insert(next);
        if (possible.empty()) possible.insert("");
    }

    // Returns whether enough replicas have answered.
    bool read(std::uint64_t number) {
        const auto found = store_->get(key(static_cast<int>(number)));
        if (!found.ok()) return false;
        const std::set<std::string>& possible = possible_.try_emplace(number, std::set<std::string>{""}).first->second;
        CAPTURE(number);
        CAPTURE(found->value_or(""));
        CHECK(possible.count(found->value_or("")) == 1);
        return true;
    }

    void maintain(Duration after) {
        world_->clock().advance(after);
        maintain_all(*store_, {.time_max = random_.next() % 2 * 1s, // 0: one piece for each call
                               .bytes_max = std::uint64_t{16} << random_.next() % 12,
                               .rebuild_after = 1min,
                               .anti_entropy_interval = 24h,
                               .scrub_interval = 24h});
    }

    // All nodes lose power at once, at any moment of a call of maintain().
    void lose_power() {
        const std::uint64_t at = world_->calls() + 1 + random_.next() % 200;
        std::unique_ptr<MemoryWorld> after;
        world_->on_call([&](const Call& call) {
            if (!call.done && call.number == at) after = world_->crash(CrashChoice::seeded(random_.next(), 50));
        });
        maintain(1h);
        world_->on_call({});
        if (after == nullptr) after = world_->crash(CrashChoice::seeded(random_.next(), 50));
        store_.reset();
        world_ = std::move(after);
        open();
    }

    // An acknowledged write may have only two replicas. So a disk is lost or damaged only if no other one is.
    void do_harm(std::uint64_t chance) {
        const auto node = static_cast<std::uint32_t>(random_.next() % nodes);
        if (chance < 92) {
            store_->cluster().faults().crash(NodeId{node}).value();
        } else if (chance < 95) {
            store_->cluster().faults().cut(NodeId{node}, NodeId{(node + 1) % nodes});
        } else if (chance < 96) {
            store_->cluster().faults().heal_all();
        } else if (problems(*store_) == "" && store_->verify().ok()) {
            if (chance % 2 == 0 && flip_bits(node)) return;
            store_->cluster().faults().crash(NodeId{node}).value();
            ring::lose_disk(*world_, "ring/node-" + std::to_string(node));
        }
    }

    bool flip_bits(std::uint32_t node) {
        if constexpr (has_tables) {
            store_->flush().value();
            store_->cluster().faults().crash(NodeId{node}).value(); // a running node does not check a block twice
            for (const std::string& path : files_of(*world_, node))
                if (path.find("/table-") != path.npos)
                    world_->flip(path, random_.next() % world_->contents(path).value().size(), 0x10).value();
        }
        return has_tables;
    }

    std::unique_ptr<MemoryWorld> world_ = std::make_unique<MemoryWorld>();
    SeededRandom random_;
    std::optional<Store> store_{};
    std::map<std::uint64_t, std::set<std::string>> possible_{}; // "": absent
    int written_ = 0;
};

} // namespace

TEST_CASE_TEMPLATE("maintain() alone restores a ring to health without losing an acknowledged write", Store, Strict,
                   Leaders) {
    const char* const given = std::getenv("KVILT_SEED");
    const std::uint64_t first = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
    for (std::uint64_t seed = first; seed < first + (given == nullptr ? 2 : 1); ++seed) {
        CAPTURE(seed); // KVILT_SEED=seed repeats it
        Hardship<Store>(seed).run(600);
    }
}

TEST_CASE("a crashed node restarts automatically but a stopped node only on request") {
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(), world.environment()).value();
    for (int n = 0; n < 100; ++n) store.put(key(n), value(n)).value();
    store.cluster().faults().crash(NodeId{1}).value();
    store.cluster().stop(NodeId{2}).value();
    store.cluster().faults().crash(NodeId{3}).value();
    store.cluster().stop(NodeId{3}).value(); // is down already
    maintain_all(store);
    CHECK(store.cluster().nodes()[1].is_up);
    CHECK_FALSE(store.cluster().nodes()[2].is_up);
    CHECK_FALSE(store.cluster().nodes()[3].is_up);
}

TEST_CASE("a lost disk is rebuilt only if the caller has configured a delay") {
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(), world.environment()).value();
    for (int n = 0; n < 100; ++n) store.put(key(n), value(n)).value();
    store.cluster().faults().crash(NodeId{1}).value();
    lose_disk(world, "ring/node-1");
    world.clock().advance(1000h);
    maintain_all(store);
    CHECK_FALSE(store.cluster().nodes()[1].is_up);
    world.clock().advance(1h);
    maintain_all(store, {.rebuild_after = 2000h});
    CHECK_FALSE(store.cluster().nodes()[1].is_up);
    world.clock().advance(1h);
    maintain_all(store, {.rebuild_after = 1h});
    CHECK(store.cluster().nodes()[1].is_up);
    CHECK(problems(store) == "");
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("maintain() splits long work into resumable steps and does nothing when nothing is due") {
    MemoryWorld world;
    auto options = small<Strict>(3);
    options.replication.hint_bytes_max = 0;
    auto store = Strict::open("ring", options, world.environment()).value();
    maintain_all(store);
    store.cluster().faults().crash(NodeId{1}).value();
    for (int n = 0; n < 2000; ++n) store.put(key(n), std::string(500, 'v')).value();
    constexpr std::uint64_t bytes = 20'000;
    std::uint64_t cells = 0;
    int calls = 0;
    for (bool more = true; more; ++calls) {
        const MaintainReport report = store.cluster().maintain({.bytes_max = bytes});
        CHECK(report.bytes < bytes + 70'000); // the last message may have 64 cells, both ways
        cells += report.cells;
        more = report.more;
    }
    CHECK(cells >= 2000);
    CHECK(calls > 20);
    CHECK(store.cluster().differences().value() == 0);
    CHECK(problems(store) == "");
    const std::uint64_t calls_before = world.calls();
    const MaintainReport idle = store.cluster().maintain();
    CHECK(idle.bytes + idle.comparisons + idle.checked_files == 0);
    CHECK_FALSE(idle.more);
    CHECK(world.calls() == calls_before);
}

TEST_CASE("a crashed node of an in-memory ring recovers its data from its peers") {
    auto store = InMemory::open({.partition = {.nodes = 5}}).value();
    for (int n = 0; n < 100; ++n) store.put(key(n), value(n)).value();
    store.cluster().faults().crash(NodeId{1}).value();
    CHECK(store.cluster().maintain().started == 0);
    CHECK(store.cluster().health().front().kind == HealthProblem::Kind::node_lost);
    store.cluster().faults().crash(NodeId{3}).value();
    CHECK(maintain_all(store, {.rebuild_after = 0s}) > 0);
    CHECK(store.cluster().nodes()[3].is_up);
    for (int n = 0; n < 100; ++n) CHECK(store.get(key(n)).value() == value(n));
}

TEST_CASE("tombstones are purged once all replicas have them") {
    MemoryWorld world;
    auto store = Strict::open("ring", small<Strict>(), world.environment()).value();
    for (int n = 0; n < 100; ++n) store.put(key(n), value(n)).value();
    for (int n = 0; n < 100; ++n) store.erase(key(n)).value();
    CHECK(store.cluster().maintain({.time_max = never, .bytes_max = 1_GiB}).purged_keys == 100);
}
