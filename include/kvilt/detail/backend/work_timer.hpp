// Measures how long the function of a transaction runs, to size the lease under which it holds back other writers.
// docs/decisions/0051-a-starving-transaction-holds-back-writers.md
#pragma once

#include <algorithm>
#include <atomic>
#include <mutex> // has the clocks, and takes less time to compile than <chrono>

namespace kvilt::detail {

using LeaseClock = std::chrono::steady_clock;

// Measures the work from which a lease is computed. Leases that run out meanwhile are subtracted, because the work may
// have waited for a thread behind a closed write gate, in any store. Otherwise each lease would be a multiple of the
// previous one.
class WorkTimer {
public:
    LeaseClock::duration elapsed() const noexcept { return std::max(now() - begin_, LeaseClock::duration::zero()); }

    static void note_expired(LeaseClock::duration lease) noexcept {
        expired_.fetch_add(lease.count(), std::memory_order_relaxed);
    }

private:
    static LeaseClock::time_point now() noexcept {
        return LeaseClock::now() - LeaseClock::duration(expired_.load(std::memory_order_relaxed));
    }

    static inline constinit std::atomic<LeaseClock::rep> expired_{0}; // the sum of all leases that have run out

    LeaseClock::time_point begin_ = now();
};

} // namespace kvilt::detail
