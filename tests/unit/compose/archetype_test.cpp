// The memtable, partition, replication and conflict concepts require enough for a store to work, and nothing else.
#include <kvilt/detail/ring/open/ring_identity.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/replication/multi_leader.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/session.hpp>
#include <kvilt/testing/laws/conflict.hpp>
#include <kvilt/testing/laws/memtable.hpp>
#include <kvilt/testing/laws/partition.hpp>
#include <kvilt/testing/laws/replication.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "archetypes.hpp"

using namespace kvilt;
using namespace kvilt::testing;
namespace {

using Ordered = archetypes::MemTable<threads::Many, archetypes::OrderedIndex, Capability::ordered_keys>;
using Unordered = archetypes::MemTable<threads::One, archetypes::UnorderedIndex, Capability::snapshots>;
using Evicting = archetypes::MemTable<threads::One, archetypes::EvictingIndex, Capability::evicting>;
using InOrder = archetypes::Partition<archetypes::Map<true>>;
using Movable = archetypes::Partition<archetypes::MovableMap>;
using Quorums = archetypes::Replication;
using Stamped = archetypes::Stamped<>;

using Sharded = assemble<Unordered, log::Written, table::Lsm<>, InOrder, archetypes::Unstamped>;
using Replicated = assemble<Ordered, log::Written, Movable, Quorums, archetypes::Expiring>;

// ---- each member is needed

// Hides `member` of `Base` with another declaration, and asserts that `holds` is then false.
#define HIDE(Base, member, holds, declaration)                                                                         \
    namespace without_##member {                                                                                       \
        struct Lacking : Base {                                                                                        \
            explicit Lacking(const auto&... arguments);                                                                \
            declaration;                                                                                               \
        };                                                                                                             \
        static_assert(holds<Base> && !holds<Lacking>);                                                                 \
    }
#define NEEDS(Base, member, holds) HIDE(Base, member, holds, static void member() = delete)
#define NEEDS_TYPE(Base, member, holds) HIDE(Base, member, holds, using member = void)

template <class Chosen>
struct WithCursor : archetypes::OrderedIndex {
    using OrderedIndex::OrderedIndex;
    using Cursor = Chosen;
};
template <class Index>
constexpr bool is_evicting = MemTablePolicy<archetypes::MemTable<threads::One, Index, Capability::evicting>>;
template <class Index>
constexpr bool is_ordered = MemTablePolicy<archetypes::MemTable<threads::One, Index, Capability::ordered_keys>>;
template <class Cursor>
constexpr bool is_cursor = is_ordered<WithCursor<Cursor>>;
template <class Map>
constexpr bool is_map = PartitionPolicy<archetypes::Partition<Map>>;

NEEDS_TYPE(Ordered, Threads, MemTablePolicy)
NEEDS_TYPE(Ordered, Index, MemTablePolicy)
NEEDS(archetypes::EvictingIndex, put, is_evicting)
NEEDS(archetypes::EvictingIndex, find, is_evicting)
NEEDS(archetypes::EvictingIndex, replace, is_evicting)
NEEDS(archetypes::EvictingIndex, erase, is_evicting)
NEEDS(archetypes::EvictingIndex, count, is_evicting)
NEEDS(archetypes::EvictingIndex, bytes_used, is_evicting)
NEEDS(archetypes::EvictingIndex, for_each, is_evicting)
NEEDS(archetypes::EvictingIndex, promote, is_evicting)
NEEDS(archetypes::EvictingIndex, second_chance, is_evicting)
NEEDS(archetypes::EvictingIndex, peek, is_evicting)
NEEDS(archetypes::EvictingIndex, bytes_needed, is_evicting)
NEEDS_TYPE(archetypes::OrderedIndex, Cursor, is_ordered)
NEEDS(archetypes::OrderedIndex::Cursor, seek, is_cursor)
NEEDS(archetypes::OrderedIndex::Cursor, seek_before, is_cursor)
NEEDS(archetypes::OrderedIndex::Cursor, seek_first, is_cursor)
NEEDS(archetypes::OrderedIndex::Cursor, seek_last, is_cursor)
NEEDS(archetypes::OrderedIndex::Cursor, next, is_cursor)
NEEDS(archetypes::OrderedIndex::Cursor, previous, is_cursor)
NEEDS(archetypes::OrderedIndex::Cursor, valid, is_cursor)
NEEDS(archetypes::OrderedIndex::Cursor, record, is_cursor)

NEEDS_TYPE(InOrder, Map, PartitionPolicy)
NEEDS(archetypes::MovableMap, ordered, is_map)
NEEDS(archetypes::MovableMap, shard_of, is_map)
NEEDS(archetypes::MovableMap, shards, is_map)
NEEDS(archetypes::MovableMap, nodes, is_map)
NEEDS(archetypes::MovableMap, owner, is_map)
NEEDS(archetypes::MovableMap, preference_list, is_map)
NEEDS(archetypes::MovableMap, layout, is_map)

NEEDS(Quorums, kind, ReplicationPolicy)
NEEDS(Quorums, replication_factor, ReplicationPolicy)
NEEDS(Quorums, offers, ReplicationPolicy)
NEEDS(Quorums, write_plan, ReplicationPolicy)
NEEDS(Quorums, read_plan, ReplicationPolicy)
NEEDS(replication::LeaderFollower<>, majority, ReplicationPolicy)
NEEDS(replication::LeaderFollower<>, all_nodes_vote, ReplicationPolicy)
NEEDS(replication::MultiLeader<>, asks_every_site, ReplicationPolicy)
NEEDS(replication::MultiLeader<>, check_sites, ReplicationPolicy)

NEEDS(Stamped, total_order, ConflictPolicy)
NEEDS(Stamped, stamp_bytes, ConflictPolicy)
NEEDS(Stamped, needs_current_value, ConflictPolicy)
NEEDS(Stamped, write, ConflictPolicy)
NEEDS(Stamped, join, ConflictPolicy)
NEEDS(Stamped, covers, ConflictPolicy)
NEEDS(Stamped, values, ConflictPolicy)
NEEDS(Stamped, for_each_value, ConflictPolicy)
NEEDS(Stamped, context, ConflictPolicy)
NEEDS(Stamped, well_formed, ConflictPolicy)
NEEDS(Stamped, time, ConflictPolicy)
NEEDS(archetypes::Expiring, deadline, ConflictPolicy)
NEEDS(archetypes::Expiring, expired, ConflictPolicy)
NEEDS(conflict::VectorClock<>, last_deadline, ConflictPolicy)
NEEDS(conflict::VectorClock<>, pruned, ConflictPolicy)
NEEDS(conflict::Expiring, system_clock, ConflictPolicy)

#undef NEEDS_TYPE
#undef NEEDS
#undef HIDE

template <class Base, Capability... provided>
struct Providing : Base {
    static constexpr Capabilities provides{provided...};
};
template <class Base, class Chosen = NoOptions>
struct WithOptions : Base {
    struct Options : Chosen {
        operator typename Base::Options() const { return {}; }
    };
};
struct SizesAsFloats : archetypes::MovableMap {
    using MovableMap::MovableMap;
    std::vector<float> shard_sizes() const { return {}; }
};
struct MaintenanceAsFlag {
    bool maintenance = true;
};
struct UpdatesByClock : conflict::VectorClock<> {
    using Clock = clocks::Hybrid;
};
struct MoveOnlyOptions : memtable::Options {
    std::unique_ptr<int> arena{};
};
struct VisitsFunctions : archetypes::EvictingIndex {
    using EvictingIndex::EvictingIndex;
    void for_each(void (*)(LogRecord*)) const {}
};
struct VisitsLvalues : Stamped {
    static void for_each_value(const Cell&, auto&) {}
};

static_assert(!MemTablePolicy<WithOptions<Ordered, MoveOnlyOptions>>);
static_assert(!is_evicting<VisitsFunctions> && !ConflictPolicy<VisitsLvalues>);
static_assert(!MemTablePolicy<WithOptions<Ordered>> && !PartitionPolicy<WithOptions<InOrder>>);
static_assert(!MemTablePolicy<Providing<Ordered, Capability::ordered_keys, Capability::evicting>>);
static_assert(!MemTablePolicy<Providing<Unordered, Capability::threads_many>>);
static_assert(!PartitionPolicy<Providing<InOrder, Capability::durable>> && !is_map<SizesAsFloats>);
static_assert(!ReplicationPolicy<Providing<Quorums>>);
static_assert(!ReplicationPolicy<Providing<Quorums, Capability::replicated, Capability::leader>>);
static_assert(!ReplicationPolicy<Providing<Quorums, Capability::replicated, Capability::linearizable>>);
static_assert(!ReplicationPolicy<WithOptions<Quorums, MaintenanceAsFlag>>);
static_assert(!ReplicationPolicy<WithOptions<replication::LeaderFollower<>>>);
static_assert(!ConflictPolicy<Providing<Stamped, Capability::siblings>> && !ConflictPolicy<UpdatesByClock>);

// ---- stores

std::string key_of(int number) { return static_cast<char>(number * 5) + std::to_string(number); }

// Makes the calls that every store on disk has.
template <class S>
void use_keys_and_maps(S& store) {
    for (int number = 0; number < 50; ++number) REQUIRE(store.put(key_of(number), std::string(4'000, 'v')));
    REQUIRE(store.erase(key_of(7)));
    CHECK(store.get(key_of(8)).value() == std::string(4'000, 'v'));
    CHECK(!store.contains(key_of(7)).value());
    auto map = Map<int, std::string, S>::open(store, "map").value();
    REQUIRE(map.put(1, "one"));
    CHECK(map.get(1).value() == "one");
    CHECK((store.sync() && store.compact() && store.verify().ok()));
    CHECK(describe<S>({}).contains("partition.nodes"));
}

} // namespace

TEST_CASE("the archetypes obey the laws of their slots") {
    CHECK(laws::check_memtable<Ordered>(1, 100, 100) == "");
    CHECK(laws::check_memtable<Evicting>(1, 100, 100) == "");
    CHECK(laws::check_partition<InOrder>() == "");
    CHECK(laws::check_partition<Movable>() == "");
    CHECK(laws::check_replication<Quorums>() == "");
    CHECK(laws::check_conflict<archetypes::Expiring>() == "");
}

TEST_CASE("archetypes make a sharded LSM store") {
    MemoryWorld world;
    auto store = Sharded::open("store", {}, world.environment()).value();
    use_keys_and_maps(store);
    const auto snapshot = store.snapshot();
    REQUIRE(transact(store, [](auto& txn) { return txn.put(key_of(8), "new"); }));
    REQUIRE(store.erase_range(range(key_of(9), key_of(20))));
    CHECK(snapshot.get(key_of(8)).value() == std::string(4'000, 'v'));
    REQUIRE((store.flush() && store.checkpoint("copy")));

    const auto copy = Sharded::open("copy", {}, world.environment()).value();
    CHECK(copy.get(key_of(8)).value() == "new");
    CHECK(!copy.contains(key_of(19)).value());
}

TEST_CASE("an archetype makes a cache") {
    Store<Evicting> cache{{.memtable = {.bytes_max = 1_MiB}}};
    for (int number = 0; number < 1'000; ++number) REQUIRE(cache.put(key_of(number), std::string(4'000, 'v')));
    CHECK(!cache.contains(key_of(0)).value());
    CHECK(cache.contains(key_of(999)).value());
}

TEST_CASE("archetypes make a ring with TTLs that gains and loses nodes") {
    MemoryWorld world;
    auto ring = Replicated::open("ring", {}, world.environment()).value();
    use_keys_and_maps(ring);
    CHECK(ring.get(key_of(8), {.level = ConsistencyLevel::two}).error() == Errc::invalid_argument);
    const NodeId joined = ring.cluster().join().value().node;
    REQUIRE(ring.cluster().leave(NodeId{0}));

    REQUIRE(ring.cluster().stop(joined));
    for (int number = 0; number < 10; ++number) REQUIRE(ring.put(key_of(number), "brief", {.expires_in = 1min}));
    CHECK(ring.ttl(key_of(0)).value() == 1min);
    std::uint64_t hints = 0;
    for (const NodeStatus& node : ring.cluster().nodes()) hints += node.hints;
    CHECK(hints > 0); // although the options have no hint_bytes_max
    REQUIRE(ring.cluster().start(joined));
    world.clock().advance(2min);
    CHECK(!Session(ring).contains(key_of(0)).value());
    REQUIRE(ring.cluster().repair().has_value());
    static_cast<void>(ring.cluster().maintain());
    REQUIRE(ring.close());

    ring = Replicated::open("ring", {}, world.environment()).value();
    CHECK(ring.cluster().differences().value() == 0);
    CHECK(ring.fetch(key_of(10)).value().values.size() == 1);
    CHECK(std::ranges::distance(ring.scan()) == 40);
}

TEST_CASE("a store checks the options that it reads, even if their policy does not") {
    using Composition = Replicated::Composition;
    CHECK(Composition::validate({.memtable = {.bytes_max = 0}}).error() == Errc::invalid_option);
    CHECK(Composition::validate({.partition = {.nodes = {{}, {}, {.capacity = 0}}}}).error() == Errc::invalid_option);
}

TEST_CASE("a store checks the map of a custom partition policy") {
    struct Empty : archetypes::MovableMap {
        using MovableMap::MovableMap;
        std::size_t shards() const { return 0; }
    };
    using Composition =
        compose::Composition<Ordered, log::None, table::None, archetypes::Partition<Empty>, Quorums, Stamped>;
    CHECK(Composition::validate({}).error().message().contains("archetype: the map has no shards"));
}

TEST_CASE("more nodes than a ring was created with are not mistaken for corruption if the layout omits them") {
    using namespace kvilt::detail::ring;
    const RingRecord of_four{.ring = 1, .copies = 3, .generations = {1, 1, 1, 1}};
    CHECK(RingIdentity(4, 3, false, false).load(NodeId{0}, of_four, "node-0"));
    CHECK(RingIdentity(5, 3, false, false).load(NodeId{0}, of_four, "node-0").error() == Errc::incompatible);
}

TEST_CASE("describe() accepts options that derive from other options") {
    struct Options : memtable::Options {
        std::size_t reserved = 0;
    };
    CHECK(compose::detail::option_text("memtable", Options()) == "?");
}

TEST_CASE("a read spreads the tombstone of an expired value as far as an erase, even if its plan has no write-back") {
    const ReadPlan plan = Quorums::read_plan(ConsistencyLevel::standard, {}).value();
    REQUIRE(plan.write_back_needed == 0);
    CHECK(kvilt::detail::ring::tombstones_needed<Quorums>(plan, {}) == 2);
}
