// Checks that MVCC keeps old versions only while a snapshot or scan can see them.
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../stores.hpp"
#include <map>
#include <memory>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

std::uint64_t first_seed() { return from_environment("KVILT_SEED", 20'261'217); }

using Model = std::map<std::string, std::string>;

// Random writes to a few keys, with snapshots and scans that begin and end at any time.
template <class S>
class RandomHistory {
public:
    RandomHistory(S store, std::uint64_t seed) : store_(std::move(store)), seed_(seed) {}

    void run(int steps) {
        for (int step = 0; step < steps; ++step) {
            const std::uint64_t what = draw(100);
            if (what < 60)
                write();
            else if (what < 66)
                snapshots_.push_back({store_.snapshot(), now_});
            else if (what < 71 && !snapshots_.empty())
                snapshots_.erase(snapshots_.begin() + static_cast<std::ptrdiff_t>(draw(snapshots_.size())));
            else if (what < 73)
                scans_.push_back(std::make_unique<OpenScan>(store_, now_, draw(2) == 0));
            else if (!scans_.empty())
                advance_scan(draw(scans_.size()));
            if (!snapshots_.empty()) look(snapshots_[draw(snapshots_.size())]);
        }
        while (!scans_.empty()) advance_scan(0);
        for (SnapshotWithModel& seen : snapshots_) look(seen);
        snapshots_.clear();
        for (int key = 0; key < keys; ++key) CHECK(store_.get(name(key)).value() == value_in(now_, name(key)));
    }

private:
    static constexpr int keys = 40;

    struct SnapshotWithModel {
        decltype(std::declval<S&>().snapshot()) snapshot;
        Model model;
    };
    struct OpenScan {
        OpenScan(S& store, Model seen, bool forwards)
            : model(std::move(seen)), range(forwards ? store.scan(all()) : store.scan(all()).reverse()),
              at(range.begin()) {
            for (const auto& pair : model) left.push_back(pair);
            if (forwards) left = {left.rbegin(), left.rend()};
        }
        Model model;
        // the pairs that the scan has not returned yet, in reverse order
        std::vector<std::pair<std::string, std::string>> left;
        decltype(std::declval<S&>().scan(all())) range;
        decltype(range.begin()) at;
    };

    std::uint64_t draw(std::uint64_t below) { return mix(seed_, ++drawn_) % below; }
    // A random key. One third of the draws return the same key.
    std::string any_key() { return name(draw(3) == 0 ? 0 : static_cast<int>(draw(keys))); }
    static std::string name(int key) { return "key" + std::to_string(key); }
    static std::optional<std::string> value_in(const Model& model, const std::string& key) {
        const auto at = model.find(key);
        return at == model.end() ? std::nullopt : std::optional(at->second);
    }

    void write() {
        Batch batch;
        for (std::uint64_t left = draw(8) == 0 ? 4 : 1; left > 0; --left) {
            const std::string key = any_key();
            if (draw(4) == 0) {
                batch.erase(key);
                now_.erase(key);
            } else {
                const std::string value(draw(20) == 0 ? 3000 : 30, static_cast<char>('a' + draw(26)));
                batch.put(key, value);
                now_[key] = value;
            }
        }
        store_.apply(batch).value();
    }

    void look(SnapshotWithModel& seen) {
        const std::string key = any_key();
        REQUIRE(seen.snapshot.get(key).value() == value_in(seen.model, key));
    }

    // Moves a scan by one step and checks the pair.
    void advance_scan(std::uint64_t which) {
        OpenScan& scan = *scans_[which];
        REQUIRE((scan.at == std::default_sentinel) == scan.left.empty());
        if (scan.left.empty()) {
            scans_.erase(scans_.begin() + static_cast<std::ptrdiff_t>(which));
            return;
        }
        REQUIRE((*scan.at).first == scan.left.back().first);
        REQUIRE((*scan.at).second == scan.left.back().second);
        scan.left.pop_back();
        ++scan.at;
    }

    S store_;
    std::uint64_t seed_;
    std::uint64_t drawn_ = 0;
    Model now_;
    std::vector<SnapshotWithModel> snapshots_;
    std::vector<std::unique_ptr<OpenScan>> scans_;
};

const int steps = static_cast<int>(shortened(20'000));

using InMemory = detail::engine::EnginePolicies<memtable::Art<>, log::None, table::None, conflict::Overwrite>;
using OnDisk = detail::engine::EnginePolicies<memtable::Hash<>, log::Written, table::None, conflict::Overwrite>;

template <class Engine>
std::size_t chain_length(Engine& engine, Bytes key) {
    std::size_t length = 0;
    const kvilt::detail::MutexLock lock(engine.state().writer);
    for (const LogRecord* at = engine.state().active->index.find(key); at != nullptr; at = at->older()) ++length;
    return length;
}

// Overwrites `keys` values of a thousand bytes twenty times. Returns the growth of the memory.
template <class S>
double memory_growth_of_overwrites(S& store, double before, int keys) {
    const std::string value(1000, 'x');
    for (int n = 0; n < 20 * keys; ++n) store.put(std::to_string(n * 7919 % keys), value).value();
    return static_cast<double>(store.stats().memory_bytes()) / before;
}

} // namespace

TEST_CASE("snapshots and scans are isolated from later writes") {
    const std::uint64_t seed = first_seed();
    MESSAGE("KVILT_SEED=", seed);
    RandomHistory(Store<>(), seed).run(steps);
    RandomHistory(test_stores::SharedInMemory(), seed + 1).run(steps);
    MemoryWorld world;
    RandomHistory(test_stores::SharedTree::open("shared", {}, world.environment()).value(), seed + 2).run(steps);
    using Ring = test_stores::ArtLog;
    RandomHistory(Ring::open("ring", {}, world.environment()).value(), seed + 3).run(steps);
    using Tree = test_stores::Tree;
    const Tree::Options small{.memtable = {.bytes_max = 64_KiB}, .log = {.segment_bytes_min = 4096}};
    RandomHistory(Tree::open("tree", small, world.environment()).value(), seed + 4).run(steps);
}

TEST_CASE("the version chain of a hot key grows only with the number of open snapshots") {
    const auto engine = detail::engine::Engine<InMemory>::open({}).value();
    std::vector<Sequence> open;
    const auto overwrite = [&](int times, std::size_t snapshots) {
        for (int n = 0; n < times; ++n) {
            engine->write("hot", "value", Always(), {}).value();
            open.push_back(engine->take_snapshot());
            while (open.size() > snapshots) {
                engine->release_snapshot(open.front());
                open.erase(open.begin());
            }
        }
    };
    overwrite(10'000, 4);
    CHECK(chain_length(*engine, "hot") <= 6);
    overwrite(1000, 1000);
    CHECK(chain_length(*engine, "hot") >= 999);
    overwrite(10'000, 1000);
    CHECK(chain_length(*engine, "hot") < 3000);
    overwrite(100, 0);
    CHECK(chain_length(*engine, "hot") == 1);
    CHECK(engine->stats().snapshot_bytes == 0);
}

TEST_CASE("an open snapshot keeps one old version of each key") {
    constexpr int keys = 2000;
    Store<> store;
    for (int key = 0; key < keys; ++key) store.put(std::to_string(key), std::string(1000, 'o')).value();
    const auto before = static_cast<double>(store.stats().memory_bytes());
    const auto snapshot = store.snapshot();
    CHECK(memory_growth_of_overwrites(store, before, keys) < 4);
    CHECK(snapshot.get("7").value() == std::string(1000, 'o'));
}

TEST_CASE("an idle open scan keeps one old version of each key both in memory and on disk") {
    constexpr int keys = 2000;
    MemoryWorld world;
    auto store = test_stores::ArtLog::open("store", {}, world.environment()).value();
    for (int key = 0; key < keys; ++key) store.put(std::to_string(key), std::string(1000, 'o')).value();
    const Stats before = store.stats();
    auto scan = store.scan(all());
    auto at = scan.begin();
    ++at;
    CHECK(memory_growth_of_overwrites(store, static_cast<double>(before.memory_bytes()), keys) < 4);
    CHECK(store.stats().disk_bytes() < 3 * before.disk_bytes());
    int seen = 1;
    for (; at != std::default_sentinel; ++at, ++seen) REQUIRE((*at).second == std::string(1000, 'o'));
    CHECK(seen == keys);
}

TEST_CASE("an erased key stays erased in logs where version 0.1.0 copied its old value past the tombstone") {
    MemoryWorld world;
    std::unique_ptr<MemoryWorld> next;
    const auto churn = [](auto& engine, int records) {
        for (int n = 0; n < records; ++n) engine->write("churn", std::string(500, 'c'), Always(), {}).value();
    };
    {
        const auto engine = detail::engine::Engine<OnDisk>::open({}, "store", world.environment()).value();
        engine->write("key", "old", Always(), {}).value();
        engine->write("key", std::nullopt, Always(), {}).value();
        churn(engine, 200); // so that a new segment begins
        const Record old{.key = "key", .sequence = 1, .cell = {.value = "old"}};
        auto& log = *engine->state().log;
        LogRecord::write(log.begin(LogRecord::bytes_for(old)), old);
        log.commit(FrameKind::copy, LogRecord::bytes_for(old)).value();
        next = world.kill();
    }
    for (int round = 0; round < 60; ++round) {
        const auto engine = detail::engine::Engine<OnDisk>::open({}, "store", next->environment()).value();
        REQUIRE_FALSE(kvilt::detail::view_value(*engine, "key", {}, [](Bytes) {}).value());
        churn(engine, 40);
        next = next->kill();
    }
    const auto engine = detail::engine::Engine<OnDisk>::open({}, "store", next->environment()).value();
    engine->compact().value(); // removes the value first and then the tombstone
    engine->compact().value();
    CHECK(engine->stats().memtable_keys == 1);
}

TEST_CASE("scans return each prefix-compressed key once although its versions extend beyond its group") {
    MemoryWorld world;
    test_stores::Tree::Options options;
    options.table.file_bytes_max = 16_KiB;
    auto store = test_stores::Tree::open("store", options, world.environment()).value();
    std::vector<decltype(store.snapshot())> snapshots;
    Model model;
    for (int round = 0; round < 40; ++round) {
        for (int n = 0; n < 120; ++n) {
            const std::string key = "https://www.example.com/" + std::to_string(100 + n);
            if (round <= n % 41) store.put(key, model[key] = std::string(20, 'v') + std::to_string(round)).value();
        }
        snapshots.push_back(store.snapshot());
    }
    store.flush().value();
    REQUIRE(store.stats().sstables > 2);
    using Pairs = std::vector<std::pair<std::string, std::string>>;
    Pairs forwards, backwards;
    for (const auto [key, value] : store.scan(all())) forwards.emplace_back(key, value);
    for (const auto [key, value] : store.scan(all()).reverse()) backwards.emplace_back(key, value);
    CHECK(forwards == Pairs(model.begin(), model.end()));
    CHECK(backwards == Pairs(model.rbegin(), model.rend()));
}
