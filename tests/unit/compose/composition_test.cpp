#include <kvilt/compose/assemble.hpp>
#include <kvilt/compose/composition.hpp>
#include <kvilt/compose/describe.hpp>
#include <kvilt/compose/rules.hpp>
#include <kvilt/replication/quorum.hpp>

#include <doctest/doctest.h>

#include "minimal_policies.hpp"

using namespace kvilt;
namespace {

template <class M, class L = minimal::VolatileLog, class T = table::None, class P = partition::Single>
using Composed = compose::Composition<M, L, T, P, replication::None, conflict::Overwrite>;

using Plain = Composed<minimal::Ordered, minimal::DurableLog>;
using Sharded = Composed<minimal::OrderedMany, minimal::DurableLog, minimal::Tables, partition::HashMod>;

template <class C>
struct Ruled : compose::detail::Rules<C> {};

using Standard = compose::detail::Defaults<minimal::Ordered, minimal::VolatileLog, table::None, partition::Single,
                                           replication::None, conflict::Overwrite>;

} // namespace

TEST_CASE("a composition provides the capabilities of all its policies") {
    using enum Capability;
    static_assert(Plain::provides.has({ordered_keys, durable, kvilt::ext::Trait::total_order}));
    static_assert(!Plain::provides.has(threads_many) && !Plain::provides.has(sstables));
    static_assert(Sharded::provides.has({threads_many, sharded}));
    static_assert(!Composed<minimal::Ordered>::provides.has(durable));
}

TEST_CASE("options accept designated initializers and default the rest") {
    const Plain::Options plain{.log = {.sync = Sync::every_write}};
    CHECK(plain.log.sync == Sync::every_write);
    CHECK(plain.log.segment_bytes_min == 64_KiB);
    CHECK(plain.create);
    CHECK_FALSE(plain.read_only);
    const Sharded::Options sharded{.partition = {.shards = 7}, .memory_bytes_max = 64_MiB};
    CHECK(sharded.partition.shards == 7);
    CHECK(Sharded::validate(sharded).has_value());
}

TEST_CASE("every policy validates its own options") {
    CHECK(Plain::validate({.memtable = {.bytes_max = 1}}).error() == Errc::invalid_option);
    const auto refused = Sharded::validate({.partition = {.shards = 0}});
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message() == "partition::HashMod: invalid option: shards is 0, but must be 1 to 4096");
}

TEST_CASE("timed syncs are rejected without a background thread") {
    const auto refused = Plain::validate({.log = {.sync = Sync::interval}});
    REQUIRE_FALSE(refused);
    CHECK(refused.error() == Errc::invalid_option);
    CHECK(refused.error().subject.find("threads::Many") != std::string::npos);
    CHECK(Sharded::validate({.log = {.sync = Sync::interval}}).has_value());
}

TEST_CASE("linearizable replicas must sync every write unless they are declared volatile") {
    using Exact = replication::Quorum<3, 2, 2, QuorumMode::linearizable>;
    using Safe = compose::Composition<minimal::Ordered, minimal::DurableLog, table::None, partition::HashMod, Exact,
                                      minimal::Stamped>;
    using Volatile = compose::Composition<minimal::Ordered, minimal::DurableLog, table::None, partition::HashMod,
                                          unsafe::volatile_replicas<Exact>, minimal::Stamped>;
    CHECK(Safe::validate({.partition = {.nodes = 3}}).has_value());
    const auto refused = Safe::validate({.log = {.sync = Sync::never}, .partition = {.nodes = 3}});
    REQUIRE_FALSE(refused);
    CHECK(refused.error().subject.starts_with("log.sync must be Sync::every_write"));
    CHECK(Volatile::validate({.log = {.sync = Sync::never}, .partition = {.nodes = 3}}).has_value());
}

TEST_CASE("a valid composition compiles with the rules as a base class") {
    static_assert(sizeof(Ruled<Plain>) == 1 && sizeof(Ruled<Sharded>) == 1);
    static_assert(Ruled<Plain>::evicting_memtable_stands_alone);
}

TEST_CASE("explain names the broken rules of any policies in any order") {
    using compose::explain;
    static_assert(explain<minimal::Ordered, minimal::DurableLog>().empty());
    static_assert(explain<minimal::Evicting>().empty());
    static_assert(explain<>().empty());

    constexpr auto evicting = explain<minimal::DurableLog, minimal::Evicting>();
    static_assert(evicting.size() == 1 && evicting[0].name == "evicting_memtable_stands_alone");
    CHECK(evicting[0].diagnostic.find("Use log::None and table::None") != std::string_view::npos);
    static_assert(explain<minimal::Evicting, minimal::Tables>().has("evicting_memtable_stands_alone"));

    static_assert(explain<minimal::CompressedMapped>().has("compression_needs_cached_reads"));
    static_assert(explain<minimal::CompressedCached>().empty());

    using Diverging = minimal::ReplicatedPolicy<3>;
    using Led = minimal::ReplicatedPolicy<3, Capability::leader>;
    static_assert(explain<Diverging, conflict::Overwrite>().has("diverging_copies_need_a_join"));
    static_assert(explain<minimal::Ordered, Diverging, minimal::Stamped>().empty());
    static_assert(explain<minimal::Ordered, Led, conflict::Overwrite>().empty());
    static_assert(explain<Led, conflict::Overwrite>().has("copies_are_repaired_in_order"));
    static_assert(explain<replication::None, minimal::Stamped>().has("stamps_need_replicas"));
    static_assert(explain<replication::None, minimal::Stamped>().size() == 1);
    static_assert(explain<minimal::Ordered, replication::Quorum<1, 1, 1>, conflict::Overwrite>().size() == 1);
    static_assert(explain<replication::Quorum<1, 1, 1>, minimal::Stamped>().has("copies_are_repaired_in_order"));

    using Exact = replication::Quorum<3, 2, 2, QuorumMode::linearizable>;
    using VolatileReplicas = unsafe::volatile_replicas<Exact>;
    static_assert(explain<minimal::Ordered, Exact, minimal::Stamped>().has("linearizable_copies_keep_their_word"));
    static_assert(explain<minimal::Ordered, VolatileReplicas, minimal::Stamped>().empty());

    constexpr auto two = explain<minimal::Evicting, minimal::DurableLog, minimal::CompressedMapped>();
    static_assert(two.size() == 2);
    for (const auto& rule : two) CHECK(rule.diagnostic.starts_with("kvilt: "));
}

TEST_CASE("assemble accepts policies in any order and fills the other slots with defaults") {
    using A = compose::detail::Slots<Standard, partition::HashMod, minimal::DurableLog>;
    using B = compose::detail::Slots<Standard, minimal::DurableLog, partition::HashMod>;
    static_assert(std::is_same_v<A::Partition, partition::HashMod> && std::is_same_v<B::Partition, A::Partition>);
    static_assert(std::is_same_v<A::Log, minimal::DurableLog> && std::is_same_v<B::Log, A::Log>);
    static_assert(std::is_same_v<A::MemTable, minimal::Ordered> && std::is_same_v<A::Table, table::None>);
    static_assert(std::is_same_v<compose::detail::Slots<Standard>::Conflict, conflict::Overwrite>);
}

TEST_CASE("policies is a Hana sequence of the policies and their options in slot order") {
    std::string names;
    boost::hana::for_each(Plain::policies, [&](auto chosen) {
        using P = typename decltype(chosen)::type;
        static_assert(std::is_same_v<decltype(Plain::Options().*chosen.options), typename P::Options&&>);
        names.append(name_of(P::slot)).append(" ");
    });
    CHECK(names == "memtable log table partition replication conflict ");
}

namespace {

enum class Eviction : std::uint8_t { lru, fifo };

struct Tuned : conflict::Overwrite {
    struct Options {
        Eviction eviction = Eviction::fifo;
        Eviction unnamed = Eviction{7};
        std::size_t odd_bytes = 1025;
        int offset = -3;
        std::chrono::minutes idle = 90min;
        std::vector<std::string> keys{"a\xff\"", ""};
        const int* shared = nullptr;
        std::optional<int> absent{};
        std::optional<int> present = 4;
        std::pair<int, int> opaque{};
    };
    static Result<void> validate(const Options&) { return {}; }
};

} // namespace

TEST_CASE("describe lists every option of every slot including custom policies") {
    using C = compose::Composition<minimal::Ordered, minimal::DurableLog, table::None, partition::HashMod,
                                   replication::None, Tuned>;
    static_assert(detail::codec::count_members<C::Options>() == 13, "describe() must list each new store-wide option");
    const C::Options options{.log = {.sync = Sync::every_write},
                             .partition = {.shards = 1024, .nodes = {{.directory = "/a", .capacity = 1.5}}},
                             .memory_bytes_max = 3_GiB,
                             .lock_timeout = 1500ms};
    CHECK(describe<C>(options) == R"(memtable.bytes_max = 64 MiB
memtable.entries_max = 0
log.sync = every_write
log.sync_interval = 10ms
log.segment_bytes_min = 64 KiB
log.segment_bytes_max = 64 MiB
log.spare_bytes_max = 64 MiB
log.map_files = true
log.discard_history = false
partition.shards = 1024
partition.nodes = [{directory = "/a", capacity = 1.5, rack = "", site = ""}]
conflict.eviction = fifo
conflict.unnamed = 7
conflict.odd_bytes = 1025
conflict.offset = -3
conflict.idle = 90min
conflict.keys = ["a\xff\x22", ""]
conflict.shared = null
conflict.absent = unset
conflict.present = 4
conflict.opaque = ?
memory_bytes_max = 3 GiB
read_only = false
create = true
error_if_exists = false
lock_timeout = 1500ms
)");
}

TEST_CASE("describe lists the policy in each slot and the capabilities") {
    const std::string text = compose::describe<Plain>();
    INFO(text);
    CHECK(text.starts_with("memtable     minimal::MemTable"));
    CHECK(text.find("ordered_keys, snapshots\n") != std::string::npos);
    CHECK(text.find("\ntable        table::None                       -\n") != std::string::npos);
    CHECK(text.find("\ntogether ") != std::string::npos);
}
