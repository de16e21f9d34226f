// A hybrid logical clock (Kulkarni, Demirbas, Madappa, Avva, Leone 2014): it follows the wall clock, never goes back,
// and is always ahead of the times that it has seen. Nodes stamp their writes with it.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/threads.hpp>

#include <algorithm>
#include <atomic>
#include <concepts>
#include <string_view>

namespace kvilt {

// A time is microseconds since 1970 << 12 | counter. A counter that overflows adds to the microseconds. Lasts until
// 2112.
inline constexpr unsigned hybrid_counter_bits = 12;

namespace clocks {

struct Options {
    // How far the stamp of a new write may be ahead of this node's clock and of all times that the clock has seen. The
    // node refuses a stamp beyond that: otherwise one wrong clock would win over all other writes until their clocks
    // catch up. From zero to drift_limit.
    Duration drift_max = 500ms;
};

inline constexpr std::chrono::microseconds drift_limit = 24h; // no working clock is that wrong

inline Result<void> validate_options(const Options& options) {
    if (options.drift_max.count() < 0) return failure(Errc::invalid_option, "open", "drift_max must not be negative");
    if (options.drift_max.count() <= drift_limit.count()) return {};
    return failure(Errc::invalid_option, "open",
                   "drift_max is " + std::to_string(options.drift_max.count()) +
                       " us, more than a day; correct the clocks of the nodes instead");
}

} // namespace clocks

// Thread-safe under threads::Many.
template <ThreadsTag Threads>
class HybridClock {
public:
    // All times that the clock gives are greater than `floor`. After a restart `floor` must be at least the greatest
    // time that was given before it: so the node stores a bound above last() before it uses times up to that bound.
    explicit HybridClock(const clocks::Options& options = {}, std::uint64_t floor = 0) noexcept
        : drift_us_max_(to_us(options.drift_max)), last_(floor) {}

    // Returns a time that is greater than all times that the clock has given or seen, and not before `wall_us` (since
    // 1970).
    std::uint64_t now(std::uint64_t wall_us) noexcept {
        std::uint64_t last = this->last();
        std::uint64_t next = 0;
        do next = std::max(last + 1, wall_us << hybrid_counter_bits);
        while (!last_.compare_exchange_weak(last, next, std::memory_order_relaxed));
        return next;
    }

    // Takes note of `time`, the stamp of a new write: later times of now() are greater. Returns Errc::clock_ahead, and
    // changes nothing, if `time` is too far ahead both of the wall clock and of all times so far. The wall clock alone
    // does not decide, because it may have been set back after this clock gave a later time.
    [[gnu::always_inline]] Result<void> observe(std::uint64_t time, std::uint64_t wall_us) {
        const std::uint64_t time_us = time >> hybrid_counter_bits;
        if (time_us > wall_us && time_us - wall_us > drift_us_max_) [[unlikely]] {
            const std::uint64_t last_us = last() >> hybrid_counter_bits;
            if (time_us > last_us && time_us - last_us > drift_us_max_)
                return too_far_ahead(time_us - std::max(wall_us, last_us));
        }
        adopt(time);
        return {};
    }

    // The same for the stamp of a write that another node has stored already. Such a stamp is never refused: otherwise
    // the replicas would stay different, and a client that has read the write could not replace it.
    [[gnu::always_inline]] void adopt(std::uint64_t time) noexcept {
        for (std::uint64_t last = this->last();
             last < time && !last_.compare_exchange_weak(last, time, std::memory_order_relaxed);) {
        }
    }

    // The greatest time that the clock has given or seen.
    std::uint64_t last() const noexcept { return last_.load(std::memory_order_relaxed); }

private:
    std::unexpected<Error> too_far_ahead(std::uint64_t by_us) const {
        return failure(
            Errc::clock_ahead, "observe time",
            "a stamp is " + std::to_string(by_us) + " us ahead of this node's clock, and drift_max is " +
                std::to_string(drift_us_max_) +
                " us; correct the clocks of the nodes, then call repair(): all nodes continue from the latest stamp");
    }

    std::uint64_t drift_us_max_;
    typename Threads::template Atomic<std::uint64_t> last_;
};

// Which nodes share a clock. The namespace is `clocks`, because `clock` would hide the function of <ctime>.
namespace clocks {

// Every process has its own clock, and updates it from the times in messages. Correct for any ring.
struct Hybrid {
    using Options = clocks::Options;
    static constexpr std::string_view name = "clocks::Hybrid";
    static constexpr bool shared = false;
    template <ThreadsTag Threads>
    using Source = HybridClock<Threads>;
};

// All coordinators share one clock: so a write that begins after another one has ended gets the greater time. Correct
// only if all nodes are in one process, as those of a Store are.
struct ProcessWide {
    using Options = clocks::Options;
    static constexpr std::string_view name = "clocks::ProcessWide";
    static constexpr bool shared = true;
    template <ThreadsTag Threads>
    using Source = HybridClock<Threads>;
};

} // namespace clocks

// `shared` means that all nodes of a ring must be in one process.
template <class C>
concept ClockPolicy = requires(typename C::template Source<threads::One>& clock, std::uint64_t us) {
    { C::name } -> std::convertible_to<std::string_view>;
    { C::shared } -> std::convertible_to<bool>;
    requires std::same_as<typename C::Options, clocks::Options>;
    { clock.now(us) } -> std::same_as<std::uint64_t>;
    { clock.observe(us, us) } -> std::same_as<Result<void>>;
    clock.adopt(us);
};

} // namespace kvilt
