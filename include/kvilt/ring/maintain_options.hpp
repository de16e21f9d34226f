// What maintain() may do in a call, and what it has done.
// docs/policies/replication.md
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cstdint>

namespace kvilt {

inline constexpr std::uint64_t never = ~std::uint64_t{0};

// One call of maintain() begins no other piece of work when it has used its time, or its bytes of messages between
// nodes. Most pieces take milliseconds. Those that may take long are the copy of a rebuilt node, the check of one large
// table, and the comparison of one large shard.
struct MaintainOptions {
    std::uint64_t time_us = 50'000;
    std::uint64_t bytes = 4_MiB;
    // A node that has lost its data gets a new copy of them in its directory when that was so for so long. Only you
    // know whether the disk may come back, and what lies in the directory without it.
    std::uint64_t rebuild_after_us = never;
    // A node that is down, and cannot be started or refilled for so long, leaves the ring, and others get copies of its
    // keys: for disks that nobody replaces. Only where nodes can leave, and if enough others are left. A node that is
    // running stays, although its files are gone: it can still read them, and may have the only copy of a write.
    std::uint64_t remove_after_us = never;
    std::uint64_t compare_every_us = std::uint64_t{24} * 3600 * 1'000'000; // all replicas, also if nothing is in doubt
    std::uint64_t check_every_us = std::uint64_t{30} * 24 * 3600 * 1'000'000; // all files of each node
};

// What one call of maintain() has done.
struct MaintainReport {
    std::uint64_t started = 0; // nodes that were down, or that accepted no writes
    std::uint64_t rebuilt = 0; // nodes whose data were lost or damaged
    std::uint64_t removed = 0; // nodes that were down for too long
    std::uint64_t hints_delivered = 0;
    std::uint64_t shards_moved = 0;  // of a change of the members that was interrupted
    std::uint64_t comparisons = 0;   // of a shard on two nodes
    std::uint64_t cells = 0;         // sent because a node lacked them
    std::uint64_t purged_keys = 0;   // keys whose tombstone was removed, or whose vector clock was pruned
    std::uint64_t checked_files = 0; // a log counts as one
    std::uint64_t bytes = 0;         // of messages between nodes
    bool more = false;               // there may be more to do now
};

} // namespace kvilt
