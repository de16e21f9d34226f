// Tests the SpaceManager without a store.
#include <kvilt/detail/engine/space/space_manager.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using detail::engine::SpaceManager;
using detail::engine::SpaceState;

// A WAL whose segments only take space.
struct ManagedDisk final : SpaceManager::Wal {
    ManagedDisk() {
        disk.environment = world.environment();
        disk.directory = "store";
        world.files().create_directory("store").value();
    }

    Result<void> start_segment(std::size_t body_bytes, std::size_t segment_bytes) override {
        const std::size_t bytes = std::max(body_bytes, segment_bytes);
        KVILT_TRY(world.files().open("store/" + std::to_string(++files), OpenMode::create).value()->reserve(bytes));
        usage.log_bytes = usage.unflushed_bytes += bytes;
        return {};
    }
    void limit_spare_bytes(std::size_t) override {}
    void remove_freed() override {}
    std::size_t drop_history() override { return history_bytes /= 2; } // the disk does not show the gain

    Result<bool> put() { return space.start_segment(*this, usage, 100, true); }
    Result<bool> erase() { return space.start_segment(*this, usage, 100, false); }

    void reclaim(bool frees_enough) {
        REQUIRE(space.state() == SpaceState::wanted);
        space.begin_reclaiming();
        CHECK(space.has_waiting_writes());
        if (frees_enough) world.set_capacity(world.used_bytes() + space.wanted_bytes());
        space.end_reclaiming(usage);
        space.release_waiting_writes(space.has_enough(usage));
    }

    MemoryWorld world{{.capacity_bytes = 4_MiB, .file_bytes_max = 8_MiB}};
    detail::engine::StoreDirectory disk{};
    detail::engine::ReservedSpace reserve{};
    SpaceManager space{{.memtable_bytes_max = 64_MiB}, disk, reserve};
    SpaceManager::Usage usage{};
    int files = 0;
    std::size_t history_bytes = 0;
};

} // namespace

TEST_CASE("the sizes of memtables and SSTables follow the free space") {
    ManagedDisk managed;
    for (const std::size_t free : {48_MiB, 16_GiB, 16_MiB}) {
        managed.world.set_capacity(managed.world.used_bytes() + free);
        CHECK(managed.space.measure(16_MiB) == free);
        CHECK(managed.space.table_bytes_max() == (free + 16_MiB) / 64);
        CHECK(managed.space.memtable_bytes_max() == std::min<std::size_t>((free + 16_MiB) / 32, 64_MiB));
    }
}

TEST_CASE("puts leave room to flush the WAL and fail only after reclaiming has fallen short") {
    ManagedDisk managed;
    while (managed.put().value()) CHECK(managed.disk.free_bytes().value() > managed.usage.unflushed_bytes);
    managed.reclaim(false);
    CHECK(managed.space.state() == SpaceState::exhausted);
    CHECK(managed.put().error() == Errc::full);
    CHECK(managed.space.state() == SpaceState::full);
    CHECK(!managed.put().value());
    managed.reclaim(true);
    CHECK(managed.put().value());
    CHECK(managed.space.state() == SpaceState::available);
}

TEST_CASE("erases use the second half of the reserve only after reclaiming has fallen short") {
    ManagedDisk managed;
    REQUIRE(managed.put().value());
    managed.world.set_capacity(managed.world.used_bytes());
    while (managed.erase().value()) CHECK(managed.space.state() == SpaceState::full);
    CHECK(managed.reserve.bytes() == 64_KiB);
    managed.reclaim(false);
    CHECK(managed.erase().value());
    CHECK(managed.reserve.bytes() < 64_KiB);
}

TEST_CASE("after a failed flush an erase gets its own attempt to reclaim space before it uses the reserve") {
    ManagedDisk managed;
    REQUIRE(managed.put().value());
    managed.world.set_capacity(managed.world.used_bytes());
    const auto erase = [&] { return managed.space.handle_full_memtables(managed, managed.usage, 100, false).value(); };
    managed.space.note_flush_failed();
    CHECK(!managed.space.has_waiting_erase());
    managed.reclaim(false);
    CHECK(!erase());
    CHECK(managed.space.has_waiting_erase());
    managed.reclaim(false);
    CHECK(erase());
}

TEST_CASE("a put does not wait forever if the free space is overestimated") {
    ManagedDisk managed;
    managed.world.inject({.kind = CallKind::reserve, .os_code = EDQUOT, .for_ever = true});
    CHECK(!managed.put().value());
    CHECK(managed.space.wanted_bytes() == SpaceManager::unlimited);
    managed.reclaim(false);
    CHECK(managed.put().error() == Errc::full);
}

TEST_CASE("dropped history counts as free space before the file system reports it") {
    ManagedDisk managed;
    managed.usage.unflushed_bytes = 4_MiB;
    managed.history_bytes = 8_MiB;
    CHECK(managed.put().value());
    CHECK(managed.history_bytes == 4_MiB);
}
