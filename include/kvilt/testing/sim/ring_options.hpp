// The options and event counters of a simulated ring. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/ring/gossip/swim_options.hpp>
#include <kvilt/testing/detail/ring/ring_clients.hpp>
#include <kvilt/testing/sim/nemesis.hpp>

#include <functional>
#include <optional>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim {

/// Selects how the simulation brings back a node that has lost its data.
enum class Rebuild : std::uint8_t {
    fenced, ///< The other nodes start a new fence epoch, and the node copies its data from them before serving.
    none,   ///< The node serves requests immediately. This is deliberately unsafe, to test the checkers.
};

namespace detail {

/// @cond
template <class Ring>
struct RingState;
/// @endcond

} // namespace detail

/// Configures one run of a RingSimulation. Equal options produce identical runs.
template <class Ring>
struct RingOptions {
    std::uint64_t seed = 1;              ///< Seeds all random choices in the run.
    detail::RingSetting<Ring> setting{}; ///< The options that the ring is opened with.
    detail::ClientOptions clients{};     ///< The client workload.
    /// The behavior of every link. By default, 20% of messages get a tail delay.
    detail::LinkOptions link{.tail_ppm = 200'000};
    Duration skew_max = 0s;        ///< The maximum constant skew of each node's wall clock, in either direction.
    Duration clock_reset_max = 0s; ///< If positive, each restart gives the node a new clock skew of at most this size.
    Faults faults{};               ///< The fault schedule; see ring_faults(), Nemesis and churn().
    /// If set, each node detects failures by SWIM gossip and acts on its own view. Otherwise, detection is perfect.
    std::optional<detail::ring::SwimOptions> gossip{};
    /// The average time between maintenance operations: repairs, hint deliveries and tombstone purges. If 0, no
    /// maintenance runs until RingSimulation::heal().
    Duration maintenance_interval = 0s;
    bool purges = true; ///< Whether maintenance includes tombstone purges.
    /// If non-zero, the ring starts with this replication factor and switches to the factor of `Ring` during the run.
    /// Applies only to rings that support changing their replication factor.
    std::size_t previous_replication_factor = 0;
    std::size_t joins_max = 0; ///< The maximum number of nodes that can join. Further joins in `faults` are skipped.
    std::size_t moves_max = 3; ///< The maximum number of shards that move concurrently during a membership change.
    unsigned unsynced_kept_percent = 30; ///< The percentage of unsynced changes that survive a crash.
    /// The number of attempts to corrupt a node's disk by flipping a bit. An attempt is skipped unless all nodes are
    /// up.
    std::size_t bit_flips = 0;
    Duration bit_flip_interval = 40ms; ///< The time between two bit flips.
    Rebuild rebuild = Rebuild::fenced; ///< How a node that has lost its data is brought back.
    /// If set, disk losses are confined to this site. Because the site may then lose all of its disks at once, no
    /// guarantees are checked for its clients.
    std::optional<std::size_t> lost_site{};
    detail::ReadsDuringSync reads_during_sync{}; ///< Makes some reads race with a sync, to expose dirty reads.
    detail::SlowDisks slow_disks{};              ///< Configures the nodes' behavior while their disks are slow or hung.
    /// If true, a client's request leaves lagging followers to a background repair unless it needs them for its quorum,
    /// as in a store that isolates slow disks. Applies only to rings with leaders.
    bool background_catch_up = false;
    /// Whether to check the nodes' internal state after each event; see RingVerdict::invariant.
    bool checks_invariants = false;
    /// An optional hook that can modify, drop, duplicate or falsely acknowledge each message as it is sent. kvilt's own
    /// tests use it to inject protocol bugs.
    detail::RingNetwork::Tamper tamper{};
    /// An optional hook that runs before each step of a membership change, so that a test can inject faults at that
    /// point.
    std::function<void(detail::RingState<Ring>&)> before_member_step{};
    /// If set, only these client operations run. RingTester::shrunk() uses this to minimize a failure.
    std::optional<std::vector<detail::ClientStep>> steps{};
};

/// Counts the events in one run of a RingSimulation.
struct RingCounts {
    std::uint64_t crashes = 0;         ///< Node crashes, including lost disks and power losses.
    std::uint64_t bit_flips = 0;       ///< Bits flipped on disk.
    std::uint64_t damages = 0;         ///< Corrupted disks that were detected.
    std::uint64_t rebuilds = 0;        ///< Rebuilds of a node from its peers.
    std::uint64_t hints_delivered = 0; ///< Hints delivered by hinted handoff.
    std::uint64_t repaired = 0;        ///< Cells repaired by anti-entropy.
    std::uint64_t purges = 0;          ///< Tombstone purges.
    std::uint64_t purged_keys = 0;     ///< Tombstones that the purges removed.
    std::uint64_t joins = 0;           ///< Nodes that joined the ring.
    std::uint64_t leaves = 0;          ///< Nodes that left the ring gracefully.
    std::uint64_t removals = 0;        ///< Dead nodes that were removed from the ring.
    std::uint64_t replacements = 0;    ///< Nodes that were replaced.
    std::uint64_t splits = 0;          ///< Shards that were split.
    std::uint64_t moved_shards = 0;    ///< Shards that moved between nodes.
    /// Lagging followers that were repaired in the background; see RingOptions::background_catch_up.
    std::uint64_t background_catch_ups = 0;
    detail::SlowDiskCounts slow_disks{}; ///< The effects of slow and hung disks.
};

} // namespace kvilt::inline KVILT_ABI::testing::sim

#include <kvilt/detail/core/restore_macros.def>
