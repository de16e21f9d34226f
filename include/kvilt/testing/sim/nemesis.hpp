// Generates random fault schedules for a simulated cluster. A schedule can be printed, and shrunk one fault at a time.
// See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/duration.hpp>
#include <kvilt/testing/detail/sim/network.hpp>

#include <algorithm>
#include <string>
#include <tuple>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim {

/// One entry in a fault schedule. It describes both the start and the end of a fault, so that shrinking removes them
/// together.
///
/// Membership changes are scheduled in the same way. The simulated operator starts a change at `start_us`, and its
/// duration depends on the faults in progress.
struct Fault {
    /// The type of a fault. The values from `join` on are membership changes.
    enum class Kind : std::uint8_t {
        cut_one_way,    ///< Drops all messages from `node` to `other`.
        cut_both,       ///< Drops all messages between `node` and `other`.
        split,          ///< Partitions the nodes in `group` from all other nodes.
        pause,          ///< Freezes `node`, which keeps its memory and resumes afterwards.
        crash,          ///< Crashes `node` and restarts it afterwards.
        lose_disk,      ///< Crashes `node` and restarts it with an empty disk.
        slow,           ///< Adds `amount` times the normal delay to messages to and from `node`.
        clock_skew,     ///< Temporarily offsets the wall clock of `node` by `amount` microseconds.
        clock_jump,     ///< Permanently offsets the wall clock of `node` by `amount` microseconds.
        wrong_detector, ///< Makes the failure detector of `node` give random answers.
        slow_disk,      ///< Makes each sync of `node` take `amount` microseconds on average.
        hung_disk,      ///< Keeps the syncs of `node` from completing. The node still gossips and reads from memory.
        failing_disk,   ///< Fails all calls, the syncs or the writes of `node` with `EIO`, depending on `amount`.
        read_only_disk, ///< Fails every change to the files of `node` with `EROFS`.
        full_disk,      ///< Fails the allocations of `node` with `ENOSPC`, and also its writes if `amount` is even.
        corrupt_disk,   ///< Makes two thirds of the keys of `node` unreadable. `amount` selects them.
        join,           ///< Adds a new node with a capacity of `amount`.
        leave,          ///< Makes `node` hand over its shards and leave the ring.
        remove,         ///< Kills `node` permanently and removes it from the ring.
        set_capacity,   ///< Sets the capacity of `node` to `amount`.
        replace,        ///< Kills `node` and replaces it with an empty disk in another directory.
        split_shard,    ///< Splits a shard at the client key whose number is `amount`.
        move_shard,     ///< Moves one replica of the shard that holds client key number `amount` to `node`.
    };
    /// The number of Kind values, excluding disk errors and membership changes.
    static constexpr std::size_t kinds = 12;

    Kind kind = Kind::crash;    ///< The type of the fault.
    std::uint64_t start_us = 0; ///< The start, in microseconds of simulated time.
    std::uint64_t end_us = 0;   ///< The end, in microseconds of simulated time.
    NodeId node{};              ///< The affected node.
    NodeId other = no_node;     ///< The node at the other end of a cut link.
    std::uint64_t group = 0;    ///< One side of a network partition, as a bit mask of node numbers.
    std::int64_t amount = 0;    ///< A parameter whose meaning depends on `kind`.

    /// Returns whether the fault pauses or crashes the node, or destroys its disk.
    KVILT_DECL bool takes_node_down() const noexcept;
    /// Returns whether the fault makes the node's disk return errors.
    bool is_disk_error() const noexcept { return kind >= Kind::failing_disk && kind <= Kind::corrupt_disk; }
    /// Returns whether this is a membership change.
    bool changes_members() const noexcept { return kind >= Kind::join; }
    /// Returns whether this kind of fault uses `amount` as the index of a client key.
    bool names_key() const noexcept { return kind >= Kind::split_shard; }
    /// Returns whether the fault is undone at `end_us`. Clock jumps and membership changes are permanent.
    bool lasts() const noexcept { return kind != Kind::clock_jump && !changes_members(); }
    /// Compares faults field by field.
    friend auto operator<=>(const Fault&, const Fault&) = default;
};

/// A fault schedule.
using Faults = std::vector<Fault>;

/// Returns a short description of the kind, such as `"lose disk"`.
constexpr const char* name_of(Fault::Kind kind) noexcept {
    constexpr const char* names[] = {"cut one way",
                                     "cut",
                                     "split",
                                     "pause",
                                     "crash",
                                     "lose disk",
                                     "slow",
                                     "clock skew",
                                     "clock jump",
                                     "wrong detector",
                                     "slow disk of",
                                     "hung disk of",
                                     "failing disk of",
                                     "read-only disk of",
                                     "full disk of",
                                     "corrupt disk of",
                                     "join",
                                     "drain",
                                     "remove",
                                     "set capacity of",
                                     "replace",
                                     "split at",
                                     "move shard of"};
    return names[static_cast<std::size_t>(kind)];
}

/// Formats a fault, for example as "pause node 2, from 1500 us to 90000 us".
KVILT_DECL std::string text_of(const Fault& fault);

/// Formats a schedule with one fault per line.
KVILT_DECL std::string text_of(const Faults& faults);

/// Configures the schedule that a Nemesis generates.
struct NemesisOptions {
    std::uint64_t seed = 1;  ///< Determines the schedule.
    std::size_t nodes = 3;   ///< The number of nodes, from 1 to 64.
    Duration duration = 10s; ///< The length of the schedule, which must be positive. All faults end within it.
    std::size_t faults = 10; ///< The number of faults. The schedule has fewer if the limits below require it.
    /// The minimum length of a fault, unless the end of the schedule cuts it short.
    Duration fault_duration_min = 10ms;
    Duration fault_duration_max = 2s; ///< The maximum length of a fault.
    std::size_t down_max = 1;         ///< The maximum number of nodes that are paused or crashed at the same time.
    /// The maximum number of disks that are lost over the whole schedule. Each loss destroys one replica of some keys,
    /// and quorum guarantees hold only if the node is rebuilt before it serves requests again.
    std::size_t lost_disks_max = 0;
    Duration skew_max = 500ms;        ///< The maximum size of a clock skew or jump, in either direction.
    std::uint64_t slow_max = 20;      ///< The maximum Fault::amount of a slowdown. Must be at least 1.
    Duration disk_latency_max = 20ms; ///< The maximum average duration of a sync on a slow disk. Must be positive.
    /// The kinds to choose from. Empty means all except disk errors and membership changes.
    std::vector<Fault::Kind> kinds{};
};

/// Generates random fault schedules, in the style of Jepsen's nemesis.
class Nemesis {
public:
    /// Creates a generator. Equal options produce identical schedules.
    KVILT_DECL explicit Nemesis(const NemesisOptions& options);

    /// Returns a schedule sorted by start time. Two faults of the same kind on the same nodes never overlap.
    KVILT_DECL Faults schedule();

private:
    KVILT_DECL Fault draw();

    KVILT_DECL bool fits(const Fault& fault, const Faults& others) const;

    NemesisOptions options_;
    detail::DeterministicRandom random_;
};

/// @cond
// The start or the end of a fault.
struct FaultStep {
    std::uint64_t time_us = 0;
    bool starts = true;
    Fault fault{};
};

// Sorts the steps by time. At equal times, ends come before starts.
KVILT_DECL std::vector<FaultStep> steps_of(const Faults& faults);
/// @endcond

namespace detail {

// Applies a step to the simulated network. The caller handles all other effects: reopening stores, discarding their
// files, and disturbing disks, clocks and failure detectors.
KVILT_DECL void apply(const FaultStep& step, Network& network);

} // namespace detail

} // namespace kvilt::inline KVILT_ABI::testing::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/sim/nemesis.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
