// Options of a simulated ring and its faults.
// docs/design/testing.md
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/ring/gossip/swim_options.hpp>
#include <kvilt/testing/sim/nemesis.hpp>
#include <kvilt/testing/sim/ring/ring_clients.hpp>

#include <functional>
#include <optional>
#include <vector>

namespace kvilt::sim {

// How a node that has lost its data is rebuilt.
enum class Rebuild : std::uint8_t {
    fenced, // the others start a new fence epoch, then the node copies its data from them, then it serves requests
    none,   // an error on purpose: the node serves requests at once
};

template <class Ring>
struct RingState;

template <class Ring>
struct RingOptions {
    std::uint64_t seed = 1;
    RingSetting<Ring> setting{};
    ClientOptions clients{};
    LinkOptions link{.tail_ppm = 200'000};
    Duration skew_max = 0s;        // constant error of each node's clock, in either direction
    Duration clock_reset_max = 0s; // each restart sets the node's clock to a new error of at most this size
    Faults faults{};
    // Interval of heartbeats between all nodes, evaluated by `detector`; 0: nodes know who is down.
    Duration heartbeat_interval = 0s;
    cluster::PhiOptions detector{};
    std::optional<cluster::SwimOptions> gossip{}; // instead of heartbeats: nodes learn from one another who is down
    // Average time between two repairs, hint deliveries or purges; 0: none before the end.
    Duration maintenance_interval = 0s;
    bool purges = true;
    // Replicas of each key before this program opened the ring; 0: as many as now. Only for rings that can be opened
    // with another number.
    std::size_t previous_replication_factor = 0;
    std::size_t joins_max = 0;           // more nodes do not join, whatever `faults` says
    std::size_t moves_max = 3;           // shards that move between nodes at the same time, if the members change
    unsigned unsynced_kept_percent = 30; // share of the unsynced changes that survive a crash
    std::size_t bit_flips =
        0; // number of flipped bits, each while all nodes are up, and at least `bit_flip_interval` apart
    Duration bit_flip_interval = 40ms;
    Rebuild rebuild = Rebuild::fenced;
    // The only site whose disks are lost. All of them may be lost at once, and then nothing is promised to its clients.
    std::optional<std::size_t> lost_site{};
    ReadsDuringSync reads_during_sync{};
    RingNetwork::Tamper tamper{};
    // Is called before each step of a change of members. For tests that inject faults.
    std::function<void(RingState<Ring>&)> before_member_step{};
    std::optional<std::vector<ClientStep>> steps{}; // operations to run; not set: all
};

// Counts of events.
struct RingCounts {
    std::uint64_t crashes = 0;
    std::uint64_t bit_flips = 0;
    std::uint64_t damages = 0; // damaged disks that were detected
    std::uint64_t rebuilds = 0;
    std::uint64_t hints_delivered = 0;
    std::uint64_t repaired = 0; // repaired cells
    std::uint64_t purges = 0;
    std::uint64_t purged_keys = 0;
    std::uint64_t joins = 0;
    std::uint64_t leaves = 0;
    std::uint64_t removals = 0; // of dead nodes
    std::uint64_t replacements = 0;
    std::uint64_t splits = 0; // of shards
    std::uint64_t moved_shards = 0;
};

} // namespace kvilt::sim
