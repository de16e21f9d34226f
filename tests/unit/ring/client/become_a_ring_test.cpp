// Tests copies into and out of rings. KVILT_MOVED_MB sets the size of the store that moves under writes.
#include <kvilt/copy.hpp>
#include <kvilt/dual_store.hpp>

#include "../../../from_environment.hpp"
#include "../../../rings.hpp"
#include "../../../stores.hpp"
#include "../../env/temporary_directory.hpp"
#include "../ring.hpp"
#include <random>
#include <thread>

namespace become_a_ring {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using documented::ReadmeRing, documented::TutorialRing;
using Source = test_stores::SharedFeedTree;
using Names = Map<int, std::string>;

struct Interrupted {};

template <class S>
S open(MemoryWorld& world, const char* directory = "ring") {
    return S::open(directory, {}, world.environment()).value();
}

TEST_CASE_TEMPLATE("a busy store becomes a ring despite an interruption", S, ReadmeRing, TutorialRing,
                   presets::DynamoDb) {
    constexpr std::size_t value_bytes = 20'000;
    const std::uint64_t bytes = from_environment("KVILT_MOVED_MB", 2) * 1'000'000;
    const std::uint64_t rows = bytes / value_bytes;
    const TemporaryDirectory directory;
    auto from = Source::open(directory.path() + "/source").value();
    auto names = Names::open(from, "names").value();
    std::mt19937_64 random(test_seed());
    const auto put = [&](std::uint64_t row) {
        names.put(static_cast<int>(row), std::to_string(random()) + std::string(value_bytes, 'v')).value();
    };
    for (std::uint64_t row = 0; row < rows; ++row) put(row);
    std::atomic<int> writes_left = 0; // granted for each copied chunk, so that the writer cannot outrun a slow copy
    std::jthread writer([&](const std::stop_token& stop) {
        for (; !stop.stop_requested() || writes_left > 0; std::this_thread::sleep_for(1ms)) {
            if (writes_left == 0) continue;
            put(random() % rows);
            from.put("hot", std::to_string(random())).value();
            if (--writes_left == 0) names.erase(random() % rows).value();
        }
    });
    std::uint64_t copied = 0, interrupt_at = bytes / 2;
    const CopyOptions options{std::min<std::size_t>(bytes / 8, 1_MiB), [&](const CopyProgress& progress) {
                                  if (std::exchange(copied, progress.bytes) != progress.bytes) writes_left += 4;
                                  if (copied > interrupt_at) throw Interrupted();
                              }};
    auto to = S::open(directory.path() + "/ring").value();
    CHECK_THROWS_AS((void)LiveCopy(from, to, options).catch_up(), Interrupted);
    for (const NodeStatus& status : to.cluster().nodes()) to.cluster().faults().crash(status.node).value();
    (void)to.close();

    to = S::open(directory.path() + "/ring").value();
    interrupt_at = 2 * bytes;
    LiveCopy move(from, to, options);
    move.catch_up().value();
    writer = {};
    CHECK(move.finish().value().changes > 0);
    CHECK(compare(from, to).value().count == 0);
}

TEST_CASE_TEMPLATE("a copy into a ring replaces what a node held when it went down", S, ReadmeRing, TutorialRing,
                   presets::Dynamo, presets::Cassandra, presets::DynamoDb, presets::Riak, presets::RedisCluster,
                   ring::Versioned) {
    MemoryWorld world;
    auto from = open<Source>(world, "source");
    auto to = open<S>(world);
    auto names = Names::open(from, "names").value();
    for (int n = 0; n < 20; ++n) names.put(n, "old").value();
    LiveCopy(from, to).catch_up().value();
    to.cluster().stop(NodeId{0}).value();
    for (int n = 0; n < 20; ++n) names.put(n, "new", {.expires_in = 1h}).value();
    names.erase(names.query().less_than(5)).value();
    LiveCopy(from, to).finish().value();
    to.cluster().start(NodeId{0}).value();
    to.cluster().repair().value();
    to.put("extra", "value").value();
    CHECK(compare(from, to).value().keys == std::vector<std::string>{"extra"});
    CHECK(Names::open_existing(to, "names").value().get(7).value() == "new");
}

TEST_CASE("a copied value that only an absent replica kept through a power loss does not become a sibling") {
    MemoryWorld world, source_world;
    auto from = open<Source>(source_world, "source");
    auto to = open<ReadmeRing>(world);
    LiveCopy move(from, to);
    move.catch_up().value();
    for (const char* key : {"changed", "erased"}) from.put(key, "old").value();
    std::vector<std::unique_ptr<MemoryWorld>> crashes;
    world.on_call([&](const Call& call) {
        if (call.kind == CallKind::sync) crashes.push_back(world.crash(CrashChoice::nothing_unsynced()));
    });
    move.catch_up().value();
    world.on_call({});
    from.put("changed", "new").value();
    from.erase("erased").value();
    for (const auto& crashed : crashes) {
        auto reopened = open<ReadmeRing>(*crashed);
        reopened.cluster().stop(NodeId{0}).value();
        LiveCopy(from, reopened).finish().value();
        reopened.cluster().start(NodeId{0}).value();
        reopened.cluster().repair().value();
        CHECK(compare(from, reopened).value().count == 0);
    }
}

TEST_CASE("siblings are copied to a ring with vector clocks, and must be merged for other stores") {
    MemoryWorld world;
    auto from = open<ReadmeRing>(world, "source");
    for (const char* value : {"a", "b"}) from.put("key", value).value();
    const auto first = [](const std::vector<std::string>& siblings) { return std::ranges::min(siblings); };
    const auto keep = [](std::string&) {};

    auto copied = open<ReadmeRing>(world, "copied");
    copy(from, copied).value();
    CHECK(compare(from, copied).value().count == 0);
    CHECK(copied.update("key", first, keep).value());
    CHECK(copied.get("key").value() == "a");
    CHECK(compare(from, copied).value().count == 1);

    auto plain = open<TutorialRing>(world, "plain");
    CHECK(copy(from, plain).error() == Errc::siblings);

    auto second = open<ReadmeRing>(world, "second");
    auto both = write_to_both(from, second).value();
    both.copy().value();
    CHECK(second.fetch("key").value().values.size() == 2);
    CHECK(both.update("key", first, keep).value());
    both.finish().value();
    CHECK(second.get("key").value() == "a");

    copy(from, plain).value();
    CHECK(plain.get("key").value() == "a");
}

TEST_CASE("each copied sibling keeps its TTL, and may expire during the copy") {
    MemoryWorld world;
    const auto filled = [](auto from, std::chrono::milliseconds ttl) {
        from.put("key", "a", {.expires_in = ttl}).value();
        from.put("key", "b", {.expires_in = 5h}).value();
        return from;
    };
    const CopyOptions slowly{.on_progress = [&](const CopyProgress&) { world.clock().advance(11min); }};
    auto from = filled(open<ReadmeRing>(world, "source"), 10min);
    auto to = open<ReadmeRing>(world);
    SUBCASE("in an offline copy") { CHECK(copy(from, to, slowly)); }
    SUBCASE("in a backfill") { CHECK(write_to_both(from, to).value().copy(slowly)); }
    SUBCASE("or be merged") {
        auto merging = filled(ring::InMemory::open().value(), 200ms);
        auto other = ring::InMemory::open().value();
        CHECK(copy(merging, other, {.on_progress = [](const CopyProgress&) { std::this_thread::sleep_for(200ms); }}));
        return;
    }
    CHECK(to.fetch("key").value().values.size() == 1);
}

TEST_CASE("a copy ends with the current merge of each key") {
    auto from = ring::InMemory::open().value();
    auto to = ring::InMemory::open().value();
    const auto until = std::chrono::system_clock::now() + 5h;
    from.put("key", "a", {.expires_at = until}).value();
    const auto add_sibling = [&](const CopyProgress&) { from.put("key", "b", {.expires_at = until}).value(); };
    copy(from, to, {.on_progress = add_sibling}).value();
    CHECK(to.get("key").value() == "ab");
}

} // namespace become_a_ring
