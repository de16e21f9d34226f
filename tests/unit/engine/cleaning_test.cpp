// Tests which records the log cleaner may drop and which it must copy in stores without SSTables.
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../stores.hpp"
#include <atomic>
#include <map>
#include <random>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Ring = test_stores::ArtLog;

constexpr Ring::Options small_segments{.log = {.segment_bytes_min = 4096}};

std::string name(int i) { return "key" + std::to_string(i); }

// Overwrites one key. About 120 records fill a segment.
template <class S>
void churn(S& store, int records) {
    for (int i = 0; i < records; ++i) store.put("churn", std::string(500, 'c')).value();
}

// The number of syncs for 1,000 puts to a store with 150 KB of live data.
template <class S>
double syncs_per_thousand_puts(typename S::Options options = {}) {
    MemoryWorld world;
    auto store = S::open("store", options, world.environment()).value();
    const auto overwrite = [&](int puts) {
        for (int i = 0; i < puts; ++i) store.put(name(i % 500), std::string(300, 'v')).value();
        return static_cast<double>(world.calls(CallKind::sync) + world.calls(CallKind::sync_directory));
    };
    const double before = overwrite(20'000);
    const std::uint64_t stalls = store.stats().stalls;
    const double after = overwrite(40'000);
    CHECK(store.stats().stalls > stalls); // the writer waits for the device
    CHECK(store.stats().disk_bytes() < 96 * options.log.segment_bytes_min);
    return (after - before) / 40;
}

// The address of a value in the store.
template <class S>
const void* address_of_value(const S& store, const std::string& key) {
    const void* place = nullptr;
    CHECK(store.view(key, [&](Bytes value) { place = value.data(); }).value());
    return place;
}

} // namespace

TEST_CASE("a small on-disk store rarely waits for the disk and less often with larger segments") {
    CHECK(syncs_per_thousand_puts<test_stores::ArtLog>() < 2);
    CHECK(syncs_per_thousand_puts<test_stores::HashLog>() < 2);
    CHECK(syncs_per_thousand_puts<test_stores::BufferedLog>() < 2);
    CHECK(syncs_per_thousand_puts<test_stores::ArtLog>({.log = {.segment_bytes_min = 16_KiB}}) > 3);
    CHECK(syncs_per_thousand_puts<test_stores::ArtLog>({.log = {.segment_bytes_min = 256_KiB}}) < 1);
}

TEST_CASE("a writer does not help to free a cleaned segment until the active segment is nearly full") {
    MemoryWorld world; // its worker runs only in run_pending()
    auto store =
        test_stores::SharedHashLog::open("store", {.log = {.segment_bytes_min = 4096}}, world.environment()).value();
    constexpr std::uint64_t keys = 6000;
    const std::string value(4000, 'v');
    std::size_t peak_bytes = 0;
    for (std::uint64_t n = 0; n < 4 * keys; ++n) {
        store.put(name(static_cast<int>(n < keys ? n : mix(n) % keys)), value).value();
        if (n % 16 == 0) peak_bytes = std::max(peak_bytes, store.stats().disk_bytes());
    }
    const Stats stats = store.stats();
    CHECK(stats.stalls < 3 * stats.cleaned_segments);
    CHECK(peak_bytes < 2 * stats.live_bytes + 384_KiB);
}

TEST_CASE("a large value is not copied while small values in the same log are cleaned") {
    Store<memtable::Art<>> store;
    const std::string large(8_MiB, 'l');
    for (const char* key : {"large 1", "large 2", "large 3"}) {
        churn(store, 1000);
        store.put(key, large).value();
    }
    const void* const first = address_of_value(store, "large 1");
    const void* const third = address_of_value(store, "large 3");
    churn(store, 100'000);
    store.erase("large 2").value();
    store.compact().value();
    CHECK(store.stats().log_bytes < 20_MiB);
    churn(store, 100'000);
    CHECK(address_of_value(store, "large 1") == first);
    CHECK(address_of_value(store, "large 3") == third);
    CHECK(store.get("large 1").value() == large);
}

TEST_CASE("an erased large value stays erased even though cleaning never copied it") {
    MemoryWorld world({.file_bytes_max = 4_MiB});
    std::unique_ptr<MemoryWorld> next;
    {
        auto store = Ring::open("ring", small_segments, world.environment()).value();
        store.put("large", std::string(1_MiB, 'l')).value();
        store.put("stays", std::string(1_MiB, 's')).value();
        churn(store, 10'000);
        store.erase("large").value();
        next = world.kill();
    }
    for (int round = 0; round < 30; ++round) {
        auto store = Ring::open("ring", small_segments, next->environment()).value();
        REQUIRE(!store.get("large").value());
        REQUIRE(store.get("stays").value() == std::string(1_MiB, 's'));
        churn(store, 150);
        next = round % 2 == 0 ? next->kill() : next->crash(CrashChoice::seeded(static_cast<std::uint64_t>(round), 50));
    }
}

TEST_CASE("an erased key stays erased when cleaning copies its old value past the tombstone for a snapshot") {
    // The process dies when the cleaner has copied the values behind the tombstones, but not yet the tombstones behind
    // the values.
    for (int gap = 50; gap <= 250; gap += 50)
        for (int carried = 50; carried <= 250; carried += 50) {
            CAPTURE(gap);
            CAPTURE(carried);
            MemoryWorld world;
            std::unique_ptr<MemoryWorld> next;
            {
                auto store = Ring::open("ring", small_segments, world.environment()).value();
                for (int i = 0; i < 20; ++i) store.put(name(i), "old").value();
                const auto snapshot = store.snapshot();
                churn(store, 1000); // so that all segments are reused once
                churn(store, gap);
                for (int i = 0; i < 20; ++i) store.erase(name(i)).value();
                churn(store, carried);
                for (int i = 0; i < 20; ++i) REQUIRE(snapshot.get(name(i)).value() == "old");
                next = world.kill();
            }
            for (int round = 0; round < 25; ++round) {
                auto store = Ring::open("ring", small_segments, next->environment()).value();
                for (int i = 0; i < 20; ++i) REQUIRE(!store.get(name(i)).value());
                churn(store, 15);
                next = next->kill();
            }
            auto store = Ring::open("ring", small_segments, next->environment()).value();
            store.compact().value(); // removes the values first and then the tombstones
            store.compact().value();
            REQUIRE(store.stats().memtable_keys == 1);
        }
}

TEST_CASE("a version that no reader can see is unlinked when its successor is written") {
    using EnginePolicies =
        detail::engine::EnginePolicies<memtable::Hash<>, log::Written, table::None, conflict::Overwrite>;
    MemoryWorld world;
    const auto engine = detail::engine::Engine<EnginePolicies>::open({}, "store", world.environment()).value();
    const auto put = [&](Bytes value) {
        engine->write("key", value, Always(), {}).value();
        const kvilt::detail::MutexLock lock(engine->state().writer);
        return engine->state().active->index.find("key");
    };
    put("first");
    const LogRecord* const second = put("second");
    CHECK(second->older() == nullptr);
    const Sequence at = engine->take_snapshot();
    const LogRecord* const third = put("third");
    CHECK(third->older() != second); // so its segment can be freed
    CHECK(third->older()->value() == "second");
    engine->release_snapshot(at);
    CHECK(put("fourth")->older() == nullptr);
    CHECK(engine->stats().snapshot_bytes == 0);
}

TEST_CASE("cleaning keeps the versions that a snapshot sees and drops all others") {
    Store<memtable::Art<>> store;
    for (int i = 0; i < 1000; ++i) store.put(name(i), "first").value();
    auto snapshot = store.snapshot();
    const std::uint64_t rounds = fewer_if_sanitized(200);
    for (std::uint64_t round = 1; round <= rounds; ++round)
        for (int i = 0; i < 1000; ++i) store.put(name(i), "round " + std::to_string(round)).value();
    for (int i = 0; i < 1000; ++i) {
        REQUIRE(snapshot.get(name(i)).value() == "first");
        REQUIRE(store.get(name(i)).value() == "round " + std::to_string(rounds));
    }
    CHECK(store.stats().log_bytes < 2_MiB); // 200,000 records of 64 bytes were written
}

TEST_CASE("a store uses almost no memory after all keys are erased") {
    auto store = Store<memtable::Hash<>>();
    const int keys = static_cast<int>(fewer_if_sanitized(100'000));
    for (int i = 0; i < keys; ++i) store.put(name(i), std::string(100, 'v')).value();
    for (int i = 0; i < keys; ++i) store.erase(name(i)).value();
    store.compact().value();
    CHECK(store.stats().memtable_keys == 0);
    CHECK(store.stats().memory_bytes() < 1_MiB);
}

TEST_CASE("a cache stays within its budget and keeps recently used entries") {
    Store<memtable::Cache<>> cache{{.memtable = {.bytes_max = 1_MiB}}};
    const int keys = static_cast<int>(fewer_if_sanitized(200'000));
    for (int i = 0; i < keys; ++i) {
        cache.put(name(i), std::string(100, 'v')).value();
        if (i % 50 == 0) (void)cache.get("key7").value();
        REQUIRE(cache.stats().memory_bytes() <= 1_MiB);
    }
    CHECK(cache.get("key7").value());
    CHECK(!cache.get("key8").value());
    CHECK(cache.get(name(keys - 1)).value());
    const auto refused = cache.put("large", std::string(2_MiB, 'x'));
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::full);
}

TEST_CASE("a full cache spends most of its budget on entries") {
    Store<memtable::Cache<>> cache{{.memtable = {.bytes_max = 1_MiB}}};
    for (int i = 0; i < 20'000; ++i) cache.put(name(i), std::string(400, 'v')).value();
    CHECK(cache.stats().memtable_keys * LogRecord::bytes_for(0, 8, 400) > 1_MiB / 100 * 84);
}

TEST_CASE("a cache whose segments are cut from huge pages stays within its budget") {
    Store<memtable::Cache<>> cache{{.memtable = {.bytes_max = 32_MiB}}};
    const auto value_of = [](int i) { return std::string(i % 100 == 0 ? 300'000 : 20'000, static_cast<char>(i)); };
    for (int i = 0; i < 4000; ++i) {
        cache.put(name(i), value_of(i)).value();
        if (i % 20 == 0) REQUIRE(cache.get(name(i)).value() == value_of(i));
        REQUIRE(cache.stats().memory_bytes() <= 32_MiB);
    }
    for (const int i : {20, 100, 3999}) CHECK(cache.get(name(i)).value() == value_of(i));
    CHECK(cache.stats().live_bytes > 27_MiB);
}

TEST_CASE("a scan does not displace the entries of a cache that were used or came back") {
    Store<memtable::Cache<>> cache{{.memtable = {.bytes_max = 256_KiB}}};
    const auto fill = [&](int from, int count) {
        for (int i = from; i < from + count; ++i) cache.put(name(i), std::string(100, 'v')).value();
    };
    const auto present = [&](int from, int count) {
        int found = 0;
        for (int i = from; i < from + count; ++i) found += cache.get(name(i)).value().has_value();
        return found;
    };
    fill(0, 900);
    CHECK(present(0, 900) == 900);
    fill(1000, 1000);
    CHECK(present(1000, 100) < 5); // fingerprints can collide
    fill(1000, 100);
    fill(10'000, 10'000);
    CHECK(present(0, 900) == 900);
    CHECK(present(1000, 100) > 50);
}

TEST_CASE("a cache that is mostly garbage evicts nothing") {
    Store<memtable::Cache<>> cache{{.memtable = {.bytes_max = 256_KiB}}};
    for (int i = 0; i < 300; ++i) cache.put(name(i), std::string(100, 'v')).value();
    churn(cache, 3000);
    cache.compact().value();
    CHECK(cache.stats().memtable_keys == 301);
}

TEST_CASE("a cache stays within its budget and returns no stale value under every kind of write") {
    for (const std::size_t budget : {64_KiB, 300_KiB, 2_MiB}) {
        Store<memtable::Cache<>> cache{{.memtable = {.bytes_max = budget}}};
        std::map<std::string, std::string> model;
        std::mt19937 random(1);
        const auto some_key = [&] { return name(static_cast<int>(random() % (1 + random() % (budget / 40)))); };
        for (std::size_t n = 0; n < fewer_if_sanitized(20'000); ++n) {
            const std::string key = some_key();
            const std::size_t size_max = random() % 300 == 0 ? budget / 4 : n / 2500 % 2 == 0 ? 8 : 1500;
            const std::string value(random() % size_max, static_cast<char>('a' + n % 26));
            const auto found = cache.get(key).value();
            if (found) REQUIRE(*found == model.at(key));
            if (n % 10 == 0) {
                cache.erase(key).value();
                model.erase(key);
            } else if (n % 500 == 1) {
                Batch batch;
                for (std::size_t i = random() % (budget / 400); i > 0; --i) {
                    const std::string other = some_key();
                    batch.put(other, model[other] = "b");
                }
                cache.apply(batch).value();
            } else {
                cache.put(key, model[key] = value).value();
                REQUIRE(cache.get(key).value() == value);
            }
            if (n % 7001 == 0) cache.compact().value();
            REQUIRE(cache.stats().memory_bytes() <= budget);
        }
    }
}

TEST_CASE("a cache evicts while other threads read, and a stalled reader does not empty it") {
    Store<memtable::Cache<threads::Many>> cache{{.memtable = {.bytes_max = 512_KiB}}};
    const auto value_of = [](int i) { return name(i) + std::string(200, 'v'); };
    for (int i = 0; i < 100; ++i) cache.put(name(i), value_of(i)).value();
    std::atomic<bool> done = false, intact = true;
    std::thread reader([&] {
        for (int i = 0; !done; i = (i + 7) % 3000) {
            if (const auto found = cache.get(name(i)).value(); found && *found != value_of(i)) intact = false;
            std::this_thread::yield();
        }
    });
    for (int i = 0; i < 10'000; ++i) cache.put(name(i % 3000), value_of(i % 3000)).value();
    done = true;
    reader.join();
    CHECK(intact);
    cache.compact().value(); // the race decides how much of the main queue is left as overwritten records

    const auto write_meanwhile = [&](Bytes value) {
        std::thread([&] {
            for (int i = 3000; i < 6000; ++i) cache.put(name(i), value_of(i)).value();
        }).join();
        CHECK(value == "stalled");
    };
    cache.put("reader", "stalled").value();
    CHECK(cache.view("reader", write_meanwhile).value());
    CHECK(cache.stats().memtable_keys > 1000);
    for (int i = 0; i < 100; ++i) cache.put(name(i), value_of(i)).value();
    CHECK(cache.stats().memory_bytes() <= 512_KiB);
}

TEST_CASE("an erased key leaves the index immediately unless a snapshot sees it and never reappears") {
    using EnginePolicies =
        detail::engine::EnginePolicies<memtable::Hash<>, log::Written, table::None, conflict::Overwrite>;
    MemoryWorld world;
    const auto engine = detail::engine::Engine<EnginePolicies>::open({}, "store", world.environment()).value();
    const auto head_of = [&](Bytes key) {
        const kvilt::detail::MutexLock lock(engine->state().writer);
        return engine->state().active->index.find(key);
    };
    for (const char* key : {"seen", "unseen", "batched"}) engine->write(key, "value", Always(), {}).value();
    engine->write("unseen", std::nullopt, Always(), {}).value();
    CHECK(head_of("unseen") == nullptr);
    Batch batch;
    batch.erase("batched");
    batch.put("batched", "again");
    engine->commit(batch, Always(), {}).value();
    CHECK(head_of("batched")->value() == "again");
    const Sequence at = engine->take_snapshot();
    engine->write("seen", std::nullopt, Always(), {}).value();
    CHECK(head_of("seen")->kind() == RecordKind::tombstone);
    CHECK(kvilt::detail::view_value(*engine, "seen", {&at}, [](Bytes value) { CHECK(value == "value"); }).value());
    engine->release_snapshot(at);

    const auto next = world.kill();
    const auto again = detail::engine::Engine<EnginePolicies>::open({}, "store", next->environment()).value();
    for (const char* key : {"seen", "unseen"})
        CHECK_FALSE(kvilt::detail::view_value(*again, key, {}, [](Bytes) {}).value());
    again->compact().value();
    again->compact().value();
    CHECK(again->stats().memtable_keys == 1);
}

TEST_CASE("an index frees its old memory when it grows and shrinks when most keys are erased") {
    // With 110,000 keys, one hash seed in 40 needs another 2 MiB chunk.
    constexpr std::size_t keys = 100'000;
    Store<memtable::Hash<threads::Many>> store;
    for (std::size_t i = 0; i < keys; ++i) store.put(std::to_string(i), std::string(100, 'v')).value();
    const std::size_t full = store.stats().memtable_bytes;
    CHECK(full < 4_MiB); // it would exceed 5 MiB if the old buckets still existed
    for (std::size_t i = 0; i < keys / 5 * 4; ++i) store.erase(std::to_string(i)).value();
    CHECK(store.stats().memtable_keys == keys / 5);
    CHECK(store.stats().memtable_bytes < full / 5 * 3);
}
