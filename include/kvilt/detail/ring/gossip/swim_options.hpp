// Options of the membership protocol, and the formulas that scale it with the number of nodes.
// docs/design/scaling.md
#pragma once

#include <kvilt/core/duration.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Returns 1,000 * log10(number), rounded. Uses integer arithmetic so that the result is the same on every machine.
constexpr std::uint64_t log10_thousandths(std::uint64_t number) noexcept {
    constexpr std::uint64_t one = std::uint64_t{1} << 31; // 1.0 in fixed point
    std::uint64_t whole = 0;
    for (; number >= 2 * one; ++whole) number >>= 1;
    std::uint64_t rest = std::max<std::uint64_t>(number, 1) * one;
    for (; rest >= 2 * one; ++whole) rest >>= 1;
    std::uint64_t log2 = whole << 20;
    for (std::uint64_t bit = std::uint64_t{1} << 19; bit != 0; bit >>= 1) {
        rest = rest * rest / one;
        if (rest < 2 * one) continue;
        rest >>= 1;
        log2 |= bit;
    }
    return (log2 * 30'103 / 100 + (std::uint64_t{1} << 19)) >> 20;
}

// The defaults match the LAN configuration of HashiCorp's memberlist. All nodes of a ring should use the same options.
struct SwimOptions {
    // At most 30 days, so that the products below cannot overflow.
    using Interval = Saturated<std::chrono::microseconds, std::int64_t{30} * 24 * 3600 * 1'000'000>;

    std::uint64_t ring = 0;               // random ring id; packets from other rings are ignored
    Interval probe_interval = 1s;         // time between two probes sent by a node
    Interval probe_timeout = 500ms;       // wait for a direct ack before probing indirectly
    std::size_t helpers = 3;              // nodes asked to probe indirectly
    Interval gossip_interval = 200ms;     // time between gossip rounds while updates are pending
    std::size_t gossip_nodes = 3;         // gossip fanout
    Interval exchange_interval = 10s;     // time between full state exchanges with a random peer
    std::size_t packet_bytes_max = 1'400; // fits a typical MTU
    std::size_t transmissions = 4;        // transmissions per update, multiplied by log10(nodes)
    std::size_t suspicion_periods = 4;    // minimum suspicion timeout in probe intervals, times log10(nodes)
    std::size_t suspicion_stretch = 6;    // multiplier of that timeout while no other node confirms
    std::size_t confirmations = 2;        // confirmations that reduce the timeout to its minimum
    std::size_t health_max = 8;           // maximum probe slowdown when the local network or CPU is degraded

    // Returns the default options scaled to another probe interval.
    static SwimOptions every(Interval interval) {
        return {.probe_interval = interval,
                .probe_timeout = interval / 2,
                .gossip_interval = std::max<std::chrono::microseconds>(interval / 5, 1us),
                .exchange_interval = interval * 10};
    }

    // Returns how many times each node transmits an update.
    std::size_t transmissions_of(std::size_t nodes) const noexcept {
        return std::max<std::size_t>((transmissions * log10_thousandths(nodes + 1) + 999) / 1'000, 1);
    }

    // Returns the suspicion timeout after `others` nodes have confirmed the suspicion. Each confirmation shortens it,
    // with diminishing effect. A cluster too small to supply the confirmations uses the minimum from the start.
    std::uint64_t suspicion_us(std::size_t nodes, std::size_t others) const noexcept {
        const std::uint64_t scale = std::max<std::uint64_t>(log10_thousandths(nodes), 1'000);
        const std::uint64_t least_us = suspicion_periods * to_us(probe_interval) * scale / 1'000;
        if (nodes < confirmations + 2 || others >= confirmations) return least_us;
        const std::uint64_t more_us = least_us * (std::max<std::size_t>(suspicion_stretch, 1) - 1);
        return least_us + more_us - more_us * log10_thousandths(others + 1) / log10_thousandths(confirmations + 1);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
