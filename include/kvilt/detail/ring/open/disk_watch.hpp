// Bounds the time for which open() waits for one disk, and for which a ring waits for its own directory.
// docs/decisions/0087-treat-a-rings-own-directory-as-a-cache.md
#pragma once

#include <kvilt/detail/ring/isolation/node_disks.hpp>

#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Adds up the time that each directory spends in slow calls, and quarantines its disk once that is too long. A long
// recovery consists of computation and fast calls, so it does not count. Time is counted in ticks, which do not pass
// while the whole process is stalled. Thread-safe.
class DiskWatch {
public:
    static constexpr std::size_t indispensable = ~std::size_t{0};

    // A disk is quarantined early only if `others_needed` other disks are much faster. Otherwise, a single call must
    // take `timeout`. Does nothing if no thread can be started.
    KVILT_DECL DiskWatch(std::shared_ptr<NodeDisks> disks, Executor& executor, std::size_t others_needed,
                         Duration timeout);

    void wait_for_all() noexcept { others_needed_.store(indispensable); }
    // Notes that `directory` holds no usable node, so that it cannot stand in for a slow one.
    KVILT_DECL void discount(const std::string& directory);

private:
    static constexpr Duration tick_interval = 25ms;
    static constexpr std::uint64_t slow_call_us = 25'000;
    static constexpr std::uint64_t slow_ticks_max = 60;
    static constexpr std::uint64_t probe_interval_us = 250'000;

    struct Account {
        std::uint64_t slow_ticks = 0;
        bool is_usable = true;
    };

    KVILT_DECL void tick();
    KVILT_DECL bool is_dispensable(const Account& slow) const;

    const std::shared_ptr<NodeDisks> disks_;
    std::atomic<std::size_t> others_needed_;
    const std::uint64_t timeout_us_;
    std::mutex mutex_{};
    std::map<std::string, Account> accounts_{};
    std::unique_ptr<Worker> worker_{}; // declared last, because it uses the other fields
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/open/disk_watch.ipp>
#endif
