// Tests stores whose files are damaged while they are open, after every byte has been read and verified once.
#include <kvilt/database.hpp>
#include <kvilt/default_store.hpp>
#include <kvilt/presets.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <string>

namespace late_damage {

using namespace kvilt;
using namespace kvilt::testing;

constexpr int count = 3'000;
std::string key_of(int n) { return "key" + std::to_string(10'000 + n); }
std::string value_of(int n) { return std::string(100, static_cast<char>('a' + n % 26)) + key_of(n); }

// Returns the number of reads that failed.
int check_reads(const auto& store) {
    int wrong = 0, failed = 0;
    for (int n = 0; n < count; ++n) {
        const auto value = store.get(key_of(n));
        failed += !value.ok();
        wrong += value.ok() ? value.value() != value_of(n) : value.error() != Errc::corruption;
    }
    CHECK(wrong == 0);
    return failed;
}

// The stride is prime, so the damage hits keys, values, lengths, filters and indexes.
void damage_all_files(MemoryWorld& world) {
    const auto names = world.files().list("db").value();
    for (const std::string& name : names)
        if (name.starts_with("log-") || name.starts_with("table-"))
            for (std::uint64_t at = 0; world.flip("db/" + name, at, 1); at += 211) {
            }
}

// Returns the number of reads that failed after the damage.
template <bool has_tables>
int check_late_damage(MemoryWorld& world, auto store) {
    for (int n = 0; n < count; ++n) {
        store.put(key_of(n), value_of(n)).value();
        if constexpr (has_tables)
            if (n == count - 100) store.flush().value(); // the rest stays in the WAL
    }
    REQUIRE(check_reads(store) == 0);
    damage_all_files(world);
    const int failed = check_reads(store);
    CHECK(world.calls(CallKind::map) == 0); // an unreadable page of a mapping would end the process
    return failed;
}

using Durable = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<>>;

TEST_CASE_TEMPLATE("damage after the first read never gives a wrong answer", S, Durable, DefaultStore,
                   presets::SimpleKv, presets::LevelDb, presets::Bitcask) {
    MemoryWorld world;
    typename S::Options options;
    constexpr bool has_cache = S::provides.has(Capability::sstables);
    if constexpr (has_cache) options.table.cache_bytes_max = 64_KiB;
    const int failed = check_late_damage<has_cache>(world, S::open("db", options, world.environment()).value());
    CHECK((failed > 0) == has_cache);
}

TEST_CASE("damage after the first read never gives a wrong answer in a Database") {
    MemoryWorld world;
    const Environment environment = world.environment();
    DatabaseOptions options{.environment = &environment};
    SUBCASE("with default options") {}
    SUBCASE("if the cache is too small for the data") { options.cache_bytes_max = 64_KiB; }
    const int failed = check_late_damage<true>(world, Database::open("db", options).value());
    CHECK((failed > 0) == (options.cache_bytes_max == 64_KiB));
}

} // namespace late_damage
