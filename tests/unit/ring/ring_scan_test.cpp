// Tests scans on rings, both with ordered partitions and with merged shards.
#include <kvilt/testing/laws/cursor.hpp>

#include "../seed.hpp"
#include "ring.hpp"
#include <atomic>
#include <map>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

template <class Store>
void play(Store& store) {
    std::map<std::string, std::string> model;
    for (int i = 0; i < 400; ++i) {
        const std::string name = key(i * 7919 % 1000);
        const auto read = store.fetch(name).value();
        store.put(name, value(i), {.context = read.context}).value();
        model[name] = value(i);
        if (i % 5 == 0) {
            const std::string gone = key(i * 31 % 1000);
            store.erase(gone).value();
            model.erase(gone);
        }
    }
    const auto check = [&](Range range) {
        auto wanted = model.lower_bound(range.from);
        for (auto [name, text] : store.scan(range)) {
            REQUIRE(wanted != model.end());
            REQUIRE(name == wanted->first);
            REQUIRE(text == wanted->second);
            ++wanted;
        }
        CHECK((wanted == model.end() || !range.before_end(wanted->first)));
        std::size_t count = 0;
        std::string last;
        for (auto [name, text] : store.scan(range).reverse()) {
            REQUIRE((last.empty() || name < last));
            REQUIRE(model.at(std::string(name)) == text);
            last = name;
            ++count;
        }
        std::size_t in_range = 0;
        for (const auto& [name, text] : model) in_range += range.contains(name);
        CHECK(count == in_range);
    };
    check(all());
    check(prefix("key-3"));
    check(range("key-2", "key-77"));
    check(between("key-500", "key-500"));
    check(range("z", "a"));
}

} // namespace

TEST_CASE("a scan over ranges reads shard after shard in both directions even while a node is down") {
    MemoryWorld world;
    Ranged::Options options;
    options.log.segment_bytes_min = 4096;
    options.partition.splits = {"key-2", "key-5", "key-77"};
    options.partition.nodes = 5;
    auto store = Ranged::open("ring", options, world.environment()).value();
    play(store);
    store.cluster().stop(NodeId{1}).value();
    std::size_t count = 0;
    CHECK(store.scan(all(), [&](Bytes, Bytes) { ++count; }).has_value());
    CHECK(count > 100);
    store.cluster().stop(NodeId{2}).value();
    const auto walked = store.scan(all(), [](Bytes, Bytes) {});
    REQUIRE(!walked);
    CHECK(walked.error() == Errc::unavailable);
}

TEST_CASE("a scan over hash shards merges them and returns merged siblings") {
    InMemory store{{.partition = {.nodes = 4}}};
    play(store);
    store.put("key-new", "1").value();
    store.put("key-new", "3").value();
    store.put("key-new", "2").value();
    CHECK(store.get("key-new").value() == "123");
    CHECK(store.fetch("key-new").value().values == std::vector<std::string>{"123"});
    for (auto [name, text] : store.scan(prefix("key-new"))) CHECK(text == "123");
}

TEST_CASE("ring cursors satisfy the laws") {
    const laws::CursorTest test{.seed = seed(), .cursors = 15, .snapshot = false};
    MemoryWorld world;
    Ranged::Options options = small<Ranged>(3);
    options.partition.splits = {"A", "B", "C", "x", "\xf0"};
    Ranged ranged = Ranged::open("ring", options, world.environment()).value();
    CHECK(laws::check_scans(ranged, test) == "");

    InMemory gathered{{.partition = {.nodes = 4}}};
    const auto write = [&](Bytes name, std::optional<Bytes> text) {
        const auto read = gathered.fetch(name).value();
        if (text)
            gathered.put(name, *text, {.context = read.context}).value();
        else
            gathered.erase(name, {.context = read.context}).value();
    };
    CHECK(laws::check_cursor([&](const Range& range) { return gathered.scan(range).release(); }, write, test) == "");
}

TEST_CASE("splits and joins are transparent to concurrent writes and scans") {
    constexpr int keys = 300;
    MemoryWorld world;
    Ranged store = Ranged::open("ring", small<Ranged>(3), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(1'000 + n), value(0)).value();
    std::atomic<bool> stop{false};
    std::atomic<int> rounds{0}, failures{0};
    std::thread writer([&] {
        for (int round = 1; !stop; ++round)
            for (int n = 0; n < keys; ++n) failures += !store.put(key(1'000 + n), value(round));
    });
    std::thread reader([&] {
        for (; !stop; ++rounds) {
            const bool reverse = rounds % 2 == 0;
            auto scan = store.scan(all());
            if (reverse) scan = std::move(scan).reverse();
            int n = 0;
            for (const auto& [name, text] : scan) {
                failures += name != key(reverse ? 999 + keys - n : 1'000 + n);
                ++n;
            }
            failures += n != keys;
        }
    });
    for (int n = 0; n < 20; ++n) {
        store.cluster().split(key(1'000 + n * 83 % keys)).value();
        if (n == 10) store.cluster().join().value();
    }
    for (const int before = rounds; rounds < before + 4;) std::this_thread::yield();
    stop = true;
    writer.join();
    reader.join();
    CHECK(failures == 0);
}
