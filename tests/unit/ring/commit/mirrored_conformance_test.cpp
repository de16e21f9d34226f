// presets::Mirrored has every operation of an unreplicated store.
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
