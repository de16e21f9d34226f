// Tests the metrics and events of a monitored store. See <kvilt/monitoring.hpp>.
#include <kvilt/bulk_load.hpp>
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/map.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../stores.hpp"
#include <algorithm>
#include <atomic>
#include <cmath>
#include <cstdlib>
#include <functional>
#include <map>
#include <random>
#include <set>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Hook = std::function<void(const Event&)>;
using Tree = test_stores::SharedWrittenTree;
using WatchedTree = Monitored<Tree, Hook>;
using WatchedShards = Monitored<test_stores::HashShards<test_stores::SharedHashLog>, Hook>;
using WatchedLog = Monitored<test_stores::HashLog, Hook>;

const std::string value(1000, 'v');

// A store in memory, and the events that it has reported.
template <class S>
struct Watched {
    explicit Watched(typename S::Options options = {}, MemoryWorld::Options world_options = {}) : world(world_options) {
        options.on_event = [this](const Event& event) { events.push_back(event); };
        store = S::open("store", options, world.environment()).value();
    }

    // From now on each sync takes that long.
    void make_syncs_slow(std::uint64_t us) {
        world.on_call([this, us](const Call& call) {
            if (call.kind == CallKind::sync && call.done) world.clock().advance(detail::from_us(us));
        });
    }
    std::vector<Event> of(EventKind kind) const {
        std::vector<Event> found;
        std::copy_if(events.begin(), events.end(), std::back_inserter(found),
                     [&](const Event& event) { return event.kind == kind; });
        return found;
    }
    bool stalled(StallCause cause) const {
        return std::any_of(events.begin(), events.end(), [&](const Event& event) {
            return event.kind == EventKind::stall && event.cause == cause && event.duration >= 1ms;
        });
    }

    MemoryWorld world;
    std::vector<Event> events{};
    std::optional<S> store{};
};

const WatchedTree::Options small{.memtable = {.bytes_max = 128_KiB}, .log = {.segment_bytes_min = 4096}};

std::mt19937_64 seeded() {
    const std::uint64_t seed = test_seed();
    MESSAGE("KVILT_SEED=", seed);
    return std::mt19937_64(seed);
}

} // namespace

TEST_CASE("percentiles exceed the exact values by at most an eighth") {
    auto random = seeded();
    for (int round = 0; round < 50; ++round) {
        detail::HistogramRecorder<threads::One> recorder;
        std::vector<std::uint64_t> all;
        const std::uint64_t bits = random() % 40 + 1;
        for (std::uint64_t left = random() % 2000 + 1; left > 0; --left) {
            all.push_back(random() % (std::uint64_t{1} << (random() % bits + 1)));
            recorder.record(all.back());
        }
        std::sort(all.begin(), all.end());
        const Histogram histogram = recorder.read();
        CHECK(histogram.count() == all.size());
        for (const double share : {0.0, 0.001, 0.5, 0.9, 0.99, 0.999, 1.0}) {
            const auto rank = static_cast<std::size_t>(std::ceil(share * static_cast<double>(all.size())));
            const std::chrono::nanoseconds exact(all[std::max<std::size_t>(rank, 1) - 1]);
            CHECK(histogram.percentile(share) >= exact);
            CHECK(histogram.percentile(share) <= exact + exact / 8 + 1ns);
        }
        const std::uint64_t bound = std::uint64_t{1} << random() % 40;
        CHECK(histogram.count_within(std::chrono::nanoseconds(bound)) ==
              static_cast<std::uint64_t>(std::upper_bound(all.begin(), all.end(), bound) - all.begin()));
    }
}

TEST_CASE("all calls are counted but only a sample and those that wait are timed") {
    Watched<WatchedTree> watched;
    auto& store = *watched.store;
    constexpr std::uint64_t calls = 20'000;
    for (std::uint64_t n = 0; n < calls; ++n) store.put("key", "value", {.sync = n % 200 == 0}).value();
    for (std::uint64_t n = 0; n < calls; ++n) (void)store.get("key").value();
    const Metrics metrics = metrics_of(store);
    CHECK(metrics[StoreCall::get].count() <= calls);
    CHECK(metrics[StoreCall::get].count() > calls - 128);
    CHECK(metrics[StoreCall::put].count() <= calls);
    CHECK(metrics[StoreCall::put].count() > calls - 128);
    CHECK(metrics[StallCause::sync].count() == 100);
    CHECK(metrics[StoreCall::erase].count() == 0);
    for (const auto& pair : store.scan(all())) (void)pair;
    auto names = Map<int, std::string>::open(store, "names").value();
    names.put(1, "ann").value();
    transact(store, [&](auto& t) { t.in(names).put(2, "bob"); }).value();
    CHECK(metrics_of(store)[StoreCall::scan].count() != 0);
    CHECK(metrics_of(store)[StoreCall::transaction].count() == 1);
}

TEST_CASE("an LSM tree emits events for opening and for maintenance and write stalls") {
    Watched<WatchedTree> watched(small);
    watched.make_syncs_slow(3000);
    CHECK(watched.of(EventKind::opened).size() == 1);
    auto& store = *watched.store;
    for (int n = 0; n < 3000; ++n) store.put(std::to_string(n), value).value(); // the worker does not run
    CHECK(watched.stalled(StallCause::memtables_full));
    CHECK(watched.stalled(StallCause::compaction_behind));
    const Metrics metrics = metrics_of(store);
    CHECK(metrics[StallCause::memtables_full].count() + metrics[StallCause::compaction_behind].count() ==
          metrics.stats.stalls);
    store.compact().value();
    std::uint64_t flushed = 0;
    for (const Event& flush : watched.of(EventKind::flush)) flushed += flush.bytes;
    CHECK(flushed > 3000 * value.size());
    CHECK(watched.of(EventKind::flush).size() == store.stats().flushes);
    REQUIRE(watched.of(EventKind::compaction).size() == store.stats().compactions);
    CHECK(watched.of(EventKind::compaction).back().bytes == store.stats().sstable_bytes);
    CHECK(watched.of(EventKind::compaction).back().duration >= 3ms);
    store.close().value();
}

TEST_CASE("trivial moves are not counted as bytes written by compaction") {
    Watched<WatchedTree> watched({.memtable = {.bytes_max = 128_KiB}, .table = {.file_bytes_max = 64_KiB}});
    for (int n = 1000; n < 5000; ++n) { // in order, so no two tables overlap
        watched.store->put(std::to_string(n), value).value();
        watched.world.run_pending();
    }
    std::uint64_t written = 0;
    for (const Event& compaction : watched.of(EventKind::compaction)) written += compaction.bytes;
    CHECK(!watched.of(EventKind::compaction).empty());
    CHECK(written < watched.store->stats().sstable_bytes / 2);
}

TEST_CASE("a bulk load emits an event") {
    Watched<WatchedTree> watched;
    BulkLoad load(*watched.store);
    for (int n = 0; n < 100; ++n) load.put(std::to_string(n), value);
    load.commit().value();
    watched.world.run_pending();
    REQUIRE(watched.of(EventKind::load).size() == 1);
    CHECK(watched.of(EventKind::load)[0].bytes == watched.store->stats().sstable_bytes);
}

TEST_CASE("background failures and the resulting state changes emit events; errors are counted") {
    Watched<WatchedTree> watched(small);
    auto& store = *watched.store;
    watched.world.inject({.kind = CallKind::create, .os_code = EACCES, .for_ever = true, .path = "table-"});
    for (int n = 0; n < 200; ++n) store.put(std::to_string(n), value).value();
    for (int n = 0; n < 130; ++n) { // the worker tries again from time to time
        watched.world.run_pending();
        store.put(std::to_string(n), value, {.sync = true}).value();
    }
    REQUIRE(watched.of(EventKind::error).size() == 1); // it is the same error each time
    CHECK(watched.of(EventKind::error)[0].message.find("table-") != std::string::npos);
    watched.world.clear_faults();
    store.flush().value();

    watched.world.inject({.kind = CallKind::sync});
    CHECK(!store.put("key", "value", {.sync = true}));
    CHECK(!store.put("key", "value"));
    CHECK(watched.of(EventKind::read_only).size() == 1);
    CHECK(metrics_of(store)[Errc::read_only] == 1);
    CHECK(metrics_of(store)[Errc::io] >= 2);
    CHECK(watched.of(EventKind::resumed).empty());
    store.resume().value();
    CHECK(watched.of(EventKind::resumed).size() == 1);

    for (int n = 0; n < 3; ++n) store.put("key", value).value();
    int sectors = 0; // the second one is lost, but none of those after it
    const auto next = watched.world.crash(CrashChoice([&](const Unsynced& item) {
        return item.path.find("log-") == std::string::npos || item.kind != Unsynced::Kind::sector || ++sectors != 2;
    }));
    std::string message;
    const Hook keep = [&](const Event& event) { message += event.message; };
    auto again = WatchedTree::open("store", {.on_event = keep}, next->environment()).value();
    CHECK(message.find("half-written") != std::string::npos);
}

TEST_CASE("a store without SSTables reports log cleaning and why writers assist it") {
    Watched<WatchedShards> watched({.log = {.segment_bytes_min = 4096}});
    watched.make_syncs_slow(2000);
    for (int n = 0; n < 20'000; ++n) watched.store->put(std::to_string(n % 100), value).value();
    watched.world.run_pending();
    CHECK(!watched.of(EventKind::cleaning).empty());
    CHECK(watched.stalled(StallCause::cleaning_behind));
    CHECK(metrics_of(*watched.store).shards.size() == watched.store->stats().shards);
}

TEST_CASE("a single-threaded store reports inline maintenance and a full disk") {
    Watched<WatchedLog> watched({.log = {.segment_bytes_min = 4096}}, {.capacity_bytes = 2_MiB});
    watched.make_syncs_slow(2000);
    for (int round = 0; round < 3; ++round) {
        int n = 0;
        while (watched.store->put(std::to_string(n), value)) ++n;
        while (n > 10) watched.store->erase(std::to_string(--n)).value();
    }
    CHECK(watched.stalled(StallCause::maintenance));
    CHECK(watched.stalled(StallCause::device_full));
    CHECK(metrics_of(*watched.store)[Errc::full] == 3);
}

TEST_CASE("filters let a read skip SSTables that lack its key") {
    Watched<WatchedTree> watched;
    auto& store = *watched.store;
    for (const std::string name : {"a", "b", "c"}) {
        for (int n = 0; n < 100; ++n) store.put(std::to_string(n) + name, value).value();
        store.flush().value();
    }
    for (int n = 0; n < 100; ++n) (void)store.get(std::to_string(n) + "a").value();
    (void)store.get("5d").value();
    const Metrics metrics = metrics_of(store);
    REQUIRE(metrics.stats.runs == 3);
    CHECK(metrics[TableSearch::found] == 100);
    CHECK(metrics[TableSearch::skipped] > 180);
    CHECK(metrics[TableSearch::skipped] + metrics[TableSearch::not_found] <= 203);
}

TEST_CASE("monitored cursors satisfy the laws and backward steps are timed") {
    Watched<WatchedTree> watched(small);
    auto& store = *watched.store;
    store.put("key", "value").value();
    CHECK(store.scan(all()).release().prev());
    CHECK(metrics_of(store)[StoreCall::scan].count() != 0);
    CHECK(laws::check_scans(store, {.seed = seeded()(), .cursors = 10, .entries = {{"key", "value"}}}) == "");
}

TEST_CASE("the age of the oldest snapshot or scan is reported") {
    Watched<WatchedTree> watched;
    const auto age = [&] { return metrics_of(*watched.store).oldest_snapshot_age; };
    CHECK(age() == 0us);
    {
        auto old = std::optional(watched.store->snapshot());
        watched.world.clock().advance(5ms);
        watched.store->put("key", "value").value();
        const auto young = watched.store->snapshot();
        auto scan = old->scan(all());
        watched.world.clock().advance(100us);
        CHECK(age() == 5100us);
        old.reset();
        CHECK(age() == 100us);
    }
    CHECK(age() == 0us);
}

TEST_CASE("the hook may use the store but not close it") {
    MemoryWorld world;
    WatchedTree* store = nullptr;
    std::string refused;
    WatchedTree::Options options = small;
    options.on_event = [&](const Event& event) {
        if (event.kind != EventKind::flush) return;
        store->put("flushes", std::to_string(metrics_of(*store).stats.flushes)).value();
        if (const auto closed = store->close(); !closed) refused = closed.error().message();
        throw 1; // what it throws is ignored
    };
    auto opened = WatchedTree::open("store", options, world.environment()).value();
    store = &opened;
    opened.put("key", "value").value();
    opened.flush().value();
    CHECK(opened.get("flushes").value() == "1");
    CHECK(refused.find("cannot be closed from its own event hook") != std::string::npos);
    opened.close().value();
}

TEST_CASE("the hook is never called concurrently and no event is lost") {
    MemoryWorld world;
    std::atomic<int> inside = 0;
    std::atomic<bool> entered = false;
    std::atomic<bool> other_done = false;
    int flushes = 0; // not atomic: no two calls may overlap
    WatchedTree::Options options = small;
    options.on_event = [&](const Event& event) {
        CHECK(inside.fetch_add(1) == 0);
        if (event.kind == EventKind::flush && ++flushes == 1) {
            entered = true;
            entered.notify_one();
            other_done.wait(false);
        }
        inside.fetch_sub(1);
    };
    auto store = WatchedTree::open("store", options, world.environment()).value();
    const auto flush = [&](const std::string& key) {
        store.put(key, value).value();
        store.flush().value();
    };
    std::thread other([&] {
        entered.wait(false); // the other thread is in the hook
        flush("b");
        other_done = true;
        other_done.notify_one();
    });
    flush("a");
    other.join();
    CHECK(flushes == 2);
    CHECK(metrics_of(store).lost_events == 0);
}

TEST_CASE("threads record metrics concurrently") {
    MemoryWorld world;
    ThreadExecutor threads;
    Environment environment = world.environment();
    environment.executor = &threads;
    auto store = WatchedTree::open("store", small, environment).value();
    const auto write = [&](int writer) {
        for (int n = 0; n < 1000; ++n) store.put(std::to_string(n * 10 + writer), value).value();
    };
    std::thread second(write, 1);
    std::thread third([&] {
        for (int n = 0; n < 100; ++n) (void)metrics_of(store).prometheus();
    });
    write(0);
    second.join();
    third.join();
    CHECK(metrics_of(store)[StoreCall::put].count() <= 2000);
    CHECK(metrics_of(store)[StoreCall::put].count() > 2000 - 2 * 128);
}

TEST_CASE("a store opens with and without a monitor") {
    MemoryWorld world;
    WatchedTree::open("store", {}, world.environment()).value().put("key", "value").value();
    CHECK(Tree::open("store", {}, world.environment()).value().get("key").value() == "value");
    CHECK(WatchedTree::open("store", {}, world.environment()).value().get("key").value() == "value");
}

namespace {

// The samples of a text for Prometheus, by name with labels. Checks the form of the text.
std::map<std::string, double> parsed(const std::string& text) {
    std::map<std::string, double> samples;
    std::map<std::string, std::string> types;
    std::set<std::string> described;
    std::istringstream lines(text);
    std::string current;
    for (std::string line; std::getline(lines, line);) {
        std::istringstream words(line);
        std::string first, second, name, type;
        words >> first >> second;
        if (first == "#") {
            words >> name >> type;
            if (second == "HELP") {
                CHECK(described.insert(name).second);
            } else {
                REQUIRE(second == "TYPE");
                CHECK(described.contains(name));
                CHECK(types.emplace(name, type).second); // so all samples of a metric stand together
                CHECK((type == "counter") == name.ends_with("_total"));
                current = name;
            }
            continue;
        }
        const std::size_t space = line.rfind(' ');
        const std::string series = line.substr(0, space);
        std::string base = series.substr(0, series.find('{'));
        if (types[current] == "histogram")
            for (const std::string suffix : {"_bucket", "_sum", "_count"})
                if (base == current + suffix) base = current;
        CHECK(base == current);
        CHECK_MESSAGE(samples.emplace(series, std::stod(line.substr(space + 1))).second, series);
    }
    CHECK(types.size() == described.size());
    return samples;
}

} // namespace

TEST_CASE("the Prometheus output contains every metric in the exposition format") {
    Watched<WatchedShards> watched;
    for (int n = 0; n < 1000; ++n) watched.store->put(std::to_string(n), value, {.sync = n < 10}).value();
    const Metrics metrics = metrics_of(*watched.store);
    const auto samples = parsed(metrics.prometheus());
    const std::string puts = "kvilt_call_duration_seconds_bucket{call=\"put\",le=\"";
    double before = 0;
    std::map<double, double> buckets; // by their upper ends
    for (const auto& [series, count] : samples)
        if (series.starts_with(puts)) buckets[std::stod(series.substr(puts.size()))] = count;
    CHECK(buckets.size() > 20);
    for (const auto& [end, count] : buckets) CHECK(count >= std::exchange(before, count));
    const auto all = static_cast<double>(metrics[StoreCall::put].count());
    CHECK(samples.at(puts + "+Inf\"}") == all);
    CHECK(samples.at("kvilt_call_duration_seconds_count{call=\"put\"}") == all);
    CHECK(samples.at("kvilt_call_duration_seconds_sum{call=\"put\"}") ==
          doctest::Approx(static_cast<double>(metrics[StoreCall::put].sum.count()) / 1e9));
    CHECK(samples.at("kvilt_wait_duration_seconds_count{cause=\"sync\"}") > 0);
    CHECK(samples.at("kvilt_errors_total{kind=\"corruption\"}") == 0);
    CHECK(samples.contains(std::string("kvilt_errors_total{kind=\"") + name_of(Errc::history_unavailable) + "\"}"));
    static_assert(static_cast<std::size_t>(Errc::history_unavailable) < detail::error_codes);
    CHECK(samples.at("kvilt_memtable_keys{shard=\"0\"}") == static_cast<double>(metrics.shards[0].memtable_keys));
    CHECK(samples.at("kvilt_writable{shard=\"1\"}") == 1);
}

TEST_CASE_TEMPLATE("the hook may open maps while the program opens maps or runs a transaction", S, WatchedTree,
                   WatchedShards) {
    MemoryWorld world;
    S* store = nullptr;
    int events = 0;
    int noted = 0;
    typename S::Options options;
    options.log.sync = Sync::every_write;
    options.on_event = [&](const Event&) {
        if (store == nullptr) return;
        world.on_call({}); // or the hook's own writes would be events
        ++events;
        auto notes = Map<int, int>::open(*store, "events");
        noted += notes && notes->put(events, 0);
    };
    auto opened = S::open("store", options, world.environment()).value();
    store = &opened;
    const auto stall_next_sync = [&] {
        world.on_call([&](const Call& call) {
            if (call.kind == CallKind::sync && call.done) world.clock().advance(200ms);
        });
    };

    stall_next_sync();
    CHECK(Map<int, int>::open(opened, "first"));
    CHECK(events > 0);
    const int before = events;
    stall_next_sync();
    CHECK(transact(opened, [&](auto& t) {
        opened.compact().value();
        CHECK(events == before);
        t.put("later", "");
    }));
    CHECK(events > before);
    CHECK(noted == events);
    store = nullptr;
}

TEST_CASE("events of other stores wait for a transaction to end and any thread may close those stores") {
    Watched<WatchedTree> outer;
    Watched<WatchedTree> first;
    Watched<WatchedTree> second;
    Watched<WatchedTree> closed;
    CHECK(transact(*outer.store, [&](auto&) {
        for (Watched<WatchedTree>* const one : {&first, &second, &closed}) {
            one->store->put("key", value).value();
            one->store->flush().value();
            CHECK(one->of(EventKind::flush).empty());
        }
        std::thread([&] { closed.store.reset(); }).join();
    }));
    CHECK(first.of(EventKind::flush).size() == 1);
    CHECK(second.of(EventKind::flush).size() == 1);
}

TEST_CASE("a monitored store forwards get_many() and verify() and checkpoint()") {
    Watched<WatchedTree> watched;
    WatchedTree& store = *watched.store;
    store.put("a", "1").value();
    CHECK(metrics_of(store)[StoreCall::get_many].percentile(0.5) == 0ns); // no call was recorded yet
    const auto found = store.get_many({"a", "b"}).value();
    CHECK(found[0] == "1");
    CHECK(!found[1]);
    CHECK(name_of(StoreCall::get_many) == "get_many");
    CHECK(store.verify().value() > 0);
    store.checkpoint("copy").value();
    CHECK(watched.of(EventKind::flush).size() == 1); // delivered before checkpoint() returned
    CHECK(Tree::open("copy", {}, watched.world.environment()).value().get("a").value() == "1");
}

TEST_CASE("plain statistics are exported to Prometheus as gauges") {
    Stats stats;
    stats.memtable_keys = 7;
    stats.shards = 2;
    stats.writable = false;
    const std::string text = stats.prometheus("shop_");
    CHECK(text.contains("# TYPE shop_memtable_keys gauge\nshop_memtable_keys 7\n"));
    CHECK(text.ends_with("\nshop_shards 2\n# TYPE shop_writable gauge\nshop_writable 0\n"));
}

TEST_CASE("an open explicit transaction does not delay events, and may end on another thread") {
    Watched<WatchedTree> watched;
    auto t = begin_transaction(*watched.store).value();
    t.put("a", value);
    watched.store->put("b", value).value();
    watched.store->flush().value();
    const std::size_t delivered = watched.events.size();
    CHECK(delivered > 1);
    std::thread([&] { CHECK(t.commit().has_value()); }).join();
    watched.store->flush().value();
    CHECK(watched.events.size() > delivered);
}
