// A store behind a type that does not name its policies.
#include <kvilt/any_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <vector>

using namespace kvilt;
namespace {

std::vector<std::string> keys_of(auto range) {
    std::vector<std::string> keys;
    for (const auto& [key, value] : range) keys.emplace_back(key);
    return keys;
}

} // namespace

TEST_SUITE("any store") {
    TEST_CASE("each call does what it does on the store itself") {
        MemoryWorld memory;
        using Kv = Store<memtable::Art<>, log::Mapped>;
        AnyStore store(Kv::open("data", {}, memory.environment()).value());
        store.put("a", "1").value();
        CHECK(store.put_if_absent("b", 2).value());
        CHECK_FALSE(store.put_if_absent("b", 3).value());
        CHECK(store.compare_and_set("b", 2, 4).value());
        CHECK_FALSE(store.compare_and_set("b", 2, 5).value());
        Batch batch;
        batch.put("c", "3");
        batch.erase("a");
        store.apply(batch, {.sync = true}).value();
        CHECK_FALSE(store.get("a").value());
        CHECK(store.get<int>("b").value() == 4);
        CHECK(store.get<int>("c").error() == Errc::incompatible);
        std::string seen;
        CHECK(store.view("c", [&](Bytes value) { seen = value; }).value());
        CHECK(seen == "3");
        CHECK_FALSE(store.view("d", [](Bytes) {}).value());
        CHECK(keys_of(store.scan(all())) == std::vector<std::string>{"b", "c"});
        CHECK(keys_of(store.scan(all()).reverse()) == std::vector<std::string>{"c", "b"});
        store.erase("b").value();
        store.sync().value();
        AnyStore moved = std::move(store);
        CHECK(store.get("c").error() == Errc::closed);
        CHECK(moved.get("c").value() == "3");
        moved.close().value();
        CHECK(moved.put("d", "4").error() == Errc::closed);
        CHECK_THROWS_AS((void)moved.scan(all()), Exception);

        AnyStore again(Kv::open("data", {}, memory.environment()).value());
        CHECK(keys_of(again.scan(all())) == std::vector<std::string>{"c"});
    }

    TEST_CASE("a call that the policies do not provide returns an error") {
        AnyStore cache(Store<memtable::Cache<>>{});
        cache.put("a", "1").value();
        CHECK(cache.get("a").value() == "1");
        CHECK(cache.sync().error() == Errc::invalid_argument);
        CHECK_THROWS_AS((void)cache.scan(all()), Exception);

        MemoryWorld memory;
        using Copies =
            assemble<partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>, log::Mapped>;
        AnyStore copies(Copies::open("data", {.partition = {.nodes = 3}}, memory.environment()).value());
        copies.put("a", "1", {.sync = true}).value();
        CHECK(copies.get("a").value() == "1");
        CHECK(copies.apply(Batch()).error() == Errc::invalid_argument);
        CHECK(copies.put_if_absent("a", "2").error() == Errc::invalid_argument);
        copies.erase("a").value();
        CHECK_FALSE(copies.get("a").value());
    }
}
