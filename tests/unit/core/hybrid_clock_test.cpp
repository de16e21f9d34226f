#include <kvilt/core/hybrid_clock.hpp>
#include <kvilt/testing/detail/laws/test_data.hpp>

#include <doctest/doctest.h>

#include "../conflict/seed.hpp"
#include <algorithm>
#include <limits>
#include <thread>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE_TEMPLATE("a new timestamp is the later of the wall clock and the previous timestamp plus one", Threads,
                   threads::One, threads::Many) {
    HybridClock<Threads> clock;
    CHECK(clock.now(1000) == 1000 << 12);
    CHECK(clock.now(1000) == (1000 << 12) + 1);
    CHECK(clock.now(999) == (1000 << 12) + 2);
    CHECK(clock.now(1001) == 1001 << 12);
    CHECK(clock.last() == 1001 << 12);
}

TEST_CASE("a full logical counter carries into the microseconds and timestamps keep increasing") {
    HybridClock<threads::One> clock;
    std::uint64_t last = clock.now(5);
    for (int i = 0; i < 10'000; ++i) {
        const std::uint64_t next = clock.now(5);
        CHECK(next > last);
        last = next;
    }
    CHECK((last >> hybrid_counter_bits) == 7);
    CHECK(clock.now(8) == 8 << 12);
}

TEST_CASE_TEMPLATE("every new timestamp is greater than any observed timestamp", Threads, threads::One, threads::Many) {
    HybridClock<Threads> clock({.drift_max = 100us});
    const std::uint64_t ahead = (1'100 << 12) + 7;
    REQUIRE(clock.observe(ahead, 1'000));
    CHECK(clock.now(1'000) == ahead + 1);
    REQUIRE(clock.observe(ahead - 5'000, 1'000)); // an older time changes nothing
    CHECK(clock.now(1'000) == ahead + 2);
}

TEST_CASE_TEMPLATE("a timestamp beyond the allowed clock drift is rejected and changes nothing", Threads, threads::One,
                   threads::Many) {
    HybridClock<Threads> clock({.drift_max = 100us});
    CHECK(clock.now(1'000) == 1'000 << 12);
    const auto refused = clock.observe(1'101 << 12, 1'000);
    REQUIRE_FALSE(refused);
    CHECK(
        refused.error().message() ==
        "observe time: clock ahead: a timestamp is 101 us ahead of this node's clock, and drift_max is 100 us; correct "
        "the clocks of the nodes, then call repair() so that all nodes continue from the latest timestamp");
    CHECK_FALSE(clock.observe(std::numeric_limits<std::uint64_t>::max(), 1'000));
    CHECK(clock.last() == 1'000 << 12);
    CHECK(clock.observe(1'101 << 12, 1'001));
}

TEST_CASE_TEMPLATE("timestamps near the last one seen are still accepted after the wall clock is set back", Threads,
                   threads::One, threads::Many) {
    HybridClock<Threads> clock({.drift_max = 100us}, 5'000 << 12);
    CHECK(clock.observe(5'100 << 12, 1'000));
    CHECK_FALSE(clock.observe(5'201 << 12, 1'000));
    clock.adopt(9'000 << 12); // times that a node has already stored are always accepted
    CHECK(clock.observe(9'100 << 12, 1'000));
    CHECK(clock.now(1'000) == (9'100 << 12) + 1);
}

TEST_CASE("a clock starts above its lower bound regardless of the wall clock") {
    HybridClock<threads::One> clock({}, 77 << 12);
    CHECK(clock.now(3) == (77 << 12) + 1);
    CHECK(clock.now(78) == 78 << 12);
}

TEST_CASE("clocks that observe each other order causes before effects even if wall clocks jump") {
    for_each_seed(200, [](std::uint64_t seed) {
        laws::detail::TestRandom random(seed);
        std::vector<std::unique_ptr<HybridClock<threads::One>>> clocks;
        for (int i = 0; i < 3; ++i) clocks.push_back(std::make_unique<HybridClock<threads::One>>());
        std::uint64_t cause = 0;
        bool held = true;
        for (int i = 0; i < 300 && held; ++i) {
            auto& clock = *clocks[random.below(3)];
            const std::uint64_t wall_us = 1'000'000 + random.below(400'000);
            const bool seen = clock.observe(cause, wall_us).has_value();
            const std::uint64_t effect = clock.now(wall_us);
            held = seen && effect > cause;
            cause = effect;
        }
        CHECK_MESSAGE(held, replay(seed));
        return held;
    });
}

TEST_CASE("threads that share a clock get distinct increasing timestamps") {
    constexpr std::size_t count = 20'000;
    HybridClock<threads::Many> clock;
    std::vector<std::vector<std::uint64_t>> times(4);
    std::vector<std::thread> users;
    for (auto& own : times)
        users.emplace_back([&clock, &own] {
            for (std::size_t i = 0; i < count; ++i) {
                if (i % 16 == 0) static_cast<void>(clock.observe((i << 12) + 3, i));
                own.push_back(clock.now(i / 4));
            }
        });
    for (auto& user : users) user.join();
    std::vector<std::uint64_t> all;
    for (const auto& own : times) {
        CHECK(std::is_sorted(own.begin(), own.end()));
        all.insert(all.end(), own.begin(), own.end());
    }
    std::sort(all.begin(), all.end());
    CHECK(std::adjacent_find(all.begin(), all.end()) == all.end());
}

TEST_CASE("the type of a clock defines whether coordinators share it") {
    static_assert(ClockPolicy<clocks::Hybrid> && ClockPolicy<clocks::ProcessWide>);
    CHECK_FALSE(clocks::Hybrid::shared);
    CHECK(clocks::ProcessWide::shared);
    CHECK(ext::validate_options(clocks::Options{}));
    CHECK_FALSE(ext::validate_options(clocks::Options{.drift_max = 24h + 1us}));
    CHECK_FALSE(ext::validate_options(clocks::Options{.drift_max = std::chrono::hours::max()}));
    CHECK_FALSE(ext::validate_options(clocks::Options{.drift_max = -1ms}));
}
