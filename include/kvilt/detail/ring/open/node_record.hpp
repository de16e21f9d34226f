// What a ring remembers about each of its nodes while it is open, for the operator and for maintenance.
#pragma once

#include <kvilt/core/error.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/env/environment.hpp>

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

namespace kvilt::cluster {

// Times are those of the monotonic clock. A doubt is an event after which the node's replicas may differ from the
// others: the node was down, was cut off, or was not closed.
struct NodeRecord {
    std::string directory{};                 // where the node is, or should be
    std::optional<Error> down_reason{};      // if the node could not be started
    std::uint64_t down_since_us = 0;         // of a node that is down
    bool stopped = false;                    // the operator has stopped it, so only he starts it again
    bool stalled = false;                    // it is down because its disk was fenced, and restarts by itself
    std::uint64_t runs = 0;                  // how often it was started
    std::uint64_t doubts = 0;                // how many there were
    std::uint64_t settled_doubts = 0;        // those before the last comparison with all other replicas
    std::uint64_t settled_refusals = 0;      // hints that it had refused before that comparison
    std::uint64_t settled_failed_writes = 0; // before that comparison
    std::uint64_t settled_corruptions = 0;   // errors that it had met before its files were last checked
    bool must_be_checked = false;            // a comparison has met damaged data
    std::uint64_t next_attempt_us = 0;       // maintenance does not try to mend the node before
    std::uint64_t attempts = 0;              // that have failed since the last success
    std::optional<Error> why_not_mended{};   // why the last of them has failed
    std::uint64_t failing_since_us = 0;      // when the first of them has failed
};

// What the ring itself has for them.
template <ThreadsTag Threads>
struct RingUpkeep {
    Environment environment{};
    typename Threads::template Atomic<bool> has_tombstones{false}; // a key was erased since the last purge
    std::atomic<bool> closing{false};                              // ends what may take long
    typename Threads::template Atomic<std::uint32_t> changes{0};   // of the members: calls that are under way
    // Maintenance and changes of the members hold it for one piece of work, and lock it before the operator's mutex.
    [[no_unique_address]] typename Threads::Mutex members_mutex{};
};

} // namespace kvilt::cluster
