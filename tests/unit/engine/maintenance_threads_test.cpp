// Runs background maintenance concurrently with writers, and checks that no writer waits longer than necessary.
#include <kvilt/default_store.hpp>
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

using Many = test_stores::SharedWrittenTree;

constexpr Many::Options small{.memtable = {.bytes_max = 128_KiB}, .log = {.segment_bytes_min = 4096}};

// A world in memory whose workers are threads. The test can wake the last worker like a writer does, and wait for it.
class ThreadedWorld : public MemoryWorld, private Executor {
public:
    Environment environment() {
        Environment changed = MemoryWorld::environment();
        changed.executor = this;
        return changed;
    }
    void wake() { worker_->wake(); }
    int tasks_done() const { return tasks_done_; }

private:
    std::unique_ptr<Worker> start(std::function<void()> task) override {
        auto worker = threads_.start([this, task = std::move(task)] {
            task();
            ++tasks_done_;
        });
        worker_ = worker.get();
        return worker;
    }

    std::atomic<int> tasks_done_ = 0;
    Worker* worker_ = nullptr;
    ThreadExecutor threads_{};
};

std::string name(int i) { return "key" + std::to_string(i); }

void fill(auto& store, int first, int last, std::size_t bytes = 500) {
    for (int i = first; i < last; ++i) store.put(name(i), std::string(bytes, 'v')).value();
}

// Returns false if `holds` stays false for longer than any load can explain.
bool comes_true(const std::function<bool()>& holds) {
    for (int wait = 0; wait < 60'000; ++wait) {
        if (holds()) return true;
        std::this_thread::sleep_for(1ms);
    }
    return false;
}

bool writes_table(const Call& call) {
    return call.kind == CallKind::write && !call.done && call.path.find("table-") != std::string::npos;
}

} // namespace

TEST_CASE("a timed sync does not wait for a compaction") {
    ThreadedWorld world;
    auto options = small;
    options.log.sync = Sync::interval;
    options.log.sync_interval = 1ms;
    auto store = Many::open("store", options, world.environment()).value();
    fill(store, 0, 1000);
    std::atomic<int> syncs = 0;
    bool in_time = true;
    const auto compacting = std::this_thread::get_id();
    world.on_call([&, put = false](const Call& call) mutable {
        if (call.kind == CallKind::sync && call.done && call.path.find("log-") != std::string::npos) ++syncs;
        if (std::this_thread::get_id() != compacting || !writes_table(call) || std::exchange(put, true)) return;
        for (int round = 0; round < 3; ++round) {
            const int before = syncs;
            store.put("late", "x").value();
            in_time = in_time && comes_true([&] { return syncs != before; });
        }
    });
    store.compact().value();
    world.on_call({});
    CHECK(in_time);
}

TEST_CASE("a manual flush triggers the compaction it makes necessary") {
    ThreadedWorld world;
    auto store = Many::open("store", {}, world.environment()).value();
    for (int round = 0; round < 4; ++round) { // one run more than the limit
        fill(store, round, round + 10);       // too little to wake a worker
        std::this_thread::sleep_for(50ms);    // waits until the worker is idle
        store.flush().value();
    }
    CHECK(comes_true([&] { return store.stats().compactions != 0; })); // counted when its tables are in use
    CHECK(store.stats().compaction_debt_bytes == 0);
}

TEST_CASE("a writer never deletes a file because that can take milliseconds") {
    ThreadedWorld world;
    auto store = Many::open("store", small, world.environment()).value();
    std::atomic<int> by_writer = 0, by_others = 0;
    world.on_call([&, writer = std::this_thread::get_id()](const Call& call) {
        if (call.kind != CallKind::remove || call.done || call.path.find("log-") == std::string::npos) return;
        ++(std::this_thread::get_id() == writer ? by_writer : by_others);
    });
    for (int round = 0; by_others == 0 && round < 100; ++round) fill(store, round * 1000, round * 1000 + 1000);
    CHECK(by_writer == 0);
    CHECK(by_others != 0);
    world.on_call({});
}

using Cleaned = test_stores::SharedHashLog;

TEST_CASE_TEMPLATE("an idle worker does not wait for a writer", S, Many, Cleaned) {
    ThreadedWorld world;
    auto store = S::open("store", {}, world.environment()).value();
    bool done = false;
    world.on_call([&, asked = false](const Call& call) mutable { // the writer holds its lock and creates a file
        if (call.kind != CallKind::create || call.done || std::exchange(asked, true)) return;
        const int before = world.tasks_done();
        world.wake();
        done = comes_true([&] { return world.tasks_done() != before; });
    });
    store.put("key", "value").value();
    world.on_call({});
    CHECK(done);
}

TEST_CASE("a writer waits for a flush but not for an entire manual compaction") {
    ThreadedWorld world;
    auto store = Many::open("store", small, world.environment()).value();
    fill(store, 0, 20'000);
    store.flush().value();
    auto& state = kvilt::detail::BackendAccess::backend(store).state();
    std::atomic<bool> written = false;
    const auto is_done_or_needs_flush = [&] {
        const Epochs<threads::Many>::Pin pin(state.epochs);
        return written || (state.current_view().frozen == 2 && state.maintainer.has_waiters());
    };
    std::thread writer;
    bool keeps_up = true;
    bool written_in_time = false;
    // The compaction advances only while the writer needs it to, so their relative speed does not matter.
    world.on_call([&, compacting = std::this_thread::get_id()](const Call& call) {
        if (std::this_thread::get_id() != compacting || !writes_table(call)) return;
        if (!writer.joinable())
            writer = std::thread([&] {
                fill(store, 0, 2'000); // several times more than the memtables can hold
                written = true;
            });
        keeps_up = keeps_up && comes_true(is_done_or_needs_flush);
        written_in_time = written;
    });
    store.compact().value();
    world.on_call({});
    REQUIRE(writer.joinable());
    writer.join();
    CHECK(keeps_up);
    CHECK(written_in_time);
}

TEST_CASE("a thread that keeps retaking a lock does not starve another thread") {
    detail::engine::WaiterCountingMutex<threads::Many> mutex;
    for (int round = 0; round < 20; ++round) {
        bool has_had_turn = false;
        std::unique_lock busy(mutex);
        std::thread other([&] {
            const std::lock_guard lock(mutex);
            has_had_turn = true;
        });
        CHECK(comes_true([&] { return mutex.has_waiters(); }));
        busy.unlock();
        while (mutex.has_waiters()) std::this_thread::yield();
        busy.lock();
        CHECK(has_had_turn);
        busy.unlock();
        other.join();
    }
}

TEST_CASE("the worker verifies mapped files before the first read") {
    MemoryWorld world;
    auto store = DefaultStore::open("store", {.table = {.map_files = true}}, world.environment()).value();
    fill(store, 0, 100);
    store.flush().value();
    const auto names = world.files().list("store").value();
    const auto table =
        std::find_if(names.begin(), names.end(), [](const auto& entry) { return entry.starts_with("table-"); });
    REQUIRE(table != names.end());
    world.flip("store/" + *table, 1000, 1).value();
    CHECK(store.stats().last_error == "");
    world.run_pending();
    CHECK(store.stats().last_error.find(*table) != std::string::npos);
    CHECK(store.get(name(1)).error() == Errc::corruption);
}

TEST_CASE("the worker creates the file of the next log segment before a writer needs it") {
    ThreadedWorld world;
    // If segments could grow larger, the first few files would not be prepared.
    auto store = Many::open("store", {.log = {.segment_bytes_max = 1_MiB}}, world.environment()).value();
    fill(store, 0, 160); // more than the first segment (64 KiB) and less than the second (128 KiB) can hold
    const auto files = [&] {
        const auto names = world.files().list("store").value();
        return std::count_if(names.begin(), names.end(), [](const auto& entry) { return entry.starts_with("log-"); });
    };
    comes_true([&] { return files() >= 3; });
    CHECK(files() == 3);
}

namespace {

// A store with `runs` runs of the same hundred keys.
Many flushed(int runs, MemoryWorld& world, std::size_t merge_after_reads = Many::Options{}.table.merge_after_reads) {
    Many::Options options;
    options.table.merge_after_reads = merge_after_reads;
    auto store = Many::open("store", options, world.environment()).value();
    for (int round = 0; round < runs; ++round) {
        fill(store, 0, 100, 50); // so small that a merge is priced by its entries
        store.flush().value();
        world.run_pending();
    }
    REQUIRE(store.stats().runs == static_cast<std::uint64_t>(runs));
    return store;
}

void read(const Many& store, MemoryWorld& world, int times) {
    for (int i = 0; i < times; ++i) {
        (void)store.get(name(1)).value();
        world.run_pending();
    }
}

constexpr int lookups = 20'000; // more reads than a thread makes before the worker is told

} // namespace

TEST_CASE("every kind of read can trigger a merge of frequently read runs") {
    enum class By { get, view, get_many, seek, walk };
    for (const By by : {By::get, By::view, By::get_many, By::seek, By::walk}) {
        CAPTURE(static_cast<int>(by));
        MemoryWorld world;
        auto store = flushed(3, world);
        const auto times = [](int count, auto&& once) {
            while (count-- > 0) once();
        };
        switch (by) {
        case By::get:
            times(lookups, [&] { (void)store.get(name(1)).value(); });
            break;
        case By::view:
            times(lookups, [&] { (void)store.view(name(1), [](Bytes) {}).value(); });
            break;
        case By::get_many:
            times(lookups / 4, [&] { (void)store.get_many({"key1", "key2", "key3", "key4"}).value(); });
            break;
        case By::seek:
            times(lookups / 8 + 1, [&] { (void)store.scan(from(name(1))).begin(); });
            break;
        case By::walk:
            times(lookups / 20 + 1, [&] {
                for (const auto& entry : store.scan(all())) (void)entry;
            });
        }
        CHECK(store.stats().runs == 3);
        world.run_pending();
        if (by == By::seek || by == By::walk) { // a scan reports the reads of the scans before it
            (void)store.scan(all()).begin();
            world.run_pending();
        }
        CHECK(store.stats().runs == 1);
        CHECK(store.get(name(99)).value() == std::string(50, 'v'));
    }
}

TEST_CASE("reads trigger no merge when it would not pay off or is disabled") {
    SUBCASE("while writers are busy") {
        MemoryWorld world;
        auto store = flushed(3, world);
        const auto look = [&](int times, bool beside_writes) {
            for (int i = 0; i < times; ++i) {
                (void)store.get(name(1)).value();
                if (beside_writes && i % 4 == 0) store.put("other", "value").value();
                world.run_pending();
            }
        };
        look(3 * lookups, true);
        CHECK(store.stats().runs == 3);
        look(lookups, false);
        CHECK(store.stats().runs == 1);
    }
    SUBCASE("disabled") {
        MemoryWorld world;
        auto store = flushed(3, world, 0);
        for (int i = 0; i < lookups; ++i) (void)store.get(name(1)).value();
        world.run_pending();
        CHECK(store.stats().runs == 3);
    }
    SUBCASE("in the memtable") {
        MemoryWorld world;
        auto store = flushed(3, world);
        store.put(name(1), "new").value();
        for (int i = 0; i < 2 * lookups; ++i) (void)store.get(name(1)).value();
        world.run_pending();
        CHECK(store.stats().runs == 3);
    }
    SUBCASE("there is only one run") {
        MemoryWorld world;
        auto store = flushed(3, world);
        store.compact().value();
        const auto compactions = store.stats().compactions;
        for (int i = 0; i < 3 * lookups; ++i) (void)store.get(name(1)).value();
        world.run_pending();
        CHECK(store.stats().compactions == compactions);
    }
}

TEST_CASE("reads before a flush do not count toward merging later runs") {
    MemoryWorld world;
    auto store = flushed(2, world, 8);
    read(store, world, 190); // one extra run, of 200 entries
    fill(store, 0, 100, 50);
    store.flush().value();
    read(store, world, 130); // two extra runs, of 300 entries
    CHECK(store.stats().runs == 3);
    read(store, world, 30);
    CHECK(store.stats().runs == 1);
}

TEST_CASE("a failed read-triggered merge changes nothing and resets the read count") {
    MemoryWorld world;
    auto store = flushed(3, world, 8);
    int attempts = 0;
    world.on_call([&](const Call& call) {
        if (call.kind == CallKind::create && !call.done && call.path.find("table-") != std::string::npos) ++attempts;
    });
    world.inject({.kind = CallKind::create, .os_code = ENOSPC, .for_ever = true, .path = "table-"});
    read(store, world, 200); // 150 reads are enough
    CHECK(attempts == 1);
    CHECK(store.stats().runs == 3);
    read(store, world, 150);
    CHECK(attempts == 2);
    world.clear_faults();
    read(store, world, 150);
    CHECK(attempts == 3);
    CHECK(store.stats().runs == 1);
    CHECK(store.get(name(99)).value() == std::string(50, 'v'));
    world.on_call({});
}

TEST_CASE("closing a store abandons a running compaction") {
    ThreadedWorld world;
    auto store = Many::open("store", {}, world.environment()).value();
    std::atomic<int> tables = 0;
    auto& state = kvilt::detail::BackendAccess::backend(store).state();
    world.on_call([&](const Call& call) {
        if (call.kind != CallKind::create || call.done || call.path.find("table-") == std::string::npos) return;
        if (++tables < 5) return;                                   // four flushes, and then their merge
        comes_true([&] { return state.maintainer.has_waiters(); }); // close() has told the worker to stop
    });
    for (int round = 0; round < 4; ++round) {
        fill(store, 0, 1000); // together more than one step of the merge
        store.flush().value();
    }
    CHECK(comes_true([&] { return tables >= 5; }));
    store.close().value();
    world.on_call({});
    auto again = Many::open("store", {.read_only = true}, world.environment()).value(); // or else open() compacts
    CHECK(again.stats().runs == 4);
    CHECK(again.get(name(99)).value() == std::string(500, 'v'));
}
