// Replaces page faults on a mapped SSTable with explicit reads when the file is not in memory.
// docs/decisions/0067-request-whole-ranges-of-mapped-sstables-that-are-not-in-memory.md
#pragma once

#include <kvilt/detail/env/os/chrono.hpp>
#include <kvilt/env/clock.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// A page fault reads one page and blocks, whereas MADV_WILLNEED reads a whole range in the background. But asking the
// kernel costs more than a lookup in memory, so a file is either warm or cold:
//
//   warm  Readers make no system calls. Now and then they time one access, and a slow access makes the file cold.
//   cold  Readers ask the kernel for each range before they read it. The kernel reports whether the range was in
//         memory, and `hits_until_warm` consecutive hits make the file warm again.
//
// 1. The state is only a hint. No result depends on it, so concurrent readers may lose each other's updates.
// 2. Every call on a cold file reports a hit or a miss, so a file that fits in memory cannot stay cold.
//
// Thread-safe once open() has returned.
class PageFetcher {
public:
    static constexpr std::uint64_t page_bytes = 4096;

    // Both arguments must outlive this object. Only the first `bytes` bytes of the mapping are ever accessed.
    void open(const Mapping& mapping, std::uint64_t bytes, const Clock& clock) noexcept {
        mapping_ = &mapping;
        bytes_ = bytes;
        clock_ = &clock;
    }

    bool is_cold() const noexcept { return hits_left_.load(std::memory_order_relaxed) != 0; }

    // Starts reading [begin, end) if it is not in memory. Blocks only if the file is warm and the timed access misses.
    void request(std::uint64_t begin, std::uint64_t end) const noexcept {
        end = std::min(end, bytes_);
        if (begin >= end) return;
        if (!is_cold()) {
            // The first and last pages may be in memory only because they are shared with neighboring blocks.
            if (!faults(begin + (end - begin) / 2)) return;
            hits_left_.store(hits_after_slow_access, std::memory_order_relaxed);
        }
        report(mapping_->advise(Mapping::Advice::will_need, begin, end - begin));
    }

    // Like request(), for a caller that reads the range right away. For a single page, a fault is the cheapest read.
    void fetch(std::uint64_t begin, std::uint64_t end) const noexcept {
        if (is_cold() && begin < bytes_ && begin / page_bytes == (end - 1) / page_bytes)
            report(faults(begin));
        else
            request(begin, end);
    }

    // Records whether an access had to read from the device.
    void report(bool missed) const noexcept {
        const unsigned before = hits_left_.load(std::memory_order_relaxed);
        const unsigned after = missed ? hits_until_warm : before - (before != 0);
        if (after != before) hits_left_.store(after, std::memory_order_relaxed);
    }

private:
    // Exceeds the number of hits that a batched lookup reports after its last miss, while reading the entries it
    // requested.
    static constexpr unsigned hits_until_warm = 64;
    // An access is also slow if the thread was preempted, so the kernel has to confirm a miss soon afterwards.
    static constexpr unsigned hits_after_slow_access = 4;
    // Longer than a minor fault, and shorter than a read from an SSD.
    static constexpr std::chrono::microseconds fault_time_min{20};

    // Reads one byte, and returns whether that took as long as a device read.
    bool faults(std::uint64_t offset) const noexcept {
        const volatile char* const byte = mapping_->data() + offset;
        const auto before = clock_->monotonic_time();
        [[maybe_unused]] const char value = *byte;
        return clock_->monotonic_time() - before >= fault_time_min;
    }

    const Mapping* mapping_ = nullptr;
    std::uint64_t bytes_ = 0;
    const Clock* clock_ = nullptr;
    mutable std::atomic<unsigned> hits_left_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
