// A snapshot must stay valid when there is no memory to preserve an old value for it.
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "allocations.hpp"
#include <new>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE("an open snapshot still sees the old value after any failed allocation in a write") {
    constexpr int keys = 20;
    const auto name = [](int key) { return "key" + std::to_string(key); };
    std::size_t failed = 0;
    for (std::size_t nth = 1; nth <= 30; ++nth) {
        CAPTURE(nth);
        MemoryWorld world({.file_bytes_max = 4_MiB});
        using Ring = test_stores::ArtLog;
        auto store = Ring::open("ring", {.log = {.segment_bytes_min = 4096}}, world.environment()).value();
        for (int key = 0; key < keys; ++key) store.put(name(key), "former").value();
        const auto snapshot = store.snapshot();
        const auto churn = [&] {
            for (int n = 0; n < 3000; ++n) store.put("churn", std::string(300, 'c')).value();
        };
        const std::string value(100, 'n');
        const auto put = [&](int key) { // returns false if memory ran out and nothing has changed
            try {
                return store.put(name(key), value).has_value();
            } catch (const std::bad_alloc&) {
                return false;
            }
        };
        allocation_to_fail = allocations + nth;
        for (int key = 0; key < keys; ++key)
            if (!put(key)) REQUIRE(put(key));
        failed += allocations >= allocation_to_fail;
        allocation_to_fail = 0;
        for (int round = 0; round < 2; ++round) {
            for (int key = 0; key < keys; ++key) REQUIRE(snapshot.get(name(key)).value() == "former");
            for (int key = 0; key < keys; key += 2) store.put(name(key), value).value();
            churn(); // so that the segments that contained them are reused
        }
        for (int key = 0; key < keys; ++key) REQUIRE(store.get(name(key)).value() == value);
    }
    CHECK(failed == 30);
}
