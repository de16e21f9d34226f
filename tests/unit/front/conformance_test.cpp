// Runs the conformance suite on a single engine, on shards, and on the front ends built on top of a store.
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../conformance/conformance.hpp"
#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using conformance::Operation;
using conformance::Suite;

namespace {

using Engine = test_stores::SharedExpiringLog;
using Shards = Monitored<test_stores::MergedShards<Engine>>;

// Returns a function that opens a new store each time.
template <class S>
conformance::Open<S> opener(const TemporaryDirectory& directory, typename S::Options options = {}) {
    return [&directory, options, number = 0]() mutable {
        return S::open(directory / std::to_string(++number).c_str(), options).value();
    };
}

struct OfDualStore : conformance::Fixture<Engine, DualStore<Engine, Engine>> {
    explicit OfDualStore(const conformance::Open<Engine>& open) : Fixture(open), second(open()) {}

    auto& writer() { return both; }
    const auto& reader() { return both; }
    auto& owner_of_collections() { return both; }
    auto in(const auto& collection) { return collection; }

    Engine second;
    DualStore<Engine, Engine> both = write_to_both(store, second).value();
};

template <class Value, class S>
std::string name_of_collection(const detail::collections::Rows<Value, S>& rows) {
    struct Named : detail::collections::Rows<Value, S> {
        std::string name() const { return this->collection_->program().name; }
    };
    return Named{rows}.name();
}

struct OfSecondary : conformance::Fixture<Engine, SecondaryOf<Engine>> {
    using Fixture::Fixture;
    static constexpr bool writes = false;

    Engine& writer() { return store; }
    const auto& reader() {
        follower.refresh().value();
        return follower;
    }
    Engine& owner_of_collections() { return store; }
    template <class C>
    auto in(const C& collection) {
        reader();
        return C::open(follower, name_of_collection(collection)).value();
    }

    SecondaryOf<Engine> follower =
        open_secondary<Engine>(detail::BackendAccess::backend(store).disk().directory).value();
};

// Runs the tests of the options on a simulated disk, whose syncs can be counted.
template <class F>
void test_options_on_disk(const char* name) {
    using S = typename F::Store;
    MemoryWorld world;
    const Environment environment = world.environment();
    int number = 0;
    Suite<F> suite(name, [&] {
        if constexpr (std::same_as<S, Shards>)
            return S::open(std::to_string(++number), {.partition = {.shards = 3}}, environment).value();
        else
            return S::open(std::to_string(++number), {}, environment).value();
    });
    suite.syncs = [&] { return world.calls(CallKind::sync); };
    test_options(suite);
}

} // namespace

TEST_CASE("a single engine passes the conformance suite") {
    const TemporaryDirectory directory;
    test_all(Suite<conformance::OfStore<Engine>>("`Store`: one engine", opener<Engine>(directory)));
}

TEST_CASE("shards with a monitor pass the conformance suite") {
    const TemporaryDirectory directory;
    test_all(Suite<conformance::OfStore<Shards>>("`Store`: shards, monitored",
                                                 opener<Shards>(directory, {.partition = {.shards = 3}})));
}

TEST_CASE("a snapshot passes the conformance suite") {
    const TemporaryDirectory directory;
    using conformance::read_only;
    test_all(Suite<conformance::OfSnapshot<Engine>>("`Snapshot`", opener<Engine>(directory),
                                                    {{Operation::put, read_only},
                                                     {Operation::compare_and_set, read_only},
                                                     {Operation::apply, read_only},
                                                     {Operation::erase_range, read_only},
                                                     {Operation::sync, read_only},
                                                     {Operation::transact, read_only}}));
}

TEST_CASE("a secondary passes the conformance suite") {
    const TemporaryDirectory directory;
    using conformance::read_only;
    test_all(Suite<OfSecondary>("`SecondaryOf`", opener<Engine>(directory),
                                {{Operation::put, read_only},
                                 {Operation::compare_and_set, read_only},
                                 {Operation::apply, read_only},
                                 {Operation::erase_range, read_only},
                                 {Operation::sync, read_only},
                                 {Operation::transact, read_only}}));
}

TEST_CASE("a transaction passes the conformance suite") {
    const TemporaryDirectory directory;
    using conformance::in_transaction;
    test_all(Suite<conformance::OfTransaction<Engine>>(
        "`Transaction`", opener<Engine>(directory),
        {{Operation::sync, in_transaction}, {Operation::transact, in_transaction}}));
}

TEST_CASE("a dual store passes the conformance suite") {
    const TemporaryDirectory directory;
    using conformance::one_key_at_a_time;
    test_all(Suite<OfDualStore>("`DualStore`", opener<Engine>(directory),
                                {{Operation::apply, one_key_at_a_time},
                                 {Operation::erase_range, one_key_at_a_time},
                                 {Operation::transact, one_key_at_a_time}}));
}

TEST_CASE("the sync option reaches the disk from every front end") {
    test_options_on_disk<conformance::OfStore<Engine>>("engine");
    test_options_on_disk<conformance::OfStore<Shards>>("shards");
    test_options_on_disk<OfDualStore>("dual store");
}

TEST_CASE("a store refuses the options that it cannot apply") {
    using InMemory = test_stores::ArtInMemory;
    Suite<conformance::OfStore<InMemory>> suite("in memory", [] { return InMemory(); });
    test_options(suite);

    MemoryWorld world;
    CHECK(Engine::open("store", {.conflict = {.clock = &world.clock()}}, world.environment()).error() ==
          Errc::invalid_option);
}

TEST_CASE("the conformance suite catches wrong or missing reasons and an outdated table") {
    const auto row_without = [](Operation missing, std::vector<conformance::Hole> holes) {
        conformance::Row row("`Store`: one engine", std::move(holes));
        for (std::size_t n = 0; n < conformance::columns.size(); ++n)
            if (static_cast<Operation>(n) != missing) row.count(static_cast<Operation>(n));
        return row.compare_with(conformance::backend_page());
    };
    CHECK(row_without(Operation::scan, {}).contains("lacks `scan` without a reason"));
    CHECK(row_without(Operation::scan, {{Operation::get, conformance::read_only}}).contains("remove the reason"));
    CHECK(row_without(Operation::scan, {{Operation::scan, conformance::read_only}}).contains("lacks this line"));
}
