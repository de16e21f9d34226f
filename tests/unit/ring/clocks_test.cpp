// Moves wall clocks back and forth, both between runs and during a run. The ring must stay writable, and the later
// write must win.
#include "manual_delivery_ring.hpp"
#include "ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

constexpr std::int64_t second_us = 1'000'000;
constexpr std::int64_t year_us = 365 * 86'400 * second_us;
constexpr std::int64_t steps_us[] = {-10 * second_us, year_us,       0,          -3 * year_us, 2 * second_us,
                                     40 * year_us,    -40 * year_us, -second_us, 5 * second_us};

void step(MemoryWorld& world, std::int64_t by_us) {
    world.clock().set_wall_time(world.clock().wall_time() + Duration(by_us));
}

// Writes each key through a different node than the last time.
template <class Store>
void write_all(Store& store, const std::string& value) {
    for (std::uint32_t node = 0; node < 6; ++node) {
        store.put(ring::key(static_cast<int>(node)), "before " + value).value();
        store.via(NodeId{node}).put(ring::key(static_cast<int>(node)), value).value();
    }
    for (int key = 0; key < 6; ++key) REQUIRE(store.get(ring::key(key)).value() == value);
}

} // namespace

TEST_CASE_TEMPLATE("a ring accepts writes regardless of wall clock jumps", Store, ring::Slotted, ring::Ranged,
                   ring::Leaders) {
    for (const bool reopens : {false, true}) {
        MemoryWorld world;
        auto store = Store::open("ring", ring::small<Store>(6), world.environment()).value();
        int round = 0;
        for (const std::int64_t by_us : steps_us) {
            write_all(store, std::to_string(++round));
            store.cluster().stop(NodeId{1}).value();
            step(world, by_us);
            store.put("alone", std::to_string(round)).value(); // the clock of node 1 does not see this time
            store.cluster().start(NodeId{1}).value();
            if (!reopens) continue;
            if (round % 2 == 0) store.close().value();
            {
                const Store ends = std::move(store);
            }
            store = Store::open("ring", ring::small<Store>(6), world.environment()).value();
        }
        write_all(store, "last");
        store.cluster().repair().value();
        CHECK(store.cluster().differences().value() == 0);
    }
}

namespace {

Errc put(manual_delivery::ManualDeliveryRing& ring, std::uint32_t via, Bytes value) {
    manual_delivery::Ring::Write write(ring[via].coordinator(), {.key = "key", .value = value});
    ring.finish(write);
    if (!write.done()) write.expire();
    if (write.result()) return Errc{};
    CHECK(write.result().error().message().contains("correct the clocks of the nodes, then call repair()"));
    return write.result().error().code;
}

} // namespace

// With a separate clock for each node, as in several processes.
TEST_CASE("peers reject a clock that is far ahead until it is corrected and the nodes are repaired") {
    manual_delivery::ManualDeliveryRing ring;
    const WallTime right = ring.clock(0).wall_time();
    REQUIRE(ring.put(0, "key", "right"));
    ring.clock(0).set_wall_time(right + Duration(year_us));
    CHECK(put(ring, 0, "ahead") == Errc::outcome_unknown);
    CHECK(ring.at(1, "key") == "right");
    ring.clock(0).set_wall_time(right);
    CHECK(put(ring, 0, "still ahead") ==
          Errc::outcome_unknown); // a clock never returns times before the ones it has given
    for (const std::uint32_t other : {1u, 2u}) {
        const auto owned = ring[0].compare_with(NodeId{other}, detail::ring::Exchange::both_ways);
        auto& repair = *owned;
        ring.finish(repair);
        REQUIRE(repair.result());
    }
    for (const std::uint32_t node : {0u, 1u, 2u}) {
        const std::string value = "of node " + std::to_string(node);
        CHECK(put(ring, node, value) == Errc{});
        for (const std::uint32_t replica : {0u, 1u, 2u}) CHECK(ring.at(replica, "key") == value);
    }
}
