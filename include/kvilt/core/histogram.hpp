// Latency histograms with logarithmic buckets. Percentiles overestimate by at most 12.5%.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/floats.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace kvilt::inline KVILT_ABI {

namespace detail {

// The bucket layout. Each power of two is split into eight buckets of equal width. Bucket n holds durations in (end(n -
// 1), end(n)]. The last bucket, at about half an hour, also holds everything longer.
struct Buckets {
    static constexpr std::size_t parts_bits = 3;
    static constexpr std::size_t parts = std::size_t{1} << parts_bits;
    static constexpr std::size_t powers = 41;
    static constexpr std::size_t count = (powers - parts_bits + 1) * parts;

    static constexpr std::size_t of(std::uint64_t ns) noexcept {
        const std::uint64_t below = ns == 0 ? 0 : ns - 1;
        if (below < parts) return static_cast<std::size_t>(below);
        const auto power = static_cast<std::size_t>(std::bit_width(below)) - 1;
        const std::size_t part = static_cast<std::size_t>(below >> (power - parts_bits)) - parts;
        return std::min((power - parts_bits + 1) * parts + part, count - 1);
    }
    static constexpr std::uint64_t end(std::size_t bucket) noexcept {
        if (bucket < parts) return bucket + 1;
        const std::size_t power = bucket / parts - 1 + parts_bits;
        return (parts + bucket % parts + 1) << (power - parts_bits);
    }
};

} // namespace detail

/// A distribution of latencies. It is a plain value, and does not change as more calls are recorded.
struct Histogram {
    /// The number of calls in each bucket. Each doubling of the latency, in nanoseconds, spans eight buckets.
    std::array<std::uint64_t, detail::Buckets::count> buckets{};
    /// The total duration of all calls.
    std::chrono::nanoseconds sum{};

    /// Returns the number of calls recorded.
    std::uint64_t count() const noexcept {
        std::uint64_t calls = 0;
        for (const std::uint64_t one : buckets) calls += one;
        return calls;
    }

    /// Returns the latency at the given quantile, from 0 to 1: `percentile(0.99)` is the 99th percentile.
    ///
    /// The result overestimates by at most 12.5%, and is 0 if no calls were recorded.
    std::chrono::nanoseconds percentile(double share) const noexcept {
        if (detail::is_nan(share)) share = 1;
        const std::uint64_t all = count();
        // <cmath> would slow down the build of every program that includes <kvilt/database.hpp>.
        const auto rank =
            static_cast<std::uint64_t>(KVILT_MATH(ceil)(std::clamp(share, 0.0, 1.0) * static_cast<double>(all)));
        std::uint64_t seen = 0;
        for (std::size_t bucket = 0; bucket < buckets.size(); ++bucket) {
            seen += buckets[bucket];
            if (seen != 0 && seen >= rank) return std::chrono::nanoseconds(detail::Buckets::end(bucket));
        }
        return {};
    }
    /// Returns the highest latency, with the same precision as percentile().
    std::chrono::nanoseconds longest() const noexcept { return percentile(1); }

    /// Returns the number of calls that took at most `limit`. The count is exact if `limit` is 2^n nanoseconds.
    std::uint64_t count_within(ext::Saturated<std::chrono::nanoseconds> limit) const noexcept {
        const auto ns = static_cast<std::uint64_t>(std::max<std::int64_t>(limit.count(), 0));
        std::uint64_t calls = 0;
        for (std::size_t bucket = 0; bucket < buckets.size() && detail::Buckets::end(bucket) <= ns; ++bucket)
            calls += buckets[bucket];
        return calls;
    }

    /// Returns the calls recorded since `earlier`, which must be a previous reading of the same histogram.
    Histogram since(const Histogram& earlier) const noexcept {
        Histogram later = *this;
        for (std::size_t bucket = 0; bucket < buckets.size(); ++bucket)
            later.buckets[bucket] -= earlier.buckets[bucket];
        later.sum -= earlier.sum;
        return later;
    }
};

namespace detail {

/// Records latencies into a Histogram. Thread-safe with threads::Many.
template <ThreadsTag Threads>
class HistogramRecorder {
public:
    /// Records `times` calls that each took `ns` nanoseconds.
    void record(std::uint64_t ns, std::uint64_t times = 1) noexcept {
        buckets_[detail::Buckets::of(ns)].fetch_add(times, std::memory_order_relaxed);
        sum_ns_.fetch_add(ns * times, std::memory_order_relaxed);
    }

    /// Returns a copy of the latencies recorded so far.
    Histogram read() const noexcept {
        Histogram copy;
        for (std::size_t bucket = 0; bucket < buckets_.size(); ++bucket)
            copy.buckets[bucket] = buckets_[bucket].load(std::memory_order_relaxed);
        copy.sum = std::chrono::nanoseconds(sum_ns_.load(std::memory_order_relaxed));
        return copy;
    }

private:
    using Count = typename Threads::template Atomic<std::uint64_t>;
    std::array<Count, detail::Buckets::count> buckets_{};
    Count sum_ns_{0};
};

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
