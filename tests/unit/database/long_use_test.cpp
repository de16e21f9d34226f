// A store whose manifest, range tombstones or running calls have grown large.
#include <kvilt/bulk_load.hpp>

#include "../../databases/every_store.hpp"
#include <cerrno>
#include <string>
#include <utility>

namespace {

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE_ON(unreplicated, "a store with a large manifest opens on a full disk and frees its space") {
    MemoryWorld& world = site.simulate();
    world.set_capacity(4 << 20);
    const auto long_key = [](int n) { return std::to_string(1000 + n) + std::string(4000, 'k'); };
    Database db = site.open();
    for (int n = 0; db.put(long_key(n), "value"); ++n) world.run_pending();
    db.close().value();
    world.set_capacity(world.used_bytes());
    db = site.open();
    db.erase_range(all()).value();
    db.put(long_key(0), "value").value();
}

TEST_CASE_ON(disk, "a new manifest that does not fit leaves no file behind") {
    MemoryWorld& world = site.simulate();
    Database db = site.open();
    for (int n = 0; n < 100; ++n) db.put(std::to_string(n), "value").value();
    const auto before = world.files().list("store").value();
    world.inject({.kind = CallKind::reserve, .os_code = ENOSPC, .for_ever = true, .path = "manifest-"});
    CHECK(db.erase_range(all()).error() == Errc::full);
    CHECK(world.files().list("store").value().size() == before.size());
    db.flush().value();
}

} // namespace
