// presets::Mirrored has every operation of an unreplicated store.
#include <kvilt/detail/collections/distinct_rows.hpp>
#include <kvilt/ring/presets.hpp>

#include "../../../conformance/conformance.hpp"
#include "../ring.hpp"

TEST_CASE("a mirrored store passes the conformance suite") {
    using kvilt::presets::Mirrored;
    kvilt::testing::MemoryWorld world;
    int number = 0;
    const auto open = [&] { return Mirrored::open(std::to_string(++number), {}, world.environment()).value(); };
    conformance::Suite<conformance::OfStore<Mirrored>> suite("`Store`: `presets::Mirrored`", open);
    suite.wait = [&] { world.clock().advance(std::chrono::milliseconds(10)); };
    test_all(std::move(suite));
}

TEST_CASE("the rows that a query on a mirrored store remembers follow the memory budget") {
    for (const std::size_t budget : {4uz << 20, 1uz << 30}) {
        kvilt::testing::MemoryWorld world;
        auto store = kvilt::presets::Mirrored::open("store", {.memory_bytes_max = budget}, world.environment()).value();
        kvilt::detail::collections::SeenRows seen(kvilt::detail::BackendAccess::backend(store), true);
        for (int n = 0; n < 20'000; ++n) seen.add(std::to_string(n));
        CHECK(seen.is_complete() == (budget == 1uz << 30));
    }
}
