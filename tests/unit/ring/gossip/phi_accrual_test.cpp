// Tests the phi accrual failure detector, which uses only heartbeat arrival times.
#include <kvilt/detail/ring/protocol/phi_accrual.hpp>
#include <kvilt/testing/sim/event_queue.hpp>
#include <kvilt/testing/sim/node_clock.hpp>
#include <kvilt/testing/sim/random.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using cluster::PhiAccrual;

namespace {

constexpr NodeId other{1};

struct DetectorFixture {
    explicit DetectorFixture(const cluster::PhiOptions& options) : detector(2, clock, options) {}
    void pass(std::uint64_t us) {
        queue.after(us, [] {});
        queue.run_one();
    }
    void hear(int times, std::uint64_t every_us) {
        for (int n = 0; n < times; ++n) {
            pass(every_us);
            detector.heard(other);
        }
    }

    sim::EventQueue queue{};
    sim::NodeClock clock{queue};
    PhiAccrual<> detector;
};

} // namespace

TEST_CASE("phi measures how unlikely a pause is under normally distributed intervals") {
    DetectorFixture fixture({.deviation_min = 1ms});
    fixture.hear(50, 10'000);
    CHECK(fixture.detector.phi(other) < 1e-6);
    fixture.pass(10'000); // the mean interval
    CHECK(fixture.detector.phi(other) == doctest::Approx(0.30103).epsilon(1e-4));
    fixture.pass(3'000); // three deviations: 0.00135
    CHECK(fixture.detector.phi(other) == doctest::Approx(2.8697).epsilon(1e-4));
    fixture.pass(1'000'000'000);
    CHECK(fixture.detector.suspects(other));
}

TEST_CASE("a silent node is suspected until its next heartbeat") {
    DetectorFixture fixture({.interval = 10ms, .deviation_min = 1ms});
    fixture.hear(20, 10'000);
    CHECK_FALSE(fixture.detector.suspects(other));
    fixture.pass(500'000);
    CHECK(fixture.detector.suspects(other));
    fixture.detector.heard(other);
    CHECK_FALSE(fixture.detector.suspects(other));
    // The long pause does not count as an interval, so the next one is suspected just as early.
    fixture.hear(20, 10'000);
    fixture.pass(20'000);
    CHECK(fixture.detector.suspects(other));
}

TEST_CASE("before the first heartbeat a node is suspected after the expected interval") {
    DetectorFixture fixture({.interval = 10ms});
    fixture.pass(11'000);
    CHECK_FALSE(fixture.detector.suspects(other));
    fixture.pass(1'000'000);
    CHECK(fixture.detector.suspects(other));
}

TEST_CASE("nodes with irregular heartbeats are suspected later and only recent intervals count") {
    DetectorFixture fixture({.phi_max = 20, .intervals_max = 16, .interval = 10ms, .deviation_min = 1ms});
    sim::DeterministicRandom random(1);
    for (int n = 0; n < 200; ++n) fixture.hear(1, 5'000 + random.below(10'000));
    fixture.pass(25'000);
    const double irregular = fixture.detector.phi(other);
    fixture.detector.heard(other);
    fixture.hear(16, 10'000);
    fixture.pass(25'000);
    CHECK(fixture.detector.phi(other) > 2 * irregular);
}

TEST_CASE("a healthy node is suspected about as often as phi predicts") {
    DetectorFixture fixture({.phi_max = 2, .intervals_max = 1'000, .interval = 10ms, .deviation_min = 1us});
    sim::DeterministicRandom random(7);
    std::uint64_t suspected = 0;
    for (int n = 0; n < 20'000; ++n) {
        // The sum of twelve random numbers: nearly a normal distribution, with a deviation of 1,000.
        std::uint64_t interval_us = 4'000;
        for (int part = 0; part < 12; ++part) interval_us += random.below(1'001);
        fixture.pass(interval_us);
        suspected += fixture.detector.suspects(other);
        fixture.detector.heard(other);
    }
    // 200 are expected. Suspected pauses do not count as intervals, which makes the estimate a little smaller.
    CHECK(suspected > 50);
    CHECK(suspected < 600);
}
