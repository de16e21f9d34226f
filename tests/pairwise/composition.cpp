// Runs the conformance suite on the store whose six policies run.py passes in the macro POLICIES.
#include "policies.hpp"

using namespace kvilt;

namespace {

using Composition = Store<POLICIES>;

template <class... Policies>
struct Traits {
    template <class Wanted>
    static constexpr bool contains = (std::same_as<Policies, Wanted> || ...);
};
using Chosen = Traits<POLICIES>;

// Default options, except that the keys of the suite are spread over several ranges, and that sites have names.
template <class S>
typename S::Options options_of() {
    typename S::Options options;
    if constexpr (Chosen::contains<partition::Range>) options.partition.splits = {"b", "key 0100", "right"};
    if constexpr (Chosen::contains<replication::MultiLeader<2, 3>>) {
        const NodeSpec north{.site = "north"}, south{.site = "south"};
        options.partition.nodes = {north, north, north, south, south, south};
    }
    return options;
}

template <class S>
S open_new(testing::MemoryWorld& world) {
    static int number = 0;
    if constexpr (S::template has<Capability::durable> || S::template has<Capability::sstables>) {
        return S::open(std::to_string(++number), options_of<S>(), world.environment()).value();
    } else {
        return S(options_of<S>());
    }
}

// A store with conflict::Crdt has no put(), on which the suite is built.
template <class S>
void test_counters_and_sets(S store) {
    Counters likes(store, "likes/");
    Sets carts(store, "carts/");
    for (int n = 0; n < 20; ++n) {
        likes.add(std::to_string(n % 5), n).value();
        carts.insert("ann", std::to_string(n % 5)).value();
    }
    CHECK(carts.remove("ann", "0").value());
    CHECK(likes.get("1").value() == 1 + 6 + 11 + 16);
    CHECK(carts.get("ann").value() == conformance::Texts{"1", "2", "3", "4"});
    likes.erase("1").value();
    CHECK(likes.get("1").value() == 0);
}

template <class S>
void test_composition() {
    testing::MemoryWorld world;
    if constexpr (Chosen::contains<conflict::Crdt>) {
        test_counters_and_sets(open_new<S>(world));
    } else {
        conformance::Suite<conformance::OfStore<S>> suite("the composition", [&] { return open_new<S>(world); });
        suite.wait = [&, sleep = suite.wait] { // a store in memory uses the system clock
            world.clock().advance(std::chrono::milliseconds(10));
            sleep();
        };
        conformance::test_operations(suite);
    }
}

} // namespace

TEST_CASE("the composition passes the conformance suite") { test_composition<Composition>(); }
