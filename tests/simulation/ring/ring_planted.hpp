// Policies with bugs that can be switched on, to check that the campaigns find them.
#pragma once

#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>

#include "ring_campaign.hpp"

namespace planted {

using namespace kvilt;

enum class Bug : std::uint8_t {
    none,
    skips_write_back,
    skips_version_read,
    counts_hints,
    reads_from_one,
    observes_no_time,
    last_arrival_wins,
    tie_by_arrival,
    value_beats_tombstone,
    drops_a_sibling,
    prunes_at_once,
};

// Used by all policies below. Only one ring is simulated at a time.
inline Bug bug = Bug::none;

struct Clock {
    using Options = clocks::Options;
    static constexpr std::string_view name = "planted::Clock";
    static constexpr bool shared = false;
    template <ThreadsTag Threads>
    class Source : public HybridClock<Threads> {
    public:
        using HybridClock<Threads>::HybridClock;
        Result<void> observe(std::uint64_t time, std::uint64_t wall_us) {
            return bug == Bug::observes_no_time ? Result<void>{} : HybridClock<Threads>::observe(time, wall_us);
        }
        void adopt(std::uint64_t time) noexcept {
            if (bug != Bug::observes_no_time) HybridClock<Threads>::adopt(time);
        }
    };
};

struct LastWriteWins : conflict::LastWriteWins<Clock> {
    using Base = conflict::LastWriteWins<Clock>;

    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        if (bug == Bug::last_arrival_wins) return b;
        return covers(a, b) ? a : Base::join(b, a, scratch);
    }
    // Replicas keep the present cell if it covers the incoming one.
    static bool covers(const Cell& a, const Cell& b) {
        const auto millisecond = [](const Cell& cell) { return time(cell) >> hybrid_counter_bits >> 10; };
        if (bug == Bug::last_arrival_wins) return a.stamp == b.stamp;
        if (bug == Bug::tie_by_arrival && millisecond(a) == millisecond(b)) return true;
        if (bug == Bug::value_beats_tombstone && values(a) != values(b)) return values(a) > values(b);
        return Base::covers(a, b);
    }
};

struct VectorClock : conflict::VectorClock<> {
    // Every purge prunes as much as possible.
    static bool needs_pruning(const Cell& cell) {
        std::string scratch;
        return pruned(cell, scratch).stamp != cell.stamp;
    }
    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        const Cell joined = conflict::VectorClock<>::join(a, b, scratch);
        if (bug == Bug::prunes_at_once) {
            std::string stamp;
            const std::string value(joined.value);
            static_cast<void>(pruned(joined, stamp));
            scratch = stamp + value;
            return {joined.kind, Bytes(scratch).substr(0, stamp.size()), Bytes(scratch).substr(stamp.size())};
        }
        return bug == Bug::drops_a_sibling && values(joined) > 1 ? a : joined;
    }
};

template <std::size_t N, std::size_t R, std::size_t W, Mode mode>
struct Quorum : replication::Quorum<N, R, W, mode> {
    using Base = replication::Quorum<N, R, W, mode>;
    static Result<WritePlan> write_plan(ConsistencyLevel level, const typename Base::Options& options) {
        KVILT_TRY_ASSIGN(plan, Base::write_plan(level, options));
        if (bug == Bug::skips_version_read) plan.version_first = false;
        if (bug == Bug::counts_hints) plan.uses_fallback_nodes = true;
        return plan;
    }
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const typename Base::Options& options) {
        KVILT_TRY_ASSIGN(plan, Base::read_plan(level, options));
        if (bug == Bug::skips_write_back) plan.write_back = plan.repair = false;
        if (bug == Bug::reads_from_one) plan.needed = 1;
        return plan;
    }
};

} // namespace planted
