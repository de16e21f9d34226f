// Tests the read sets and write sets of transactions, and how each kind of engine validates them.
#include <kvilt/map.hpp>
#include <kvilt/testing/laws/cursor.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../collections/world.hpp"
#include "busy_writer.hpp"
#include <algorithm>
#include <functional>

using namespace kvilt;
using namespace kvilt::testing;
using namespace collections_test;

TEST_CASE("a long transaction succeeds despite many concurrent writes outside its read set") {
    const auto check = [](auto store) {
        constexpr bool ordered = decltype(store)::template has<Capability::ordered_keys>;
        for (int n = 0; n < 100; ++n) store.put("read" + std::to_string(n), n).value();
        const auto runs_of = [&](const char* changed) {
            int runs = 0;
            transact(store, [&](auto& t) {
                if constexpr (ordered)
                    for (const auto& [key, value] : t.scan(prefix("read"))) CHECK(!key.empty());
                CHECK(t.template get<int>("read7").value() == 7);
                (void)t.get("absent").value();
                ++runs;
                std::thread([&] {
                    for (int n = 0; n < 5'000; ++n)
                        store.put("other" + std::to_string(n % 500), std::string(200, 'x')).value();
                    if (runs == 1) store.put(changed, 7).value();
                }).join();
                if constexpr (Provides<std::remove_cvref_t<decltype(store)>, Capability::sstables>)
                    store.flush().value();
                t.put("written", runs);
            }).value();
            return runs;
        };
        CHECK(runs_of("other") == 1);
        CHECK(runs_of("absent") == 2);
        store.erase("absent").value();
        CHECK(runs_of("read7") == 1); // the same value again
        CHECK(runs_of("read70") == (ordered ? 2 : 1));
    };
    using CleanedLog = assemble<log::WithHistory<log::Written>>;
    constexpr log::Options small{.segment_bytes_min = 16_KiB, .segment_bytes_max = 64_KiB};
    constexpr log::HistoryOptions cleaned{
        .segment_bytes_min = 16_KiB, .segment_bytes_max = 64_KiB, .history_bytes_max = 1};
    MemoryWorld world({.file_bytes_max = 64_MiB});
    check(test_stores::HashInMemory({.log = {.segment_bytes_min = 16_KiB, .segment_bytes_max = 64_KiB}}));
    check(CleanedLog::open("cleaned", {.log = cleaned}, world.environment()).value());
    check(SharedTree::open("tree", {.log = small}, world.environment()).value());
}

TEST_CASE("time spent waiting for a lease to expire does not lengthen the next lease") {
    constexpr std::chrono::milliseconds lease(20);
    detail::engine::WriteGate<threads::Many> gate;
    const auto begin = detail::engine::LeaseClock::now();
    const detail::WorkTimer timer;
    gate.close(lease);
    std::thread([&] { CHECK((!gate.admits() && gate.wait_if_turned_away())); }).join();
    const auto work = timer.elapsed();
    CHECK(work + lease <= detail::engine::LeaseClock::now() - begin); // holds on a machine of any speed
}

namespace {

using TreePolicies =
    detail::engine::EnginePolicies<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>, conflict::Overwrite>;

// An engine in which something happens before each lookup of a revalidation.
struct InterruptedEngine : detail::engine::Engine<TreePolicies> {
    using Engine::Engine;

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use use) const {
        interrupt();
        return Engine::read(key, at, use);
    }

    void write_and_free_log() {
        write("other", "1", Always(), {}).value();
        flush().value();
        write("other", "2", Always(), {}).value();
    }

    std::function<void()> interrupt{};
};

} // namespace

TEST_CASE("a commit finishes even if flushes keep freeing the log it validates against") {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    const auto options = detail::engine_options<SharedTree::Composition, TreePolicies>({});
    auto recovery = detail::engine::Recovery<TreePolicies>::begin(options, "store", world.environment()).value();
    const auto node = std::make_unique<InterruptedEngine>(recovery.finish().value());
    const auto commit = [&] {
        detail::engine::OptimisticCommit<InterruptedEngine> attempt(*node);
        attempt.snapshot();
        detail::engine::ReadSet reads;
        reads.add("read");
        Batch batch;
        batch.put("written", "");
        node->write_and_free_log();
        return attempt.commit(batch, reads, {}).value();
    };
    int lookups = 0;
    SUBCASE("it succeeds by holding back the flushing thread") {
        const BusyWriter writer([&] { node->write_and_free_log(); });
        node->interrupt = [&] { writer.await_write(); };
        bool committed = false;
        for (int attempt = 0; attempt < 5 && !committed; ++attempt) committed = commit(); // a lease may run out
        CHECK(committed);
    }
    SUBCASE("it reports a conflict if that does not help") {
        node->interrupt = [&] {
            if (++lookups < 100) node->write_and_free_log();
        };
        CHECK(!commit());
        CHECK(lookups == 4); // two revalidations, each at the old and the new snapshot
    }
}

TEST_CASE("a read set does not grow when the same keys are read repeatedly") {
    detail::engine::ReadSet reads;
    reads.add("first");
    for (int n = 0; n < 20'000; ++n) reads.add(std::to_string(n % 10));
    CHECK(reads.keys().size() == 11);
    CHECK(reads.contains("first"));
}

TEST_CASE("a write set keeps only the versions that an open scan sees") {
    kvilt::detail::WriteSet writes;
    const auto versions = [&] {
        int count = 0;
        for (const LogRecord* write = writes.find("key", writes.last()); write != nullptr; write = write->older())
            ++count;
        return count;
    };
    writes.write("key", "first");
    const kvilt::detail::WriteSet::Reader outer(writes);
    std::optional<kvilt::detail::WriteSet::Reader> previous;
    for (int n = 0; n < 1'000; ++n) {
        const kvilt::detail::WriteSet::Reader inner(writes);
        writes.write("key", std::to_string(n));
        previous = inner; // scans that overlap
    }
    CHECK(versions() == 4);
    CHECK(writes.find("key", outer.at())->value() == "first");
    previous.reset();
    writes.write("key", "last");
    CHECK(versions() == 2);
}

namespace {

// The node of a store, which counts the steps of its scans.
struct CountingNode {
    using Node = detail::collections::BackendOf<InMemory>;
    using ReadPoint = Node::ReadPoint;
    struct Cursor : Node::ScanCursor {
        std::size_t* steps;
        bool next() { return ++*steps, Node::ScanCursor::next(); }
        bool prev() { return ++*steps, Node::ScanCursor::prev(); }
    };
    Cursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace rows) const {
        return {node->cursor(std::move(range), at, rows), &steps};
    }

    const Node* node;
    mutable std::size_t steps = 0;
};

} // namespace

TEST_CASE("each queue pop within a transaction has constant cost") {
    constexpr std::size_t entries = 1'000;
    InMemory store;
    for (std::size_t n = 0; n < entries; ++n) store.put(kvilt::key<std::size_t>(n), "").value();
    for (const bool reverse : {false, true})
        for (const std::size_t kept : {std::size_t{0}, std::size_t{1}}) { // at the front, where the scans begin
            const CountingNode node{&detail::BackendAccess::backend(store)};
            const detail::SnapshotGuard snapshot(*node.node);
            kvilt::detail::WriteSet writes;
            detail::engine::ReadSet reads;
            std::size_t taken = 0;
            for (;; ++taken) {
                kvilt::detail::TransactionScan<CountingNode, CountingNode::Cursor, false> scan(
                    {&node, snapshot.mark(), &writes, kvilt::detail::WriteSet::Reader(writes)}, reads, {},
                    range(key<std::size_t>(0), key<std::size_t>(entries)));
                const auto step = [&] { return reverse ? scan.prev() : scan.next(); };
                if ((kept == 1 && !step()) || !step()) break;
                writes.write(scan.key(), std::nullopt);
            }
            CHECK(taken == entries - kept);
            CHECK(node.steps < 8 * entries);
        }
}

TEST_CASE("the read set of a cursor covers exactly the keys that its steps have passed") {
    const std::uint64_t seed = from_environment("KVILT_SEED", 1);
    INFO("KVILT_SEED=", seed);
    laws::detail::TestRandom random(seed);
    const std::vector<std::string> keys = laws::cursor_test_keys();
    const auto index_of = [&](Bytes key) {
        return static_cast<std::size_t>(std::lower_bound(keys.begin(), keys.end(), key) - keys.begin());
    };
    InMemory store;
    kvilt::detail::WriteSet writes;
    for (std::size_t n = 0; n < keys.size(); ++n) {
        if (random.one_in(4)) store.put(keys[n], "stored").value();
        if (n >= 50 && n < 90)
            writes.write(keys[n], std::nullopt); // later cursors skip this run
        else if (random.one_in(4))
            writes.write(keys[n], random.one_in(2) ? std::optional<Bytes>("own") : std::nullopt);
    }
    const CountingNode node{&detail::BackendAccess::backend(store)};
    const detail::SnapshotGuard snapshot(*node.node);
    for (int round = 0; round < 300; ++round) {
        const std::size_t from = random.below(keys.size());
        const std::size_t to = from + random.below(keys.size() - from);
        detail::engine::ReadSet reads;
        kvilt::detail::TransactionScan<CountingNode, CountingNode::Cursor, false> scan(
            {&node, snapshot.mark(), &writes, kvilt::detail::WriteSet::Reader(writes)}, reads, {},
            {keys[from], keys[to]});
        std::vector<bool> passed(keys.size());
        std::size_t above = from, below = to; // where next() and prev() begin to look
        for (std::size_t moves = random.below(12); moves > 0; --moves) {
            if (random.one_in(3)) {
                const std::size_t sought = random.below(keys.size());
                scan.seek(keys[sought]);
                above = below = std::clamp(sought, from, to);
                continue;
            }
            const bool forward = random.one_in(2);
            const bool found = forward ? scan.next() : scan.prev();
            const std::size_t low = found ? index_of(scan.key()) : forward ? to : from;
            const std::size_t high = found ? low + 1 : low;
            for (std::size_t n = forward ? above : low; n < (forward ? high : below); ++n) passed[n] = true;
            below = low;
            above = high;
        }
        reads.sort();
        std::vector<bool> read;
        for (const std::string& key : keys) read.push_back(reads.contains(key));
        REQUIRE(read == passed);
    }
}
