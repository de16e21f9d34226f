// The view that the engines of a ring with leaders have of the ring's TTL clock.
// docs/decisions/0122-expire-by-one-ring-wide-clock.md
#pragma once

#include <kvilt/detail/engine/expiry/expiry_clock.hpp>

#include <atomic>
#include <optional>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Takes the place of ExpiryClock in such an engine. Its time is only the durable part of the ring's time, so an engine
// never waits for the disks of other nodes. ring::ClockKeeper advances it. Thread-safe.
class ReplicaClock {
public:
    using Source = ExpiryClock<threads::Many>;

    // For the engines of a ring without leaders, which ignore deadlines. Such a clock has no source().
    ReplicaClock() = default;
    explicit ReplicaClock(const Clock& clock) : source_(std::in_place, clock) {}

    Source& source() noexcept { return *source_; }
    DeadlineFormat format() const noexcept { return source_ ? DeadlineFormat::leader_order : DeadlineFormat::none; }

    bool started() const noexcept { return source_ && source_->started(); }
    // Includes the part that is not durable yet. Returns 0 as long as no cell has had a deadline.
    Deadline ring_time() { return source_ ? source_->now() : 0; }
    Deadline now() { return source_ ? source_->durable_now() : 0; }
    static bool is_durable(Deadline) noexcept { return true; }
    static void persist(Deadline) noexcept {}

    // A comparison of replicas ignores the cells that expire by this time, since it reads one replica after the other.
    std::atomic<Deadline> compared_after{0};
    // Whether a node of a release before 0.29 has been found with the TTL marker: see Recovery::listed_tables().
    std::atomic<bool> has_unlisted_deadlines{false};

private:
    std::optional<Source> source_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
