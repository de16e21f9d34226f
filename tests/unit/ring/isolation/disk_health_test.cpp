// When a disk counts as slow, and when it has recovered.
#include <kvilt/detail/ring/isolation/disk_health.hpp>

#include <doctest/doctest.h>

namespace {

class ObservedDisk {
public:
    // Observes the disk for `ms` milliseconds, and returns whether it then counts as slow.
    bool is_slow_after(int ms, std::uint64_t latency_ms, std::uint64_t typical_ms = 1, bool has_backlog = false) {
        for (; ms > 0; ms -= 10, now_us_ += 10'000)
            health_.observe(now_us_, latency_ms * 1'000, typical_ms * 1'000, has_backlog);
        return health_.is_slow();
    }

private:
    kvilt::detail::ring::DiskHealth health_{{}};
    std::uint64_t now_us_ = 0;
};

} // namespace

TEST_CASE("a disk is slow only if it stays far behind the others") {
    ObservedDisk disk;
    CHECK(!disk.is_slow_after(5'000, 9, 0));     // below the floor
    CHECK(!disk.is_slow_after(5'000, 900, 100)); // the others are slow too
    CHECK(!disk.is_slow_after(400, 100));
    CHECK(!disk.is_slow_after(10, 1));
    CHECK(!disk.is_slow_after(400, 100));
    CHECK(disk.is_slow_after(200, 100));
}

TEST_CASE("a slow disk recovers only after a probation, which doubles with each relapse") {
    ObservedDisk disk;
    REQUIRE(disk.is_slow_after(600, 100));
    CHECK(disk.is_slow_after(5'000, 8));          // just below the threshold
    CHECK(disk.is_slow_after(5'000, 1, 1, true)); // its queue is still long
    CHECK(disk.is_slow_after(900, 1));
    CHECK(!disk.is_slow_after(200, 1));

    REQUIRE(disk.is_slow_after(600, 100));
    CHECK(disk.is_slow_after(1'900, 1));
    CHECK(!disk.is_slow_after(20'000, 1));

    REQUIRE(disk.is_slow_after(600, 100)); // long after the last time
    CHECK(!disk.is_slow_after(1'100, 1));
}

TEST_CASE("no disk is an outlier if most of them are slow") {
    CHECK(kvilt::detail::ring::typical_latency_us({1, 900}) == 900);
    CHECK(kvilt::detail::ring::typical_latency_us({900, 1, 2, 3}) == 3);
}
