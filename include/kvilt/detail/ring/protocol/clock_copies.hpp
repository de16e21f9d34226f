// Tracks how many nodes of a ring without leaders have recorded its TTL clock.
// docs/decisions/0129-keep-the-ttl-clock-without-leaders-too.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The clock's time counts as durable once a single node has it, so that level::one and sloppy quorums work with one. A
// read that must survive the loss of some nodes uses only the part of that time which more nodes have.
//
// 1. Before the durable time passes what some number of nodes have, time_on() is lowered for that number.
// 2. Whoever removes values by a time calls use() first, so a reader that finds their trace also finds is_ahead_of().
// 3. A node records the time before it starts, so a ring opens without any lag.
//
// Thread-safe, except that calls of the two note functions must not overlap.
class ClockCopies {
public:
    class Writer {
    public:
        // Returns whether that many nodes have recorded the time that was durable at the call. Requires a gate pass.
        virtual bool copy_to(std::size_t nodes) = 0;

    protected:
        ~Writer() = default;
    };
    Writer* writer = nullptr; // set before the first request

    ClockCopies() noexcept { note_latest_on(nodes_max); }

    // Returns the time that this many nodes have, or no_deadline if that is all of the durable time. Read the durable
    // time first.
    Deadline time_on(std::size_t nodes) const noexcept {
        KVILT_ASSERT(nodes >= 1 && nodes <= nodes_max);
        return times_[nodes - 1].load();
    }
    // Whether values may have been removed by a time that fewer nodes have.
    bool is_ahead_of(std::size_t nodes) const noexcept { return used_.load() > time_on(nodes); }

    void use(Deadline time) const noexcept {
        for (Deadline used = used_.load(); used < time && !used_.compare_exchange_weak(used, time);) {
        }
    }

    // The latest record, or an earlier one that covers `time`, has reached this many nodes.
    void note_latest_on(std::size_t nodes, Deadline time = no_deadline) noexcept {
        for (std::size_t at = 0; at < std::min(nodes, nodes_max); ++at) times_[at] = std::max(times_[at].load(), time);
    }
    // A new record has reached only this many nodes. `durable` is the durable time without it.
    void note_only_on(std::size_t nodes, Deadline durable) noexcept {
        for (std::size_t at = nodes; at < nodes_max; ++at) times_[at] = std::min(times_[at].load(), durable);
        note_latest_on(nodes);
    }

private:
    static constexpr std::size_t nodes_max = 16; // the largest replication factor

    std::array<std::atomic<Deadline>, nodes_max> times_{};
    mutable std::atomic<Deadline> used_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
