// Simulates membership changes under all faults.
#pragma once

#include <kvilt/partition/slots.hpp>
#include <kvilt/testing/detail/ring/churn.hpp>

#include "ring_campaign.hpp"

namespace churn {

using namespace kvilt;
using namespace kvilt::testing;

template <class Conflict, class Replication, class Partition = partition::Slots<12>>
using Of = ring::Of<Conflict, Replication, Partition>;

constexpr std::size_t first_nodes = 4;
constexpr std::size_t joins = 2;

struct Shape {
    std::size_t nodes = first_nodes;
    std::size_t splits = 0;
    std::uint32_t keys = 3; // of the clients
};

// All kinds of faults, while nodes join, leave, die and are given other capacities. Every third seed has few faults and
// many erased keys, so that purges and moves take turns. With every fourth one, power is lost during requests, and
// clocks are set again.
template <class Ring>
ring::Options<Ring> with_faults(std::uint64_t seed, const Shape& shape = {}) {
    constexpr Duration duration = 400ms;
    auto options = ring::with_faults<Ring>(seed, shape.nodes);
    const bool calm = seed % 3 == 0;
    options.joins_max = joins;
    options.clients = {.operations = 15, .keys = shape.keys, .think_time_max = 40ms};
    if (calm) {
        options.clients.write_percent = options.clients.erase_percent = 30;
        options.maintenance_interval = 1ms;
        options.moves_max = 12;
    }
    if (seed % 4 == 1) {
        options.clock_reset_max = 10min;
        options.reads_during_sync = {.reads_percent = 20, .power_lost_percent = 10};
    }
    options.faults = sim::Nemesis({.seed = seed,
                                   .nodes = shape.nodes + joins,
                                   .duration = duration,
                                   .faults = calm ? 5u : 12u,
                                   .fault_duration_min = 1ms,
                                   .fault_duration_max = 40ms,
                                   .down_max = 2,
                                   .lost_disks_max = seed % 2 == 0 ? 2u : 0u})
                         .schedule();
    const sim::Faults changes = sim::detail::churn({.seed = seed,
                                                    .nodes = shape.nodes,
                                                    .duration = duration * 3 / 4,
                                                    .changes = 4,
                                                    .joins_max = joins,
                                                    .replacements = seed % 2,
                                                    .moves = 1,
                                                    .splits = shape.splits,
                                                    .keys = shape.keys});
    options.faults.insert(options.faults.end(), changes.begin(), changes.end());
    return options;
}

} // namespace churn
