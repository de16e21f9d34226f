// open() can wait until another process or object has closed the store.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

using namespace kvilt;

namespace {

// A clock that calls `act` in a sleep, when the time is `due_us`.
class CallbackClock final : public Clock {
public:
    CallbackClock(Clock& clock, std::uint64_t due_us, std::function<void()> act)
        : clock_(clock), due_us_(due_us), act_(std::move(act)) {}

    std::uint64_t monotonic_us() const override { return clock_.monotonic_us(); }
    std::uint64_t wall_us() const override { return clock_.wall_us(); }
    void sleep_us(std::uint64_t duration_us) override {
        clock_.sleep_us(duration_us);
        if (clock_.monotonic_us() >= due_us_) act_();
    }

private:
    Clock& clock_;
    std::uint64_t due_us_;
    std::function<void()> act_;
};

} // namespace

TEST_CASE_TEMPLATE("open waits for the lock for at most lock_wait_us", S, Store<memtable::Art<>, log::Mapped>,
                   Store<memtable::Art<>, log::Mapped, table::None, partition::HashMod>,
                   Store<memtable::Art<>, log::Mapped, table::None, partition::Ring<16>, replication::Quorum<3, 2, 2>,
                         conflict::LastWriteWins<>>) {
    MemoryWorld world;
    std::optional<S> first = S::open("store", {}, world.environment()).value();
    CallbackClock clock(world.clock(), world.clock().monotonic_us() + 30'000, [&] { first.reset(); });
    Environment environment = world.environment();
    environment.clock = &clock;

    const std::uint64_t begin_us = clock.monotonic_us();
    CHECK(S::open("store", {}, environment).error() == Errc::locked);
    CHECK(clock.monotonic_us() == begin_us);
    CHECK(S::open("store", {.lock_wait_us = 20'500}, environment).error() == Errc::locked);
    CHECK(clock.monotonic_us() == begin_us + 20'500);
    CHECK(S::open("store", {.lock_wait_us = 60'000'000}, environment));
    CHECK(clock.monotonic_us() < begin_us + 35'000);
}
