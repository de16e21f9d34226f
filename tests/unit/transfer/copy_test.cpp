// Tests copying one store to another while the source changes and machines fail.
#include <kvilt/copy.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../seed.hpp"
#include <atomic>
#include <map>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

using Old = test_stores::SharedFeedTree;
using New = test_stores::HashShards<test_stores::ExpiringTree>;

struct Order {
    std::string user;
    int id = 0;
    int cents = 0;
};
using Orders = Table<Order, PrimaryKey<&Order::user, &Order::id>, Index<&Order::cents>>;

template <class S>
S open(MemoryWorld& world, const char* directory = "store") {
    typename S::Options options{.memtable = {.entries_max = 500}};
    if constexpr (requires { options.partition.shards; }) options.partition.shards = 3;
    return S::open(directory, options, world.environment()).value();
}

// All that a store has, with deadlines, also the rows of its maps, tables and indexes.
template <class S>
std::map<std::string, std::string> content(S& store) {
    std::map<std::string, std::string> pairs;
    auto& node = kvilt::detail::BackendAccess::backend(store);
    const Bytes hidden = detail::collections::copy_state_key;
    for (std::size_t shard = 0; shard < detail::collections::shard_count(node); ++shard) {
        auto rows = detail::collections::shard_cursor(node, shard, all());
        while (rows.next())
            if (rows.key() != hidden)
                pairs[std::string(rows.key())] = std::string(rows.cell().stamp) + std::string(rows.value());
        rows.status().value();
    }
    return pairs;
}

// A program that changes everything that a store can have.
class Program {
public:
    Program(Old& store, std::uint64_t seed)
        : store_(store), seed_(seed), names_(Map<int, std::string>::open(store, "names").value()),
          orders_(Orders::open(store, "orders").value()) {}

    void write() {
        const std::uint64_t draw = mix(seed_, ++writes_);
        const int number = static_cast<int>(draw >> 8) & 1'023;
        const std::string key = std::to_string(number);
        const std::string value = std::to_string(writes_) + std::string(draw % 97, '.');
        switch (draw % 256) {
        case 0:
            return store_.erase_range(range(key, key + "5")).value();
        case 1:
            return names_.erase(names_.query().at_least(number).less_than(number + 200)).value(); // a range tombstone
        case 2:
            return orders_.erase(orders_.query("user" + key.substr(0, 1))).value();
        default:
            break;
        }
        switch (draw % 8) {
        case 0:
            return store_.erase(key).value();
        case 1:
            return names_.erase(number).value();
        case 2:
            return names_.put(number, value).value();
        case 3:
            return orders_.put({"user" + key.substr(0, 1), number % 50, number}).value();
        case 4:
            return store_.put(key, value, {.expires_in = 10'000h}).value();
        case 5: {
            Batch batch;
            batch.put(key, value);
            batch.erase(std::to_string(number / 2));
            batch.in(names_).put(number, value).value();
            return store_.apply(batch).value();
        }
        default:
            return store_.put(key, value).value();
        }
    }

private:
    Old& store_;
    std::uint64_t seed_;
    std::uint64_t writes_ = 0;
    Map<int, std::string, Old> names_;
    std::remove_cvref_t<decltype(Orders::open(std::declval<Old&>(), "").value())> orders_;
};

struct MachineFailed {};

} // namespace

TEST_CASE("a copy includes all collections and TTLs and requires an empty target") {
    MemoryWorld world;
    auto old = open<Old>(world, "old");
    Program program(old, seed());
    for (int n = 0; n < 5'000; ++n) program.write();
    auto moved = open<New>(world, "new");
    std::uint64_t parts = 0;
    const CopyOptions options{.memory_bytes_max = 10'000, .on_progress = [&](const CopyProgress&) { ++parts; }};
    const CopyProgress copied = copy(old, moved, options).value();
    const auto expected = content(old);
    CHECK(copied.entries == expected.size() - 3); // all but the catalogue: its root and two entries
    CHECK(parts > 10);
    CHECK(content(moved) == expected);
    CHECK(Orders::open(moved, "orders").value().verify().value() > 0);
    CHECK(copy(old, moved).error() == Errc::exists);
    auto other = open<New>(world, "other");
    other.put("a", "1").value();
    CHECK(copy(old, other).error() == Errc::exists);
    CHECK(LiveCopy(old, other).catch_up().error() == Errc::exists);
}

TEST_CASE("an offline copy fails for good if its source is written to") {
    MemoryWorld world;
    auto old = open<Old>(world, "old");
    auto moved = open<New>(world, "new");
    old.put("key", "copied").value();
    const auto overwrite = [&](const CopyProgress&) { old.put("key", "missed").value(); };
    CHECK(copy(old, moved, {.on_progress = overwrite}).error() == Errc::conflict);
    CHECK(copy(old, moved).error() == Errc::exists);
}

TEST_CASE("a live copy converges despite concurrent writes and a failure of either machine") {
    for (std::uint64_t run = 0; run < 12; ++run) {
        const std::uint64_t run_seed = mix(seed(), run);
        CAPTURE(run);
        MemoryWorld old_world;
        auto old = open<Old>(old_world);
        Program program(old, run_seed);
        for (int n = 0; n < 2'000; ++n) program.write();

        auto world = std::make_unique<MemoryWorld>(MemoryWorld::Options{.seed = seed()});
        std::unique_ptr<MemoryWorld> after; // what a crash has left
        for (std::uint64_t failures = 0, finished = 0; finished == 0; ++failures) {
            if (after) world = std::exchange(after, nullptr);
            auto moved = open<New>(*world);
            const std::uint64_t draw = mix(run_seed, 1'000 + failures);
            if (failures < 10)
                world->on_call([&, left = 1 + draw % 300](const Call& call) mutable {
                    if (!call.done && left != 0 && --left == 0)
                        after = draw % 3 == 0 ? world->kill() : world->crash(CrashChoice::seeded(draw, 50));
                });
            const auto write_more = [&](const CopyProgress&) {
                if (after) throw MachineFailed();
                for (std::uint64_t n = 0; n < draw % 40; ++n) program.write();
            };
            try {
                LiveCopy move(old, moved, {.memory_bytes_max = 1 + draw % 20'000, .on_progress = write_more});
                move.catch_up().value();
                for (int n = 0; n < 30; ++n) program.write();
                LiveCopy(old, moved).catch_up().value();
                finished = after == nullptr;
                if (finished) CHECK(content(moved) == content(old));
            } catch (const MachineFailed&) { // open the store that is left
            }
        }
    }
}

TEST_CASE("catch_up() returns even if a new commit arrives for every commit that it copies") {
    MemoryWorld world;
    auto old = open<Old>(world, "old");
    auto moved = open<New>(world, "new");
    old.put("key", "0").value();
    constexpr int writes_max = 1'000;
    int writes = 0;
    const auto write_more = [&](const CopyProgress&) {
        if (writes < writes_max) old.put("key", std::to_string(++writes)).value();
    };
    LiveCopy move(old, moved, {.memory_bytes_max = 1, .on_progress = write_more});
    CHECK(move.catch_up().value().changes > 0);
    CHECK(writes < writes_max);
}

TEST_CASE("a live copy keeps up with a busy thread") {
    MemoryWorld world;
    auto old = open<Old>(world, "old");
    auto moved = open<New>(world, "new");
    // The writer gets a quota per round. Otherwise the backlog grows with every round if the scheduler favours it.
    constexpr int quota = 1'000;
    std::atomic<int> allowed = quota;
    std::atomic<int> written = 0;
    std::jthread busy([&](const std::stop_token& stop) {
        Program program(old, seed());
        while (!stop.stop_requested()) {
            for (; written < allowed; ++written) program.write();
            std::this_thread::yield();
        }
    });
    while (written < quota) std::this_thread::yield();
    LiveCopy move(old, moved, {.memory_bytes_max = 10'000});
    for (int n = 0; n < 5; ++n) {
        const int before = written;
        allowed = before + quota;
        while (written == before) std::this_thread::yield();
        move.catch_up().value();
    }
    busy.request_stop();
    busy.join();
    CHECK(move.finish().value().changes > 0);
    CHECK(move.catch_up().error() == Errc::exists); // it would overwrite what the program writes from now on
    CHECK(LiveCopy(old, moved).catch_up().error() == Errc::exists);
    CHECK(content(moved) == content(old));
}
