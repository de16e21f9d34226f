// Checks each condition under which a scan may count whole SSTable blocks and files.
// docs/decisions/0115-count-rows-by-the-block.md
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <string>

namespace count_test {

using namespace kvilt;
using namespace kvilt::testing;
using Tree = test_stores::ExpiringTree;

constexpr unsigned keys = 70;
constexpr table::Options small_files{.file_bytes_max = 4_KiB, .block_bytes = 1_KiB}; // about 16 keys in 4 blocks

template <class Backend>
Result<std::uint64_t> count_in(Backend& backend, const std::string& end = "z", std::uint64_t limit = 1'000,
                               const typename Backend::ReadPoint* snapshot = nullptr) {
    auto cursor = backend.cursor({"", end}, {snapshot}, KeySpace::all);
    const std::uint64_t count = kvilt::detail::count_entries(cursor, kvilt::detail::Direction::forward, limit);
    KVILT_TRY(cursor.status());
    return count;
}

// A memtable with every key but the odd one, above an older run that keeps tombstones from being dropped.
struct OddKey {
    OddKey(std::size_t shared_bytes, unsigned position) : stem(shared_bytes, 'k'), odd(key(position)) {
        for (const std::string& outer : {key(0), std::string("z")}) store.put(outer, "").value();
        store.flush().value();
        for (unsigned n = 0; n < keys; ++n)
            if (n != position) store.put(key(n), value).value();
    }

    std::string key(unsigned n) const { return stem + std::to_string(100 + n); }
    auto& engine() { return kvilt::detail::BackendAccess::backend(store); }
    void flush_and_expect(std::uint64_t count) {
        store.flush().value();
        expect(count);
    }
    void expect(std::uint64_t count) { // the second pass uses what the first has remembered
        for (int pass = 0; pass < 2; ++pass) CHECK(count_in(engine()).value() == count);
    }

    std::string stem, odd, value = std::string(220, 'v');
    MemoryWorld world{{.file_bytes_max = 16_MiB}};
    Tree store = Tree::open("store", {.table = small_files}, world.environment()).value();
};

// Moves the odd key across every block of a file, with and without prefix compression.
void at_each_position(void (*test)(OddKey&, unsigned)) {
    for (const std::size_t shared_bytes : {1U, 80U})
        for (unsigned position = 30; position < 50; ++position) {
            INFO(shared_bytes, " shared bytes, position ", position);
            OddKey made(shared_bytes, position);
            test(made, position);
        }
}

TEST_CASE("a tombstone without an older version is not counted") {
    at_each_position([](OddKey& made, unsigned) {
        made.store.erase(made.odd).value();
        made.flush_and_expect(keys - 1);
        CHECK(made.store.stats().sstable_tombstones == 1);
    });
}

TEST_CASE("a single TTL among settled keys is counted until it expires") {
    at_each_position([](OddKey& made, unsigned) {
        made.store.put(made.odd, made.value, {.expires_in = 1h}).value();
        made.flush_and_expect(keys);
        made.world.clock().advance(2h);
        made.expect(keys - 1);
    });
}

TEST_CASE("two versions of a key in one file count once") {
    at_each_position([](OddKey& made, unsigned) {
        made.store.put(made.odd, made.value).value();
        const auto snapshot = made.store.snapshot();
        made.store.put(made.odd, made.value).value();
        made.flush_and_expect(keys);
    });
}

TEST_CASE("a count respects snapshots, bounds, limits and newer erases within a settled block") {
    at_each_position([](OddKey& made, unsigned position) {
        auto& engine = made.engine();
        const auto before = engine.take_snapshot();
        made.store.put(made.odd, made.value).value();
        made.flush_and_expect(keys);
        CHECK(count_in(engine, "z", keys, &before).value() == keys - 1);
        CHECK(count_in(engine, made.odd).value() == position);
        CHECK(count_in(engine, "z", position).value() == position);
        made.store.erase(made.odd).value();
        made.expect(keys - 1);
        const Range erased{made.key(position + 16), made.key(position + 18)};
        engine.commit(kvilt::detail::range_tombstones(erased), Always(), {}).value();
        made.expect(keys - 3);
        engine.release_snapshot(before);
    });
}

TEST_CASE_TEMPLATE("a count covers every shard and reports each failed read", S, test_stores::RangeShards<Tree>,
                   test_stores::MergedShards<Tree>) {
    const std::string stem(80, 'k');
    typename S::Options options{.table = small_files};
    if constexpr (requires { options.partition.splits; })
        options.partition.splits = {"a", stem + "140"};
    else
        options.partition.shards = 2;
    MemoryWorld world({.file_bytes_max = 16_MiB});
    auto writer = S::open("store", options, world.environment()).value();
    for (unsigned n = 0; n < keys; ++n) writer.put(stem + std::to_string(100 + n), std::string(220, 'v')).value();
    writer.flush().value();
    writer.close().value();
    options.read_only = true;
    for (std::uint64_t call = 1;; ++call) {
        auto store = S::open("store", options, world.environment()).value();
        auto& backend = kvilt::detail::BackendAccess::backend(store);
        const std::uint64_t before = world.calls(CallKind::read);
        world.inject({.kind = CallKind::read, .call = call});
        const auto counted = count_in(backend, stem + "168");
        const bool is_reached = world.calls(CallKind::read) - before >= call;
        world.clear_faults();
        CHECK((counted.ok() ? *counted == 68 : is_reached));
        CHECK(count_in(backend, stem + "168").value() == 68);
        if (!is_reached) break;
    }
}

} // namespace count_test
