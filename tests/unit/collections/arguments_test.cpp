// Tests bounds, limits, keys and values whose types differ from the collection's types.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>

using namespace kvilt;

namespace {

template <class Range>
int count_of(Range&& range) {
    int count = 0;
    for ([[maybe_unused]] const auto& each : range) ++count;
    return count;
}

struct Text {
    std::string body;
    int language = 0;
    operator std::string_view() const { return body; }
};

// Has no codec, so it is stored as its bytes.
class Label {
public:
    operator std::string_view() const { return "label"; }

private:
    [[maybe_unused]] int hidden_ = 0;
};

struct Alarm {
    std::optional<std::uint8_t> hour;
};

} // namespace

TEST_CASE_ON(every_store, "a bound outside the range of the key type sorts before or after all keys") {
    Database store = site.open();
    auto map = Map<std::uint8_t, int>::open(store, "map").value();
    Map<std::uint8_t, int>::open(store, "next").value().put(1, 1).value();
    const std::vector<int> keys{0, 1, 100, 255};
    const std::vector<std::int64_t> bounds{INT64_MIN, -256, -91, -1, 0, 1, 255, 256, 257, INT64_MAX};
    for (const std::int64_t first : bounds)
        for (const std::int64_t last : bounds) {
            CAPTURE(first);
            CAPTURE(last);
            for (const int key : keys) map.put(key, key).value();
            const auto inside = std::ranges::count_if(keys, [&](int key) { return first <= key && key < last; });
            CHECK(count_of(map.query().at_least(first).less_than(last)) == inside);
            map.erase(map.query().at_least(first).less_than(last)).value();
            CHECK(count_of(map.scan()) == 4 - inside);
        }
    map.erase(map.query().at_least(256)).value();
    CHECK(count_of(map.query().at_least(-1)) == 4);
}

TEST_CASE_ON(every_store, "integers nested in composite or chrono types do not wrap around") {
    using namespace std::chrono;
    Database store = site.open();
    auto pairs = Map<std::pair<std::uint8_t, std::uint8_t>, int>::open(store, "pairs").value();
    for (const int a : {1, 2})
        for (const int b : {0, 255}) pairs.put(std::pair(a, b), 0).value();
    CHECK(!pairs.contains(std::pair(1, -1)).value());
    CHECK(count_of(pairs.query().at_least(std::pair(1, -1)).less_than(std::tuple(1, 256))) == 2);
    CHECK(count_of(pairs.query().at_least(std::pair(1, 300))) == 2);
    CHECK(count_of(pairs.query().at_least({1, 0}).less_than({2, 0})) == 2);

    auto times = Map<sys_time<nanoseconds>, int>::open(store, "times").value();
    times.put(sys_seconds(seconds(5)), 0).value();
    CHECK(count_of(times.query().at_least(sys_seconds::min()).less_than(sys_seconds::max())) == 1);
    CHECK(!times.put(sys_seconds::max(), 0));

    auto events = Table<Alarm, PrimaryKey<&Alarm::hour>>::open(store, "events").value();
    events.put({}).value();
    events.put({255}).value();
    CHECK(!events.contains(-1).value());
    CHECK(!events.contains(std::optional(-1)).value());
    CHECK(events.query().at_least(-1).count().value() == 1);
    CHECK(events.query().less_than(256).count().value() == 1);
    events.erase(events.query().limit(-91)).value();
    CHECK(events.query().count().value() == 2);
}

TEST_CASE_ON(every_store, "a value convertible to string_view is stored by its own codec if it has one") {
    Database store = site.open();
    auto texts = Map<int, Text>::open(store, "texts").value();
    texts.put(1, {"hello", 3}).value();
    CHECK(texts.get(1).value()->language == 3);
    Batch batch;
    batch.put("text", Text{"hello", 3});
    batch.put(Label(), Label());
    store.apply(batch).value();
    CHECK(store.get<Text>("text").value()->language == 3);
    CHECK(!store.compare_and_set("text", Text{"hello", 4}, "other").value());
    CHECK(store.get("label").value() == "label");
}
