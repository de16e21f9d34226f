// Checks that keys can be erased on a full disk and that their space is reused.
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include <optional>
#include <string>

using namespace kvilt;

namespace {

using OneLog = test_stores::HashLog;
using Shards = test_stores::RangeShards<test_stores::SharedExpiringLog>;

const std::string value(1000, 'x');

std::string why(const Result<void>& result) { return result ? "" : result.error().message(); }

template <class S>
struct FullDevice {
    FullDevice() {
        Environment environment = world.environment();
        if (S::template has<Capability::threads_many>) environment.executor = &threads;
        typename S::Options options{.log = {.segment_bytes_min = 4_KiB}};
        if constexpr (requires { options.partition.splits; }) options.partition.splits = {"5"};
        store = S::open("store", options, environment).value();
        fill();
    }

    void fill() {
        while (store->put(std::to_string(end), value)) ++end;
    }

    MemoryWorld world{{.capacity_bytes = 2_MiB, .file_bytes_max = 64_MiB}};
    ThreadExecutor threads{};
    std::optional<S> store{};
    int end = 0; // the keys before it were put
};

} // namespace

TEST_CASE_TEMPLATE("a full disk accepts erases and compact() and has free space afterwards", S, OneLog, Shards) {
    FullDevice<S> device;
    auto& store = *device.store;
    const auto stays = [](int key) { return key % 16 == 0; };
    int begin = 0;
    for (int round = 0; round < 3; ++round) {
        INFO("round ", round, " from ", begin, " to ", device.end);
        REQUIRE(device.end - begin > 500);
        for (int key = begin; key < device.end; key += 8) {
            Batch batch;
            for (int one = key; one < key + 8 && one < device.end; ++one)
                if (!stays(one)) batch.erase(std::to_string(one));
            REQUIRE(why(store.apply(batch)) == "");
        }
        REQUIRE(why(store.compact()) == "");
        int wrong = 0;
        for (int key = 0; key < device.end; ++key)
            wrong += store.get(std::to_string(key)).value().has_value() != stays(key);
        REQUIRE(wrong == 0);
        begin = device.end;
        device.fill();
    }
}

TEST_CASE_TEMPLATE("on a full disk new keys reuse the space of erased keys", S, OneLog, Shards) {
    FullDevice<S> device;
    auto& store = *device.store;
    const int filled = device.end;
    int begin = 0;
    for (; begin < filled; ++begin) {
        INFO("key ", begin, " of ", device.end);
        REQUIRE(why(store.erase(std::to_string(begin))) == "");
        if (store.put(std::to_string(device.end), value)) ++device.end;
    }
    CHECK(device.end > filled + filled / 8);
    for (int key = begin; key < device.end; ++key) REQUIRE(store.get(std::to_string(key)).value() == value);
}

TEST_CASE("retrying a rejected put does not copy the log each time") {
    FullDevice<OneLog> device;
    const std::string large(30'000, 'x');
    const auto before = device.store->stats().cleaned_segments;
    for (int n = 0; n < 400; ++n) REQUIRE_FALSE(device.store->put("refused", large));
    CHECK(device.store->stats().cleaned_segments - before < 100);
}

TEST_CASE("power loss on a full disk loses no synced key and the store still accepts erases") {
    FullDevice<OneLog> device;
    auto& store = *device.store;
    store.sync().value();
    for (int erased = 0; erased < device.end; ++erased) {
        if (erased % 200 == 199) {
            INFO("after ", erased, " erases");
            const auto next = device.world.crash(CrashChoice::seeded(static_cast<std::uint64_t>(erased), 50));
            auto again = OneLog::open("store", {.log = {.segment_bytes_min = 4_KiB}}, next->environment());
            REQUIRE(why(again ? Result<void>() : std::unexpected(again.error())) == "");
            int first = 0;
            while (first < device.end && !again->get(std::to_string(first)).value()) ++first;
            CHECK(first <= erased);
            int lost = 0;
            for (int key = first; key < device.end; ++key) lost += !again->get(std::to_string(key)).value();
            CHECK(lost == 0);
            for (int key = first; key < device.end; ++key) REQUIRE(why(again->erase(std::to_string(key))) == "");
        }
        REQUIRE(why(store.erase(std::to_string(erased))) == "");
        if (erased % 250 == 249) REQUIRE(why(store.compact()) == "");
    }
}
