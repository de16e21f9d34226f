// Tests stores whose shards share nodes: reads and merged scans against a std::map, and node directories.
#include <kvilt/partition/redis_slots.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../examples/extending/jump.hpp"
#include "../../../examples/extending/rendezvous.hpp"
#include "../../quick/model.hpp"
#include "../../stores.hpp"
#include "../seed.hpp"
#include <map>

using namespace kvilt;
using namespace kvilt::testing;
namespace {

using Pairs = std::map<std::string, std::string>;
using PairList = std::vector<std::pair<std::string, std::string>>;

template <class Partition>
using InMemory = typename test_stores::Partitioned<test_stores::ArtInMemory, Partition>::type;
template <class Partition>
using OnDisk = typename test_stores::Partitioned<test_stores::ExpiringTree, Partition>::type;

class RandomNumbers {
public:
    explicit RandomNumbers(std::uint64_t from) : from_(from) {}
    std::uint64_t below(std::uint64_t limit) { return mix(from_, ++drawn_) % limit; }
    std::string key() {
        return std::string(1 + below(3), static_cast<char>('a' + below(4))) + std::to_string(below(40));
    }

private:
    std::uint64_t from_;
    std::uint64_t drawn_ = 0;
};

// Makes a random put, erase or batch, in the store and in the map.
template <class S>
void write(S& store, Pairs& pairs, RandomNumbers& draw, int n) {
    Batch batch;
    for (std::uint64_t left = draw.below(4) == 0 ? draw.below(6) : 1; left > 0; --left) {
        const std::string key = draw.key();
        if (draw.below(3) == 0) {
            batch.erase(key);
            pairs.erase(key);
        } else {
            batch.put(key, "value " + std::to_string(n));
            pairs[key] = "value " + std::to_string(n);
        }
    }
    store.apply(batch).value();
}

template <class Source>
void agrees(const Source& source, const Pairs& pairs, RandomNumbers& draw) {
    for (int n = 0; n < 20; ++n) {
        const std::string key = draw.key();
        const auto wanted = pairs.find(key);
        const auto found = source.get(key).value();
        REQUIRE(found.has_value() == (wanted != pairs.end()));
        if (found) REQUIRE(*found == wanted->second);
    }
}

// Compares scans over a random range, in both directions and in both forms.
template <class Source>
void scans_agree(const Source& source, const Pairs& pairs, RandomNumbers& draw) {
    std::string from = draw.key();
    std::string to = draw.key();
    if (to < from) std::swap(from, to);
    for (const Range& range : {all(), prefix(from.substr(0, 1)), kvilt::range(from, to), kvilt::from(from)}) {
        PairList wanted;
        for (const auto& [key, value] : pairs)
            if (key >= range.from && range.before_end(key)) wanted.emplace_back(key, value);
        PairList forwards;
        for (auto [key, value] : source.scan(range)) forwards.emplace_back(key, value);
        REQUIRE(forwards == wanted);
        PairList visited;
        REQUIRE(source.scan(range, [&](Bytes key, Bytes value) { visited.emplace_back(key, value); }));
        REQUIRE(visited == wanted);
        PairList backwards;
        for (auto [key, value] : source.scan(range).reverse()) backwards.emplace_back(key, value);
        std::reverse(backwards.begin(), backwards.end());
        REQUIRE(backwards == wanted);
    }
}

template <class S>
S open(MemoryWorld& world, const typename S::Options& options) {
    if constexpr (S::template has<Capability::durable>)
        return S::open("store", options, world.environment()).value();
    else
        return S::open(options).value();
}

template <class S>
void matches_a_map(const typename S::Composition::Partition::Options& partition, std::size_t engines) {
    using Partition = typename S::Composition::Partition;
    CAPTURE(Partition::name);
    MemoryWorld world;
    S store = open<S>(world, {.log = {.segment_bytes_min = 4_KiB}, .partition = partition});
    REQUIRE(store.stats().shards == engines);
    RandomNumbers draw(seed());
    Pairs pairs;
    for (int round = 0; round < 12; ++round) {
        for (int n = 0; n < 60; ++n) write(store, pairs, draw, round * 100 + n);
        const auto snapshot = store.snapshot();
        const Pairs then = pairs;
        for (int n = 60; n < 100; ++n) write(store, pairs, draw, round * 100 + n);
        agrees(store, pairs, draw);
        agrees(snapshot, then, draw);
        if constexpr (Provides<std::remove_cvref_t<decltype(store)>, Capability::scans>) {
            scans_agree(store, pairs, draw);
            scans_agree(snapshot, then, draw);
        } else {
            CHECK_FALSE(Partition::Map::ordered);
        }
    }
}

using Ring = partition::Ring<>;
using Merged = partition::ScatterGather<Ring>;
using MergedSlots = partition::ScatterGather<partition::Slots<>>;

} // namespace

TEST_CASE("stores whose shards share nodes behave like a map") {
    MESSAGE("KVILT_SEED=", seed());
    matches_a_map<OnDisk<Ring>>({}, 3);
    matches_a_map<OnDisk<Ring>>({.nodes = {{.capacity = 2}, {}, {.capacity = 0.5}}}, 3);
    matches_a_map<OnDisk<MergedSlots>>({.nodes = 5}, 5);
    matches_a_map<OnDisk<partition::HashMod>>({.shards = 7, .nodes = 2}, 2);
    matches_a_map<OnDisk<partition::HashMod>>({.shards = 2, .nodes = 3}, 3);
}

TEST_CASE("scans over ranges are in order in both directions even if nodes own several ranges") {
    const std::vector<std::string> splits{"aa", "b", "c2", "d"};
    matches_a_map<InMemory<partition::Range>>({.splits = splits}, 5);
    matches_a_map<InMemory<partition::Range>>({.splits = splits, .nodes = 2}, 2);
    matches_a_map<InMemory<partition::Range>>({.splits = splits, .nodes = {{.capacity = 3}, {}, {}}}, 3);
    matches_a_map<InMemory<partition::Range>>({.splits = {"b"}, .nodes = 4}, 4);
}

TEST_CASE("scans over hash shards merge in order in both directions and in snapshots") {
    matches_a_map<OnDisk<Merged>>({}, 3);
    matches_a_map<OnDisk<Merged>>({.nodes = 1}, 1);
    matches_a_map<OnDisk<Merged>>({.nodes = 64}, 64); // most nodes have few keys or none
    matches_a_map<OnDisk<MergedSlots>>({.nodes = 2}, 2);
    matches_a_map<InMemory<partition::ScatterGather<partition::RedisSlots>>>({.nodes = 7}, 7);
    matches_a_map<test_stores::MergedShards<test_stores::ExpiringInMemory>>({}, 4);
}

TEST_CASE("cursors across shards satisfy the laws") {
    MemoryWorld world;
    auto merged = open<OnDisk<Merged>>(world, {});
    CHECK(laws::check_scans(merged, {.seed = seed()}) == "");
    InMemory<partition::Range> concatenated({.partition = {.splits = {"A", "B", "C", "x", "\xf0"}}});
    CHECK(laws::check_scans(concatenated, {.seed = seed()}) == "");
}

TEST_CASE("a finished merged scan stays at its end") {
    MemoryWorld world;
    auto store = open<OnDisk<Merged>>(world, {});
    store.put("a", "1").value();
    store.put("b", "2").value();
    auto walk = store.scan(all());
    auto at = walk.begin();
    ++at;
    ++at;
    CHECK(at == walk.end());
    ++at;
    CHECK(at == walk.end());
    int seen = 0;
    CHECK(store.scan(all(), [&](Bytes, Bytes) {
        ++seen;
        return Visit::stop;
    }));
    CHECK(seen == 1);
}

TEST_CASE("a merged scan fails if one node fails rather than returning partial results") {
    MemoryWorld world;
    OnDisk<Merged>::Options options;
    options.table.cache_bytes_max = 64_KiB; // less than the size of the data
    auto store = OnDisk<Merged>::open("store", options, world.environment()).value();
    for (int n = 0; n < 300; ++n) store.put("key" + std::to_string(n), std::string(1000, 'v')).value();
    store.flush().value();
    for (const bool reverse : {false, true}) {
        int seen = 0;
        const auto walk = [&] {
            auto scan = store.scan(all());
            if (reverse) scan = std::move(scan).reverse();
            for ([[maybe_unused]] auto pair : scan) {
                if (++seen == 10) world.inject({.kind = CallKind::read, .for_ever = true});
            }
        };
        CHECK_THROWS_AS(walk(), Exception);
        CHECK(seen >= 10);
        CHECK(seen < 300);
        world.clear_faults();
    }
    auto cursor = store.scan(all()).release();
    world.inject({.kind = CallKind::read, .for_ever = true});
    while (cursor.next()) {
    }
    world.clear_faults();
    cursor.seek("key1");
    CHECK(!cursor.prev()); // the error is permanent
    CHECK(!cursor.status());
    int seen = 0;
    CHECK(store.scan(all(), [&](Bytes, Bytes) { ++seen; }));
    CHECK(seen == 300);
}

TEST_CASE("a store on a hash ring can be reopened with merged scans but not with different nodes") {
    MemoryWorld world;
    OnDisk<Ring>::open("store", {}, world.environment()).value().put("a", "1").value();
    CHECK(OnDisk<Merged>::open("store", {}, world.environment()).value().get("a").value() == "1");
    const auto refused = OnDisk<Ring>::open("store", {.partition = {.nodes = 4}}, world.environment());
    REQUIRE_FALSE(refused);
    CHECK(refused.error() == Errc::incompatible);
    CHECK(refused.error().message().find("\"ring/128/nodes/3\" on disk and \"ring/128/nodes/4\"") != std::string::npos);
    CHECK(refused.error().message().contains("list the nodes that the store was created with"));
    const auto other = OnDisk<partition::Ring<64>>::open("store", {}, world.environment());
    REQUIRE_FALSE(other);
    CHECK(other.error().message().contains("open it with the composition that wrote it"));
    CHECK_FALSE(OnDisk<MergedSlots>::open("store", {}, world.environment()));
}

TEST_CASE("nodes use the directories that the options name") {
    MemoryWorld world;
    const auto options = [](const std::string& first, const std::string& second) {
        return OnDisk<Ring>::Options{.partition = {.nodes = {{.directory = first}, {}, {.directory = second}}}};
    };
    {
        auto store = OnDisk<Ring>::open("store", options("one", "two"), world.environment()).value();
        for (int n = 0; n < 100; ++n) store.put("key" + std::to_string(n), "value").value();
        store.flush().value();
        store.checkpoint("copy").value();
    }
    CHECK(world.contents("one/CURRENT"));
    CHECK(world.contents("two/CURRENT"));
    CHECK(world.contents("store/shard-1/CURRENT"));
    CHECK_FALSE(world.contents("store/shard-0/CURRENT"));

    const auto holds_all = [](const OnDisk<Ring>& store) {
        for (int n = 0; n < 100; ++n)
            if (store.get("key" + std::to_string(n)).value() != "value") return false;
        return true;
    };
    const auto exchanged = OnDisk<Ring>::open("store", options("two", "one"), world.environment());
    REQUIRE_FALSE(exchanged);
    CHECK(exchanged.error().message().find("two; node is \"2\" on disk and \"0\" in this program") !=
          std::string::npos);
    CHECK(holds_all(OnDisk<Ring>::open("store", options("one", "two"), world.environment()).value()));
    CHECK_FALSE(OnDisk<Ring>::open("store", {}, world.environment())); // no new node there
    CHECK(holds_all(OnDisk<Ring>::open("copy", {}, world.environment()).value()));
}

TEST_CASE("a copy of a sharded store does not use the external shards of its original") {
    MemoryWorld world;
    const OnDisk<Ring>::Options options{.partition = {.nodes = {{.directory = "external"}, {}, {}}}};
    const auto open = [&](const std::string& directory) {
        return OnDisk<Ring>::open(directory, options, world.environment());
    };
    {
        auto store = open("store").value();
        store.checkpoint("copy").value();
        Batch batch; // the copy lacks its parts, so it would drop the part in the external shard
        for (int n = 0; n < 100; ++n) batch.put("key" + std::to_string(n), "value");
        store.apply(batch).value();
        store.close().value();
    }
    const auto copy = open("copy");
    REQUIRE_FALSE(copy);
    CHECK(copy.error().message().contains("external belongs to the store in store"));
    world.files().rename("store", "renamed").value();
    const auto store = open("renamed").value();
    for (int n = 0; n < 100; ++n) REQUIRE(store.get("key" + std::to_string(n)).value() == "value");
}

TEST_CASE("opening a store rejects a node list that does not fit its replication factor") {
    MemoryWorld world;
    using One = test_stores::Tree;
    const auto refused = One::open("one", {.partition = {.nodes = 2}}, world.environment());
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message().find("leave .nodes out") != std::string::npos);
    CHECK(One::open("one", {.partition = {.nodes = 1}}, world.environment()));
    CHECK(One::open("one", {}, world.environment()));
}

TEST_CASE("shards with the example partition policies behave like a map") {
    quick::check_in_memory<assemble<extending::Jump<>>>({.partition = {.nodes = 3}});
    quick::check_in_memory<assemble<extending::Rendezvous<>>>({.partition = {.nodes = 3}});
}
