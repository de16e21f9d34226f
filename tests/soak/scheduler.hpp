// A clock and an executor that run a store's threads one at a time, in simulated time.
//
// 1. Only the thread whose turn it is runs. It keeps the turn until it sleeps or would block.
// 2. The turn then goes to the thread that is due first, and the clock jumps to that time.
// 3. I/O takes simulated time and computing takes none, so a long copy overlaps the same requests on every machine.
#pragma once

#include <kvilt/env/clock.hpp>
#include <kvilt/env/executor.hpp>

namespace soak {

// A process has at most one. The thread that creates it has the first turn.
class Scheduler final : public kvilt::Clock, public kvilt::Executor {
public:
    Scheduler();

    std::chrono::microseconds monotonic_time() const override;
    kvilt::WallTime wall_time() const override;
    std::uint64_t boot_id() const override { return 1; }
    void sleep_for(kvilt::Duration duration) override;
    std::unique_ptr<kvilt::Worker> start(std::function<void()> task) override;

    // Like sleep_for(), but adds up short times to save context switches.
    static void spend(double seconds);
};

} // namespace soak
