// Decides whether a node's disk is slow, by comparing it with the disks of the other nodes.
// docs/decisions/0075-finish-requests-at-their-quorum.md
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

#include <algorithm>
#include <cstdint>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Returns the latency that a disk is compared with: the upper median of the others. If most disks are slow, none is an
// outlier, because routing around all of them is impossible.
inline std::uint64_t typical_latency_us(std::vector<std::uint64_t> others_us) {
    if (others_us.empty()) return ~std::uint64_t{0} / 64;
    std::sort(others_us.begin(), others_us.end());
    return others_us[others_us.size() / 2];
}

// A node's local health in the sense of Lifeguard. It has no clock, so stores and simulations run the same code.
//
// Three rules keep a node from flapping:
// 1. A disk becomes slow only after it has been an outlier for `sustain_us` without interruption.
// 2. It recovers only after its latency has stayed below half the threshold for a probation period.
// 3. The probation doubles with each relapse that follows soon after a recovery.
//
// Not thread-safe.
class DiskHealth {
public:
    struct Options {
        std::uint64_t latency_us_min = 10'000; // a disk that is faster than this is never an outlier
        std::uint64_t sustain_us = 500'000;    // the first probation is twice as long
    };

    explicit DiskHealth(const Options& options) noexcept : options_(options) {}

    // Call this regularly. `has_backlog` extends the probation while the node is still working off its queue.
    void observe(std::uint64_t now_us, std::uint64_t latency_us, std::uint64_t typical_us, bool has_backlog) noexcept {
        const std::uint64_t threshold_us = std::max(options_.latency_us_min, outlier_factor * typical_us);
        is_outlier_ = latency_us > threshold_us;
        const bool is_changing = is_slow_ ? latency_us <= threshold_us / 2 && !has_backlog : is_outlier_;
        if (!is_changing || !was_changing_) changing_since_us_ = now_us;
        was_changing_ = is_changing;
        if (!is_changing || now_us - changing_since_us_ < (is_slow_ ? probation_us_ : options_.sustain_us)) return;
        is_slow_ = !is_slow_;
        was_changing_ = false;
        if (!is_slow_) {
            forgotten_at_us_ = now_us + relapse_window * options_.sustain_us;
            return;
        }
        const std::uint64_t longer_us = std::min(2 * probation_us_, probation_max * options_.sustain_us);
        probation_us_ = now_us < forgotten_at_us_ ? longer_us : 2 * options_.sustain_us;
    }

    bool is_slow() const noexcept { return is_slow_; }
    bool is_outlier() const noexcept { return is_outlier_; } // at the last observation

private:
    static constexpr std::uint64_t outlier_factor = 10;
    static constexpr std::uint64_t relapse_window = 20; // in units of sustain_us
    static constexpr std::uint64_t probation_max = 64;  // in units of sustain_us

    Options options_;
    bool is_slow_ = false;
    bool is_outlier_ = false;
    bool was_changing_ = false; // the last observation contradicted is_slow_
    std::uint64_t changing_since_us_ = 0;
    std::uint64_t probation_us_ = 0;
    std::uint64_t forgotten_at_us_ = 0; // until then, becoming slow again is a relapse
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
