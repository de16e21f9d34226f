#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/partition/redis_slots.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/testing/laws/partition.hpp>

#include <doctest/doctest.h>

#include "../../../examples/extending/jump.hpp"
#include "../../../examples/extending/rendezvous.hpp"
#include "../seed.hpp"
#include <limits>

using namespace kvilt;
using namespace kvilt::testing;
namespace {

// Two sites, one of them with two racks.
NodeList spread_out(double largest = 4) {
    return {{.capacity = largest, .rack = "a", .site = "x"},
            {.rack = "a", .site = "x"},
            {.rack = "b", .site = "x"},
            {.rack = "a", .site = "y"},
            {.rack = "a", .site = "y"}};
}

template <class P>
void keeps_laws(const typename P::Options& options = {}) {
    CAPTURE(P::name);
    CHECK(laws::check_partition<P>(options, seed()) == "");
}

// Checks the laws without a list of nodes, with one node, with several, and with nodes in racks and of different
// capacities.
template <class P>
void keeps_laws_on_nodes(double largest = 4) {
    keeps_laws<P>();
    for (const int nodes : {1, 2, 3, 10}) keeps_laws<P>({.nodes = nodes});
    keeps_laws<P>({.nodes = spread_out(largest)});
}

template <class P>
std::string refusal(const typename P::Options& options) {
    const auto valid = P::validate(options);
    return valid ? "" : valid.error().message();
}

// Wrong partitions. Each one breaks one law, and no law that is checked before it.
using CorrectPolicy = partition::HashMod;
template <class BrokenMap>
struct BrokenPolicy : CorrectPolicy {
    using Map = BrokenMap;
};
template <class BrokenMap>
std::string violation_of(const CorrectPolicy::Options& options = {.nodes = 3}) {
    return laws::check_partition<BrokenPolicy<BrokenMap>>(options, seed());
}
struct CorrectMap : CorrectPolicy::Map {
    using CorrectPolicy::Map::Map;
};
struct NoShards : CorrectMap {
    using CorrectMap::CorrectMap;
    std::size_t shards() const { return 0; }
};
struct OwnerOutOfRange : CorrectMap {
    using CorrectMap::CorrectMap;
    NodeId owner(ShardId) const { return NodeId{3}; }
};
struct OwnerNotFirst : CorrectMap {
    using CorrectMap::CorrectMap;
    void preference_list(ShardId shard, std::vector<NodeId>& order) const {
        CorrectPolicy::Map::preference_list(shard, order);
        std::swap(order[0], order[1]);
    }
};
struct NodeTwice : CorrectMap {
    using CorrectMap::CorrectMap;
    void preference_list(ShardId shard, std::vector<NodeId>& order) const {
        CorrectPolicy::Map::preference_list(shard, order);
        order.back() = order.front();
    }
};
struct NodeMissing : CorrectMap {
    using CorrectMap::CorrectMap;
    void preference_list(ShardId shard, std::vector<NodeId>& order) const {
        CorrectPolicy::Map::preference_list(shard, order);
        order.pop_back();
    }
};
struct AppendsToOrder : CorrectMap {
    using CorrectMap::CorrectMap;
    void preference_list(ShardId shard, std::vector<NodeId>& order) const {
        const std::vector<NodeId> before = order;
        CorrectPolicy::Map::preference_list(shard, order);
        order.insert(order.end(), before.begin(), before.end());
    }
};
struct Unstable : CorrectMap {
    using CorrectMap::CorrectMap;
    std::string layout() const { return std::to_string(++asked); }
    mutable int asked = 0;
    static inline int made = 0;
    Unstable(const CorrectPolicy::Options& options, std::size_t copies = 1)
        : CorrectMap(options, copies), asked(++made) {}
};
struct IgnoresSites : CorrectMap {
    using CorrectMap::CorrectMap;
    void preference_list(ShardId shard,
                         std::vector<NodeId>& order) const { // ordered by number, without regard to sites
        order = {owner(shard)};
        for (std::uint32_t n = 0; n < nodes().size(); ++n)
            if (NodeId{n} != owner(shard)) order.push_back(NodeId{n});
    }
};
struct TooFewNodes : CorrectMap {
    explicit TooFewNodes(const CorrectPolicy::Options& options, std::size_t = 1) : CorrectMap(options, 1) {}
};

struct IgnoresNodes : CorrectMap {
    IgnoresNodes(const CorrectPolicy::Options&, std::size_t copies) : CorrectMap({}, copies) {}
};
struct LayoutWithoutNodes : CorrectMap {
    using CorrectMap::CorrectMap;
    std::string layout() const { return std::to_string(shards()); }
};
struct LayoutWithoutShards : CorrectMap {
    using CorrectMap::CorrectMap;
    std::string layout() const { return partition::Topology(nodes(), 1, 1).layout(); }
};
struct LayoutWithoutSplits : partition::Range {
    struct Map : Range::Map {
        using Range::Map::Map;
        std::string layout() const { return std::to_string(shards()) + partition::Topology(nodes(), 1, 1).layout(); }
    };
};
struct LayoutWithDirectory : CorrectMap {
    using CorrectMap::CorrectMap;
    std::string layout() const { return CorrectMap::layout() + nodes()[NodeId{0}].directory; }
};
struct KeepsOptions : CorrectMap {
    KeepsOptions(const CorrectPolicy::Options& given, std::size_t copies)
        : CorrectMap(given, copies), options(&given) {}
    ShardId shard_of(Bytes key) const { return static_cast<ShardId>(hash_key(key) % options->shards); }
    const CorrectPolicy::Options* options;
};
template <std::size_t count>
struct SizesOfOne : CorrectMap {
    using CorrectMap::CorrectMap;
    std::vector<double> shard_sizes() const { return std::vector<double>(count, 1.0); }
};
struct SplitsPartitions : CorrectMap {
    using CorrectMap::CorrectMap;
    static Bytes partition_key(Bytes key) { return key.substr(0, 1); }
};
struct ForgetsRows : CorrectMap {
    using CorrectMap::CorrectMap;
    ShardId shard_of(Bytes key) const { return key.contains("kvilt") ? 4 : CorrectMap::shard_of(key); }
};

// Wrong partitions: their capabilities do not describe their maps.
struct HidesShards : CorrectPolicy {
    static constexpr Capabilities provides{};
};

// A wrong partition: claims an order that it does not have.
struct FalselyOrdered : CorrectPolicy {
    struct Map : CorrectPolicy::Map {
        using CorrectPolicy::Map::Map;
        static constexpr bool ordered = true;
    };
};

// A wrong partition: the shards are in order, but not their owners.
struct Zigzag : partition::Range {
    struct Map : partition::Range::Map {
        using partition::Range::Map::Map;
        NodeId owner(ShardId shard) const { return NodeId{shard % 2}; }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            order = {owner(shard), owner(shard + 1)};
        }
    };
};

} // namespace

TEST_CASE("all partitions satisfy the laws") {
    MESSAGE("KVILT_SEED=", seed());
    keeps_laws<partition::Single>();
    keeps_laws<partition::Single>({.nodes = spread_out()});
    keeps_laws_on_nodes<partition::HashMod>();
    keeps_laws<partition::HashMod>({.shards = 1});
    keeps_laws<partition::HashMod>({.shards = 4096});
    keeps_laws<partition::HashMod>({.shards = 4096, .nodes = spread_out()});
    keeps_laws_on_nodes<partition::Range>();
    for (const NodeList& nodes : {NodeList(), NodeList(1), NodeList(2), NodeList(9), spread_out()})
        CHECK(laws::check_partition<partition::Range>(
                  {.splits = {"a", "b", std::string("b\0", 2), "b\xff"}, .nodes = nodes}, seed(),
                  {"a", "b", "b\xff", "b\xff\xff"}) == "");
    keeps_laws_on_nodes<partition::Ring<>>();
    keeps_laws_on_nodes<partition::Ring<1>>();
    keeps_laws_on_nodes<partition::Slots<>>();
    keeps_laws_on_nodes<partition::Slots<11>>();
    keeps_laws_on_nodes<extending::Rendezvous<>>();
    keeps_laws_on_nodes<extending::Rendezvous<64>>();
    keeps_laws_on_nodes<extending::Jump<>>(1);
    keeps_laws_on_nodes<partition::RedisSlots>();
    keeps_laws_on_nodes<partition::ScatterGather<partition::Ring<>>>();
}

TEST_CASE("the laws catch a partition that falsely claims to be ordered") {
    CHECK(laws::check_partition<FalselyOrdered>({}, seed())
              .starts_with("an ordered map places a smaller key in a later shard"));
    CHECK(laws::check_partition<Zigzag>({.splits = {"b", "c"}, .nodes = 2}, seed())
              .starts_with("an earlier shard is owned by a later node"));
}

TEST_CASE("the laws catch capabilities that contradict the map") {
    CHECK(laws::check_partition<HidesShards>({.shards = 2}, seed()).starts_with("the map has several shards, but"));
}

TEST_CASE("the laws catch wrong owners as well as wrong orders and replicas") {
    CHECK(violation_of<CorrectMap>() == "");
    CHECK(violation_of<OwnerOutOfRange>().starts_with("a shard is owned by a node that does not exist"));
    CHECK(violation_of<OwnerNotFirst>().starts_with("the preference list of a shard does not begin with its owner"));
    CHECK(violation_of<NodeTwice>().starts_with("the preference list of a shard does not contain every node once"));
    CHECK(violation_of<NodeMissing>().starts_with("the preference list of a shard does not contain every node once"));
    CHECK(violation_of<AppendsToOrder>().starts_with("preference_list() appends to its argument"));
    CHECK(violation_of<IgnoresSites>().contains("too few racks, with three nodes in two racks"));
    CHECK(violation_of<Unstable>().starts_with("identical options produce different layouts"));
    CHECK(violation_of<IgnoresSites>({.nodes = spread_out()})
              .starts_with("the replicas of a shard are on too few sites"));
    CHECK(violation_of<IgnoresSites>({.nodes = {{.rack = "a"}, {.rack = "a"}, {.rack = "b"}}})
              .starts_with("the replicas of a shard are in too few racks"));
    CHECK(violation_of<TooFewNodes>({.shards = 1}).starts_with("there are fewer nodes than replicas"));
}

TEST_CASE("the laws catch a map that misuses its options, or misreports its layout, sizes or partition keys") {
    CHECK(violation_of<IgnoresNodes>().starts_with("nodes() differs from options.nodes"));
    CHECK(violation_of<LayoutWithoutNodes>().starts_with("other nodes change the placement, but not the layout"));
    CHECK(violation_of<LayoutWithoutShards>().starts_with("other options change the placement, but not the layout"));
    CHECK(laws::check_partition<LayoutWithoutSplits>({.splits = {"b", "c"}}, seed(), {"b"})
              .starts_with("other options change the placement, but not the layout"));
    CHECK(violation_of<LayoutWithDirectory>().starts_with("the layout depends on a node's directory"));
    CHECK(violation_of<KeepsOptions>({.shards = 7}).starts_with("the map keeps a reference to its options"));
    CHECK(violation_of<SizesOfOne<1>>().starts_with("shard_sizes() is neither empty nor"));
    CHECK(violation_of<SizesOfOne<4>>().starts_with("shard_sizes() are not fractions"));
    CHECK(violation_of<SplitsPartitions>().starts_with("a key is in another shard than its partition_key()"));
    CHECK(violation_of<ForgetsRows>().starts_with("a key is placed in a shard that does not exist"));
}

TEST_CASE("a custom map that would make a store index out of bounds is refused") {
    static_assert(kvilt::detail::BuiltInMap<CorrectPolicy::Map> && !kvilt::detail::BuiltInMap<CorrectMap>);
    const auto refused = []<class Map>(std::type_identity<Map>, const CorrectPolicy::Options& options = {.nodes = 3}) {
        const auto valid = kvilt::detail::check_custom_map<BrokenPolicy<Map>>(options, 3);
        return valid ? "" : valid.error().message();
    };
    using std::type_identity;
    CHECK(refused(type_identity<CorrectMap>()) == "");
    CHECK(refused(type_identity<NoShards>()).contains("the map has no shards"));
    CHECK(refused(type_identity<TooFewNodes>(), {.shards = 1}).contains("fewer nodes than replicas"));
    CHECK(refused(type_identity<ForgetsRows>()).contains("a shard that does not exist"));
    CHECK(refused(type_identity<OwnerOutOfRange>()).contains("a node that does not exist"));
    CHECK(refused(type_identity<NodeTwice>()).contains("every node once"));
    CHECK(refused(type_identity<NodeMissing>()).contains("every node once"));
    CHECK(refused(type_identity<SizesOfOne<1>>()).contains("one size for each shard"));
    CHECK(refused(type_identity<SizesOfOne<4>>()).contains("add up to 1"));
}

TEST_CASE("replica placement prefers new sites then new racks then the fewest replicas") {
    const partition::Single::Map map({.nodes = {{.rack = "a", .site = "x"},
                                                {.rack = "a", .site = "x"},
                                                {.rack = "b", .site = "x"},
                                                {.rack = "a", .site = "y"},
                                                {.rack = "a", .site = "y"},
                                                {.rack = "a", .site = "y"}}},
                                     6);
    std::vector<NodeId> order;
    map.preference_list(0, order);
    std::string numbers;
    for (const NodeId node : order) numbers += static_cast<char>('0' + node.number);
    CHECK(numbers == "032415");
}

TEST_CASE("every policy defaults to enough nodes for its shards and replicas") {
    CHECK(partition::Single::Map({}).nodes().size() == 1);
    CHECK(partition::Single::Map({}, 3).nodes().size() == 3);
    CHECK(partition::HashMod::Map({.shards = 2}, 3).nodes().size() == 3);
    CHECK(partition::Range::Map({.splits = {"a"}}, 3).nodes().size() == 3);
    CHECK(partition::Ring<>::Map({}).nodes().size() == 3);
    CHECK(partition::RedisSlots::Map({}, 5).nodes().size() == 5);
    const partition::HashMod::Map hashed({.shards = 4096});
    const partition::Range::Map ranges({.splits = {"a", "b", "c"}});
    for (ShardId shard = 0; shard < 4096; ++shard) REQUIRE(hashed.owner(shard).number == shard);
    for (ShardId shard = 0; shard < 4; ++shard) CHECK(ranges.owner(shard).number == shard);
}

TEST_CASE("the shard of a key and the layout text are part of the format") {
    const partition::HashMod::Map four({.shards = 4});
    CHECK(four.layout() == "hash_mod/4");
    std::string placed;
    for (const char* key : {"", "a", "b", "c", "acc/1", "acc/2", "acc/3", "acc/4"})
        placed += static_cast<char>('0' + four.shard_of(key));
    CHECK(placed == "20321333");

    CHECK(partition::Single::Map({}).layout() == "");
    CHECK(partition::Range::Map({}).layout() == "range/");
    CHECK(partition::Range::Map({.splits = {"a,b", "b%c", std::string("m\0\xff", 3), "z~Z-9._"}}).layout() ==
          "range/a%2Cb,b%25c,m%00%FF,z~Z-9._");
}

TEST_CASE("a list of nodes is part of the layout unless it is the default") {
    CHECK(partition::HashMod::Map({.shards = 4, .nodes = 4}).layout() == "hash_mod/4");
    CHECK(partition::HashMod::Map({.shards = 4}, 6).layout() == "hash_mod/4");
    CHECK(partition::HashMod::Map({.shards = 4, .nodes = 2}).layout() == "hash_mod/4/nodes/2");
    CHECK(partition::Range::Map({.splits = {"g"}, .nodes = 1}).layout() == "range/g/nodes/1");
    CHECK(partition::Single::Map({.nodes = 2}, 2).layout() == "");
    CHECK(partition::Single::Map({.nodes = 3}, 2).layout() == "nodes/3");
    CHECK(partition::Ring<>::Map({}).layout() == "ring/128/nodes/3");
    CHECK(partition::Slots<>::Map({.nodes = {{.capacity = 0.1}, {.rack = "r/1"}, {.capacity = 2, .site = "s"}}})
              .layout() == "slots/4096/nodes/3:0.1,1@r%2F1,2@@s");
    CHECK(extending::Rendezvous<>::Map({.nodes = {{.directory = "a"}}}).layout() == "rendezvous/16384/nodes/1");
    CHECK(extending::Jump<32>::Map({.nodes = 2}).layout() == "jump/32/nodes/2");
    CHECK(extending::Jump<>::format == "jump"); // as in the stores of earlier releases
    CHECK(extending::Rendezvous<>::format == "rendezvous");
    CHECK(partition::ScatterGather<partition::RedisSlots>::Map({}).layout() == "redis_slots/nodes/3");
}

TEST_CASE("the layout string of slots records their nodes") {
    using Map = partition::Slots<>::Map;
    const NodeList lists[] = {
        3, 17, {{.capacity = 0.1}, {.rack = "r/1,@%"}, {.capacity = 2, .site = "s"}, {.rack = "r", .site = "\xff"}}};
    for (const NodeList& nodes : lists) {
        const std::string layout = Map({.nodes = nodes}).layout();
        CAPTURE(layout);
        const auto read = Map::nodes_of(layout);
        REQUIRE(read.has_value());
        CHECK(Map({.nodes = *read}).layout() == layout);
        CHECK(!partition::Slots<64>::Map::nodes_of(layout));
        CHECK(!Map::nodes_of(layout + ","));
        CHECK(!Map::nodes_of(layout.substr(0, layout.find_last_of('/') + 1)));
    }
    CHECK(!Map::nodes_of("slots/4096/nodes/99999999999999999999"));
}

TEST_CASE("the nodes of a key are part of the format") {
    const auto places = []<class Map>(const Map& map) {
        std::string owners;
        std::vector<NodeId> order;
        for (const char* key : {"", "a", "b", "c", "acc/1", "acc/2", "acc/3", "acc/4"}) {
            map.preference_list(map.shard_of(key), order);
            for (std::size_t n = 0; n < 3; ++n) owners += static_cast<char>('0' + order[n].number);
            owners += ' ';
        }
        return owners;
    };
    const NodeList weighted{{.capacity = 0.5}, {}, {.capacity = 2}, {}, {}};
    CHECK(places(partition::HashMod::Map({.shards = 8, .nodes = weighted})) == "234 234 401 340 123 401 401 123 ");
    CHECK(places(partition::Ring<>::Map({.nodes = weighted})) == "123 243 234 310 013 432 134 234 ");
    CHECK(places(partition::Slots<>::Map({.nodes = weighted})) == "123 324 241 132 214 421 123 142 ");
    CHECK(places(extending::Rendezvous<>::Map({.nodes = 5})) == "014 213 403 104 230 410 320 120 ");
    CHECK(places(extending::Rendezvous<>::Map({.nodes = weighted})) == "102 213 420 214 231 421 321 213 ");
    CHECK(places(extending::Jump<>::Map({.nodes = 5})) == "402 023 341 130 124 423 243 021 ");
    CHECK(places(partition::RedisSlots::Map({.nodes = weighted})) == "012 401 123 234 012 340 234 234 ");
}

TEST_CASE("hashing spreads keys evenly") {
    const partition::HashMod::Map map({.shards = 8});
    std::size_t counts[8] = {};
    for (int i = 0; i < 80'000; ++i) ++counts[map.shard_of("user/" + std::to_string(i))];
    for (const std::size_t count : counts) {
        CHECK(count > 9'500);
        CHECK(count < 10'500);
    }
}

TEST_CASE("a split point is the first key of its shard") {
    const partition::Range::Map map({.splits = {"g", "p"}});
    CHECK(map.shards() == 3);
    CHECK(map.shard_of("") == 0);
    CHECK(map.shard_of("fz") == 0);
    CHECK(map.shard_of("g") == 1);
    CHECK(map.shard_of("ozz") == 1);
    CHECK(map.shard_of("p") == 2);
    CHECK(map.shard_of("\xff\xff") == 2);
}

TEST_CASE("a key maps to the right shard regardless of prefixes shared by split points") {
    std::uint64_t draw = seed();
    const auto word = [&](std::string text) {
        for (std::uint64_t bytes = (draw = mix(draw)) % 12; bytes > 0; --bytes)
            text.push_back("\0\1a\xff"[(draw >> bytes) % 4]);
        return text;
    };
    for (int round = 0; round < 1'000; ++round) {
        const std::string common = round % 3 == 0 ? "user/" : "";
        std::vector<std::string> splits(draw % 9);
        for (std::string& split : splits) split = word(common);
        std::sort(splits.begin(), splits.end());
        splits.erase(std::unique(splits.begin(), splits.end()), splits.end());
        std::erase(splits, "");
        const partition::Range::Map map({.splits = splits});
        for (int n = 0; n < 20; ++n) {
            const std::string key =
                n < 3 && !splits.empty() ? splits[draw % splits.size()] : word(n % 2 == 0 ? common : "");
            const auto above = std::upper_bound(splits.begin(), splits.end(), key);
            REQUIRE(map.shard_of(key) == static_cast<ShardId>(above - splits.begin()));
        }
    }
}

TEST_CASE("the number of split points is limited") {
    partition::Range::Options options;
    while (options.splits.size() < partition::Range::splits_max)
        options.splits.push_back(std::to_string(10'000 + options.splits.size()));
    CHECK(partition::Range::validate(options));
    options.splits.emplace_back("z");
    CHECK(partition::Range::validate(options).error() == Errc::invalid_option);
}

TEST_CASE("split points must ascend and the error names the offending pair") {
    const auto refused = partition::Range::validate({.splits = {"a", "c", "b\n"}});
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message() ==
          "partition::Range: invalid option: splits must be in ascending order, but \"c\" comes before "
          "\"b%0A\": sort them and remove duplicates");
    CHECK_FALSE(partition::Range::validate({.splits = {"a", "a"}}));
    CHECK_FALSE(partition::Range::validate({.splits = {""}}));
    CHECK(partition::Range::validate({.splits = {"a", "b"}}));
    CHECK_FALSE(partition::HashMod::validate({.shards = 0}));
    CHECK_FALSE(partition::HashMod::validate({.shards = 4097}));
}

TEST_CASE("invalid nodes are rejected and the error suggests a fix") {
    using partition::Ring;
    constexpr double none = std::numeric_limits<double>::quiet_NaN();
    constexpr double infinite = std::numeric_limits<double>::infinity();
    for (const double capacity : {0.0, -1.0, none, infinite, -infinite, 1e-10, 1e10})
        CHECK(refusal<Ring<>>({.nodes = {{}, {.capacity = capacity}}})
                  .starts_with("partition::Ring: invalid option: node 1 has capacity "));
    CHECK(refusal<partition::Single>({.nodes = {{.capacity = 0}}}) ==
          "partition::Single: invalid option: node 0 has capacity 0, which is not between 1e-09 and 1e+09: specify its "
          "size relative to the other nodes");
    for (const long long count : {-1LL, 4097LL, 1'000'000'000'000LL})
        CHECK(refusal<partition::HashMod>({.nodes = count}).find("exceeds 4096") != std::string::npos);
    CHECK(refusal<partition::HashMod>({.nodes = 4096}) == "");
    CHECK(refusal<partition::Range>({.nodes = {{.directory = "d"}, {.directory = "e"}, {.directory = "d"}}}) ==
          "partition::Range: invalid option: two nodes share the directory d: give each node its own");
    CHECK(refusal<partition::RedisSlots>({.nodes = {{.rack = std::string(256, 'r')}}}).ends_with("shorten it"));
    CHECK(refusal<partition::Slots<4>>({.nodes = 5}).find("5 nodes share 4 slots: give") != std::string::npos);
    CHECK(refusal<extending::Rendezvous<4>>({.nodes = 4}) == "");
    CHECK(refusal<Ring<>>({.nodes = {{.capacity = 1e6}}}).find("yield 1 to 4194304: scale") != std::string::npos);
    CHECK(refusal<Ring<>>({.nodes = {{.capacity = 0.001}}}).find("yield 0 points") != std::string::npos);
    CHECK(refusal<extending::Jump<>>({.nodes = {{}, {.capacity = 2}}})
              .ends_with("partition::Ring, Slots or "
                         "Rendezvous"));
    CHECK(refusal<extending::Jump<>>({.nodes = {{.capacity = 2}, {.capacity = 2}}}) == "");
}

TEST_CASE("a list with fewer nodes than replicas is rejected if the number of replicas is known") {
    CHECK(detail::check_nodes<partition::Ring<>>({}, 5));
    CHECK(detail::check_nodes<partition::Ring<>>({.nodes = 3}, 3));
    const auto refused = detail::check_nodes<partition::Ring<>>({.nodes = 2}, 3);
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message() == "open: invalid option: partition::Ring: 3 replicas of each key need as many "
                                       "nodes, but there are 2: add nodes, or leave .nodes out");
    CHECK_FALSE(detail::check_nodes<partition::Single>({.nodes = 2}, 1)); // it has only one engine
    CHECK_FALSE(detail::check_nodes<partition::Single>({.nodes = {{.directory = "d"}}}, 1));
    CHECK(detail::check_nodes<partition::Single>({.nodes = 1}, 1));
    CHECK(detail::check_nodes<partition::Single>({.nodes = 2}, 2));
}
