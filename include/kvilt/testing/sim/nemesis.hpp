// Creates random schedules of faults for a simulated cluster. They can be printed, and shrunk fault by fault.
// docs/design/testing.md
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/testing/sim/network.hpp>

#include <algorithm>
#include <string>
#include <tuple>
#include <vector>

namespace kvilt::sim {

// A fault and its end, so that removing a fault removes both. A change of membership is no fault, but a step of the
// same schedule: an operator begins it at `start_us`, and it takes as long as the faults let it.
struct Fault {
    enum class Kind : std::uint8_t {
        cut_one_way,    // messages from `node` do not reach `other`
        cut_both,       // no messages between `node` and `other`
        split,          // no messages between the nodes of `group` and all others
        pause,          // `node` does nothing for a while, but keeps its memory
        crash,          // `node` dies and restarts
        lose_disk,      // `node` dies and restarts with an empty disk
        slow,           // messages of `node` take `amount` times longer
        clock_skew,     // the wall clock of `node` is wrong by `amount` us
        clock_jump,     // the same, but for ever
        wrong_detector, // the failure detector of `node` answers at random
        // changes of membership
        join,         // a new node joins with a capacity of `amount`
        leave,        // `node` hands its shards over and leaves
        remove,       // `node` dies for good and is removed
        set_capacity, // the capacity of `node` becomes `amount`
        replace,      // `node` dies and starts again with an empty disk, in another directory
        // `amount` is the number of a key of the clients
        split_shard, // a shard begins with the key
        move_shard,  // `node` takes the place of a replica of the key's shard
    };
    static constexpr std::size_t kinds = 10; // without changes of membership

    Kind kind = Kind::crash;
    std::uint64_t start_us = 0;
    std::uint64_t end_us = 0;
    NodeId node{};
    NodeId other = no_node;
    std::uint64_t group = 0; // one bit for each node
    std::int64_t amount = 0;

    KVILT_DECL bool takes_node_down() const noexcept;
    bool changes_members() const noexcept { return kind >= Kind::join; }
    bool names_key() const noexcept { return kind >= Kind::split_shard; }
    bool lasts() const noexcept { return kind != Kind::clock_jump && !changes_members(); }
    friend auto operator<=>(const Fault&, const Fault&) = default;
};

using Faults = std::vector<Fault>;

constexpr const char* name_of(Fault::Kind kind) noexcept {
    constexpr const char* names[] = {"cut one way", "cut",          "split",      "pause",           "crash",
                                     "lose disk",   "slow",         "clock skew", "clock jump",      "wrong detector",
                                     "join",        "drain",        "remove",     "set capacity of", "replace",
                                     "split at",    "move shard of"};
    return names[static_cast<std::size_t>(kind)];
}

// "pause node 2, from 1500 us to 90000 us".
KVILT_DECL std::string text_of(const Fault& fault);

// One line for each fault.
KVILT_DECL std::string text_of(const Faults& faults);

struct NemesisOptions {
    std::uint64_t seed = 1;
    std::size_t nodes = 3;   // at most 64
    Duration duration = 10s; // not 0; all faults end before this time
    std::size_t faults = 10; // fewer if more would violate the limits below
    Duration fault_duration_min = 10ms;
    Duration fault_duration_max = 2s;
    std::size_t down_max = 1; // nodes that are paused, crashed or without a disk at the same time
    // Total number of lost disks. Each destroys one replica of some keys. Quorums keep their promises only if the node
    // is rebuilt before it answers again.
    std::size_t lost_disks_max = 0;
    Duration skew_max = 500ms;
    std::uint64_t slow_max = 20;
    std::vector<Fault::Kind> kinds{}; // kinds of faults to choose from; empty: all
};

// Creates the faults in the order of their starts. Two faults of the same kind on the same nodes never overlap.
class Nemesis {
public:
    KVILT_DECL explicit Nemesis(const NemesisOptions& options);

    KVILT_DECL Faults schedule();

private:
    KVILT_DECL Fault draw();

    KVILT_DECL bool fits(const Fault& fault, const Faults& others) const;

    NemesisOptions options_;
    DeterministicRandom random_;
};

// The start or the end of a fault.
struct FaultStep {
    std::uint64_t time_us = 0;
    bool starts = true;
    Fault fault{};
};

// Ordered by time; at equal times ends come before starts.
KVILT_DECL std::vector<FaultStep> steps_of(const Faults& faults);

// Applies a step to the simulated network. The caller must handle the rest: reopening a store, losing its files,
// changing clocks, and making failure detectors wrong.
KVILT_DECL void apply(const FaultStep& step, Network& network);

} // namespace kvilt::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/sim/nemesis.ipp>
#endif
