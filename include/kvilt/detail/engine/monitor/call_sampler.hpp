// Samples which store calls to time, because reading the clock twice costs as much as a fast operation.
// docs/decisions/0037-make-monitoring-part-of-the-stores-type.md
#pragma once

#include <kvilt/core/histogram.hpp>
#include <kvilt/detail/core/process/thread_number.hpp>
#include <kvilt/detail/env/os/chrono.hpp>
#include <kvilt/monitoring/event.hpp>

#include <algorithm>
#include <array>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail::engine {

inline std::uint64_t steady_ns() noexcept {
    return static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::steady_clock::now().time_since_epoch())
            .count());
}

// Times about one in 64 calls per thread and kind of call, and weights each sample by the number of calls that it
// represents. A call that had to wait is always timed, because stalls are what users look for in latency data. So is a
// call that follows a slow one, because the cost of reading the clock is then negligible. The counts lag by fewer than
// 128 calls per thread and kind.
template <ThreadsTag Threads>
class CallSampler {
    template <class T>
    using Atomic = typename Threads::template Atomic<T>;
    static constexpr std::size_t calls = store_calls;
    static constexpr std::uint32_t interval_max = 64;
    static constexpr std::uint64_t slow_ns = 10'000;

    // Per-thread state. Threads that share a slot may lose a few counts.
    struct alignas(64) Slot {
        std::array<Atomic<std::uint32_t>, calls> left{}; // calls to skip before the next sample
        Atomic<std::uint64_t> waits_since_ns{0};         // when the current call started waiting, or 0
        std::array<Atomic<std::uint32_t>, calls> interval{};
        std::array<Atomic<std::int32_t>, calls> uncounted{}; // adjusts the weight of the next sample
        std::array<Atomic<std::uint32_t>, calls> timed{};
        Atomic<std::uint32_t> random{0x9e37'79b9};
        std::array<Atomic<std::uint64_t>, std::tuple_size_v<TableSearches>> searches{};
    };

public:
    // Construct one at the start of a call. A call that throws is not counted.
    class Timer {
    public:
        Timer(CallSampler& sampler, StoreCall call)
            : sampler_(sampler), slot_(sampler.slot()), call_(static_cast<std::size_t>(call)) {
            if (slot_.waits_since_ns.load(std::memory_order_relaxed) != 0) [[unlikely]]
                slot_.waits_since_ns.store(0, std::memory_order_relaxed); // left over from work outside a timed call
            const std::uint32_t left = slot_.left[call_].load(std::memory_order_relaxed);
            if (left == 0) [[unlikely]]
                begin_ns_ = steady_ns();
            else
                slot_.left[call_].store(left - 1, std::memory_order_relaxed);
        }
        Timer(const Timer&) = delete;
        Timer& operator=(const Timer&) = delete;

        // Call this at the end. Returns whether the call had to wait.
        bool finish() noexcept {
            const bool waited = slot_.waits_since_ns.load(std::memory_order_relaxed) != 0;
            if (waited || begin_ns_ != 0) [[unlikely]]
                sampler_.record(slot_, call_, begin_ns_);
            return waited;
        }

    private:
        CallSampler& sampler_;
        Slot& slot_;
        std::size_t call_;
        std::uint64_t begin_ns_ = 0; // 0: not timed
    };

    // Records that this thread's current call has been waiting since `since_ns`.
    void note_wait(std::uint64_t since_ns) noexcept {
        auto& since = slot().waits_since_ns;
        if (since.load(std::memory_order_relaxed) == 0) since.store(since_ns, std::memory_order_relaxed);
    }

    // Adds to this thread's search counters. Searches are too fast to be worth timing.
    void count(const TableSearches& more) {
        Slot& own = slot();
        for (std::size_t n = 0; n < more.size(); ++n)
            own.searches[n].store(own.searches[n].load(std::memory_order_relaxed) + more[n], std::memory_order_relaxed);
    }
    TableSearches searches() const noexcept {
        TableSearches sums{};
        for (std::size_t slot = 0; slot < slots; ++slot)
            for (std::size_t n = 0; n < sums.size(); ++n)
                sums[n] += slots_[slot].searches[n].load(std::memory_order_relaxed);
        return sums;
    }

    Histogram read(StoreCall call) const noexcept { return histograms_[static_cast<std::size_t>(call)].read(); }

private:
    static constexpr std::size_t slots = Threads::many ? 64 : 1;

    Slot& slot() {
        if constexpr (Threads::many)
            return slots_[detail::ThreadNumber::place().in_block % slots];
        else
            return slots_[0];
    }

    [[KVILT_NOINLINE]] void record(Slot& slot, std::size_t call, std::uint64_t begin_ns) noexcept {
        const std::uint64_t end_ns = steady_ns();
        const std::uint64_t wait_ns = slot.waits_since_ns.exchange(0, std::memory_order_relaxed);
        // The call was not sampled, but had to wait. It is counted now, so the next sample must not count it again.
        if (begin_ns == 0) {
            slot.uncounted[call].fetch_sub(1, std::memory_order_relaxed);
            histograms_[call].record(end_ns - wait_ns);
            return;
        }
        const auto others = static_cast<std::int32_t>(slot.interval[call].load(std::memory_order_relaxed));
        // A call that had to wait is not representative of the skipped calls, so give this sample a weight of one.
        if (wait_ns != 0) {
            slot.uncounted[call].fetch_add(others, std::memory_order_relaxed);
            histograms_[call].record(end_ns - begin_ns);
        } else {
            const std::int32_t more = slot.uncounted[call].exchange(0, std::memory_order_relaxed);
            histograms_[call].record(end_ns - begin_ns, static_cast<std::uint64_t>(std::max(others + more, 0) + 1));
        }
        const bool slow = wait_ns != 0 || end_ns - begin_ns >= slow_ns;
        const std::uint32_t next = slow ? 0 : choose_interval(slot, call);
        slot.interval[call].store(next, std::memory_order_relaxed);
        slot.left[call].store(next, std::memory_order_relaxed);
    }

    // The interval is random, to avoid aliasing with periodic slow calls. The first calls are all timed.
    static std::uint32_t choose_interval(Slot& slot, std::size_t call) noexcept {
        const std::uint32_t timed = slot.timed[call].fetch_add(1, std::memory_order_relaxed);
        const std::uint32_t mean = std::min(timed / 16, interval_max - 1);
        const std::uint32_t random = slot.random.load(std::memory_order_relaxed) * 1'664'525 + 1'013'904'223;
        slot.random.store(random, std::memory_order_relaxed);
        return (random >> 16) % (2 * mean + 1);
    }

    std::unique_ptr<Slot[]> slots_ = std::make_unique<Slot[]>(slots);
    std::array<HistogramRecorder<Threads>, calls> histograms_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
