#include <doctest/doctest.h>

#include "../manual_delivery_ring.hpp"
#include <algorithm>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using manual_delivery::HeldMessage;
using manual_delivery::ManualDeliveryRing;
using manual_delivery::Ring;

TEST_CASE("the outcome is unknown if a write succeeds and its duplicate is rejected") {
    ManualDeliveryRing ring;
    Ring::Write write(ring[0].coordinator(), {.key = "key", .value = "value"});
    write.start();
    std::vector<HeldMessage> sent;
    while (HeldMessage held = ring.take([](const Message& message) { return message.kind == MessageKind::write; }))
        sent.push_back(std::move(held));
    REQUIRE(sent.size() == 3);
    for (const HeldMessage& held : sent) ring.deliver(*held);
    while (ring.take(MessageKind::reply, 0)) { // drops all replies
    }
    for (std::uint32_t node = 0; node < 3; ++node) REQUIRE(ring[node].enter_fence_epoch(1));
    for (const HeldMessage& held : sent) ring.deliver(*held);
    while (HeldMessage held = ring.take(MessageKind::reply, 0)) write.reply(held->message());
    if (!write.done()) write.expire();
    CHECK(ring.at(1, "key") == "value");
    CHECK(write.result().error() == Errc::outcome_unknown);
}

TEST_CASE("a node ignores replies to requests from before its restart") {
    ManualDeliveryRing ring;
    REQUIRE(ring.put(0, "a", "old"));
    HeldMessage late;
    {
        Ring::Read read(ring[0].coordinator(), "a", ConsistencyLevel::standard);
        read.start();
        const HeldMessage asked = ring.take(MessageKind::read, 1);
        REQUIRE(asked != nullptr);
        ring.deliver(*asked);
        late = ring.take(MessageKind::reply, 0);
        REQUIRE(late != nullptr);
        while (ring.take([](const Message&) { return true; })) {
        }
    }
    const std::uint64_t former = detail::ring::Operation::number_of(late->message());
    ring.crash(0);
    for (int n = 0; n < 100; ++n) CHECK(ring[0].coordinator().next_operation() != former);
}

TEST_CASE("a repair ignores replies to earlier steps however old they are") {
    ManualDeliveryRing ring;
    for (int n = 0; n < 3'000; ++n) REQUIRE(ring.put(0, "key " + std::to_string(n), "value"));
    ring.lose_disk(1);
    const auto owned = ring[1].compare_with(NodeId{0}, detail::ring::Exchange::both_ways);
    auto& gather = *owned;
    std::vector<std::uint64_t> seen;
    gather.start();
    while (HeldMessage held = ring.take([](const Message&) { return true; })) {
        if (held->message().kind != MessageKind::reply) seen.push_back(held->message().operation);
        ring.deliver_to(gather, *held);
    }
    REQUIRE(gather.result());
    std::sort(seen.begin(), seen.end());
    CHECK(seen.size() > 20);
    CHECK(std::adjacent_find(seen.begin(), seen.end()) == seen.end());
}

TEST_CASE("a repair ignores answers that arrive after a fence") {
    ManualDeliveryRing ring;
    REQUIRE(ring.put(0, "key", "value"));
    ring.lose_disk(2);
    const auto owned = ring[2].compare_with(NodeId{0}, detail::ring::Exchange::both_ways);
    auto& repair = *owned;
    repair.start();
    HeldMessage cells; // the reply that contains the value
    while (HeldMessage held = ring.take([](const Message&) { return true; })) {
        const bool carries = held->message().kind == MessageKind::reply && held->message().payload.contains("value");
        if (carries)
            cells = std::move(held);
        else
            ring.deliver_to(repair, *held);
    }
    REQUIRE(cells != nullptr);
    REQUIRE(ring.erase(0, "key"));
    REQUIRE(ring.at(2, "key") == "erased");
    Ring::Purge purge(ring[0].coordinator());
    ring.finish(purge);
    REQUIRE(purge.result());
    REQUIRE(purge.totals().items == 1);
    repair.reply(cells->message());
    CHECK(ring.at(2, "key") == "nothing");
    CHECK(repair.result().error() == Errc::unavailable);
}

TEST_CASE("an old write does not survive a purge even if some nodes knew a later fence before") {
    ManualDeliveryRing ring(4);
    const ShardId shard = ring.placement().shard_of("key");
    const auto replicas = ring.placement().replicas(shard);
    std::uint32_t other = 0;
    while (ring.placement().is_replica(shard, NodeId{other})) ++other;
    REQUIRE(ring[other].enter_fence_epoch(1)); // by a fence that did not reach the others
    Ring::Write write(ring[other].coordinator(), {.key = "key", .value = "old"});
    write.start();
    const HeldMessage late = ring.take(MessageKind::write, replicas[1].number);
    REQUIRE(late != nullptr);
    while (ring.take([](const Message&) { return true; })) { // drops the other messages
    }
    const std::uint32_t eraser = replicas[0].number;
    ring.clock(eraser).set_wall_time(ring.clock(eraser).wall_time() + 100ms);
    REQUIRE(ring.erase(eraser, "key"));
    for (int attempt = 0; attempt < 2; ++attempt) {
        Ring::Purge purge(ring[eraser].coordinator(), shard, shard + 1);
        ring.finish(purge);
        CHECK(purge.result().has_value() == (attempt == 1));
    }
    ring.deliver(*late);
    CHECK(ring.at(replicas[1].number, "key") == "nothing");
}

TEST_CASE("after a purge no node writes stamps below the purged ones") {
    ManualDeliveryRing ring(4);
    const auto replicas = ring.placement().replicas(ring.placement().shard_of("key"));
    const std::uint32_t ahead = replicas[0].number;
    ring.clock(ahead).set_wall_time(ring.clock(ahead).wall_time() + 200ms);
    const std::uint64_t before = ring[ahead].coordinator().stamp().time;
    REQUIRE(ring.erase(ahead, "key"));
    Ring::Purge purge(ring[ahead].coordinator());
    ring.finish(purge);
    REQUIRE(purge.result());
    REQUIRE(purge.totals().items == 1);
    for (std::uint32_t node = 0; node < 4; ++node) {
        CHECK(ring[node].coordinator().stamp().time > before);
        ring.crash(node);
        CHECK(ring[node].coordinator().stamp().time > before);
    }
}

TEST_CASE("a node with a new disk and clock writes stamps above the purged ones once it learns the fence") {
    for (const bool by_refusal : {false, true}) {
        ManualDeliveryRing ring;
        ring.clock(0).set_wall_time(ring.clock(0).wall_time() + 200ms);
        const std::uint64_t before = ring[0].coordinator().stamp().time;
        REQUIRE(ring.erase(0, "key"));
        Ring::Purge purge(ring[0].coordinator());
        ring.finish(purge);
        REQUIRE(purge.totals().items == 1);
        ring.lose_disk(2);
        REQUIRE(ring[2].coordinator().stamp().time < before);
        if (by_refusal) {
            Ring::Write early(ring[2].coordinator(), {.key = "key", .value = "early"});
            ring.finish(early);
            CHECK(ring[2].coordinator().fence_epoch() == ring[0].coordinator().fence_epoch());
        } else {
            detail::ring::FenceOperation<Ring::Coordinator> fence(ring[2].coordinator());
            ring.finish(fence);
            REQUIRE(fence.result());
            REQUIRE(ring[2].enter_fence_epoch(fence.new_fence_epoch()));
            ring.crash(2);
        }
        CHECK(ring[2].coordinator().stamp().time > before);
    }
}

TEST_CASE("a replaced disk does not reuse the incarnations of the old one") {
    ManualDeliveryRing ring;
    const std::uint32_t first = ring[1].metadata().incarnation();
    const auto borrow = [&ring] {
        std::uint32_t life = 0;
        ring[1].metadata().end_fallback_incarnation();
        ring[1].metadata().reserve_fallback_incarnations().value();
        ring[1].metadata().take_fallback_incarnation(life).value();
        return life;
    };
    const std::uint32_t borrowed = borrow();
    CHECK(borrow() == borrowed + 1);
    ring.crash(1);
    CHECK(ring[1].metadata().incarnation() == first + 1);
    CHECK(borrow() > borrowed + 1);
    ring.lose_disk(1);
    CHECK(ring[1].metadata().incarnation() != first);
    CHECK(borrow() != borrowed);
    CHECK(ring[1].metadata().incarnation() < std::uint32_t{1} << 31);
}

TEST_CASE("a restarted node is not rejected for timestamps that are ahead") {
    ManualDeliveryRing ring;
    REQUIRE(ring.put(0, "key", "value"));
    ring.crash(0);
    CHECK(ring.put(0, "key", "another"));
    CHECK(ring.at(1, "key") == "another");
}

TEST_CASE("a write acknowledged by a lost disk is completed by another replica except after a fence") {
    for (const bool fenced : {false, true}) {
        ManualDeliveryRing ring;
        Ring::Write write(ring[0].coordinator(), {.key = "key", .value = "value"});
        write.start();
        const HeldMessage to_lost = ring.take(MessageKind::write, 2);
        const HeldMessage late = ring.take(MessageKind::write, 1);
        REQUIRE(ring.take(MessageKind::write, 0) != nullptr); // drops the request
        ring.deliver(*to_lost);
        const HeldMessage acknowledged = ring.take(MessageKind::reply, 0);
        ring.lose_disk(2);
        if (fenced) {
            detail::ring::FenceOperation<Ring::Coordinator> fence(ring[2].coordinator());
            ring.finish(fence);
            REQUIRE(fence.result());
            REQUIRE(ring[2].enter_fence_epoch(fence.new_fence_epoch()));
        }
        for (const std::uint32_t other : {0u, 1u}) {
            const auto owned = ring[2].compare_with(NodeId{other}, detail::ring::Exchange::both_ways);
            auto& gather = *owned;
            ring.finish(gather);
            REQUIRE(gather.result());
        }
        write.reply(acknowledged->message());
        ring.deliver(*late);
        while (HeldMessage held = ring.take(MessageKind::reply, 0)) write.reply(held->message());
        write.expire();
        CHECK(write.result().has_value() == !fenced); // acknowledged, although only one of three replicas has it
        CHECK(ring.at(1, "key") == (fenced ? "nothing" : "value"));
        CHECK(ring.at(2, "key") == "nothing");
    }
}
