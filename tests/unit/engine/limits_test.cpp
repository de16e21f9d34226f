// Checks that files and data structures stay small however long a store is used.
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Ring = test_stores::ArtLog;
using Shards = test_stores::RangeShards<test_stores::ArtInMemory>;
using ShardsOnDisk = test_stores::RangeShards<test_stores::ArtLog>;

} // namespace

TEST_CASE("a small container shrinks the default sizes of an LSM store but not the chosen ones") {
    using P = detail::BackendIn<test_stores::Tree>::Policies;
    const auto fitted = [](detail::engine::EngineOptions<P> options, std::uint64_t limit) {
        detail::engine::fit_defaults_to_memory<P>(options, limit);
        return std::pair(options.memtable.bytes_max, options.table.cache_bytes_max);
    };
    CHECK(fitted({}, ~std::uint64_t{0}) == std::pair(64_MiB, 64_MiB));
    CHECK(fitted({}, 2_GiB) == std::pair(64_MiB, 64_MiB));
    CHECK(fitted({}, 192_MiB) == std::pair(8_MiB, 24_MiB));
    CHECK(fitted(detail::engine::options_per_shard<P>({}, 4), 192_MiB) == std::pair(2_MiB, 6_MiB));
    detail::engine::EngineOptions<P> chosen;
    chosen.memtable.bytes_max = 32_MiB;
    CHECK(fitted(chosen, 192_MiB) == std::pair(32_MiB, 24_MiB));
    CHECK(fitted({}, 1).first >= 64_KiB);

    for (const std::size_t budget : {std::size_t{0}, std::size_t{32_MiB}}) {
        detail::engine::EngineOptions<P> options;
        options.memory_bytes_max = budget;
        detail::engine::fit_defaults_to_memory<P>(options, 128_MiB);
        CHECK(options.table.file_bytes_max == 8_MiB);
        CHECK(options.work_bytes_max == (budget == 0 ? 16_MiB : 8_MiB));
    }
}

TEST_CASE("the manifest does not grow with the number of freed segments") {
    MemoryWorld world;
    auto store = Ring::open("store", {.log = {.segment_bytes_min = 4096}}, world.environment()).value();
    for (int i = 0; i < 20'000; ++i) store.put("key" + std::to_string(i % 10), std::string(500, 'v')).value();
    REQUIRE(store.stats().cleaned_segments > 50);
    const auto manifest = detail::engine::Manifest::read(world.environment(), "store").value();
    CHECK(manifest.state().log.freed.size() < 8);
    const auto next = world.kill();
    auto again = Ring::open("store", {}, next->environment()).value();
    CHECK(again.stats().memtable_keys == 10);
}

TEST_CASE("a batch that writes one key many times leaves only the last version") {
    constexpr int times = 100'000;
    using EnginePolicies =
        detail::engine::EnginePolicies<memtable::Art<>, log::Mapped, table::None, conflict::Overwrite>;
    MemoryWorld world;
    const auto engine = detail::engine::Engine<EnginePolicies>::open({}, "store", world.environment()).value();
    const auto head = [&] {
        const kvilt::detail::MutexLock lock(engine->state().writer);
        return engine->state().active->index.find("key");
    };
    engine->write("key", "before", Always(), {}).value();
    const Sequence at = engine->take_snapshot();
    Batch batch;
    for (int i = 0; i < times; ++i) batch.put("key", std::to_string(i));
    engine->commit(batch, Always(), {}).value();
    CHECK(head()->value() == std::to_string(times - 1));
    CHECK(head()->older()->value() == "before"); // the version that the snapshot sees
    CHECK(head()->older()->older() == nullptr);
    engine->release_snapshot(at);
    engine->compact().value();
    CHECK(head()->value() == std::to_string(times - 1));
    CHECK(head()->older() == nullptr);
    CHECK(engine->state().log->memory_bytes() < 1_MiB);
}

TEST_CASE("shards in memory share one memory budget") {
    const Shards::Options options{.partition = {.splits = {"b", "c", "d"}}, .memory_bytes_max = 4_MiB};
    auto store = Shards::open(options).value();
    for (const char* shard : {"a", "b", "c", "d"})
        for (int i = 0; i < 100'000 && store.put(shard + std::to_string(i), std::string(100, 'v')); ++i) {
        }
    CHECK(store.stats().memory_bytes() < 5_MiB);
}

TEST_CASE("a memory budget that is too small for the shards is rejected") {
    MemoryWorld world;
    const partition::Range::Options splits{.splits = {"b", "c", "d"}};
    for (const std::size_t budget : {std::size_t{3}, 2_MiB}) {
        auto on_disk =
            ShardsOnDisk::open("store", {.partition = splits, .memory_bytes_max = budget}, world.environment());
        REQUIRE(!on_disk);
        CHECK(on_disk.error() == Errc::invalid_option);
        auto in_memory = Shards::open({.partition = splits, .memory_bytes_max = budget});
        REQUIRE(!in_memory);
        CHECK(in_memory.error() == Errc::invalid_option);
    }
}

namespace {

std::size_t bytes_of_logs(const Environment& environment) {
    std::size_t bytes = 0;
    const auto names = environment.files->list("store").value();
    for (const std::string& name : names) {
        if (!name.starts_with("log-")) continue;
        bytes += environment.files->open("store/" + name, OpenMode::read).value()->size().value();
    }
    return bytes;
}

template <class Store>
void fill_with(Store& store, std::size_t bytes) {
    for (std::size_t at = 0; at < bytes / 1000; ++at) store.put(std::to_string(at), std::string(1000, 'v')).value();
}

} // namespace

TEST_CASE_TEMPLATE("after a flush almost no log is left even if many segments were kept for reuse before", Threads,
                   threads::One, threads::Many) {
    using Tables = Store<memtable::Art<Threads>, log::Mapped, table::Lsm<>>;
    MemoryWorld world;
    const Environment environment = world.environment(); // a thread could still be deleting files after flush()
    auto store = Tables::open("store", {.memtable = {.bytes_max = 8_MiB}}, environment).value();
    fill_with(store, 24'000'000);
    world.run_pending();
    CHECK(bytes_of_logs(environment) >= 8_MiB);
    store.flush().value();
    CHECK(bytes_of_logs(environment) <= 3_MiB); // one eighth of the size of the tables
    store.put("late", "value").value();
    CHECK(store.get("late").value() == "value");
}

TEST_CASE("a closed store has no empty log files") {
    MemoryWorld world;
    auto store = test_stores::Tree::open("store", {.memtable = {.bytes_max = 1_MiB}}, world.environment()).value();
    fill_with(store, 4'000'000);
    const std::size_t busy = bytes_of_logs(world.environment());
    store.close().value();
    CHECK(bytes_of_logs(world.environment()) < busy);
    CHECK(bytes_of_logs(world.environment()) <= 1_MiB);
}

TEST_CASE("the edits of a large manifest do not fill a small disk") {
    MemoryWorld world({.capacity_bytes = 1_MiB});
    world.files().create_directory("store").value();
    auto manifest = kvilt::detail::engine::Manifest::create(world.environment(), "store", {}).value();
    const std::string long_key(1_KiB, 'k');
    for (std::uint64_t number = 1; number <= 1'000; ++number) { // the live part is a fifth of the disk
        kvilt::detail::engine::ManifestEdit edit;
        edit.tables.added.push_back({.number = number, .run = number, .key_first = long_key, .key_last = long_key});
        if (number > 50) edit.tables.removed.push_back(number - 50);
        manifest.append(std::move(edit)).value();
        REQUIRE(manifest.bytes() < 512_KiB);
    }
}
