// Enumerates all combinations of policies and counts the valid ones twice: with the library's rules and with an
// independent hand-written function.
#include <kvilt/compose/rules.hpp>
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/conflict/version.hpp>
#include <kvilt/log/buffered.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/memtable/hash.hpp>
#include <kvilt/memtable/skip_list.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/partition/redis_slots.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/replication/multi_leader.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/table/compaction.hpp>
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/filter_none.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/reference_memtable.hpp>

#include <doctest/doctest.h>

#include <vector>

#if __has_include(<lz4.h>)
#include <kvilt/table/compression_lz4.hpp>
#endif
#if __has_include(<zstd.h>)
#include <kvilt/table/compression_zstd.hpp>
#endif

#include "../../../examples/extending/jump.hpp"
#include "../../../examples/extending/rendezvous.hpp"

using namespace kvilt;
using namespace kvilt::ext;
using compose::detail::Facts;
using compose::detail::facts_of;
namespace {

// Checked here and not in the headers: there, each file of a user would pay for policies that it does not choose.
template <ThreadsTag Threads>
constexpr bool memtables_keep_their_contract =
    MemTablePolicy<memtable::Art<Threads>> && MemTablePolicy<memtable::Hash<Threads>> &&
    MemTablePolicy<memtable::SkipList<Threads>> && MemTablePolicy<memtable::Cache<Threads>>;
static_assert(memtables_keep_their_contract<threads::One> && memtables_keep_their_contract<threads::Many>);
static_assert(MemTablePolicy<memtable::Reference>);
static_assert(LogPolicy<log::None> && LogPolicy<log::Mapped> && LogPolicy<log::Written> && LogPolicy<log::Buffered>);

template <class... Ts>
struct Types {};

using Compactions = Types<compaction::Lazy, compaction::Leveled, compaction::Tiered>;
using Filters = Types<filter::Locator, filter::Bloom<10>, filter::None>;
using Compressions = Types<compression::None
#if __has_include(<lz4.h>)
                           ,
                           compression::Lz4
#endif
#if __has_include(<zstd.h>)
                           ,
                           compression::Zstd
#endif
                           >;

// Only compression and reads affect the facts of a table, so one compaction and one filter are enough.
template <class... Cs>
void add_tables(std::vector<Facts>& tables, Types<Cs...>) {
    (tables.push_back(facts_of<table::Lsm<Cs, reads::Mapped>>()), ...);
    (tables.push_back(facts_of<table::Lsm<reads::Cached, Cs>>()), ...);
}

template <class... Ks, class... Fs>
constexpr std::size_t product(Types<Ks...>, Types<Fs...>) {
    return sizeof...(Ks) * sizeof...(Fs);
}

template <class C>
constexpr bool same_facts(const Facts& facts) {
    return facts_of<C>().provides == facts.provides && facts_of<C>().needs == facts.needs;
}

const std::vector<Facts> memtables{
    facts_of<memtable::Art<>>(),      facts_of<memtable::Art<threads::Many>>(),
    facts_of<memtable::SkipList<>>(), facts_of<memtable::SkipList<threads::Many>>(),
    facts_of<memtable::Hash<>>(),     facts_of<memtable::Hash<threads::Many>>(),
    facts_of<memtable::Cache<>>(),    facts_of<memtable::Cache<threads::Many>>(),
    facts_of<memtable::Reference>(),
};
const std::vector<Facts> logs{facts_of<log::None>(), facts_of<log::Mapped>(), facts_of<log::Written>(),
                              facts_of<log::Buffered>()};
const std::vector<Facts> partitions{
    facts_of<partition::Single>(),
    facts_of<partition::HashMod>(),
    facts_of<partition::Range>(),
    facts_of<partition::Ring<>>(),
    facts_of<partition::Slots<>>(),
    facts_of<extending::Rendezvous<>>(),
    facts_of<extending::Jump<>>(),
    facts_of<partition::RedisSlots>(),
    facts_of<partition::ScatterGather<partition::Ring<>>>(),
};

// A choice of replication and conflict policy, with the expected facts.
struct ReplicationCase {
    Facts facts;
    bool copies;
    bool joins; // the conflict policy can join cells, if replicas accept writes independently
    bool meets; // linearizable quorums intersect and have a total order; only the leader orders a leader's writes
    bool linearizable; // so it needs a log that survives the death of the process
};

template <std::size_t R, std::size_t W, QuorumMode mode, class C>
ReplicationCase quorum(bool joins, bool meets) {
    using Q = replication::Quorum<3, R, W, mode>;
    return {facts_of<Q>() | facts_of<C>(), true, joins, meets, mode == QuorumMode::linearizable};
}

template <Ack ack, class C>
ReplicationCase with_leader(bool orders) {
    return {facts_of<replication::LeaderFollower<3, ack>>() | facts_of<C>(), true, true, orders, ack != Ack::async};
}

// A conflict policy with stamps, but without replication, cannot work, so `joins` is false too.
const std::vector<ReplicationCase> replication_cases{
    {facts_of<replication::None>() | facts_of<conflict::Overwrite>(), false, true, true, false},
    {facts_of<replication::None>() | facts_of<conflict::LastWriteWins<>>(), false, false, true, false},
    {facts_of<replication::None>() | facts_of<conflict::Version>(), false, false, true, false},
    {facts_of<replication::None>() | facts_of<conflict::VectorClock<>>(), false, false, true, false},
    quorum<2, 2, QuorumMode::strict, conflict::Overwrite>(false, true),
    quorum<2, 2, QuorumMode::strict, conflict::LastWriteWins<>>(true, true),
    quorum<2, 2, QuorumMode::strict, conflict::Expiring>(false, true),
    quorum<2, 2, QuorumMode::strict, conflict::Version>(false, true),
    quorum<2, 2, QuorumMode::strict, unsafe::LeaderlessVersion>(true, true),
    quorum<1, 1, QuorumMode::strict, conflict::VectorClock<>>(true, true),
    quorum<2, 2, QuorumMode::sloppy, conflict::LastWriteWins<clocks::ProcessWide>>(true, true),
    quorum<2, 2, QuorumMode::sloppy, conflict::VectorClock<>>(true, true),
    quorum<2, 2, QuorumMode::linearizable, conflict::LastWriteWins<>>(true, true),
    quorum<2, 2, QuorumMode::linearizable, conflict::Version>(true, false),
    quorum<2, 2, QuorumMode::linearizable, conflict::VectorClock<>>(true, false),
    quorum<1, 2, QuorumMode::linearizable, conflict::LastWriteWins<>>(true, false),
    quorum<3, 1, QuorumMode::linearizable, conflict::LastWriteWins<>>(true, false),
    {facts_of<replication::MultiLeader<2, 3>>() | facts_of<conflict::LastWriteWins<>>(), true, true, true, false},
    {facts_of<replication::MultiLeader<3, 1>>() | facts_of<conflict::VectorClock<>>(), true, true, true, false},
    {facts_of<replication::MultiLeader<2, 3>>() | facts_of<conflict::Overwrite>(), true, false, true, false},
    {facts_of<replication::MultiLeader<2, 3>>() | facts_of<conflict::Version>(), true, false, true, false},
    with_leader<Ack::majority, conflict::Overwrite>(true),
    with_leader<Ack::majority, conflict::Expiring>(true),
    with_leader<Ack::majority, conflict::Version>(true),
    with_leader<Ack::majority, conflict::LastWriteWins<>>(false),
    with_leader<Ack::majority, unsafe::LeaderlessVersion>(false),
    with_leader<Ack::all, conflict::VectorClock<>>(false),
    with_leader<Ack::async, conflict::Overwrite>(true),
    with_leader<Ack::async, conflict::Version>(true),
};

bool valid_by_hand(const Facts& memtable, const Facts& log, const Facts& table, const Facts& partition,
                   const ReplicationCase& scenario) {
    const bool tables = table.has(Capability::sstables);
    const bool forgets = memtable.has(Capability::evicting);
    const bool keeps = log.has(Capability::durable) || tables;
    const bool in_place = table.has(kvilt::ext::Trait::compression) && !table.has(kvilt::ext::Trait::block_cache);
    const bool torn = tables && !log.has(Capability::durable) && partition.has(Capability::sharded) && !scenario.copies;
    const bool unrepaired = scenario.copies && !memtable.has(Capability::ordered_keys);
    const bool loses_acknowledged = scenario.linearizable && !log.has(kvilt::ext::Trait::survives_process);
    return !(forgets && keeps) && !in_place && !torn && !unrepaired && !loses_acknowledged && scenario.joins &&
           scenario.meets;
}

} // namespace

TEST_CASE("every combination of policies is valid or names the broken rule") {
    std::vector<Facts> tables;
    add_tables(tables, Compressions());
    const std::size_t variants = product(Compactions(), Filters());

    std::size_t valid = 0;
    std::size_t invalid = 0;
    std::size_t disputed = 0;
    const auto judge = [&](const Facts& memtable, const Facts& log, const Facts& table, std::size_t weight) {
        for (const Facts& partition : partitions)
            for (const ReplicationCase& scenario : replication_cases) {
                const auto rules = compose::explain(memtable | log | table | partition | scenario.facts);
                (rules.empty() ? valid : invalid) += weight;
                disputed += rules.empty() != valid_by_hand(memtable, log, table, partition, scenario);
                for (const auto& rule : rules) REQUIRE(rule.diagnostic.size() > 40);
            }
    };
    for (const Facts& memtable : memtables)
        for (const Facts& log : logs) {
            judge(memtable, log, facts_of<table::None>(), 1);
            for (const Facts& table : tables) judge(memtable, log, table, variants);
        }
    MESSAGE("combinations: ", valid + invalid, ", valid: ", valid, ", refused: ", invalid);
    CHECK(disputed == 0);
    CHECK(valid + invalid == memtables.size() * logs.size() * partitions.size() * replication_cases.size() *
                                 (1 + variants * tables.size()));
    CHECK(valid > 0);
    CHECK(invalid > 0);
}

TEST_CASE("the compaction and filter of a table policy do not affect the rules") {
    const auto check = []<class... Cs, class... Fs>(Types<Cs...>, Types<Fs...>) {
        constexpr Facts plain = facts_of<table::Lsm<>>();
        CHECK((same_facts<table::Lsm<Cs>>(plain) && ...));
        CHECK((same_facts<table::Lsm<Fs>>(plain) && ...));
    };
    check(Compactions(), Filters());
}
