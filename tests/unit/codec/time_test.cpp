// Tests durations and time points as keys and values.
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include <chrono>
#include <limits>

using namespace kvilt;
using namespace kvilt::ext;
using namespace std::chrono_literals;
using std::chrono::sys_seconds;

namespace {

template <class T>
std::string key_of(const T& key) {
    std::string bytes;
    KeyCodec<T>::append(bytes, key);
    CHECK(KeyCodec<T>::decode(bytes).value() == key);
    return bytes;
}

struct Call {
    std::string user;
    sys_seconds at{};
    std::chrono::milliseconds length{};
    std::optional<std::chrono::duration<double>> load{};
    bool operator==(const Call&) const = default;
};
using Calls = Table<Call, PrimaryKey<&Call::user, &Call::at>, kvilt::Index<&Call::length>>;

struct OlderCall {
    std::chrono::duration<std::int32_t, std::milli> length{};
};
struct CoarserCall {
    std::chrono::seconds length{};
};

} // namespace

TEST_CASE("chrono keys sort and encode like their tick counts") {
    constexpr auto least = std::chrono::nanoseconds::min();
    CHECK(key_of(least) < key_of(-1ns));
    CHECK(key_of(-1ns) < key_of(0ns));
    CHECK(key_of(0ns) < key_of(256ns));
    CHECK(key_of(7s) == key_of(std::int64_t{7}));
    CHECK(key_of(sys_seconds(7s)) == key_of(std::int64_t{7}));
    CHECK(!KeyCodec<std::chrono::seconds>::decode("1234567"));
}

TEST_CASE("the schema of a chrono type records its kind and unit") {
    CHECK(detail::codec::schema_text_of<std::chrono::milliseconds>() == "duration(1/1000:i64)");
    CHECK(detail::codec::schema_text_of<std::chrono::duration<double>>() == "duration(1/1:f64)");
    CHECK(detail::codec::schema_text_of<std::chrono::duration<std::uint16_t, std::ratio<604'800>>>() ==
          "duration(604800/1:u16)");
    CHECK(detail::codec::schema_text_of<sys_seconds>() == "time(1/1:i64)");
    CHECK(detail::codec::key_schema_text_of<sys_seconds>() == "time(1/1:i64)");
    CHECK(!detail::codec::PartOfValue<std::chrono::steady_clock::time_point>);
    CHECK(!detail::codec::PartOfKey<std::chrono::steady_clock::time_point>);
}

TEST_CASE_ON(every_store, "chrono types work in table keys and in indexed rows") {
    Database store = site.open();
    auto calls = Calls::open(store, "calls").value();
    const sys_seconds noon = std::chrono::sys_days(std::chrono::year(2026) / 12 / 23) + 12h;
    calls.put({"ann", noon, 1500ms, 0.5s}).value();
    calls.put({"ann", noon + 1h, 2s}).value();
    calls.put({"ann", sys_seconds(-1s), 1h}).value();
    CHECK(calls.get("ann", noon).value() == Call{"ann", noon, 1500ms, 0.5s});
    CHECK(calls.query("ann").at_least(noon).count().value() == 2);
    CHECK(calls.query("ann").first().value()->length == 1h);
    CHECK(calls.by<&Call::length>(2s).first().value()->at == noon + 1h);
}

TEST_CASE_ON(every_store, "a duration may widen its representation but not change its unit") {
    Database store = site.open();
    {
        auto map = Map<int, OlderCall>::open(store, "calls").value();
        map.put(1, {std::chrono::duration<std::int32_t, std::milli>(-7)}).value();
    }
    struct NewerCall {
        std::chrono::milliseconds length{};
    };
    CHECK(Map<int, NewerCall>::open(store, "calls").value().get(1).value()->length == -7ms);
    const auto refused = Map<int, CoarserCall>::open(store, "calls");
    CHECK(refused.error() == Errc::incompatible);
    CHECK(refused.error().subject.find("field `length` was a duration and is now a duration with a different unit") !=
          std::string::npos);
}

TEST_CASE_ON(every_store, "a duration cannot become a time point") {
    Database store = site.open();
    Map<int, CoarserCall>::open(store, "calls").value();
    struct TimedCall {
        sys_seconds length{};
    };
    const auto refused = Map<int, TimedCall>::open(store, "calls");
    CHECK(refused.error().subject.contains("field `length` was a duration and is now a time point"));
}
