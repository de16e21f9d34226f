// The capabilities that the front ends claim. The conformance suite checks those of its own front ends.
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/monitoring.hpp>

#include <doctest/doctest.h>

#include "../../conformance/claims.hpp"

namespace claims_tests {

using namespace kvilt;
using conformance::claims_compile;
using enum Capability;

template <class S>
using SnapshotOf = decltype(std::declval<S&>().snapshot());

template <Capability... each>
constexpr bool each_can_be_listed =
    ((BasicDatabase<each>::template has<each> && claims_compile<BasicDatabase<each>>) && ...);

TEST_CASE("there are at most 20 capabilities, and each has a name") {
    CHECK(kvilt::detail::reflection::count_enumerators<Capability>() <= 20);
    CHECK(kvilt::detail::reflection::count_enumerators<ext::Trait>() <= 32); // the size of their half of the bit mask
    CHECK(name_of(range_erase) == "range_erase");
    CHECK(compose::to_string({ext::Trait::total_order, siblings, scans}) == "scans, siblings, total_order");
}

TEST_CASE("a set keeps capabilities and traits apart") {
    constexpr Capabilities both{Capability(), ext::Trait()};
    CHECK(both.without_traits() == Capabilities{Capability()});
    CHECK_FALSE(both.without_traits().has(ext::Trait()));
}

TEST_CASE("a handle has the calls of each capability that it lists") {
    CHECK(BasicDatabase<>::provides.empty());
    CHECK(each_can_be_listed<scans, snapshots, syncs, expires, conditional_writes, batches, range_erase, transactions,
                             sstables, checkpoints>);
    CHECK(BasicDatabase<scans, syncs>::provides.has({ordered_keys, durable}));
}

TEST_CASE("nothing on top of a Database claims shards") {
    CHECK_FALSE(Database::has<sharded>);
    CHECK_FALSE(Transaction<Database>::has<sharded>);
    CHECK_FALSE(SnapshotOf<Database>::has<sharded>);
    CHECK_FALSE(DualStore<Database, Database>::has<sharded>);
}

TEST_CASE("a snapshot claims only reads, and a transaction no maintenance") {
    CHECK(SnapshotOf<Database>::provides ==
          Capabilities{ordered_keys, scans, snapshots, durable, threads_many, expires});
    CHECK(Database::provides - Transaction<Database>::provides ==
          Capabilities{syncs, threads_many, transactions, sstables, checkpoints});
    CHECK(claims_compile<SnapshotOf<Database>, Transaction<Database>, SnapshotOf<Transaction<Database>>>);
}

TEST_CASE("a dual store is thread-safe only if both of its stores are") {
    CHECK(DualStore<Database, Database>::has<threads_many>);
    CHECK_FALSE(DualStore<Database, Store<>>::has<threads_many>);
}

TEST_CASE("monitoring changes no capability") { CHECK(Monitored<Store<>>::provides == Store<>::provides); }

TEST_CASE("the front end of the compile-fail tests has every call unless it denies one") {
    CHECK(claims_compile<conformance::Claiming<scans, true>>);
}

} // namespace claims_tests
