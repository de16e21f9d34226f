// Options of the membership protocol, and the formulas that adapt it to the number of nodes.
// docs/design/scaling.md
#pragma once

#include <kvilt/core/duration.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace kvilt::cluster {

// 1,000 times the logarithm of `number` to base 10, rounded. In integers, so that every machine gets the same.
constexpr std::uint64_t log10_thousandths(std::uint64_t number) noexcept {
    constexpr std::uint64_t one = std::uint64_t{1} << 31; // of a fixed-point number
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

// The defaults are those with which HashiCorp's memberlist runs in local networks. All nodes of a ring should have the
// same options.
struct SwimOptions {
    // At most 30 days, so that the products below cannot overflow.
    using Interval = Saturated<std::chrono::microseconds, std::int64_t{30} * 24 * 3600 * 1'000'000>;

    std::uint64_t ring = 0;               // packets of other rings are ignored: choose a random number for each ring
    Interval probe_interval = 1s;         // each node probes another one so often
    Interval probe_timeout = 500ms;       // if there is no ack by then, others are asked to probe
    std::size_t helpers = 3;              // so many others
    Interval gossip_interval = 200ms;     // while there is news, it is sent so often,
    std::size_t gossip_nodes = 3;         // to so many nodes
    Interval exchange_interval = 10s;     // so often a node exchanges all that it knows with another one
    std::size_t packet_bytes_max = 1'400; // fits into one packet of a usual network
    std::size_t transmissions = 4;        // how often a node tells an update, times log10 of the number of nodes
    std::size_t suspicion_periods = 4;    // how long a node is suspected at least, times the same logarithm
    std::size_t suspicion_stretch = 6;    // how much longer if nobody else suspects it
    std::size_t confirmations = 2;        // so many others must suspect it for the least time to apply
    std::size_t health_max = 8;           // how much slower a node probes when its own network or processor is bad

    // Options with the same proportions, for another interval between probes.
    static SwimOptions every(Interval interval) {
        return {.probe_interval = interval,
                .probe_timeout = interval / 2,
                .gossip_interval = std::max<std::chrono::microseconds>(interval / 5, 1us),
                .exchange_interval = interval * 10};
    }

    // How often each node sends an update.
    std::size_t transmissions_of(std::size_t nodes) const noexcept {
        return std::max<std::size_t>((transmissions * log10_thousandths(nodes + 1) + 999) / 1'000, 1);
    }

    // How long a node stays suspected after `others` have confirmed the first suspicion. Each confirmation shortens the
    // time, the first ones the most. With too few nodes for the confirmations the least time applies at once.
    std::uint64_t suspicion_us(std::size_t nodes, std::size_t others) const noexcept {
        const std::uint64_t scale = std::max<std::uint64_t>(log10_thousandths(nodes), 1'000);
        const std::uint64_t least_us = suspicion_periods * to_us(probe_interval) * scale / 1'000;
        if (nodes < confirmations + 2 || others >= confirmations) return least_us;
        const std::uint64_t more_us = least_us * (std::max<std::size_t>(suspicion_stretch, 1) - 1);
        return least_us + more_us - more_us * log10_thousandths(others + 1) / log10_thousandths(confirmations + 1);
    }
};

} // namespace kvilt::cluster
