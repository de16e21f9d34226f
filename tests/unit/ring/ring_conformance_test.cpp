// Runs the conformance suite on each kind of ring and on ring clients.
#include <kvilt/ring/session.hpp>
#include <kvilt/store.hpp>

#include "../../conformance/conformance.hpp"
#include "ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using conformance::Operation;

namespace {

template <template <class> class Client>
struct OfClient : conformance::Fixture<ring::Slotted, Client<detail::RingOf<ring::Slotted>>> {
    using OfClient::Fixture::Fixture;
    static constexpr bool holds_collections = false;

    auto& writer() { return client; }
    const auto& reader() { return client; }

    Client<detail::RingOf<ring::Slotted>> client{this->store.via(NodeId{1})};
};

// `holes` are those that other rings do not have.
template <class F>
void test_ring(const char* name, std::vector<conformance::Hole> holes) {
    using S = typename F::Store;
    for (const Operation one : {Operation::snapshot, Operation::apply, Operation::erase_range, Operation::transact})
        if (std::none_of(holes.begin(), holes.end(), [&](const auto& hole) { return hole.operation == one; }))
            holes.push_back({one, conformance::no_common_order});
    MemoryWorld world;
    int number = 0;
    const auto open = [&] { return S::open(std::to_string(++number), ring::small<S>(3), world.environment()).value(); };
    conformance::Suite<F> suite(name, open, std::move(holes));
    suite.wait = [&] { world.clock().advance(std::chrono::milliseconds(10)); };
    test_all(std::move(suite));
}

const conformance::Hole no_compare_and_set{Operation::compare_and_set, conformance::no_arbiter};

} // namespace

TEST_CASE("a ring with last-write-wins passes the conformance suite") {
    test_ring<conformance::OfStore<ring::Slotted>>("`Store`: ring, last write wins", {no_compare_and_set});
}

TEST_CASE("a ring with vector clocks passes the conformance suite") {
    test_ring<conformance::OfStore<ring::Siblings>>("`Store`: ring, vector clocks", {no_compare_and_set});
}

TEST_CASE("a leader-based ring passes the conformance suite") {
    test_ring<conformance::OfStore<ring::Leaders>>(
        "`Store`: ring, leaders",
        {{Operation::apply, conformance::one_partition}, {Operation::transact, conformance::one_partition}});
}

TEST_CASE("a client and a session pass the conformance suite") {
    using conformance::client_of_keys;
    const std::vector<conformance::Hole> holes{no_compare_and_set,
                                               {Operation::scan, client_of_keys},
                                               {Operation::sync, client_of_keys},
                                               {Operation::collections, client_of_keys}};
    test_ring<OfClient<RingClient>>("`RingClient`", holes);
    test_ring<OfClient<Session>>("`Session`", holes);
}

TEST_CASE("a session does not claim to be thread-safe, and a transaction hides the replicas") {
    using Ring = detail::RingOf<ring::Leaders>;
    CHECK(RingClient<Ring>::has<Capability::threads_many>);
    CHECK_FALSE(Session<Ring>::has<Capability::threads_many>);
    CHECK_FALSE(Transaction<ring::Leaders>::has<Capability::replicated>);
}
