#include <kvilt/testing/detail/sim/event_hash.hpp>
#include <kvilt/testing/detail/sim/event_queue.hpp>
#include <kvilt/testing/detail/sim/node_clock.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include <doctest/doctest.h>

#include <string>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using sim::detail::EventQueue;

TEST_CASE("events run in time order and ties run in insertion order") {
    EventQueue queue;
    std::string order;
    const auto note = [&](char name) { return [&order, name] { order += name; }; };
    queue.at(20, note('c'));
    queue.at(10, note('a'));
    queue.at(20, note('d'));
    queue.after(10, note('b'));
    CHECK(queue.pending() == 4);
    CHECK(queue.run());
    CHECK(order == "abcd");
    CHECK(queue.now_us() == 20);
    CHECK(queue.happened() == 4);
    CHECK(!queue.run_one());
}

TEST_CASE("events can schedule events and one that is due now runs after all others that are due") {
    EventQueue queue;
    std::string order;
    queue.at(10, [&] {
        order += 'a';
        queue.at(5, [&] { order += 'c'; });
        queue.after(1, [&] { order += 'd'; });
    });
    queue.at(10, [&] { order += 'b'; });
    queue.run();
    CHECK(order == "abcd");
    CHECK(queue.now_us() == 11);
}

TEST_CASE("a cancelled event does not run and can be cancelled only once") {
    EventQueue queue;
    int happened = 0;
    const EventQueue::Timer first = queue.at(10, [&] { happened += 1; });
    const EventQueue::Timer second = queue.at(10, [&] { happened += 10; });
    queue.at(5, [&] {
        CHECK(queue.cancel(first));
        CHECK(!queue.cancel(first));
    });
    queue.run();
    CHECK(happened == 10);
    CHECK(!queue.cancel(second));
    CHECK(!queue.cancel({}));
}

TEST_CASE("a run ends at its time limit or event limit") {
    EventQueue queue;
    int ticks = 0;
    std::function<void()> tick = [&] {
        ++ticks;
        queue.after(10, tick);
    };
    queue.after(10, tick);
    queue.run_until(95);
    CHECK(ticks == 9);
    CHECK(queue.now_us() == 95);
    CHECK(!queue.run(5));
    CHECK(ticks == 14);
}

TEST_CASE("setting a node's clock changes only its wall clock") {
    EventQueue queue;
    sim::detail::NodeClock clock(queue, WallTime(1s));
    queue.run_until(50);
    CHECK(clock.monotonic_time() == 50us);
    CHECK(clock.wall_time() == WallTime(1'000'050us));
    clock.jump(-700us);
    CHECK(clock.wall_time() == WallTime(999'350us));
    CHECK(clock.monotonic_time() == 50us);
    clock.jump(700us);
    clock.sleep_for(10us);
    CHECK(clock.wall_time() == WallTime(1'000'050us));
    clock.jump(Duration::max());
    CHECK(clock.wall_time() == WallTime::max());
}

TEST_CASE("the hash of events is the same on all platforms and differs for different events") {
    sim::detail::EventHash hash;
    CHECK(hash.value() == 0);
    hash.add(10, 1, {2, 3}, "bytes");
    hash.add(20, 2);
    CHECK(hash.events() == 2);
    CHECK(hash.value() == 12'598'248'264'670'914'671U);
    const auto of = [](auto... arguments) {
        sim::detail::EventHash made;
        made.add(arguments...);
        return made.value();
    };
    using Numbers = std::initializer_list<std::uint64_t>;
    const std::vector<std::uint64_t> values = {
        of(std::uint64_t{0}, std::uint64_t{0}),
        of(std::uint64_t{1}, std::uint64_t{0}),
        of(std::uint64_t{0}, std::uint64_t{1}),
        of(std::uint64_t{0}, std::uint64_t{0}, Numbers{0}),
        of(std::uint64_t{0}, std::uint64_t{0}, Numbers{0, 0}),
        of(std::uint64_t{0}, std::uint64_t{0}, Numbers{}, Bytes("a")),
        of(std::uint64_t{0}, std::uint64_t{0}, Numbers{}, Bytes("b")),
    };
    for (std::size_t a = 0; a < values.size(); ++a)
        for (std::size_t b = 0; b < a; ++b) CHECK(values[a] != values[b]);
    sim::detail::EventHash other;
    other.add(20, 2);
    other.add(10, 1, {2, 3}, "bytes");
    CHECK(other.value() != hash.value()); // the order matters
}

TEST_CASE("random numbers stay in bounds and one in k heavy-tailed samples exceeds k times the scale") {
    sim::detail::DeterministicRandom random(7);
    std::size_t over_ten = 0;
    std::size_t over_thousand = 0;
    for (int n = 0; n < 100'000; ++n) {
        const std::uint64_t between = random.between(3, 5);
        CHECK((between >= 3 && between <= 5));
        const std::uint64_t tailed = random.heavy_tailed(100, 1'000'000);
        REQUIRE((tailed >= 100 && tailed <= 1'000'000));
        over_ten += tailed > 1'000;
        over_thousand += tailed > 100'000;
    }
    CHECK((over_ten > 9'000 && over_ten < 11'000));
    CHECK((over_thousand > 50 && over_thousand < 150));
    CHECK(random.heavy_tailed(500, 100) == 100);
    CHECK(!random.chance_ppm(0));
    CHECK(random.chance_ppm(1'000'000));
}
