// Times a transaction's function. The result determines how long the transaction may block other writers (its lease).
// docs/decisions/0051-prevent-transaction-starvation-with-a-leased-write-gate.md
#pragma once

#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <algorithm>
#include <atomic>

namespace kvilt::inline KVILT_ABI::detail {

using LeaseClock = std::chrono::steady_clock;

// Measures elapsed time, minus the length of every write gate lease that expired in the meantime, in any store. Leases
// are subtracted because the timed function may have spent that time waiting for a writer that the lease was blocking.
// The next lease is a multiple of the measured time, so counting the wait would make leases grow exponentially.
class WorkTimer {
public:
    LeaseClock::duration elapsed() const noexcept { return std::max(now() - begin_, LeaseClock::duration::zero()); }

    static void note_expired(LeaseClock::duration lease) noexcept {
        Process::current().expired_leases.fetch_add(lease.count(), std::memory_order_relaxed);
    }

private:
    static LeaseClock::time_point now() noexcept {
        return LeaseClock::now() -
               LeaseClock::duration(Process::current().expired_leases.load(std::memory_order_relaxed));
    }

    LeaseClock::time_point begin_ = now();
};

} // namespace kvilt::inline KVILT_ABI::detail
