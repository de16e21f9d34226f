// The hybrid logical clock (HLC) that nodes use to timestamp writes.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/threads.hpp>

#include <algorithm>
#include <atomic>
#include <concepts>
#include <string_view>

namespace kvilt::inline KVILT_ABI::ext {

/// The number of low bits of a hybrid timestamp that hold the logical counter.
///
/// The remaining bits hold microseconds since the Unix epoch, and are sufficient until the year 2112. If the counter
/// overflows, it carries into the microseconds.
inline constexpr unsigned hybrid_counter_bits = 12;

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::clocks {

/// Options for a hybrid logical clock.
struct Options {
    /// How far a new write's timestamp may be ahead of a node's clock, from zero to one day.
    ///
    /// A node rejects a write with Errc::clock_ahead if the timestamp is more than `drift_max` ahead of both its wall
    /// clock and the highest timestamp that it has seen. A higher limit tolerates more clock skew, but lets a node with
    /// a fast clock override other writes for longer.
    Duration drift_max = 500ms;
};

} // namespace kvilt::inline KVILT_ABI::clocks

namespace kvilt::inline KVILT_ABI::ext {

/// Checks the options of a clock. A custom conflict policy can call this from its `validate()`.
///
/// @retval Errc::invalid_option `drift_max` is negative or exceeds a day. No working clock is off by more.
inline Result<void> validate_options(const clocks::Options& options) {
    constexpr std::chrono::microseconds drift_limit = 24h;
    if (options.drift_max.count() < 0) return failure(Errc::invalid_option, "open", "drift_max must not be negative");
    if (options.drift_max.count() <= drift_limit.count()) return {};
    return failure(Errc::invalid_option, "open",
                   "drift_max is " + std::to_string(options.drift_max.count()) +
                       " us, more than a day; correct the clocks of the nodes instead");
}

/// A hybrid logical clock (HLC): it tracks the wall clock, never goes backwards, and stays ahead of every timestamp it
/// has seen.
///
/// Thread-safe with threads::Many. See Kulkarni, Demirbas, Madappa, Avva and Leone, "Logical Physical Clocks" (2014).
template <ThreadsTag Threads>
class HybridClock {
public:
    /// Creates a clock whose timestamps are all greater than `floor`.
    ///
    /// After a restart, `floor` must be at least as high as any timestamp issued before the restart. To guarantee this,
    /// a node persists an upper bound in advance and issues timestamps only up to that bound.
    explicit HybridClock(const clocks::Options& options = {}, std::uint64_t floor = 0) noexcept
        : drift_us_max_(detail::to_us(options.drift_max)), last_(floor) {}

    /// Returns a timestamp greater than any that this clock has issued or seen, and no earlier than `wall_us`.
    ///
    /// @param wall_us The wall-clock time in microseconds since the Unix epoch.
    std::uint64_t now(std::uint64_t wall_us) noexcept {
        std::uint64_t last = this->last();
        std::uint64_t next = 0;
        do next = std::max(last + 1, wall_us << hybrid_counter_bits);
        while (!last_.compare_exchange_weak(last, next, std::memory_order_relaxed));
        return next;
    }

    /// Advances the clock past `time`, the timestamp of a new write, unless it is too far in the future.
    ///
    /// The check uses last() as well as `wall_us`, because the wall clock may have been set back after this clock
    /// issued a later timestamp.
    ///
    /// @retval Errc::clock_ahead `time` is more than `drift_max` ahead of both `wall_us` and last(). The clock is
    ///     unchanged.
    [[KVILT_ALWAYS_INLINE]] Result<void> observe(std::uint64_t time, std::uint64_t wall_us) {
        const std::uint64_t time_us = time >> hybrid_counter_bits;
        if (time_us > wall_us && time_us - wall_us > drift_us_max_) [[unlikely]] {
            const std::uint64_t last_us = last() >> hybrid_counter_bits;
            if (time_us > last_us && time_us - last_us > drift_us_max_)
                return too_far_ahead(time_us - std::max(wall_us, last_us));
        }
        adopt(time);
        return {};
    }

    /// Advances the clock past `time`, the timestamp of a write that another node has already stored.
    ///
    /// Unlike observe(), this never fails. Rejecting such a write would leave the replicas permanently different, and a
    /// client that had read it could not overwrite it.
    [[KVILT_ALWAYS_INLINE]] void adopt(std::uint64_t time) noexcept {
        for (std::uint64_t last = this->last();
             last < time && !last_.compare_exchange_weak(last, time, std::memory_order_relaxed);) {
        }
    }

    /// Returns the highest timestamp that the clock has issued or seen.
    std::uint64_t last() const noexcept { return last_.load(std::memory_order_relaxed); }

private:
    std::unexpected<Error> too_far_ahead(std::uint64_t by_us) const {
        return failure(Errc::clock_ahead, "observe time",
                       "a timestamp is " + std::to_string(by_us) + " us ahead of this node's clock, and drift_max is " +
                           std::to_string(drift_us_max_) +
                           " us; correct the clocks of the nodes, then call repair() so that all nodes continue from "
                           "the latest timestamp");
    }

    std::uint64_t drift_us_max_;
    typename Threads::template Atomic<std::uint64_t> last_;
};

// These policies decide which nodes share a clock. The namespace is plural so as not to hide clock() from <ctime>.

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::clocks {

/// A clock policy in which each process has its own clock, advanced by the timestamps in messages. Works for any ring.
struct Hybrid {
    /// The clock's options.
    using Options = clocks::Options;
    /// The policy's name in messages.
    static constexpr std::string_view name = "clocks::Hybrid";
    /// False, because nodes do not need to share a process.
    static constexpr bool shared = false;
    /// The clock implementation.
    template <ext::ThreadsTag Threads>
    using Source = ext::HybridClock<Threads>;
};

/// A clock policy in which all coordinators share one clock.
///
/// A write that starts after another has finished always gets the higher timestamp. This is correct only if all nodes
/// run in the same process, as the nodes of a Store do.
struct ProcessWide {
    /// The clock's options.
    using Options = clocks::Options;
    /// The policy's name in messages.
    static constexpr std::string_view name = "clocks::ProcessWide";
    /// True, because all nodes must share a process.
    static constexpr bool shared = true;
    /// The clock implementation.
    template <ext::ThreadsTag Threads>
    using Source = ext::HybridClock<Threads>;
};

} // namespace kvilt::inline KVILT_ABI::clocks

namespace kvilt::inline KVILT_ABI::ext {

/// The requirements for a source of write timestamps, such as clocks::Hybrid.
///
/// `Source<Threads>` must have the interface of HybridClock. If `shared` is true, all nodes of the ring must run in the
/// same process.
template <class C>
concept ClockPolicy = requires(typename C::template Source<threads::One>& clock, std::uint64_t us) {
    { C::name } -> std::convertible_to<std::string_view>;
    { C::shared } -> std::convertible_to<bool>;
    requires std::same_as<typename C::Options, clocks::Options>;
    { clock.now(us) } -> std::same_as<std::uint64_t>;
    { clock.observe(us, us) } -> std::same_as<Result<void>>;
    clock.adopt(us);
};

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
