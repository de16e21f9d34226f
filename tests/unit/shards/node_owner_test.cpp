// Tests the errors for a node or shard whose directory belongs to another store.
#include <kvilt/detail/engine/node_owner.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <string>

TEST_CASE("a node inside another copy of the store is refused with the plain path of that copy") {
    namespace engine = kvilt::detail::engine;
    kvilt::testing::MemoryWorld world;
    for (const char* directory : {"original", "original/disks", "original/disks/a", "copy"})
        world.files().create_directory(directory).value();
    const auto manifest = engine::Manifest::create(world.environment(), "original", {}).value();
    const auto checked = engine::NodeOwner(world.files(), "copy", manifest.identity(), "original/disks/a").check();
    REQUIRE(!checked.has_value());
    CHECK(checked.error().subject.starts_with("original/disks/a belongs to the store in original, so copy must not"));
}
