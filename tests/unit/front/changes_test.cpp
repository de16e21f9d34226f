// Tests the change feed. See also tests/simulation/kill_changes_test.cpp.
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../error_of.hpp"
#include <algorithm>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>;
using Cleaned = assemble<memtable::Art<>, log::WithHistory<log::Written>>;
using Tree = assemble<memtable::Art<>, log::WithHistory<log::Written>, table::Lsm<>>;
using CleanedWithout = test_stores::ArtLog;

struct Order {
    std::string user;
    int id = 0;
    int cents = 0;
};

std::string text(const Change& change) {
    if (change.erased_up_to)
        return "[" + std::string(change.key) + "," + std::string(*change.erased_up_to).substr(0, 1) + ") ";
    return std::string(change.key) + "=" + std::string(change.value.value_or("-")) + " ";
}
std::string text(const Commit& commit) {
    std::string changes;
    for (const Change& change : commit) changes += text(change);
    return changes;
}

// All that a feed has to show now, one commit a line.
template <class Feed>
std::string rest(Feed& feed) {
    std::string commits;
    while (const auto commit = feed.next().value()) commits += text(*commit) + "\n";
    return commits;
}

template <class S>
S open(MemoryWorld& world, const typename S::Options& options = {}, const char* directory = "store") {
    return S::open(directory, options, world.environment()).value();
}

constexpr log::HistoryOptions small_segments{.segment_bytes_min = 4_KiB, .segment_bytes_max = 4_KiB};

// Overwrites one key until the cleaner has freed what was in the log before.
void overwrite(Cleaned& store) {
    for (int n = 0; n < 400; ++n) store.put("big", std::string(500, 'x')).value();
    store.compact().value();
}

} // namespace

TEST_CASE("a feed delivers whole commits in order and resumes from a position after a restart") {
    MemoryWorld world;
    std::string position;
    {
        auto store = open<Cleaned>(world);
        store.put("before", "1").value();
        auto feed = subscribe(store).value();
        CHECK(rest(feed) == "");
        store.put("a", "1").value();
        store.erase("a").value();
        Batch batch;
        batch.put("b", "2");
        batch.put("b", "3");
        batch.erase("before");
        store.apply(batch).value();
        CHECK(text(*feed.next().value()) == "a=1 ");
        position = feed.position();
        CHECK(rest(feed) == "a=- \nb=2 b=3 before=- \n");
        CHECK(position.size() == 25);
    }
    auto store = open<Cleaned>(world);
    store.put("c", "4").value();
    auto feed = subscribe(store, position).value();
    CHECK(rest(feed) == "a=- \nb=2 b=3 before=- \nc=4 \n");
}

TEST_CASE("a subscriber may lag far behind: history outlives the log and cleaner copies are not changes") {
    MemoryWorld world;
    auto store = open<Cleaned>(world, {.log = small_segments});
    auto feed = subscribe(store).value();
    const std::string begin = feed.position();
    for (int n = 0; n < 20; ++n) store.put(std::to_string(n), std::to_string(n)).value();
    overwrite(store);
    CHECK(store.stats().cleaned_segments > 5);
    int commits = 0;
    for (auto late = subscribe(store, begin).value(); const auto commit = late.next().value(); ++commits)
        if (commits < 20) CHECK(text(*commit) == std::to_string(commits) + "=" + std::to_string(commits) + " ");
    CHECK(commits == 420);
}

TEST_CASE("history stays within its size limit and a subscriber that lags too far gets a gap") {
    MemoryWorld world;
    log::HistoryOptions log = small_segments;
    log.history_bytes_max = 20'000;
    std::string begin;
    {
        auto store = open<Cleaned>(world, {.log = log});
        auto feed = subscribe(store).value();
        begin = feed.position();
        overwrite(store);
        const auto commit = feed.next();
        REQUIRE(!commit.ok());
        CHECK(commit.error() == Errc::history_unavailable);
        CHECK(commit.error().message().find("copy_and_subscribe") != std::string::npos);
    }
    std::uint64_t kept = 0;
    const auto files = world.environment().files;
    const auto names = files->list("store").value();
    for (const std::string& name : names)
        if (name.starts_with("history-")) kept += files->open("store/" + name, OpenMode::read).value()->size().value();
    CHECK(kept <= 20'000);
    CHECK(kept > 10'000);

    auto store = open<Cleaned>(world, {.log = log});
    CHECK(subscribe(store, begin).error() == Errc::history_unavailable);
    std::string copied;
    auto feed = copy_and_subscribe(store, [&](const Commit& commit) { copied += text(commit).substr(0, 6); }).value();
    CHECK(copied == "big=xx");
    store.put("after", "1").value();
    CHECK(rest(feed) == "after=1 \n");
}

TEST_CASE("on a full disk history is trimmed to make room for the store") {
    const auto fill = []<class S>(std::type_identity<S>, const typename S::Options& options) {
        MemoryWorld world({.capacity_bytes = 2'000'000});
        auto store = open<S>(world, options);
        for (int n = 0; n < 2'500; ++n) store.put(std::to_string(n % 20), std::string(1'000, 'x')).value();
        CHECK(world.used_bytes() > 1'000'000); // as much history as there is room for
        const auto after = world.kill();
        after->set_capacity(after->used_bytes()); // another program has taken the rest
        CHECK(open<S>(*after, options).get("0").value());
    };
    fill(std::type_identity<Tree>(), {.memtable = {.bytes_max = 100'000}, .log = small_segments});
    fill(std::type_identity<Cleaned>(), {.log = small_segments});
}

TEST_CASE("a feed delivers only durable commits") {
    MemoryWorld world;
    auto store = open<Cleaned>(world);
    auto feed = subscribe(store).value();
    store.put("a", "1").value();
    CHECK(rest(feed) == "a=1 \n");
    const std::string position = feed.position();
    store.put("lost", "2").value();
    const auto after = world.crash(CrashChoice::nothing_unsynced());
    auto recovered = open<Cleaned>(*after);
    CHECK(recovered.get("a").value() == "1");
    CHECK(!recovered.get("lost").value());
    recovered.put("b", "3").value(); // gets the number of the write that was lost
    auto again = subscribe(recovered, position).value();
    CHECK(rest(again) == "b=3 \n");
}

TEST_CASE("a position from another store or from after a restored backup is a gap") {
    MemoryWorld world;
    auto store = open<Cleaned>(world);
    store.put("a", "1").value();
    store.checkpoint("backup").value();
    auto feed = subscribe(store).value();
    store.put("b", "2").value();
    CHECK(rest(feed) == "b=2 \n");
    const auto snapshot_of_disk = world.crash(CrashChoice::nothing_unsynced());
    store.put("c", "3").value();
    CHECK(rest(feed) == "c=3 \n");

    auto backup = open<Cleaned>(world, {}, "backup");
    auto other = open<Cleaned>(world, {}, "other");
    auto restored = open<Cleaned>(*snapshot_of_disk);
    for (Cleaned* one : {&backup, &other, &restored}) {
        for (int n = 0; n < 5; ++n) one->put("d", std::to_string(n)).value();
        const auto followed = subscribe(*one, feed.position());
        REQUIRE(!followed);
        CHECK(followed.error() == Errc::history_unavailable);
    }
    CHECK(subscribe(store, "nonsense").error() == Errc::invalid_argument);
}

TEST_CASE("a store without history discards the history only on request") {
    MemoryWorld world;
    std::string position;
    {
        auto store = open<Cleaned>(world, {.log = small_segments});
        position = subscribe(store).value().position();
        overwrite(store);
    }
    const auto has_history = [&] {
        const auto names = world.environment().files->list("store").value();
        for (const std::string& name : names)
            if (name == "HISTORY" || name.starts_with("history-")) return true;
        return false;
    };
    CHECK(has_history());
    CHECK(CleanedWithout::open("store", {}, world.environment()).error() == Errc::incompatible);
    CHECK(has_history());
    open<CleanedWithout>(world, {.log = {.discard_history = true}}).put("a", "1").value();
    CHECK(!has_history());
    auto store = open<Cleaned>(world);
    CHECK(subscribe(store, position).error() == Errc::history_unavailable);
}

TEST_CASE("an erased range is one change and a bulk load is a gap") {
    MemoryWorld world;
    auto store = open<Tree>(world);
    auto copy = open<Tree>(world, {}, "copy");
    for (const char* key : {"a", "b", "c"}) store.put(key, "1").value();
    for (int n = 0; n < 100; ++n) store.put("a" + std::to_string(n), "1").value(); // few keys are erased one by one
    const auto write = [&](const Commit& commit) { return apply(copy, commit, "position"); };
    auto feed = copy_and_subscribe(store, write).value();
    store.erase_range(range("a", "c")).value();
    store.flush().value();
    const auto erased = feed.next().value();
    CHECK(text(*erased) == "[a,c) ");
    write(*erased).value();
    CHECK(!copy.get("b").value());
    CHECK(copy.get("c").value() == "1");
    CHECK(copy.get("position").value() == feed.position());

    BulkLoad load(store);
    load.put("d", "1");
    load.commit().value();
    CHECK(feed.next().error() == Errc::history_unavailable);
    CHECK(subscribe(store, feed.position()).error() == Errc::history_unavailable);
    auto later = subscribe(store).value();
    store.put("e", "1").value();
    CHECK(rest(later) == "e=1 \n");
}

TEST_CASE("cross-shard batches and transactions stay atomic in the feed and each shard keeps its order") {
    MemoryWorld world;
    auto store = open<Shards>(world, {.memtable = {.entries_max = 20}, .partition = {.shards = 4}});
    auto feed = subscribe(store).value();
    for (int n = 0; n < 60; ++n) {
        const std::string value = std::to_string(n);
        store.put("single" + std::to_string(n % 7), value).value();
        Batch batch;
        for (int key = 0; key < 6; ++key) batch.put(std::to_string(key), value);
        store.apply(batch).value();
        const auto copy = [&](auto& t) { t.put("copy", t.get("single" + std::to_string(n % 7)).value().value()); };
        transact(store, copy).value();
    }
    std::map<std::string, std::string> last;
    int batches = 0;
    while (const auto commit = feed.next().value()) {
        std::size_t changes = 0;
        for (const Change& change : *commit) {
            ++changes;
            std::string& value = last[std::string(change.key)];
            CHECK((value.empty() || std::stoi(value) + (change.key.starts_with("single") ? 7 : 1) ==
                                        std::stoi(std::string(*change.value))));
            value = *change.value;
        }
        CHECK((changes == 1 || changes == 6));
        batches += changes == 6;
        // A transaction comes after what it has read.
        if (commit->begin()->key == "copy")
            CHECK(last["single" + std::to_string(std::stoi(last["copy"]) % 7)] == last["copy"]);
    }
    CHECK(batches == 60);
    CHECK(last.size() == 14);
}

TEST_CASE("a table's feed delivers its changed rows") {
    MemoryWorld world;
    auto store = open<Tree>(world);
    using Orders = Table<Order, PrimaryKey<&Order::user, &Order::id>, Index<&Order::cents>>;
    auto orders = Orders::open(store, "orders").value();
    auto feed = subscribe(store).value();
    orders.put({"ann", 7, 120}).value();
    orders.erase("ann", 7).value();
    std::string seen;
    while (const auto commit = feed.next().value()) {
        CHECK(commit->begin() == commit->end()); // no keys of the store itself
        const auto add = [&](const std::tuple<std::string, int>& key, const std::optional<Order>& order) {
            seen += std::get<0>(key) + std::to_string(std::get<1>(key)) + (order ? ":120 " : " erased");
        };
        orders.visit_changes(*commit, add).value();
    }
    CHECK(seen == "ann7:120 ann7 erased");

    // A range of rows is erased by one record. Only a visitor that can take it may go on.
    auto names = Map<std::string, int>::open(store, "names").value();
    for (int n = 0; n < 100; ++n) names.put(std::to_string(n), n).value(); // few rows are erased one by one
    rest(feed);
    names.clear().value();
    const auto commit = feed.next().value();
    CHECK(names.visit_changes(*commit, [](const std::string&, std::optional<int>) {}).error() ==
          Errc::invalid_argument);
    bool erased = false;
    struct {
        bool& erased;
        void operator()(const std::string&, std::optional<int>) const {}
        void operator()(const ErasedRows<std::string>& rows) const { erased = rows.contains("ann"); }
    } visitor{erased};
    names.visit_changes(*commit, visitor).value();
    CHECK(erased);
    auto plain = Table<Order, PrimaryKey<&Order::user, &Order::id>>::open(store, "plain").value();
    for (int id = 7; id < 107; ++id) plain.put({"ann", id, 120}).value();
    rest(feed);
    plain.erase(plain.query("ann").at_least(7)).value();
    struct {
        std::string& found;
        void operator()(const std::tuple<std::string, int>&, const std::optional<Order>&) const {}
        void operator()(const ErasedRows<std::tuple<std::string, int>>& rows) const {
            for (int id = 5; id < 9; ++id)
                if (rows.contains({"ann", id}) && !rows.contains({"bob", id})) found += std::to_string(id);
        }
    } row_visitor{seen};
    seen.clear();
    plain.visit_changes(*feed.next().value(), row_visitor).value();
    CHECK(seen == "78");
}

TEST_CASE("a cross-shard range erase is one change and later changes in its batch are kept") {
    MemoryWorld world;
    auto store = open<Shards>(world, {.partition = {.shards = 4}});
    auto copy = open<Shards>(world, {.partition = {.shards = 3}}, "copy");
    auto feed = subscribe(store).value();
    for (int n = 0; n < 20; ++n) store.put(std::to_string(n), "old").value();
    Batch batch; // as erase_range() makes it
    batch.put("19", "gone");
    batch.add({.key = "1", .cell = {.kind = RecordKind::range_tombstone, .value = "5"}});
    for (int n = 10; n < 18; ++n) batch.put(std::to_string(n), "new");
    store.apply(batch).value();
    int ranges = 0;
    while (const auto commit = feed.next().value()) {
        for (const Change& change : *commit) ranges += change.erased_up_to.has_value();
        apply(copy, *commit, "position").value();
    }
    CHECK(ranges == 1);
    for (int n = 0; n < 20; ++n) CHECK(copy.get(std::to_string(n)).value() == store.get(std::to_string(n)).value());
    CHECK(copy.get("17").value() == "new");
    CHECK(!copy.get("19").value());
}

TEST_CASE("a replica gets the maps and TTLs of the original and maps deliver typed changes") {
    MemoryWorld world;
    const Shards::Options options{.partition = {.shards = 2}};
    auto store = open<Shards>(world, options);
    auto copy = open<Shards>(world, options, "copy");
    auto hits = Map<std::string, int>::open(store, "hits").value();
    hits.put("a", 1).value();
    store.put("short", "1", {.expires_in = 1h}).value();
    const auto write = [&](const Commit& commit) { return apply(copy, commit, "position"); };
    auto feed = copy_and_subscribe(store, write).value();
    hits.put("b", 2).value();
    hits.erase("a").value();
    store.put("long", "1", {.expires_in = 2h}).value();
    std::string typed;
    while (const auto commit = feed.next().value()) {
        write(*commit).value();
        const auto add = [&](const std::string& key, std::optional<int> value) {
            typed += key + (value ? std::to_string(*value) : "-");
        };
        hits.visit_changes(*commit, add).value();
        for (const Change& change : *commit) CHECK(change.expires_at.has_value());
    }
    CHECK((typed == "b2a-" || typed == "a-b2"));
    CHECK(copy.get("position").value() == feed.position());
    auto copied = Map<std::string, int>::open(copy, "hits").value();
    CHECK(copied.get("b").value() == 2);
    CHECK(!copied.get("a").value());
    auto loaded = open<Shards>(world, options, "loaded");
    BulkLoad load(loaded);
    (void)copy_and_subscribe(store, [&](const Commit& commit) { load.add(commit.records()); }).value();
    load.commit().value();
    CHECK(loaded.get("short").value() == "1");
    world.clock().advance(1h);
    CHECK(!loaded.get("short").value());
    CHECK(!copy.get("short").value());
    CHECK(copy.get("long").value() == "1");
}

TEST_CASE("a replica or a bulk load without TTL support rejects a commit with TTLs") {
    MemoryWorld world;
    auto store = open<Shards>(world, {.partition = {.shards = 2}});
    auto feed = subscribe(store).value();
    store.put("short", "1", {.expires_in = 1h}).value();
    const Commit commit = feed.next().value().value();
    auto copy = open<Tree>(world, {}, "copy");
    CHECK(apply(copy, commit, "position").error() == Errc::incompatible);
    BulkLoad load(copy);
    load.add(commit.records());
    CHECK(load.commit().error() == Errc::incompatible);
    CHECK(!copy.get("short").value());
    CHECK(!copy.get("position").value());
}

TEST_CASE("a replica has no position until its initial copy is complete") {
    MemoryWorld world;
    const Shards::Options options{.partition = {.shards = 2}};
    auto store = open<Shards>(world, options);
    auto copy = open<Shards>(world, options, "copy");
    for (const char* key : {"a", "b"}) store.put(key, std::string(256_KiB, 'x')).value(); // one chunk each
    copy.put("position", "of an earlier subscription").value();
    std::vector<bool> has_position;
    const auto write = [&](const Commit& commit) {
        apply(copy, commit, "position").value();
        has_position.push_back(copy.get("position").value().has_value());
    };
    const auto feed = copy_and_subscribe(store, write).value();
    CHECK(has_position == std::vector{false, false, true});
    CHECK(copy.get("position").value() == feed.position());
}

TEST_CASE("a subscriber blocks until there is a new commit") {
    MemoryWorld world;
    Environment environment = world.environment();
    kvilt::detail::PosixClock clock;
    environment.clock = &clock;
    auto store = Shards::open("store", {.partition = {.shards = 2}}, environment).value();
    auto feed = subscribe(store).value();
    CHECK(!feed.next(1ms).value());
    std::thread writer([&] {
        for (int n = 0; n < 200; ++n) store.put(std::to_string(n), "1").value();
    });
    int commits = 0;
    while (commits < 200) commits += feed.next(1min).value().has_value();
    writer.join();
    CHECK(!feed.next().value());
}

TEST_CASE("a feed that starts while a commit is logged but not yet published has no gap") {
    MemoryWorld world;
    auto store = test_stores::SharedFeedTree::open("store", {}, world.environment()).value();
    store.put("before", "").value();
    auto& local = kvilt::detail::BackendAccess::backend(store).engine_at(0);
    auto& writer = local.writer();
    Batch batch;
    batch.put("during", "");
    const auto fill = [&](char* at, Sequence first) { writer.copy_numbered(at, batch.bytes(), first); };
    std::optional<decltype(subscribe(store))> feed;
    std::jthread subscriber;
    {
        const kvilt::detail::MutexLock lock(local.state().writer);
        const auto staged = writer.stage(FrameKind::records, batch.bytes().size(), 1, fill);
        writer.commit(staged).value();
        subscriber = std::jthread([&] { feed.emplace(subscribe(store)); });
        std::this_thread::sleep_for(50ms);
        writer.publish(staged);
    }
    subscriber.join();
    store.put("after", "").value();
    CHECK(feed->value().next().value());
}

TEST_CASE("history is copied on a file system without hard links") {
    MemoryWorld world;
    world.inject({.kind = CallKind::link, .os_code = EPERM, .for_ever = true});
    auto store = open<Cleaned>(world, {.log = small_segments});
    const std::string begin = subscribe(store).value().position();
    SUBCASE("and survives a power loss") {
        overwrite(store);
        REQUIRE(store.stats().cleaned_segments > 5);
        store.sync().value();
        const auto after = world.crash(CrashChoice::nothing_unsynced());
        auto again = open<Cleaned>(*after, {.log = small_segments});
        auto feed = subscribe(again, begin).value();
        CHECK(std::ranges::count(rest(feed), '\n') == 400);
    }
    SUBCASE("and a failed copy is a gap that leaves no file") {
        world.inject({.kind = CallKind::write, .for_ever = true, .path = "history-0"});
        overwrite(store);
        CHECK(thrown_by([&] { (void)subscribe(store, begin).value().next().value(); }) == Errc::history_unavailable);
        const auto names = world.files().list("store").value();
        for (const std::string& name : names) CHECK(!name.starts_with("history-0"));
    }
}

TEST_CASE("on a full disk history is trimmed to make room for the reserved space") {
    MemoryWorld world;
    auto store = open<Cleaned>(world, {.log = small_segments});
    overwrite(store);
    store.close().value(); // releases the reserved space
    store = open<Cleaned>(world, {.log = small_segments});
    REQUIRE(!world.files().exists("store/ballast").value());
    world.set_capacity(world.used_bytes());
    CHECK(store.put("key", "value"));
    CHECK(world.files().exists("store/ballast").value());
}

TEST_CASE("a log-only replica can continue from a checkpoint, but not after salvage") {
    using test_stores::HashLog;
    MemoryWorld world;
    const auto open_log = [&](const char* directory) {
        return HashLog::open(directory, {}, world.environment()).value();
    };
    auto source = open<Shards>(world, {.partition = {.shards = 3}});
    auto replica = open_log("replica");
    const auto write = [&](const Commit& commit) { return apply(replica, commit, "at"); };
    source.put("first", "").value();
    replica.put("stray", "").value();
    CHECK(error_of(copy_and_subscribe(source, write)) == Errc::exists);
    replica.erase("stray").value();
    auto feed = copy_and_subscribe(source, write).value();
    source.put("next", "").value();
    const Commit next = feed.next().value().value();
    replica.checkpoint("checkpoint").value();
    replica = open_log("checkpoint");
    CHECK(write(next));
    salvage<HashLog>("replica", "salvaged", {}, {.environment = world.environment()}).value();
    replica = open_log("salvaged");
    CHECK(error_of(write(next)) == Errc::history_unavailable);
}
