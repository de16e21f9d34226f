// Crosses membership changes with bad disks: requests succeed throughout, and no stale replica passes for a current
// one.
#include "../../../from_environment.hpp"
#include "../../../rings.hpp"
#include "../ring.hpp"

namespace bad_disk_during_move {

using namespace ring;
using documented::ReadmeRing;

template <class S>
struct MovingRing {
    static constexpr int keys = 40;
    static constexpr bool has_leaders = std::is_same_v<S, presets::DynamoDb> || std::is_same_v<S, presets::Mirrored>;

    MemoryWorld world{};
    std::optional<S> store{};
    std::string padding{};
    int version = 0;

    explicit MovingRing(std::size_t padding_bytes = 0) : padding(padding_bytes, '.') {
        reopen();
        overwrite();
    }
    void reopen() {
        if (store) (void)store->close(); // it may report the bad disk
        store.reset();
        store.emplace(S::open("ring", {}, world.environment()).value());
    }

    std::string current(int n) const { return "<" + value(n) + "/" + std::to_string(version) + ">" + padding; }
    void overwrite() {
        ++version;
        bool may_fail = has_leaders && store->cluster().health().empty(); // a leader may yet have to notice its fault
        for (int n = 0; n < keys; ++n) {
            auto written = put(n);
            if (!written && written.error() == Errc::outcome_unknown && std::exchange(may_fail, false))
                written = put(n);
            written.value();
        }
    }
    Result<WriteSummary> put(int n) {
        const std::string context = store->fetch(key(n), {.level = ConsistencyLevel::quorum}).value().context;
        return store->put(key(n), current(n), {.context = context, .level = ConsistencyLevel::quorum});
    }
    void check_values(auto read) {
        for (int n = 0; n < keys; ++n) REQUIRE(store->get(key(n), read).value() == current(n));
    }

    // Changes the membership while the node's disk fails for good at its `nth` call of this kind. Returns false if that
    // call never came.
    bool change_with_failing_disk(bool joins, int node, std::uint64_t nth, CallKind kind = CallKind::sync) {
        const std::string path = "/node-" + std::to_string(node) + "/";
        bool has_failed = false;
        world.on_call([&, left = nth](const Call& call) mutable {
            if (call.done || call.kind != kind || !call.path.contains(path) || has_failed) return;
            if ((has_failed = --left == 0)) world.inject({.for_ever = true, .path = path});
        });
        (void)(joins ? store->cluster().join() : store->cluster().leave(NodeId{0}));
        world.on_call([](const Call&) {});
        return has_failed;
    }
    void damage_value(int node, int n) {
        const std::string directory = "ring/node-" + std::to_string(node) + "/";
        const std::vector<std::string> names = world.files().list(directory).value();
        for (const std::string& name : names)
            if (const std::size_t at = world.contents(directory + name).value().find(current(n)); at != name.npos)
                world.flip(directory + name, at, 1).value();
    }

    // The daily comparison of all replicas is left out, because it would hide a replica that wrongly counts as current.
    void check_heals() {
        for (int round = 0; round < 6 && !store->cluster().health().empty(); ++round) {
            world.clock().advance(2min);
            store->cluster().maintain(
                {.time_max = never, .bytes_max = 1_GiB, .anti_entropy_interval = never, .scrub_interval = never});
        }
        for (const HealthProblem& problem : store->cluster().health()) FAIL(problem.text);
        CHECK(store->cluster().differences().value() == 0);
        check_values(level::one);
    }
};

TEST_CASE_TEMPLATE("a disk may fail at any point of a join or a leave", S, ReadmeRing, presets::Cassandra,
                   presets::DynamoDb) {
    const std::uint64_t stride = MovingRing<S>::has_leaders ? 2 * crash_every() - 1 : 1 + crash_every() / 6;
    std::uint64_t runs = test_seed();
    // A source, a receiver, a node that leaves, and a receiver that stays.
    for (const std::pair<bool, int>& change : {std::pair{true, 1}, {true, 4}, {false, 0}, {false, 1}})
        for (std::uint64_t sync = 1;; sync += sync < 3 ? 1 : stride) { // the first syncs record the first table
            const bool joins = change.first;
            CAPTURE(joins);
            CAPTURE(change.second);
            CAPTURE(sync);
            MovingRing<S> ring;
            if (!joins) ring.store->cluster().join().value();
            if (!ring.change_with_failing_disk(joins, change.second, sync)) break;
            ring.check_values(level::quorum);
            ring.overwrite();
            if (++runs % 2 == 0) ring.reopen();
            ring.check_values(level::quorum);
            ring.world.clear_faults();
            ring.check_heals();
        }
}

// A write that cannot create its WAL segment fails without making the node read-only.
TEST_CASE("moves are rolled back if a disk fails while its node still counts as writable") {
    for (const std::pair<bool, int>& change : {std::pair{true, 1}, {true, 4}, {false, 1}, {false, 4}})
        for (std::uint64_t nth = 1;; ++nth) {
            CAPTURE(change.first);
            CAPTURE(change.second);
            CAPTURE(nth);
            MovingRing<presets::DynamoDb> ring;
            if (!change.first) ring.store->cluster().join().value();
            if (!ring.change_with_failing_disk(change.first, change.second, nth, CallKind::create)) break;
            ring.check_values(level::quorum);
            ring.overwrite();
            ring.world.clear_faults();
            ring.check_heals();
        }
}

TEST_CASE_TEMPLATE("a disk that dies during a leave can be replaced", S, presets::Mirrored, ReadmeRing) {
    for (const int dead : {0, 1, 4})
        for (std::uint64_t sync = 1; dead == 0 || MovingRing<S>::has_leaders; ++sync) {
            CAPTURE(dead);
            CAPTURE(sync);
            MovingRing<S> ring;
            ring.store->cluster().join().value();
            if (!ring.change_with_failing_disk(/*joins=*/false, dead, sync)) break;
            ring.overwrite();
            if ((sync + test_seed()) % 2 == 0) ring.reopen();
            if (dead != 0 || ring.store->cluster().nodes().size() == 4)
                ring.store->cluster().replace(NodeId{static_cast<std::uint32_t>(dead)}, {.directory = "new"}).value();
            ring.check_heals();
            const std::size_t nodes = ring.store->cluster().nodes().size();
            ring.store->cluster().continue_moves().value();
            CHECK(ring.store->cluster().nodes().size() == nodes); // maintenance has left nothing to do
        }
}

TEST_CASE("a mirror opens without waiting for an interrupted move") {
    MovingRing<presets::Mirrored> ring(50'000);
    const NodeId joined = ring.store->cluster().join().value().node;
    ring.world.on_call([&, syncs = 0](const Call& call) mutable {
        if (call.done && call.kind == CallKind::sync && call.path.contains("/node-4/") && ++syncs == 3)
            ring.world.inject({.for_ever = true, .path = "/node-"});
    });
    REQUIRE_FALSE(ring.store->cluster().leave(NodeId{0}).ok());
    REQUIRE(std::ranges::count(ring.store->cluster().owners("key"), joined) == 1);
    ring.world.on_call([](const Call&) {});
    ring.store.reset();
    ring.world.clear_faults();
    ring.reopen();
    CHECK(std::ranges::count(ring.store->cluster().owners("key"), joined) == 0);
    ring.overwrite();
    ring.check_heals();
    CHECK(ring.store->cluster().nodes().size() == 3);
}

TEST_CASE_TEMPLATE("a node that takes over the shards of a stale node is repaired too", S, ReadmeRing,
                   presets::Cassandra) {
    MovingRing<S> ring;
    ring.world.inject({.for_ever = true, .path = "/node-1/"});
    ring.overwrite();
    (void)ring.store->close();
    ring.world.clear_faults();
    ring.reopen();
    ring.store->cluster().join().value();
    SUBCASE("at once") {}
    SUBCASE("after a restart") { ring.reopen(); }
    ring.check_heals();
}

TEST_CASE_TEMPLATE("a ring heals if a join runs into bad bits on two disks", S, ReadmeRing, presets::Cassandra) {
    MovingRing<S> ring(5000);
    ring.store->flush().value();
    ring.reopen();
    for (const int node : {0, 1})
        for (int n = 10; n < 22; ++n) ring.damage_value(node, n);
    const auto joined = ring.store->cluster().join();
    REQUIRE_FALSE(joined.has_value());
    CHECK_FALSE(joined.error().message().contains("salvage")); // the ring repairs itself
    ring.check_heals();
    CHECK(ring.store->verify().ok());
}

} // namespace bad_disk_during_move
