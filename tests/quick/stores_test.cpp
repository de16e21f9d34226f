// Smoke tests that use every unreplicated policy and preset at least once, plus a short crash simulation.
#include <kvilt/kvilt.hpp>
#include <kvilt/log/with_history.hpp>
#include <kvilt/testing/reference_memtable.hpp>
#ifdef KVILT_WITH_LZ4
#include <kvilt/table/compression_lz4.hpp>
#endif
#ifdef KVILT_WITH_ZSTD
#include <kvilt/table/compression_zstd.hpp>
#endif

#include "../simulation/campaign.hpp"
#include "model.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using quick::check_in_memory, quick::check_on_disk, quick::Scans;

namespace {

// The compression libraries are optional.
#ifdef KVILT_WITH_LZ4
using Lz4IfInstalled = compression::Lz4;
#else
using Lz4IfInstalled = compression::None;
#endif
#ifdef KVILT_WITH_ZSTD
using ZstdIfInstalled = compression::Zstd;
#else
using ZstdIfInstalled = compression::None;
#endif

using HashedTables = assemble<memtable::Hash<>, log::WithHistory<log::Written>,
                              table::Lsm<compaction::Lazy, filter::Locator, ZstdIfInstalled, reads::Cached>,
                              partition::Single, replication::None, conflict::Expiring>;

} // namespace

TEST_CASE("presets::Memcached keeps entries that fit its budget") { check_in_memory<presets::Memcached>(); }

TEST_CASE("presets::Bitcask behaves like a map") {
    check_on_disk<presets::Bitcask>({.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}});
}

TEST_CASE("presets::SimpleKv behaves like a map") {
    check_on_disk<presets::SimpleKv, Scans::yes>({.memtable = {.entries_max = 20}});
}

TEST_CASE("presets::LevelDb behaves like a map") {
    check_on_disk<presets::LevelDb, Scans::yes>({.memtable = {.entries_max = 20}});
}

TEST_CASE("range-sharded skip lists over cached tiered SSTables behave like a map") {
    using Tables = table::Lsm<compaction::Tiered, filter::None, Lz4IfInstalled, reads::Cached>;
    check_on_disk<Store<memtable::SkipList<>, log::Buffered, Tables, partition::Range>, Scans::yes>(
        {.memtable = {.entries_max = 10}, .partition = {.splits = {"h", "p"}}});
}

TEST_CASE("hash tables over a WAL with history and compressed SSTables behave like a map") {
    check_on_disk<HashedTables>({.memtable = {.entries_max = 20}});
}

TEST_CASE("hash shards behave like a map") {
    using Sharded = Store<memtable::Reference, log::None, table::None, partition::ScatterGather<partition::HashMod>>;
    check_in_memory<Sharded, Scans::yes>({.partition = {.shards = 3}});
}

TEST_CASE("conflict::Expiring hides a value once its TTL has passed") {
    MemoryWorld world;
    auto store = HashedTables::open("store", {}, world.environment()).value();
    store.put("session", "token", {.expires_in = 1s}).value();
    CHECK(store.get("session").value() == "token");
    world.clock().advance(2s);
    CHECK(store.get("session").value() == std::nullopt);
}

TEST_CASE("an LSM store keeps every synced write through simulated crashes") {
    campaign::crash<presets::SimpleKv>({.store = {.memtable = {.entries_max = 24},
                                                  .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB},
                                                  .table = {.file_bytes_max = 8_KiB, .level_bytes_base = 16_KiB}},
                                        .actions = 100});
}
