// Tests which writes survive power loss at each sync level.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Many = test_stores::SharedTree;

template <class S>
std::optional<std::string> after_power_loss(const MemoryWorld& world, const std::string& key,
                                            typename S::Options options = {}) {
    const auto next = world.crash(CrashChoice::nothing_unsynced());
    return S::open("store", options, next->environment()).value().get(key).value();
}

} // namespace

TEST_CASE("with Sync::never power loss drops writes unless they were synced individually or by sync()") {
    MemoryWorld world;
    auto store = Many::open("store", {}, world.environment()).value();
    store.put("plain", "x").value();
    CHECK(!after_power_loss<Many>(world, "plain"));
    store.put("synced", "x", {.sync = true}).value();
    CHECK(after_power_loss<Many>(world, "synced") == "x");
    CHECK(after_power_loss<Many>(world, "plain") == "x"); // a synced write also makes all earlier writes safe
    store.put("later", "x").value();
    CHECK(!after_power_loss<Many>(world, "later"));
    store.sync().value();
    CHECK(after_power_loss<Many>(world, "later") == "x");
}

TEST_CASE("with Sync::every_write a write is durable when it returns") {
    MemoryWorld world;
    auto store = Many::open("store", {.log = {.sync = Sync::every_write}}, world.environment()).value();
    store.put("key", "x").value();
    CHECK(after_power_loss<Many>(world, "key") == "x");
    Batch batch;
    batch.put("a", "1");
    batch.erase("key");
    store.apply(batch).value();
    CHECK(after_power_loss<Many>(world, "a") == "1");
    CHECK(!after_power_loss<Many>(world, "key"));
}

TEST_CASE("with Sync::interval a write is durable after the interval") {
    MemoryWorld world;
    auto store =
        Many::open("store", {.log = {.sync = Sync::interval, .sync_interval = 5ms}}, world.environment()).value();
    store.put("key", "x").value();
    world.run_pending();
    CHECK(!after_power_loss<Many>(world, "key"));
    world.clock().advance(5ms);
    world.run_pending();
    CHECK(after_power_loss<Many>(world, "key") == "x");
}

TEST_CASE("a buffered log loses its buffer when the process dies but no synced write") {
    using Buffered = test_stores::HashTree;
    MemoryWorld world;
    auto store = Buffered::open("store", {}, world.environment()).value();
    store.put("synced", "x", {.sync = true}).value();
    store.put("buffered", "x").value();
    const auto killed = world.kill();
    auto again = Buffered::open("store", {}, killed->environment()).value();
    CHECK(again.get("synced").value() == "x");
    CHECK(!again.get("buffered").value());
}

TEST_CASE("a synced write on one shard also syncs earlier writes on the other shards") {
    using Shards = test_stores::HashShards<test_stores::ArtLog>;
    MemoryWorld world;
    auto store = Shards::open("store", {}, world.environment()).value();
    for (int i = 0; i < 20; ++i) store.put("key" + std::to_string(i), "x").value();
    store.put("last", "x", {.sync = true}).value();
    for (int i = 0; i < 20; ++i) CHECK(after_power_loss<Shards>(world, "key" + std::to_string(i)) == "x");
}
